/**
 * Flag parsing for the tools in this folder.
 *
 * @module
 */

const USAGE_EXIT_CODE = 2;

/** Parses the flags of this process, and exits with a one-line error if they are invalid. */
export function toolFlags<T>(read: (args: readonly string[]) => T): T {
  try {
    return read(Deno.args);
  } catch (error) {
    console.error((error as Error).message);
    Deno.exit(USAGE_EXIT_CODE);
  }
}
