/**
 * The regular expressions of RabbitMQ's policies and permissions: unanchored PCRE on the bytes of a
 * name.
 *
 * V8 evaluates them within a time limit. Its Unicode mode rejects the syntax that it does not know,
 * and `translate()` rejects what it would read differently. The result is then "unknown", never a
 * guess.
 *
 * @module
 */

import { Buffer } from "node:buffer";
import { createContext, Script } from "node:vm";

/** The time in which an expression must have been matched against all names. */
const TIMEOUT_MS = 2_000;

const POSIX_CLASSES: Readonly<Record<string, string>> = {
  alnum: "\\dA-Za-z",
  alpha: "A-Za-z",
  digit: "\\d",
  lower: "a-z",
  space: "\\s",
  upper: "A-Z",
  word: "\\w",
  xdigit: "\\dA-Fa-f",
};

/** Replaces an unsupported token. It is a syntax error, also within a class. */
const INVALID = "\\u{}";

const ANCHORS: Readonly<Record<string, string>> = { "\\A": "^", "\\z": "$", "\\Z": "$" };

/** A quoted text, an escape, a class, the start of a named group, a quantifier, or a brace. */
const TOKEN =
  /\\Q.*?(?:\\E|$)|\\x[\da-fA-F]{2}|\\.|\[\^?\]?(?:\[:[\w^<>]+:\]|\\.|[^\]])*\]|\(\?P<|\{[\d,\s]+\}|[{}\]]/gs;

/** Erlang versions disagree on the bytes above 127 that these match. */
const DEPENDS_ON_LOCALE = /\\[swb]|\[:|^\(\?i\)/i;

/** Only a script can be interrupted. Created by the first match. */
let sandbox: { script: Script; context: Record<string, unknown> } | undefined;

/** A string with one character for each byte of a text. */
function bytesOf(text: string): string {
  return Buffer.from(text).toString("latin1");
}

function literal(text: string): string {
  return Buffer.from(text, "latin1").toString("hex").replace(/../g, "\\x$&");
}

function translateEscape(escape: string): string {
  if (/^\\[^A-Za-z\d]$/s.test(escape)) return literal(escape[1]!);
  return /^\\([dswbDSWBtnrf]|x..)$/.test(escape) ? escape : INVALID;
}

function translateClass(token: string): string {
  const [, opener, members] = /^(\[\^?)(.*)\]$/s.exec(token)!;
  const translated = members!.replace(/^\]|\[:([\w^<>]+):\]|\\x..|\\./gs, (item, name?: string) => {
    if (item === "]") return literal(item);
    return name === undefined ? translateEscape(item) : POSIX_CLASSES[name] ?? INVALID;
  });
  // After a class such as `\w`, PCRE reads a hyphen as a member.
  return `${opener}${translated.replace(/(?<=\\[dsw])-/gi, "\\-")}]`;
}

/** The equivalent `RegExp`, on the `bytesOf()` a name; `undefined` if there is none. */
export function translate(expression: string): RegExp | undefined {
  const pcre = bytesOf(expression);
  const ignoresCase = pcre.startsWith("(?i)");
  const source = pcre.slice(ignoresCase ? 4 : 0).replace(TOKEN, (token) => {
    if (token.startsWith("\\Q")) return literal(token.slice(2).replace(/\\E$/, ""));
    if (token.startsWith("\\")) return ANCHORS[token] ?? translateEscape(token);
    if (token.startsWith("[")) return translateClass(token);
    if (token === "(?P<") return "(?<";
    return token.length === 1 ? literal(token) : token;
  });
  try {
    return new RegExp(source, ignoresCase ? "iu" : "u");
  } catch {
    return undefined;
  }
}

/** Returns `undefined` if the work takes too long. */
function inTime<T>(work: () => T): T | undefined {
  sandbox ??= { script: new Script("work()"), context: createContext({}) };
  sandbox.context.work = work;
  try {
    return sandbox.script.runInContext(sandbox.context, { timeout: TIMEOUT_MS });
  } catch {
    return undefined;
  }
}

export class Regex {
  /** `undefined` if the expression is unsupported, or has timed out. */
  #native: RegExp | undefined;
  readonly #names: ReadonlySet<string>;
  /** Those of `#names` that match. */
  #matches: ReadonlySet<string> | undefined;

  /**
   * @param names The names that are likely to be tested. The first test matches all of them,
   *   because starting a time limit costs far more than a match.
   */
  constructor(readonly source: string, names: ReadonlySet<string> = new Set()) {
    this.#native = translate(source);
    this.#names = names;
  }

  /** Whether the expression matches anywhere in a name; `undefined` if that is unknown. */
  test(name: string): boolean | undefined {
    if (bytesOf(name) !== name && DEPENDS_ON_LOCALE.test(this.source)) return undefined;
    const matches = this.#names.has(name)
      ? this.#matches ??= this.#matching(this.#names)
      : this.#matching([name]);
    return matches?.has(name);
  }

  #matching(names: Iterable<string>): Set<string> | undefined {
    const native = this.#native;
    if (native === undefined) return undefined;
    const matches = inTime(() => [...names].filter((name) => native.test(bytesOf(name))));
    if (matches === undefined) this.#native = undefined;
    return matches && new Set(matches);
  }
}
