/**
 * Decides whether a build in `dist/` is up to date.
 *
 * @module
 */

import { exists } from "../cli/terminal/paths.ts";
import { repositoryRoot } from "../tests/paths.ts";

const folders = [
  "cli",
  "client",
  "format",
  "lib",
  "packaging",
  "raft",
  "server",
  "storage",
  "testing",
  "tests/simulation",
];
const files = ["main.ts", "mod.ts", "deno.json", "deno.lock", "package.json", "LICENSE"];

function modifiedAt(path: string): number {
  return Deno.statSync(path).mtime?.getTime() ?? 0;
}

function* sourcesIn(folder: string): Generator<string> {
  for (const { name, isDirectory } of Deno.readDirSync(folder)) {
    const path = `${folder}/${name}`;
    if (isDirectory) yield* sourcesIn(path);
    else if (/\.(tsx?|js|css|html|svg)$/.test(name) && !/_(test|bench)\.ts$/.test(name)) yield path;
  }
}

/**
 * Whether a file exists, and is newer than all sources of the program and the client.
 *
 * @param others Further inputs, relative to the checkout.
 */
export function isUpToDate(output: string, ...others: string[]): boolean {
  if (!exists(output)) return false;
  const builtAt = modifiedAt(output);
  return [
    ...[...files, ...others].map((file) => repositoryRoot + file),
    ...folders.flatMap((folder) => [...sourcesIn(repositoryRoot + folder)]),
  ].every((source) => modifiedAt(source) < builtAt);
}
