/**
 * The text syntax for queue tags: `team=mail,cost=12`.
 *
 * @module
 */

/**
 * Parses one `NAME=VALUE` literally, without percent-decoding, so the name cannot contain an equals
 * sign.
 */
export function parseTag(text: string): readonly [name: string, value: string] {
  const at = text.indexOf("=");
  if (at < 1) throw new SyntaxError("expected NAME=VALUE");
  return [text.slice(0, at), text.slice(at + 1)];
}

/** Parses comma-separated tags. Special characters are percent-encoded: `%2C` is a comma. */
export function parseTags(text: string): { readonly [name: string]: string } {
  const parts = text.split(",").filter((part) => part.trim() !== "");
  return Object.fromEntries(parts.map((part) => parseTag(part.trim()).map(percentDecode)));
}

/** Decodes one item of a comma-separated list. The error explains how to escape a percent sign. */
export function percentDecode(text: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    throw new SyntaxError(`in ${JSON.stringify(text)}, write %25 for a percent sign`);
  }
}

/**
 * Formats tags for {@linkcode parseTags}.
 *
 * @example
 * ```ts
 * import { assertEquals } from "@std/assert";
 *
 * assertEquals(writeTags(parseTags("team=mail,cost=12")), "team=mail,cost=12");
 * ```
 */
export function writeTags(tags: { readonly [name: string]: string }): string {
  return Object.entries(tags).map(([name, value]) => `${encode(name)}=${encode(value)}`).join(",");
}

/**
 * Percent-encodes `%`, `,` and `=`, and also leading and trailing spaces, which parsing would trim.
 */
function encode(text: string): string {
  return text.replaceAll(/[%,=]|^\s+|\s+$/g, encodeURIComponent);
}
