import { assertEquals, assertThrows } from "@std/assert";
import {
  annotate,
  extend,
  fieldsOf,
  type JsonSchema,
  jsonSchemaOf,
  named,
  omit,
  partial,
  pick,
  readerOf,
  text,
  timestamped,
  uint,
  withTimestamps,
} from "./json_schema.ts";

const job = readerOf({ id: text, "tries?": uint });
const string = { type: "string" };
const count = { type: "integer", minimum: 0 };

Deno.test("derived shapes keep the types and the optionality of their fields", () => {
  assertEquals(jsonSchemaOf(pick(job, "id")), {
    type: "object",
    properties: { id: string },
    required: ["id"],
  });
  assertEquals(jsonSchemaOf(omit(job, "id")), { type: "object", properties: { tries: count } });
  assertEquals(jsonSchemaOf(partial(job)), {
    type: "object",
    properties: { id: string, tries: count },
  });
  assertEquals(jsonSchemaOf(fieldsOf(job, { id: "Its name." }))["properties"], {
    id: { ...string, description: "Its name." },
    tries: count,
  });
});

Deno.test("an annotation does not change the shape that it is added to", () => {
  assertEquals(jsonSchemaOf(annotate(uint, { minimum: 1 })), { ...count, minimum: 1 });
  assertEquals(jsonSchemaOf(uint), count);
});

Deno.test("a named shape is a reference in OpenAPI, and is inlined for validation", () => {
  const shape = extend(named("Job", job), { queue: text });
  const added = jsonSchemaOf({ queue: text });
  const components: Record<string, JsonSchema> = {};
  assertEquals(jsonSchemaOf(shape, components), {
    allOf: [{ $ref: "#/components/schemas/Job" }, added],
  });
  assertEquals(components, { Job: jsonSchemaOf(job) });
  assertEquals(jsonSchemaOf(shape), { allOf: [jsonSchemaOf(job), added] });
});

Deno.test("times are renamed in the same way in a value and in its shape", () => {
  const shape = timestamped({ ttlMs: uint, sinceMs: uint, runs: [{ "endedAtMs?": uint }] });
  const value = withTimestamps({ ttlMs: 5, sinceMs: 0, runs: [{ endedAtMs: 1_000 }] });
  assertEquals(value, { ttlMs: 5, since: null, runs: [{ endedAt: "1970-01-01T00:00:01.000Z" }] });
  assertEquals(shape(value, "report"), value);
});

Deno.test("a reader without a JSON Schema cannot be part of the API", () => {
  assertThrows(
    () => jsonSchemaOf({ custom: (value) => value }),
    TypeError,
    "custom has no JSON Schema",
  );
});
