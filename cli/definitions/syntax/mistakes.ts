/**
 * Recognizes common mistakes in the text of a definitions file.
 *
 * @module
 */

const NO_COMMENTS = "JSON has no // comments: remove it, or start it with #";

const NO_BREAK_SPACE = "The line has a no-break space (U+00A0): replace it with a normal space";

export const INVISIBLE_CHARACTER = "The value starts or ends with an invisible character";

/** A name that is copied with such a character looks the same, but names another queue. */
const INVISIBLE_EDGE = /^[\p{Zs}\p{Cf}]|[\p{Zs}\p{Cf}]$/u;

/** No pattern reads past the end of a line, because that would take quadratic time. */
const FOREIGN_SYNTAX = [
  [/^[ \t]*(\[\[[\w.]+\]\][ \t]*$|\w+ = )/m, "The file looks like TOML: write YAML or JSON"],
  [/(?<!\S)\/\/ /, NO_COMMENTS],
  [/^[ -]*\u00a0|^[^#\n\u2028\u2029]*(:\u00a0|\u00a0:)/m, NO_BREAK_SPACE],
] as const;

/** Explains a syntax error in a text that was written for another format. */
export function foreignSyntax(text: string): { offset: number; message: string } | undefined {
  return FOREIGN_SYNTAX.map(([start, message]) => ({ offset: text.search(start), message }))
    .find(({ offset }) => offset >= 0);
}

/**
 * Valid YAML that is almost never meant. In quotes, it is accepted.
 *
 * @param key The key whose value the text is, if any.
 */
export function plainValueProblem(text: string, key?: string): string | undefined {
  if (key === undefined && /^(-?|\w+:)\u00a0|^\w+\u00a0$/.test(text)) return NO_BREAK_SPACE;
  const [invisible] = INVISIBLE_EDGE.exec(text) ?? [];
  if (invisible !== undefined) {
    const code = invisible.codePointAt(0)!.toString(16).toUpperCase().padStart(4, "0");
    return `${INVISIBLE_CHARACTER} (U+${code}): remove it, or put the value in quotes`;
  }
  if (/^[“”‘’„]/.test(text)) return 'The value starts with a typographic quote: use "';
  if (text.startsWith("//")) return NO_COMMENTS;
  // A duration or a limit that is a thousand times too small would delete messages.
  if (/Ms$|ttl|max/.test(key ?? "") && /^[1-9]\d{0,2}\.000$/.test(text)) {
    return `${text} is read as ${Number(text)}: write the number without a separator`;
  }
  if (!text.includes("${")) return undefined;
  return "Variables are not expanded in values: write the value, or put it in quotes to keep the ${";
}
