/**
 * Runs external tools for release builds.
 *
 * @module
 */

import { repositoryRoot } from "../tests/paths.ts";

/**
 * Runs a program, by default in the checkout, and returns its stdout.
 *
 * @throws If the program fails. Its own error is already on stderr.
 */
export async function runProgram(
  path: string,
  args: readonly string[],
  cwd: string = repositoryRoot,
  env: Record<string, string> = {},
): Promise<string> {
  const command = new Deno.Command(path, { args: [...args], cwd, env, stderr: "inherit" });
  const { success, stdout } = await command.output();
  if (!success) throw new Error(`${path} ${args[0]} failed`);
  return new TextDecoder().decode(stdout);
}
