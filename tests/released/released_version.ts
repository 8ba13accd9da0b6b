/**
 * The released versions, which users run and have written programs against. Their sources come from
 * this repository's history.
 *
 * @module
 */

import type { SelfCommand } from "../../cli/local_cluster/self_command.ts";
import { compareVersions } from "../../cli/messages/cluster_versions.ts";
import { v8Flags } from "../../lib/runtime/platforms/v8_flags.ts";
import { exists } from "../../cli/terminal/paths.ts";
import { LEVEL_VERSIONS } from "../../format/feature_level.ts";
import type * as Today from "../../mod.ts";
import { repositoryRoot } from "../paths.ts";
import { lock } from "../process/file_lock.ts";

/** The client module of a released version. `mod.ts` still has all of its exports. */
export type ReleasedClient = typeof Today;

export interface Release {
  readonly version: string;
  /** The highest feature level that it supports. */
  readonly level: number;
  /** The source directory, with a trailing slash. */
  readonly root: string;
  /** `flowmq` as it was released. */
  readonly program: SelfCommand;
  /** Loads the client module as it was released. */
  client(): Promise<ReleasedClient>;
}

/** All releases, oldest first. */
export const releases: readonly Release[] = await Promise.all([
  release("0.1.0", "459fe32f8839"),
  release("0.2.0", "1a30228"),
  release("0.3.0", "6a51e9bc"),
  release("0.4.0", "7233b5e9"),
  release("0.5.0", "3622f141"),
  release("0.6.0", "9edcd38f"),
]);

/** The version that differs most from the current one. */
export const firstRelease: Release = releases[0]!;

/** The version that has the most features in common with the current one. */
export const latestRelease: Release = releases.at(-1)!;

/** Whether a release is `version` or a later one. */
export function isAtLeast(release: Release, version: string): boolean {
  return compareVersions(release.version, version) >= 0;
}

/**
 * The path that a source file has in a release. Before 0.7.0, `format/` was in `server/queue/`, and
 * the test doubles in `cli/terminal/` had no underscore. Before 0.6.0, the folders of `server/` and
 * `lib/` were at the top level.
 */
export function pathIn({ root }: Pick<Release, "root">, path: string): string {
  const nested = path.replace(/^format\//, "server/queue/format/")
    .replace("cli/terminal/_", "cli/terminal/");
  return [path, nested].find((one) => exists(root + one)) ??
    nested.replace(/^(lib|server(\/ports)?)\//, "");
}

/** A release's `flowmq`, quoted for a shell. */
export function shellCommandOf({ program }: Release): string {
  return [program.path, ...program.args].map((word) => `'${word}'`).join(" ");
}

async function release(version: string, commit: string): Promise<Release> {
  const level = LEVEL_VERSIONS.findLastIndex((since) => compareVersions(since, version) <= 0);
  return { version, level, ...await checkOutRelease(commit) };
}

/** Extracts a commit from the git history. */
export async function checkOutRelease(
  commit: string,
): Promise<Pick<Release, "root" | "program" | "client">> {
  const root = await checkOut(commit);
  const config = `--config=${root}deno.json`;
  const args = ["run", "--quiet", "--allow-all", v8Flags, config, `${root}main.ts`];
  return {
    root,
    program: { path: Deno.execPath(), args },
    client: () => import(`file://${root}mod.ts`),
  };
}

/** The checkout is cached across runs, since a commit never changes. */
async function checkOut(commit: string): Promise<string> {
  const root = `${repositoryRoot}dist/released-${commit}/`;
  using _extracting = await lock(`released-${commit}`);
  if (exists(root)) return root;
  const directory = await Deno.makeTempDir({ dir: `${repositoryRoot}dist` });
  try {
    const archive = `${directory}/source.tar`;
    await run("git", "archive", "--format=tar", `--output=${archive}`, commit);
    await Deno.mkdir(`${directory}/source`);
    await run("tar", "-xf", archive, "-C", `${directory}/source`);
    await Deno.rename(`${directory}/source`, root);
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
  return root;
}

async function run(program: string, ...args: readonly string[]): Promise<void> {
  const command = new Deno.Command(program, { args: [...args], cwd: repositoryRoot });
  const { success, stderr } = await command.output();
  if (success) return;
  const words = new TextDecoder().decode(stderr).trim();
  throw new Error(
    `Cannot get a released version from the history of this repository: ${program} ${
      args.join(" ")
    }: ${words}. ` +
      "A clone without its whole history gets the rest with: git fetch --unshallow",
  );
}

/**
 * Imports a file of the command line. The releases up to 0.2.0 have no folders in `cli/` for these.
 */
// deno-lint-ignore no-explicit-any
export function importCli(root: string, folder: string, name: string): Promise<any> {
  const path = pathIn({ root }, `cli/${folder}/${name}`);
  return import(`file://${root}${exists(root + path) ? path : path.replace(`/${folder}/`, "/")}`);
}
