/**
 * Parses the subset of PCRE that `globs.ts` can translate to FlowMQ's patterns.
 *
 * @module
 */

/** The syntax tree. The strings of this module have one character for each byte. */
export type RegexNode =
  | { readonly kind: "bytes"; readonly members: string; readonly isNegated: boolean }
  | { readonly kind: "start" | "end" }
  | { readonly kind: "sequence" | "choice"; readonly parts: readonly RegexNode[] }
  | {
    readonly kind: "repeat";
    readonly body: RegexNode;
    readonly min: number;
    readonly max: number;
  }
  | { readonly kind: "lookahead"; readonly body: RegexNode; readonly isNegated: boolean };

const SOURCE_BYTES_MAX = 4_096;
const DEPTH_MAX = 32;

const CLASSES: Readonly<Record<string, string>> = {
  d: range("0", "9"),
  s: " \t\n\v\f\r",
  w: `${range("0", "9")}${range("A", "Z")}${range("a", "z")}_`,
};

function range(first: string, last: string): string {
  const from = first.charCodeAt(0);
  const length = last.charCodeAt(0) - from + 1;
  return String.fromCharCode(...Array.from({ length }, (_, at) => from + at));
}

class UnsupportedError extends Error {}

/** The syntax tree of an expression; `undefined` if it is outside the subset. */
export function treeOf(source: string): RegexNode | undefined {
  try {
    return new Parser(source).parse();
  } catch (error) {
    if (error instanceof UnsupportedError) return undefined;
    throw error;
  }
}

class Parser {
  #rest: string;

  constructor(source: string) {
    this.#rest = source;
  }

  parse(): RegexNode {
    if (this.#rest.length > SOURCE_BYTES_MAX) throw new UnsupportedError();
    const tree = this.#choice(0);
    if (this.#rest !== "") throw new UnsupportedError();
    return tree;
  }

  /** Consumes a token. The pattern must start with `^`. */
  #take(token: RegExp): RegExpExecArray | null {
    const match = token.exec(this.#rest);
    if (match !== null) this.#rest = this.#rest.slice(match[0].length);
    return match;
  }

  #expect(token: RegExp): RegExpExecArray {
    const match = this.#take(token);
    if (match === null) throw new UnsupportedError();
    return match;
  }

  #choice(depth: number): RegexNode {
    if (depth > DEPTH_MAX) throw new UnsupportedError();
    const alternatives: RegexNode[] = [];
    do {
      const parts: RegexNode[] = [];
      while (/^[^|)]/.test(this.#rest)) parts.push(this.#term(depth));
      alternatives.push({ kind: "sequence", parts });
    } while (this.#take(/^\|/));
    return { kind: "choice", parts: alternatives };
  }

  #term(depth: number): RegexNode {
    if (this.#take(/^(\^|\\A)/)) return { kind: "start" };
    if (this.#take(/^(\$|\\[zZ])/)) return { kind: "end" };
    const [, opener] = this.#take(/^(\((?:\?[:=!])?)/) ?? [];
    const body = opener === undefined ? this.#bytes() : this.#choice(depth + 1);
    if (opener !== undefined) this.#expect(/^\)/);
    if (opener === "(?=" || opener === "(?!") {
      return { kind: "lookahead", body, isNegated: opener === "(?!" };
    }
    // A lazy quantifier matches the same names. A possessive one does not, and fails as a next
    // term.
    const [, sign, least, comma, most] = this.#take(/^([*+?]|\{(\d{1,3})(,)?(\d{1,3})?\})\??/) ??
      [];
    if (sign === undefined) return body;
    const min = Number(least ?? (sign === "+" ? 1 : 0));
    const max = sign === "?" ? 1 : least && !comma ? min : Number(most ?? Infinity);
    if (max < min || most && !comma) throw new UnsupportedError();
    return { kind: "repeat", body, min, max };
  }

  #bytes(): RegexNode {
    // No name contains a newline, the one byte that a dot does not match.
    if (this.#take(/^\./)) return { kind: "bytes", members: "", isNegated: true };
    const [, letter] = this.#take(/^\\([dswDSW])/) ?? [];
    if (letter !== undefined) {
      const members = CLASSES[letter.toLowerCase()]!;
      return { kind: "bytes", members, isNegated: !(letter in CLASSES) };
    }
    const opener = this.#take(/^\[(?![:=]|\.[^\]]*\.\])(\^)?/);
    if (opener === null) {
      const [literal] = this.#expect(/^(?:\\[^A-Za-z\d]|\{(?![\d,\s])|[^\\[*+?{])/);
      return { kind: "bytes", members: literal.at(-1)!, isNegated: false };
    }
    let members = "";
    do members += this.#classItem(); while (!this.#take(/^\]/));
    const distinct = [...new Set(members)].join("");
    return { kind: "bytes", members: distinct, isNegated: opener[1] !== undefined };
  }

  #classItem(): string {
    const [, letter] = this.#take(/^\\([dsw])(?!-[^\]])/) ?? [];
    if (letter !== undefined) return CLASSES[letter]!;
    const next = (): string => this.#expect(/^(?:\\[^A-Za-z\d]|[^\\[])/)[0].at(-1)!;
    const first = next();
    const last = this.#take(/^-(?!\])/) ? next() : first;
    if (last < first) throw new UnsupportedError();
    return range(first, last);
  }
}
