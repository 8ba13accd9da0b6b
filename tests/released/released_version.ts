/**
 * The latest release, which users run and have written programs against. Its source comes from this
 * repository's history.
 *
 * @module
 */

import type { SelfCommand } from "../../cli/local_cluster/self_command.ts";
import { v8Flags } from "../../lib/runtime/platforms/v8_flags.ts";
import { exists } from "../../cli/terminal/paths.ts";
import type * as Today from "../../mod.ts";
import { repositoryRoot } from "../paths.ts";
import { lock } from "../process/file_lock.ts";

/** The client module of a release. The tests use only the names that `mod.ts` still has. */
export type ReleasedClient = typeof Today;

export interface Release {
  readonly version: string;
  /** The source directory, with a trailing slash. */
  readonly root: string;
  /** `flowmq` as it was released. */
  readonly program: SelfCommand;
  /** Loads the client module as it was released. */
  client(): Promise<ReleasedClient>;
}

export const latestRelease: Release = await checkOutRelease("0.7.0", "3a181100");

/** Extracts a commit from the git history. */
export async function checkOutRelease(version: string, commit: string): Promise<Release> {
  const root = await checkOut(commit);
  const config = `--config=${root}deno.json`;
  const args = ["run", "--quiet", "--allow-all", v8Flags, config, `${root}main.ts`];
  return {
    version,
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
