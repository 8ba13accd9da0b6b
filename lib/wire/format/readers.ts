/**
 * The schema language of the protocol and the HTTP API. A shape reads like a type. Its TypeScript
 * type, its validator and its JSON Schema (`server/ports/http/common/json_schema.ts`) are all
 * derived from it:
 *
 * ```ts ignore
 * const person = { name: text, "born?": uint, friends: [text] };
 * type Person = TypeOf<typeof person>; // { name: string; born?: number; friends: readonly string[] }
 * ```
 *
 * Readers drop undeclared fields, so that a later version can add some. See
 * docs/internals/design/schemas.md.
 *
 * @module
 */

import type { CborMap } from "./cbor.ts";
import { MalformedFrameError } from "./errors.ts";

/** A JSON Schema, or some of its keywords. */
export type JsonSchema = { readonly [keyword: string]: unknown };

/** Validates a value and returns it with its type. */
export interface Reader<T> {
  /** @param field The name that a {@linkcode MalformedFrameError} reports. */
  (value: unknown, field: string): T;
  /** The shape that this reader was built from, if any. */
  readonly shape?: Shape;
  /** JSON Schema keywords, in addition to those of `shape`. */
  readonly keywords?: JsonSchema;
}

/**
 * The declaration of a value: a reader, a one-element array for a list, or an object of fields for
 * a map.
 */
export type Shape = Reader<unknown> | readonly Shape[] | Fields;

/** The fields of a map. Those that may be absent have a name that ends in `?`. */
export type Fields = { readonly [name: string]: Shape };

/** The TypeScript type of the values that a shape accepts. */
export type TypeOf<S> = S extends Reader<infer T> ? T
  : S extends readonly (infer Item)[] ? readonly TypeOf<Item>[]
  : Plain<
    & { readonly [K in keyof S as K extends `${string}?` ? never : K]: TypeOf<S[K]> }
    & { readonly [K in keyof S as K extends `${infer Name}?` ? Name : never]?: TypeOf<S[K]> }
  >;

/** Flattens an intersection into one object type, so that editors and errors show it readably. */
export type Plain<T> = { [K in keyof T]: T[K] } & unknown;

/** The field declarations for an existing type. The compiler checks that they match. */
export type FieldsOf<T> = {
  readonly [K in keyof T & string as Record<never, never> extends Pick<T, K> ? `${K}?` : K]-?:
    ShapeOf<Exclude<T[K], undefined>>;
};

type ShapeOf<T> = Reader<T> | (T extends readonly (infer Item)[] ? readonly [Reader<Item>] : never);

/** A reader for a map with an existing TypeScript type. */
export function record<T>(fields: NoInfer<FieldsOf<T>>): Reader<T> {
  return readerOf(fields as Fields) as Reader<T>;
}

/** Builds a reader from a shape. */
export function readerOf<const S extends Shape>(shape: S): Reader<TypeOf<S>>;
export function readerOf(shape: Shape): Reader<unknown> {
  if (typeof shape === "function") return shape;
  const read = isList(shape) ? listReader(readerOf(shape[0]!)) : mapReader(shape);
  return Object.assign(read, { shape });
}

/** Attaches JSON Schema keywords to a new reader. */
export function typed<T>(keywords: JsonSchema, read: Reader<T>): Reader<T> {
  return Object.assign(read, { keywords });
}

export function isList(shape: Shape): shape is readonly Shape[] {
  return Array.isArray(shape);
}

function listReader(read: Reader<unknown>): Reader<readonly unknown[]> {
  return (value, field) => {
    if (!Array.isArray(value)) throw fieldError(field, "an array", value);
    return value.map((item) => read(item, field));
  };
}

function mapReader(fields: Fields): Reader<CborMap> {
  const readers = Object.entries(fields).map(([key, shape]) => {
    const isOptional = key.endsWith("?");
    return { name: isOptional ? key.slice(0, -1) : key, isOptional, read: readerOf(shape) };
  });
  return (value, field) => {
    const given = map(value, field);
    const found: Record<string, unknown> = {};
    for (const { name, isOptional, read } of readers) {
      if (!isOptional || given[name] !== undefined) found[name] = read(given[name], name);
    }
    return found;
  };
}

