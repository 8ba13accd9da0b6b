/**
 * Lets a test skip itself if it needs a missing program.
 *
 * @module
 */

export async function isInstalled(program: string): Promise<boolean> {
  try {
    return (await new Deno.Command(program, { args: ["--version"] }).output()).success;
  } catch {
    return false;
  }
}
