/**
 * Decides whether a build in `dist/` is up to date.
 *
 * @module
 */

import { globSync } from "node:fs";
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

function sourcesIn(folder: string): string[] {
  return globSync(`${folder}/**/*.{ts,tsx,js,css,html,svg}`, { cwd: repositoryRoot })
    .filter((path) => !/_(test|bench)\.ts$/.test(path));
}

/**
 * Whether a file exists, and is newer than all sources of the program and the client.
 *
 * @param others Further inputs, relative to the checkout.
 */
export function isUpToDate(output: string, ...others: string[]): boolean {
  if (!exists(output)) return false;
  const builtAt = modifiedAt(output);
  return [...files, ...others, ...folders.flatMap(sourcesIn)]
    .every((path) => modifiedAt(repositoryRoot + path) < builtAt);
}
