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

export function positiveInteger(flag: string, text: string | undefined): number | undefined {
  if (text === undefined) return undefined;
  const value = Number(text);
  if (Number.isSafeInteger(value) && value > 0) return value;
  throw new RangeError(`${flag} must be a positive integer: current value is "${text}"`);
}

/** Applies `--part`: `2/4` selects every fourth item, starting with the second. */
export function selectPart<T>(items: readonly T[], text: string = "1/1"): T[] {
  const [part = 0, parts = 0] = /^(\d+)\/(\d+)$/.exec(text)?.slice(1).map(Number) ?? [];
  if (part < 1 || part > parts) {
    throw new RangeError(`--part must be like 2/4: current value is "${text}"`);
  }
  return items.filter((_, index) => index % parts === part - 1);
}
