/**
 * Installs unmodified clients of other protocols from npm and conda-forge.
 *
 * @module
 */

import { repositoryRoot } from "../paths.ts";
import { lock } from "./file_lock.ts";
import { longSeconds, Shell } from "./shell.ts";

/** Whether a command line succeeds. Used to detect installed programs. */
export function succeeds(line: string): boolean {
  return new Deno.Command("sh", { args: ["-c", line], stdout: "null", stderr: "null" })
    .outputSync().success;
}

/** Whether conda-forge packages can be installed. */
export const hasConda: boolean = succeeds("command -v micromamba");

/** Installs packages from conda-forge in a folder of the shell's directory. */
export async function installFromConda(
  shell: Shell,
  folder: string,
  packages: readonly string[],
): Promise<void> {
  // Concurrent installations would download the same index and packages into one cache.
  using _cache = await lock("conda");
  // Python compiles the few modules that it imports, instead of all of them in advance.
  const create = `micromamba create --yes --quiet --no-pyc --prefix ./${folder} -c conda-forge`;
  await shell.output(`${create} ${packages.join(" ")}`, longSeconds);
}

/** The dependencies of client programs. */
export interface ClientPackages {
  readonly npm: readonly string[];
  /** Installed in `./conda`. */
  readonly conda: readonly string[];
}

/**
 * Copies the programs in a folder of the repository to a temporary directory, and installs their
 * dependencies there, which can take a minute.
 *
 * @returns The directory, which the caller removes.
 */
export async function installClients(
  folder: string,
  { npm, conda }: ClientPackages,
): Promise<string> {
  const directory = await Deno.makeTempDir({ prefix: "flowmq-clients-" });
  const shell = Shell.withoutProgram(directory, {});
  const lines = [`cp ${repositoryRoot}${folder}/* .`];
  if (npm.length > 0) lines.push(`npm install --no-audit --no-fund --no-save ${npm.join(" ")}`);
  await Promise.all([
    ...lines.map((line) => shell.output(line, longSeconds)),
    conda.length > 0 && installFromConda(shell, "conda", conda),
  ]);
  return directory;
}
