/**
 * Query parameters. Each has a description for `/openapi.json` and a parser. Names and formats
 * match the flags of `flowmq`.
 *
 * @module
 */

import { closestWord } from "../../../../lib/text/edit_distance.ts";
import { parseTag } from "../../../../lib/text/tags.ts";
import {
  isLocalTime,
  parseDuration,
  parsePastTime,
  parseTime,
} from "../../../../lib/text/times.ts";
import type { JsonSchema } from "../common/json_schema.ts";
import { RequestError } from "../common/problem.ts";
import { decodeQueryPart } from "../common/text_decoding.ts";

export interface Parameter<T> {
  readonly description: string;
  readonly schema: JsonSchema;
  /**
   * Parses a value.
   *
   * @param before The previous value, if the parameter is repeated. It is extended in place,
   *   because copies would take quadratic time.
   * @throws {SyntaxError} With the reason why the value is invalid.
   */
  read(text: string, before: T | undefined): T;
}

/** The parameters of a request, by their names. */
// deno-lint-ignore no-explicit-any
export type Parameters = { readonly [name: string]: Parameter<any> };

/** The parsed query. Omitted parameters are absent. */
export type ValuesOf<P extends Parameters> = {
  readonly [Name in keyof P]?: P[Name] extends Parameter<infer T> ? T : never;
};

export function text(description: string): Parameter<string> {
  return { description, schema: { type: "string" }, read: (text) => text };
}

/** A repeatable string. */
export function texts(description: string): Parameter<readonly string[]> {
  return {
    description,
    schema: { type: "array", items: { type: "string" } },
    read(text, before = []) {
      (before as string[]).push(text);
      return before;
    },
  };
}

export function integerParameter(
  description: string,
  { minimum, maximum = Number.MAX_SAFE_INTEGER }: { minimum: number; maximum?: number },
): Parameter<number> {
  const isLimited = maximum !== Number.MAX_SAFE_INTEGER;
  return {
    description,
    schema: { type: "integer", minimum, ...(isLimited ? { maximum } : {}) },
    read(text) {
      const value = /^\d+$/.test(text) ? Number(text) : NaN;
      if (value >= minimum && value <= maximum) return value;
      const range = isLimited ? `from ${minimum} to ${maximum}` : `of ${minimum} or more`;
      throw new SyntaxError(`expected an integer ${range}`);
    },
  };
}

/** A duration, parsed to milliseconds. */
export function duration(description: string, maximumMs = Infinity): Parameter<number> {
  return {
    description,
    schema: { type: "string", examples: ["500ms", "10s", "1h30m"] },
    read(text) {
      const ms = parseDuration(text);
      if (ms <= maximumMs) return ms;
      throw new SyntaxError(`the maximum is ${maximumMs / 1_000}s`);
    },
  };
}

/** A point in time, parsed to milliseconds since 1970. */
export function time(description: string): Parameter<number> {
  return {
    description,
    schema: { type: "string", examples: ["2027-01-31T18:00:00Z"] },
    read: (text) => readTime(parseTime, text),
  };
}

/** A time in the past, which can also be given as a duration before now. */
export function pastTime(description: string): Parameter<number> {
  return {
    description,
    schema: { type: "string", examples: ["10m", "2027-01-31T18:00:00Z"] },
    read: (text) => readTime(parsePastTime, text),
  };
}

/** A time needs a zone, because the caller's may differ from the node's. */
function readTime(parse: (text: string, nowMs: number) => number, given: string): number {
  // An unescaped + before the offset arrives as a space.
  const text = given.replace(/(:\d\d(?:[.,]\d+)?) (\d\d(?::?\d\d)?)$/, "$1+$2");
  if (isLocalTime(text)) throw new SyntaxError(`the time needs a time zone, as in ${text.trim()}Z`);
  try {
    return parse(text, Date.now());
  } catch (error) {
    // Replace the parser's message, because its examples include times without a zone.
    if (!(error instanceof SyntaxError && error.message.startsWith("expected a time,"))) {
      throw error;
    }
    throw new SyntaxError(
      "expected a time with a time zone, such as 2027-01-31T18:00Z or 2027-01-31T18:00%2B01:00",
    );
  }
}

export function choice<const C extends string>(
  description: string,
  choices: readonly C[],
): Parameter<C> {
  return {
    description,
    schema: { type: "string", enum: choices },
    read(text) {
      const chosen = choices.find((one) => one === text);
      if (chosen !== undefined) return chosen;
      throw new SyntaxError(`expected one of ${choices.join(", ")}`);
    },
  };
}

export function booleanParameter(description: string): Parameter<boolean> {
  const { read } = choice(description, ["true", "false"]);
  return {
    description,
    schema: { type: "boolean" },
    read: (text) => read(text.toLowerCase(), undefined) === "true",
  };
}

/** A repeatable `NAME:VALUE`. */
export function headers(description: string): Parameter<Readonly<Record<string, string>>> {
  return {
    description,
    schema: { type: "array", items: { type: "string", pattern: "^[^:]+:" } },
    read(text, before) {
      const at = text.indexOf(":");
      if (at > 0) return withEntry(before, [text.slice(0, at).trim(), text.slice(at + 1).trim()]);
      throw new SyntaxError("expected NAME:VALUE");
    },
  };
}

/** A repeatable `NAME=VALUE`. */
export function tags(description: string): Parameter<Readonly<Record<string, string>>> {
  return {
    description,
    schema: { type: "array", items: { type: "string", pattern: "^[^=]+=" } },
    read: (text, before) => withEntry(before, parseTag(text)),
  };
}

function withEntry(
  map: Readonly<Record<string, string>> = {},
  [name, value]: readonly [string, string],
): Readonly<Record<string, string>> {
  if (Object.hasOwn(map, name)) throw repeatedError(name);
  // An assignment would drop the name `__proto__`.
  return Object.defineProperty(map, name, {
    value,
    enumerable: true,
    writable: true,
    configurable: true,
  });
}

function repeatedError(name: string): SyntaxError {
  return new SyntaxError(`it would replace an earlier ${name}, so remove one of them`);
}

/**
 * Reads the query of a URL.
 *
 * @throws {RequestError} If a value is invalid, or a name is unknown or repeated.
 */
export function readQuery<P extends Parameters>(
  url: string,
  parameters: P,
): ValuesOf<P> {
  const start = url.indexOf("?");
  const values: Record<string, unknown> = {};
  if (start === -1) return values as ValuesOf<P>;
  for (const pair of url.slice(start + 1).split("&")) {
    if (pair === "") continue;
    const end = pair.includes("=") ? pair.indexOf("=") : pair.length;
    const name = decodeQueryPart(pair.slice(0, end));
    const value = decodeQueryPart(pair.slice(end + 1));
    const parameter = Object.hasOwn(parameters, name) ? parameters[name] : undefined;
    if (parameter === undefined) {
      const names = Object.keys(parameters);
      const closest = closestWord(name, names);
      throw new RequestError(
        `Unknown query parameter ${JSON.stringify(name)}. ` +
          (closest === undefined
            ? `Valid parameters: ${names.join(", ")}`
            : `Did you mean ${closest}?`),
      );
    }
    try {
      const before = values[name];
      values[name] = parameter.read(value, before);
      if (before !== undefined && parameter.schema["type"] !== "array") throw repeatedError(name);
    } catch (error) {
      if (!(error instanceof SyntaxError)) throw error;
      throw new RequestError(`Invalid query parameter ${name}=${value}: ${error.message}`);
    }
  }
  return values as ValuesOf<P>;
}
