/**
 * Builds the shapes of the HTTP API from those of the protocol, and converts shapes to JSON Schema.
 * The notation is that of `lib/wire/format/readers.ts`.
 *
 * @module
 */

import {
  type Fields,
  isList,
  type JsonSchema,
  orNull,
  type Plain,
  type Reader,
  readerOf,
  type Shape,
  text,
  typed,
  type TypeOf,
  uint,
} from "../../../../lib/wire/format/readers.ts";

export * from "../../../../lib/wire/format/readers.ts";

/**
 * Adds JSON Schema keywords to a shape, or just a description. Request bodies are validated against
 * the JSON Schema, so keywords such as `minimum` apply to them.
 */
export function annotate<const S extends Shape>(
  shape: S,
  keywords: JsonSchema | string,
): Reader<TypeOf<S>> {
  return Object.assign(readerOf(shape).bind(undefined), {
    shape,
    keywords: typeof keywords === "string" ? { description: keywords } : keywords,
  });
}

/** A shape that `/openapi.json` lists once, in `components.schemas`. */
export function named<const S extends Shape>(
  component: string,
  shape: S,
  description?: string,
): Reader<TypeOf<S>> {
  return annotate(description === undefined ? shape : annotate(shape, description), { component });
}

/**
 * Extends a named object shape with more fields. The schema refers to the base by name, so that
 * generated clients get a subtype.
 */
export function extend<T, const F extends Fields>(
  base: Reader<T>,
  fields: F,
): Reader<T & TypeOf<F>> {
  const read = readerOf({ ...fieldsOf(base) as Fields, ...fields }).bind(undefined);
  return typed({ allOf: [base, fields] }, read as Reader<T & TypeOf<F>>);
}

/** An integer of 1 or more. */
export const positive: Reader<number> = annotate(uint, { minimum: 1 });

/** A time in ISO 8601. */
export const timestamp: Reader<string> = typed(
  { type: "string", format: "date-time" },
  text.bind(undefined),
);

/** A set of strings that later versions may extend, so the schema does not list them. */
export function openEnum<T extends string>(): Reader<T> {
  return text as Reader<T>;
}

/** The fields of an object type, each with a reader. */
type ReadersOf<T> = {
  readonly [K in keyof T & string as Record<never, never> extends Pick<T, K> ? `${K}?` : K]-?:
    Reader<Exclude<T[K], undefined>>;
};

/**
 * The fields of an object shape, to spread into another.
 *
 * @param descriptions For `/openapi.json`, by field name.
 */
export function fieldsOf<T>(
  object: Reader<T>,
  descriptions: { readonly [K in keyof NoInfer<T>]?: string } = {},
): ReadersOf<T> {
  return mapFields(object, (name, shape, mark) => {
    const description = descriptions[name as keyof T];
    return [[name + mark, description === undefined ? shape : annotate(shape, description)]];
  }) as ReadersOf<T>;
}

/** Like TypeScript's `Pick`. */
export function pick<S extends Shape, K extends keyof TypeOf<S>>(
  object: S,
  ...names: K[]
): ReadersOf<Pick<TypeOf<S>, K>> {
  return mapFields(
    object,
    (name, shape, mark) => names.includes(name as K) ? [[name + mark, shape]] : [],
  ) as ReadersOf<Pick<TypeOf<S>, K>>;
}

/** Like TypeScript's `Omit`. */
export function omit<S extends Shape, K extends keyof TypeOf<S>>(
  object: S,
  ...names: K[]
): ReadersOf<Omit<TypeOf<S>, K>> {
  return mapFields(
    object,
    (name, shape, mark) => names.includes(name as K) ? [] : [[name + mark, shape]],
  ) as ReadersOf<Omit<TypeOf<S>, K>>;
}

/** Like TypeScript's `Partial`. */
export function partial<const S extends Shape>(object: S): ReadersOf<Partial<TypeOf<S>>> {
  return mapFields(object, (name, shape) => [[`${name}?`, shape]]) as ReadersOf<Partial<TypeOf<S>>>;
}

/**
 * Replaces each field of an object with any number of fields. `mark` is the `?` of an optional one.
 */
