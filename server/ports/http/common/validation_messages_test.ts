import { assertEquals } from "@std/assert";
import { Compile } from "npm:typebox@1.4.13/schema";
import { describeBodyErrors, useQueryNames } from "./validation_messages.ts";

Deno.test("describeBodyErrors() names the field and its requirement", () => {
  const validator = Compile({
    type: "array",
    items: {
      type: "object",
      required: ["operation"],
      additionalProperties: false,
      properties: {
        operation: { enum: ["ack", "nack"] },
        count: { type: "integer", minimum: 1 },
        tags: { type: "object", additionalProperties: { type: "string" } },
      },
    },
  });
  const operation = "ack";
  const cases: [unknown, string][] = [
    [{}, "the body must be an array"],
    [[1], "[0] must be an object"],
    [[{}], "[0].operation is required"],
    [[{ operation: "x" }], "[0].operation must be one of ack, nack"],
    [[{ operation, count: 0 }], "[0].count must be at least 1"],
    [[{ operation, tags: { a: 1 } }], "[0].tags.a must be a string"],
    [[{ operation, a: 1, b: 2 }], "unknown fields [0].a, [0].b"],
    [[{ operation, "a/b~": 1 }], "unknown field [0].a/b~"],
    [
      [{ operation, ...Object.fromEntries([..."abcdefghij"].map((name) => [name, 1])) }],
      "unknown fields [0].a, [0].b, [0].c, [0].d, [0].e, [0].f, [0].g, [0].h",
    ],
  ];
  for (const [body, reason] of cases) {
    assertEquals(describeBodyErrors(validator.Errors(body)[1]), [reason]);
  }
});

Deno.test("useQueryNames() renames only the options that the query set", () => {
  const query = { ttl: 0, "unique-for": 5 };
  assertEquals(useQueryNames("ttlMs is 0", query), "ttl is 0 (in milliseconds)");
  assertEquals(useQueryNames("uniqueForMs needs unique", query), "unique-for needs unique");
  assertEquals(useQueryNames("delayMs is 0", query), "delayMs is 0");
});
