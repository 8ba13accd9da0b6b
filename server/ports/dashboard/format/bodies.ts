/**
 * Formats message bodies as text, JSON or a hex dump.
 *
 * @module
 */

import type { Body } from "../../http/common/shapes.ts";

export type BodyFormat = "text" | "json" | "hex";

export function bytesOf({ body, bodyBase64 = "" }: Body): Uint8Array<ArrayBuffer> {
  if (body !== undefined) return new TextEncoder().encode(body);
  // Many browsers in use lack Uint8Array.fromBase64().
  return Uint8Array.from(atob(bodyBase64), (character) => character.charCodeAt(0));
}

/**
 * Escapes control characters, which show as boxes, and bidirectional controls, which reorder the
 * text.
 */
export function escapeControls(text: string): string {
  return text.replaceAll(
    /(?!\s)[\p{Cc}\p{Bidi_Control}]/gu,
    (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, "0")}`,
  );
}

/** A text on one line, for a table cell. */
export function oneLine(text: string): string {
  return escapeControls(text).replaceAll(/\s+/g, " ");
}

/** The formats in which a body can be shown, best first. */
export function formatsOf({ body }: Body): readonly BodyFormat[] {
  if (body === undefined) return ["hex"];
  return indented(body) === undefined ? ["text", "hex"] : ["json", "text", "hex"];
}

/** Pretty-prints JSON; `undefined` if the text is not JSON, or is a bare word or number. */
export function indented(text: string): string | undefined {
  if (!/^\s*[[{]/.test(text)) return undefined;
  try {
    JSON.parse(text);
  } catch {
    return undefined;
  }
  return indentJson(text);
}

/**
 * Deeper levels are not indented further: the size of the layout would grow with the square of the
 * depth.
 */
const INDENT_DEPTH_MAX = 32;

/** A string, white space between values, or a single character. */
const TOKEN = /"(?:[^"\\]|\\.)*"|\s+|[^]/g;

/**
 * Indents JSON without parsing it, which preserves large numbers and duplicate keys.
 *
 * @example
 * ```ts
 * import { assertEquals } from "@std/assert";
 *
 * assertEquals(indentJson('{"id":12345678901234567890,"to":[]}'), '{\n  "id": 12345678901234567890,\n  "to": []\n}');
 * ```
 */
export function indentJson(json: string): string {
  const tokens = json.match(TOKEN)!.filter((token) => !/^\s/.test(token));
  let depth = 0;
  const line = () => `\n${"  ".repeat(Math.min(depth, INDENT_DEPTH_MAX))}`;
  return tokens.map((token, i) => {
    const isEmpty = /[[{]/.test(tokens[i - 1] ?? "") && (token === "]" || token === "}");
    if (token === "{" || token === "[") {
      depth++;
      return /[\]}]/.test(tokens[i + 1]!) ? token : token + line();
    }
    if (token === "}" || token === "]") {
      depth--;
      return isEmpty ? token : line() + token;
    }
    return token === "," ? token + line() : token === ":" ? ": " : token;
  }).join("");
}

/**
 * A hex dump: the offset, sixteen bytes in hexadecimal, and their printable characters.
 *
 * @example
 * ```ts
 * import { assertEquals } from "@std/assert";
 *
 * assertEquals(
 *   hexDump(new TextEncoder().encode("hello\n")),
 *   "00000000  68 65 6c 6c 6f 0a                                 hello.",
 * );
 * ```
 */
export function hexDump(bytes: Uint8Array): string {
  const lines: string[] = [];
  for (let at = 0; at < bytes.length; at += 16) {
    const row = [...bytes.subarray(at, at + 16)];
    const hex = row.map((byte, i) => (i === 8 ? " " : "") + byte.toString(16).padStart(2, "0"));
    const letters = row.map((byte) => byte >= 32 && byte < 127 ? String.fromCharCode(byte) : ".");
    const place = at.toString(16).padStart(8, "0");
    lines.push(`${place}  ${hex.join(" ").padEnd(48)}  ${letters.join("")}`);
  }
  return lines.join("\n");
}
