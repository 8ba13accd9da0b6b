/**
 * Escapes untrusted text for display.
 *
 * A client name, key or body may contain escape sequences that move the cursor, newlines that forge
 * a table row or a log line, bidirectional overrides, or invisible characters. All human-readable
 * output of commands and nodes passes through this module: see `StreamOutput` and `formatTable()`.
 *
 * @module
 */

/**
 * The prefix of color marks: placeholders for ANSI color codes that survive escaping. It is random,
 * so untrusted text cannot forge one.
 */
const secret = `\x1b${crypto.randomUUID()}:`;

/** Returns a mark that starts or ends a color or style. `code` is the ANSI code. */
export function colorMark(code: number): string {
  return `${secret}${code}m`;
}

const colorMarks = new RegExp(`${secret}(\\d+)m`, "g");

/** Converts color marks to escape sequences. Must run last, after all other text is escaped. */
export function renderColors(text: string): string {
  return text.includes("\x1b") ? text.replaceAll(colorMarks, "\x1b[$1m") : text;
}

export function withoutColors(text: string): string {
  return text.replaceAll(colorMarks, "");
}

/**
 * Control characters, line separators, lone surrogates, and invisible or bidirectional characters.
 */
const unsafe = /[\p{Cc}\p{Zl}\p{Zp}\p{Cs}\p{Default_Ignorable_Code_Point}\ufff9-\ufffb]/u.source;

/** Combining marks beyond the sixth in a row, which would draw over adjacent lines. */
const excessCombiningMarks = /(?<=\p{M}{6})\p{M}/u.source;

/**
 * Legitimate invisible characters: in emoji, and between letters of the scripts from Arabic to
 * Sinhala.
 */
const allowedInvisibles = [
  /(?<=\p{Extended_Pictographic})[\ufe0e\ufe0f]/u,
  /\ufe0f(?=\u20e3)/u,
  /(?<=[\p{Extended_Pictographic}\p{Emoji_Modifier}\ufe0f])\u200d(?=\p{Extended_Pictographic})/u,
  /(?<=[\u0600-\u0dff])[\u200c\u200d](?=[\u0600-\u0dff])/u,
].map(({ source }) => source);

/** Builds a pattern that matches unsafe text. Its first group captures text that is kept. */
function unsafePattern(...kept: string[]): RegExp {
  const allowed = [`${secret}\\d+m`, ...kept, ...allowedInvisibles].join("|");
  return new RegExp(`(${allowed})|${unsafe}|${excessCombiningMarks}`, "gu");
}

const inText = unsafePattern("\\r\\n", "[\\n\\t]");
const inLine = unsafePattern();

/**
 * Escapes unsafe characters in JSON style, so that JSON text keeps its meaning. Newlines and tabs
 * are kept.
 *
 * @example
 * ```ts
 * import { assertEquals } from "@std/assert";
 *
 * assertEquals(safeText("\x1b[2Jone\ntwo\u200b"), "\\u001b[2Jone\ntwo\\u200b");
 * ```
 */
export function safeText(text: string): string {
  return /^[ -~\n]*$/.test(text) ? text : text.replaceAll(inText, escapeMatch);
}

/** Like {@linkcode safeText}, but also escapes newlines and tabs. */
export function safeLine(text: string): string {
  // Fast path for printable ASCII: `flowmq sub --json` writes many such lines.
  return /^[ -~]*$/.test(text) ? text : text.replaceAll(inLine, escapeMatch);
}

const shortForms: Readonly<Record<string, string>> = { "\n": "\\n", "\r": "\\r", "\t": "\\t" };

function escapeMatch(match: string, kept: string | undefined): string {
  if (kept !== undefined) return kept;
  const short = shortForms[match];
  if (short !== undefined) return short;
  // Characters above U+FFFF become a surrogate pair, as in JSON.
  const units = Array.from({ length: match.length }, (_, i) => match.charCodeAt(i));
  return units.map((unit) => `\\u${unit.toString(16).padStart(4, "0")}`).join("");
}