/** A map whose contents the caller validates. */
export const map: Reader<CborMap> = (value, field) => {
  const isMap = typeof value === "object" && value !== null && !Array.isArray(value) &&
    !(value instanceof Uint8Array);
  if (!isMap) throw fieldError(field, "a map", value);
  return value as CborMap;
};

/** A map with any keys, whose values have one type. */
export function mapOf<T>(read: Reader<T>): Reader<{ readonly [name: string]: T }> {
  return typed({ type: "object", additionalProperties: read.keywords }, (value, field) => {
    const given = map(value, field);
    for (const name of Object.keys(given)) read(given[name], name);
    return given as { readonly [name: string]: T };
  });
}

/**
 * A reader for a field that a sender may omit. It returns `missing` if the field is
 * absent.
 */
export function withDefault<T>(read: Reader<T>, missing: T): Reader<T> {
  return typed(
    { ...read.keywords },
    (value, field) => value === undefined ? missing : read(value, field),
  );
}

/** A scalar, or `null`. */
export function orNull<T>(read: Reader<T>): Reader<T | null> {
  const keywords = { ...read.keywords, type: [read.keywords?.["type"], "null"] };
  return typed(keywords, (value, field) => value === null ? null : read(value, field));
}

/** An array of exactly two values. */
export function pair<A, B>(first: Reader<A>, second: Reader<B>): Reader<readonly [A, B]> {
  return (value, field) => {
    if (!Array.isArray(value) || value.length !== 2) throw fieldError(field, "a pair", value);
    return [first(value[0], field), second(value[1], field)];
  };
}

/** A whole number from 0 to `max`. */
export function uintTo(max: number): Reader<number> {
  const limit = max === Number.MAX_SAFE_INTEGER ? {} : { maximum: max };
  return typed({ type: "integer", minimum: 0, ...limit }, (value, field) => {
    if (typeof value === "number" && Number.isSafeInteger(value) && value >= 0 && value <= max) {
      return value;
    }
    throw fieldError(field, `an integer from 0 to ${max}`, value);
  });
}

/** A whole number of 0 or more. */
export const uint: Reader<number> = uintTo(Number.MAX_SAFE_INTEGER);

/** A `uint` that defaults to 0 so that a sender may omit it. */
export const uintOr0: Reader<number> = withDefault(uint, 0);

/** An unsigned 32-bit integer, such as a partition or consumer id. */
export const u32: Reader<number> = uintTo(0xffff_ffff);

/** A signed integer. */
export const integer: Reader<number> = typed({ type: "integer" }, (value, field) => {
  if (!Number.isSafeInteger(value)) throw fieldError(field, "an integer", value);
  return value as number;
});

/** A finite number of 0 or more. */
export const amount: Reader<number> = typed({ type: "number" }, (value, field) => {
  if (typeof value === "number" && Number.isFinite(value) && value >= 0) return value;
  throw fieldError(field, "a non-negative number", value);
});

/** `true` or `false`. */
export const boolean: Reader<boolean> = typed({ type: "boolean" }, (value, field) => {
  if (typeof value !== "boolean") throw fieldError(field, "true or false", value);
  return value;
});

/** A string. */
export const text: Reader<string> = typed({ type: "string" }, (value, field) => {
  if (typeof value !== "string") throw fieldError(field, "a string", value);
  return value;
});

/** One of a fixed set of strings. */
export function word<const T extends string>(...words: readonly T[]): Reader<T> {
  return typed({ type: "string", enum: words }, (value, field) => {
    const found = text(value, field) as T;
    if (words.includes(found)) return found;
    throw new MalformedFrameError(
      `Cannot read field ${field}: expected one of ${words.join(", ")}, found ${found}`,
    );
  });
}

/** A byte string, returned as a view of the payload without copying. */
export const bytes: Reader<Uint8Array> = (value, field) => {
  if (!(value instanceof Uint8Array)) throw fieldError(field, "bytes", value);
  return value;
};

function fieldError(field: string, expected: string, value: unknown): MalformedFrameError {
  const found = typeof value === "number" || typeof value === "boolean"
    ? String(value)
    : typeof value;
  return new MalformedFrameError(
    `Cannot read field ${field}: expected ${expected}, found ${found}`,
  );
}
