/**
 * Installs unmodified clients of other protocols from npm and conda-forge.
 *
 * @module
 */

import { repositoryRoot } from "../paths.ts";
import { Shell } from "./shell.ts";

/** Whether a command line succeeds. Used to detect installed programs. */
export function succeeds(line: string): boolean {
  return new Deno.Command("sh", { args: ["-c", line], stdout: "null", stderr: "null" })
    .outputSync().success;
}

/** Whether conda-forge packages can be installed. */
export const hasConda: boolean = succeeds("command -v micromamba");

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
  if (conda.length > 0) {
    lines.push(`micromamba create -y -q -p ./conda -c conda-forge ${conda.join(" ")}`);
  }
  await Promise.all(lines.map((line) => shell.output(line, 300)));
  return directory;
}
