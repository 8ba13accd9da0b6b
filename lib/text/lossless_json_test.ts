import { assertEquals } from "@std/assert";
import * as fc from "fast-check";
import { countValues, parseLossless } from "./lossless_json.ts";

const NUMBERS = ["1790000000000000123", "1.0", "1e400", "-0", "2E+3", "-1.50", "0.1", "7"];

const { json } = fc.letrec((tie) => ({
  json: fc.oneof(
    { maxDepth: 4 },
    fc.constantFrom(...NUMBERS, "null", "true", '"[1.0,"', '"\\\\"', '"\\" 1.0"'),
    fc.array(tie("json")).map((items) => `[${items}]`),
    fc.tuple(tie("json"), tie("json")).map(([a, b]) => `{"__proto__":${a},"1.0":${b}}`),
  ),
}));

Deno.test("parseLossless() keeps every number, and leaves strings alone", async () => {
  await fc.assert(
    fc.property(json, (text) => assertEquals(JSON.stringify(parseLossless(text)), text)),
  );
});

Deno.test("countValues() ignores the contents of strings", () => {
  assertEquals(countValues('[1,{"a,[":"\\",{"},[2,3]]'), 7);
  assertEquals(countValues('"unfinished, \\'), 1);
});