function mapFields(
  object: Shape,
  replace: (name: string, shape: Shape, mark: string) => (readonly [string, Shape])[],
): Fields {
  if (typeof object === "function") return mapFields(object.shape!, replace);
  return Object.fromEntries(
    Object.entries(object).flatMap(([key, shape]) =>
      key.endsWith("?") ? replace(key.slice(0, -1), shape, "?") : replace(key, shape, "")
    ),
  );
}

/**
 * Matches the fields of the client's reports that are points in time. Other names that end in `Ms`
 * are durations.
 */
const TIME = /^(now|since|until|heldSince|\w*[aA]t)Ms$/;
type TimeName = "now" | "since" | "until" | "heldSince" | "at" | `${string}At`;

/** The result of {@linkcode withTimestamps}. */
export type WithTimestamps<T> = T extends readonly (infer Item)[] ? readonly WithTimestamps<Item>[]
  : T extends object ? {
      readonly [K in keyof T as K extends `${infer Name extends TimeName}Ms` ? Name : K]: K extends
        "sinceMs" ? string | null
        : K extends `${TimeName}Ms` ? string
        : WithTimestamps<T[K]>;
    }
  : T;

/**
 * Converts the times in a report to ISO 8601: `oldestAtMs` becomes `oldestAt`, and 0 becomes
 * `null`.
 */
export function withTimestamps<T>(report: T): WithTimestamps<T>;
export function withTimestamps(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(withTimestamps);
  if (typeof value !== "object" || value === null) return value;
  return Object.fromEntries(
    Object.entries(value).map(([name, one]) => {
      if (!TIME.test(name) || typeof one !== "number") return [name, withTimestamps(one)];
      return [name.slice(0, -2), one === 0 ? null : new Date(one).toISOString()];
    }),
  );
}

/** The shape of a report after {@linkcode withTimestamps}. */
export function timestamped<const S extends Shape>(shape: S): Reader<WithTimestamps<TypeOf<S>>>;
export function timestamped(shape: Shape): Reader<unknown> {
  if (isList(shape)) return readerOf([timestamped(shape[0]!)]);
  if (typeof shape === "function") {
    return shape.shape === undefined
      ? shape
      : annotate(timestamped(shape.shape), shape.keywords ?? {});
  }
  return readerOf(mapFields(shape, (name, field, mark) => {
    if (!TIME.test(name)) return [[name + mark, timestamped(field)]];
    const time = name === "sinceMs" ? orNull(timestamp) : timestamp;
    return [[name.slice(0, -2) + mark, time]];
  }));
}

/** The values that serialize to a `T`: `JSON.stringify()` drops fields that are `undefined`. */
export type Serializable<T> = T extends readonly (infer Item)[] ? readonly Serializable<Item>[]
  : T extends object ? Plain<
      {
        readonly [K in keyof T]:
          | Serializable<T[K]>
          | (string extends K ? never
            : Record<never, never> extends Pick<T, K> ? undefined
            : never);
      }
    >
  : T;

/**
 * Converts a shape to JSON Schema.
 *
 * @param components Collects the named shapes, which the result then refers to. Without it, they
 *   are inlined.
 * @throws {TypeError} If the shape has a hand-written reader without keywords.
 */
export function jsonSchemaOf(shape: Shape, components?: Record<string, JsonSchema>): JsonSchema {
  if (isList(shape)) return { type: "array", items: jsonSchemaOf(shape[0]!, components) };
  if (typeof shape !== "function") {
    const required = Object.keys(shape).filter((key) => !key.endsWith("?"));
    const properties = Object.fromEntries(
      Object.entries(shape).map((
        [key, one],
      ) => [key.replace(/\?$/, ""), jsonSchemaOf(one, components)]),
    );
    return { type: "object", properties, ...(required.length === 0 ? {} : { required }) };
  }
  if (shape.shape === undefined && shape.keywords === undefined) {
    throw new TypeError(`Reader ${shape.name} has no JSON Schema. Declare it with typed()`);
  }
  const { component, allOf, ...keywords } = shape.keywords ?? {};
  if (Array.isArray(allOf)) return { allOf: allOf.map((one) => jsonSchemaOf(one, components)) };
  const schema = { ...shape.shape && jsonSchemaOf(shape.shape, components), ...keywords };
  if (typeof component !== "string" || components === undefined) return schema;
  components[component] = schema;
  return { $ref: `#/components/schemas/${component}` };
}
