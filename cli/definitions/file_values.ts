/**
 * Converts values between their form in a file and their stored form, guided by a JSON Schema.
 *
 * A general validator would not do: this one also parses units, reports every error with its path,
 * and suggests the key that was meant. It never quotes a text where a secret may have been pasted.
 *
 * @module
 */

import { closestWord } from "../../lib/text/edit_distance.ts";
import { parseRate, writeRate } from "../../lib/text/rates.ts";
import { parseDuration, writeDuration } from "../../lib/text/times.ts";
import { parseSize, writeSize } from "../../lib/text/sizes.ts";
import type { Finding, Path } from "./model.ts";

/** The keywords that the schema of a definitions file uses. */
export interface Schema {
  readonly type?: string | readonly string[];
  readonly enum?: readonly unknown[];
  readonly minimum?: number;
  readonly maximum?: number;
  readonly items?: Schema;
  readonly properties?: Readonly<Record<string, Schema>>;
  readonly required?: readonly string[];
  readonly additionalProperties?: Schema | false;
  readonly maxProperties?: number;
}

/** A map in a file. */
export type Mapping = Readonly<Record<string, unknown>>;

interface Unit {
  parse(text: string): number;
  write(value: number): string;
}

/** The unit of a numeric field, which its name implies. */
export function unitOf(key: string): Unit | undefined {
  if (key.endsWith("Ms")) return { parse: parseDuration, write: writeDuration };
  if (/bytes/i.test(key)) return { parse: parseSize, write: writeSize };
  if (!key.endsWith("PerSecond")) return undefined;
  return { parse: (text) => parseRate(text, { maximum: 1_000_000 }), write: writeRate };
}

/** A number with its unit, if that reads back exactly. Other values are returned unchanged. */
export function withUnit(key: string, value: unknown): unknown {
  const unit = unitOf(key);
  if (unit === undefined || typeof value !== "number" || value <= 0) return value;
  const text = unit.write(value);
  return /^\d+\/?[a-z]+$/i.test(text) && unit.parse(text) === value ? text : value;
}

/** Returns the file form of a value, with its fields in the schema's order and its maps sorted. */
export function encode(schema: Schema, value: unknown, key = ""): unknown {
  if (Array.isArray(value)) return value.map((item) => encode(schema.items!, item));
  if (!isMapping(value)) return withUnit(key, value);
  const { properties } = schema;
  const keys = properties === undefined ? Object.keys(value).sort() : Object.keys(properties);
  return Object.fromEntries(
    keys.filter((one) => value[one] !== undefined)
      .map((one) => [one, properties ? encode(properties[one]!, value[one], one) : value[one]]),
  );
}

/** Returns the stored form of a value. It is valid only if this adds no `problems`. */
export function decode(schema: Schema, given: unknown, path: Path, problems: Finding[]): unknown {
  const reject = (problem: string): undefined => {
    problems.push({ path, message: `${subjectOf(path)} ${problem}` });
  };
  const types = [schema.type ?? "string"].flat();
  let value = given;
  if (typeof given === "string" && types[0] !== "string" && types.includes("string")) {
    try {
      value = parseWithUnit(String(path.at(-1)), given);
    } catch (error) {
      return reject(`cannot be ${JSON.stringify(given)}: ${(error as Error).message}`);
    }
  }
  if (schema.maxProperties === 1 && !(isMapping(value) && Object.keys(value).length === 1)) {
    return reject("must name one source, as in { file: PATH } or { env: VARIABLE }");
  }
  if (!types.some((type) => TYPES[type]!.matches(value))) return reject(typeProblem(types, value));
  if (schema.enum?.includes(value) === false) {
    return reject(`must be ${schema.enum.join(" or ")}: current value is ${JSON.stringify(value)}`);
  }
  const { minimum = -Infinity, maximum = Infinity } = schema;
  if (typeof value === "number" && (value < minimum || value > maximum)) {
    const [bound, limit] = value < minimum ? ["least", minimum] : ["most", maximum];
    return reject(
      `must be at ${bound} ${withUnit(String(path.at(-1)), limit)}: current value is ${given}`,
    );
  }
  if (Array.isArray(value)) {
    return value.map((item, at) => decode(schema.items!, item, [...path, at], problems));
  }
  return isMapping(value) ? decodeFields(schema, value, path, problems) : value;
}

function parseWithUnit(key: string, text: string): unknown {
  const unit = unitOf(key);
  if (unit === undefined) return text;
  if (key.endsWith("Ms") && /^[1-9]\d*$/.test(text)) {
    throw new SyntaxError(`remove the quotes, or write ${text}ms`);
  }
  return unit.parse(text);
}

function decodeFields(schema: Schema, value: Mapping, path: Path, problems: Finding[]): Mapping {
  const { properties = {}, required = [], additionalProperties } = schema;
  for (const key of required.filter((one) => !Object.hasOwn(value, one))) {
    problems.push({ path, message: `${subjectOf(path)} lacks the key "${key}": add it` });
  }
  return Object.fromEntries(
    Object.entries(value).map(([key, one]) => {
      const field = Object.hasOwn(properties, key) ? properties[key] : additionalProperties;
      if (field) return [key, decode(field, one, [...path, key], problems)];
      const meant = closestWord(key.replaceAll(/[-_]/g, ""), Object.keys(properties));
      const known = Object.keys(properties);
      const fix = meant !== undefined
        ? `did you mean "${meant}"?`
        : known.length > KEYS_SHOWN_MAX
        ? "use the name of a queue setting, such as leaseMs"
        : `use ${known.join(", ")}`;
      problems.push({
        path: [...path, key],
        message: `Unknown key ${JSON.stringify(key)} in ${subjectOf(path)}: ${fix}`,
      });
      return [key, undefined];
    }),
  );
}

const KEYS_SHOWN_MAX = 16;

const TYPES: Readonly<Record<string, { name: string; matches(value: unknown): boolean }>> = {
  string: { name: "a string", matches: (value) => typeof value === "string" },
  integer: { name: "an integer", matches: Number.isSafeInteger },
  number: { name: "a number", matches: Number.isFinite },
  boolean: { name: "true or false", matches: (value) => typeof value === "boolean" },
  null: { name: "null", matches: (value) => value === null },
  array: { name: "a list", matches: Array.isArray },
  object: { name: "a map", matches: isMapping },
};

function typeProblem([type]: readonly string[], value: unknown): string {
  const expected = `must be ${TYPES[type!]!.name}`;
  if (value === null) return `${expected}, but is empty: add a value, or remove the key`;
  if (typeof value === "string") {
    return `${expected}, not a string${
      /^([\d.]+|true|false)$/.test(value) ? ": remove the quotes" : ""
    }`;
  }
  if (typeof value === "object") {
    return `${expected}, not ${Array.isArray(value) ? "a list" : "a map"}`;
  }
  return type === "string"
    ? `${expected}: put the value in quotes`
    : `${expected}: current value is ${value}`;
}

/** Names a place, such as `queues[2].leaseMs`. */
function subjectOf(path: Path): string {
  const parts = path.map((part) => typeof part === "number" ? `[${part}]` : `.${part}`);
  return parts.join("").replace(/^\./, "") || "the file";
}

export function isMapping(value: unknown): value is Mapping {
  return typeof value === "object" && value !== null &&
    Object.getPrototypeOf(value) === Object.prototype;
}
