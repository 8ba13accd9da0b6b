import { assert, assertEquals, assertMatch } from "@std/assert";
import { DEFAULT_LIMITS } from "../../../format/limits.ts";
import { parseText, writeText } from "../document.ts";
import { DEFINITIONS_LIMIT, VALUES_MAX } from "./limits.ts";

function errorsOf(text: string): string {
  return parseText(text).problems.map(({ line, message }) => `${line}: ${message}`).join("\n");
}

Deno.test("deep nesting is named as the cause, in JSON, in YAML and through aliases", () => {
  const chain = Array.from({ length: 200 }, (_, at) => `a${at + 1}: &a${at + 1} [*a${at}]`);
  const texts = [
    "[".repeat(50_000) + "]".repeat(50_000),
    `queues:\n${"- ".repeat(50_000)}a`,
    ["a0: &a0 []", ...chain].join("\n"),
  ];
  for (const text of texts) assertMatch(errorsOf(text), /^\d: .* nested more than 100 deep/);
});

Deno.test("a cycle of merges or aliases is named as the cause, with its line", () => {
  assertMatch(errorsOf("queues:\n- &a\n  name: a\n  <<: *a"), /^4: The alias or merge is a cycle/);
  assertMatch(errorsOf("queues: &a\n- *a"), /^2: The alias or merge is a cycle/);
});

Deno.test("the expansion of aliases is bounded", () => {
  const levels = Array.from(
    { length: 30 },
    (_, at) => `a${at + 1}: &a${at + 1} { <<: [*a${at}, *a${at}] }`,
  );
  const doubling = ["a0: &a0 { a: 1 }", ...levels].join("\n");
  const long = `a: &a ${"x".repeat(200_000)}\nb: [${"*a,".repeat(1_000)}]`;
  for (const text of [doubling, long]) {
    assertMatch(errorsOf(text), /^\d+: Aliases expand to more than 128 MiB: use fewer of them$/);
  }
});

Deno.test("every queue of a cluster can merge one anchor", () => {
  const queues = "- <<: *a\n".repeat(DEFAULT_LIMITS.queues);
  assertEquals(errorsOf(`x-a: &a { leaseMs: 5s, ttlMs: 1d, order: key }\nqueues:\n${queues}`), "");
});

Deno.test("a syntax error after many blank lines is found in linear time", () => {
  const text = `queues:${"\n".repeat(500_000)}- name: a\n order: key`;
  assertMatch(errorsOf(text), /^500002: Invalid YAML or JSON/);
});

Deno.test("too many values are refused before they are parsed", () => {
  assertMatch(errorsOf(`[${",".repeat(VALUES_MAX)}`), /more than 5,000,000 lines or values/);
});

Deno.test("the limits fit the export of a cluster with the most queues and subscriptions", () => {
  const { queues, subscriptions, subscriptionCharacters } = DEFAULT_LIMITS;
  const settings = Array.from({ length: 12 }, (_, at) => [`someSetting${at}`, "1m30s"]);
  const queue = { name: "q".repeat(255), ...Object.fromEntries(settings) };
  const subscription = { topic: "", target: "", pattern: "" };
  for (const format of ["yaml", "json"] as const) {
    const total = (measure: (text: string) => number): number =>
      queues * measure(writeText({ queues: [queue] }, format)) +
      subscriptions * measure(writeText({ subscriptions: [subscription] }, format));
    assert(total((text) => text.length) + subscriptionCharacters < DEFINITIONS_LIMIT.bytesMax);
    assert(total((text) => text.split("\n").length) < VALUES_MAX);
  }
});

Deno.test("an export can be larger than the 20 MB that the YAML library writes by default", () => {
  const schedules = Array.from({ length: 400 }, () => ({ body: "a".repeat(60_000) }));
  assert(writeText({ schedules }, "yaml").length > 24_000_000);
});
