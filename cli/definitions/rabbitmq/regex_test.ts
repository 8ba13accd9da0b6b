import { assert, assertEquals } from "@std/assert";
import fc from "fast-check";
import { matches } from "../../../queue/routing/glob.ts";
import { anyName, anyRegex } from "./_testing.ts";
import { globsOf } from "./globs.ts";
import { Regex } from "./regex.ts";

Deno.test("expressions match as RegExp does, and their patterns never match more", () => {
  fc.assert(
    fc.property(anyRegex, fc.array(anyName, { minLength: 10 }), (source, names) => {
      const regex = new Regex(source);
      const { globs, isExact } = globsOf(regex);
      for (const name of names) {
        const expected = new RegExp(source).test(name);
        assertEquals(regex.test(name), expected, name);
        const isCovered = globs.some((glob) => matches(glob, name));
        assert(isCovered === expected || expected && !isExact, `${name} and ${globs}`);
      }
    }),
    { numRuns: 1_000 },
  );
});

Deno.test("common expressions have exact patterns, and others narrower ones", () => {
  const cases: [source: string, globs: string[], isExact: boolean][] = [
    [".*", ["*"], true],
    ["^", ["*"], true],
    ["^.+$", ["*"], true],
    ["^$", [], true],
    ["orders", ["*orders*"], true],
    ["^orders*", ["order*"], true],
    ["^(amq\\.gen.*|amq\\.default)$", ["amq.gen*", "amq.default"], true],
    ["^bücher\\.[ab]$", ["bücher.a", "bücher.b"], true],
    ["^amq.gen", ["amq.gen*"], false],
    ["^(jobs|q\\d+)$", ["jobs"], false],
    ["^(?!amq\\.).*", [], false],
    ["^a\\*$", [], false],
  ];
  for (const [source, globs, isExact] of cases) {
    assertEquals(globsOf(new Regex(source)), { globs, isExact }, source);
  }
});

Deno.test("a dot matches one byte, as in RabbitMQ", () => {
  assertEquals(["^.$", "^..$"].map((source) => new Regex(source).test("ü")), [false, true]);
});

Deno.test("unsupported syntax is unknown instead of guessed", () => {
  const sources = ["(a", "a)", "[a", "*", "a++", "(?i)a", "(a)\\1", "\\ba", "[[:alpha:]]", "a{,2}"];
  for (const source of [...sources, "(".repeat(100) + ")".repeat(100), "a".repeat(5_000)]) {
    assertEquals(new Regex(source).test("a"), undefined, source);
  }
});

Deno.test("expressions that make other engines backtrack end with a result or as unknown", () => {
  const name = `${"a".repeat(250)}!`;
  assertEquals(new Regex("^(a+)+$").test(name), false);
  assertEquals(new Regex("^(a|a)*(a*)*!$").test(name), true);
  const nested = new Regex(`${"(".repeat(20)}a?${"){999}".repeat(20)}`);
  assertEquals(nested.test(name), undefined);
  assertEquals(globsOf(nested).isExact, false);
});
