import { assertEquals, assertMatch } from "@std/assert";
import * as fc from "fast-check";
import { parseText } from "../document.ts";
import { readYaml } from "./yaml.ts";

Deno.test("files that bend the rules of YAML are read as their authors mean them", () => {
  const cases: readonly [text: string, value: unknown][] = [
    [
      "a: [\n  x, # y\n]\nb: |\n  {\n  }\nc:\n- d: {\n    e: f\n  }\n",
      { a: ["x"], b: "{\n}\n", c: [{ d: { e: "f" } }] },
    ],
    ["a:\n  b: { c:\td,\te: f\tg }", { a: { b: { c: "d", e: "f\tg" } } }],
    [
      "007: 007\n1.50: 1.50\n~: ~\nit''s: 0x1f\ntrue: no",
      { "007": 7, "1.50": 1.5, "~": null, "it''s": 31, true: "no" },
    ],
    [
      "a: &a { b: 1, c: 2 }\nd: { c: 3, <<: *a }\ne: { '<<': <<, <<<: !!str 5 }",
      { a: { b: 1, c: 2 }, d: { b: 1, c: 3 }, e: { "<<": "<<", "<<<": "5" } },
    ],
    ["a: x\x7f\x90\uffffy", { a: "x\x7f\x90\uffffy" }],
    ["%YAML 1.1\n---\na: no\nb: 1_000", { a: false, b: 1_000 }],
  ];
  for (const [text, value] of cases) assertEquals(parseText(text).value, value, text);
});

Deno.test("JSON has the checks of YAML, and its findings have their lines", () => {
  const problemOf = (text: string) => parseText(text).problems[0]!.message;
  assertMatch(problemOf('{"a": {"b": 1, "\\u0062": 2}}'), /^Duplicate key "b"/);
  assertMatch(problemOf('{"\\u005f_proto__": 1}'), /is reserved/);
  assertMatch(problemOf('{"ttlMs": 60.000}'), /is read as 60/);
  const { locate } = parseText('{\n"queues": [\n{},\n{\n"name": "a" }\n]\n}');
  assertEquals(locate({ path: ["queues", 1, "name", "absent"], message: "" }).line, 5);
});

Deno.test("JSON has the same value with either parser", async () => {
  await fc.assert(fc.property(fc.jsonValue(), fc.nat(2), (value, indent) => {
    const text = JSON.stringify({ value }, null, indent);
    fc.pre(!text.includes("__proto__"));
    assertEquals(readYaml(text).value, parseText(text).value);
  }));
});
