import { assert, assertEquals } from "@std/assert";
import * as fc from "fast-check";
import { matches } from "../../../format/rules/glob.ts";
import { anyName, anyRegex } from "./_testing.ts";
import { globsOf } from "./globs.ts";
import { Regex } from "./regex.ts";

Deno.test("expressions match as RegExp does, and their patterns never match more", async () => {
  await fc.assert(
    fc.property(anyRegex, fc.array(anyName, { minLength: 10 }), (source, names) => {
      // Each name that is not declared starts its own time limit, which is slow.
      const regex = new Regex(source, new Set(names.slice(1)));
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
    ["\\Aa/[b-c]\\z", ["a/b", "a/c"], true],
    ["^\\Qa.b\\E$", ["a.b"], true],
    ["^[a\\d]$", ["a"], false],
    ["^[^a]$", [], false],
    ["^[]$", [], false],
    ["(?i)^mail$", [], false],
    ["^(?i:mail)$", [], false],
    ["^a++$", [], false],
    [`${"(".repeat(2_000)}a${")".repeat(2_000)}`, [], false],
  ];
  for (const [source, globs, isExact] of cases) {
    assertEquals(globsOf(new Regex(source)), { globs, isExact }, source);
  }
});

Deno.test("a dot matches one byte, as in RabbitMQ", () => {
  assertEquals(["^.$", "^..$"].map((source) => new Regex(source).test("ü")), [false, true]);
});

Deno.test("PCRE's own syntax is evaluated", () => {
  const cases: [source: string, match: string, other: string][] = [
    ["^pay.*(?<!\\.dlq)$", "pay.eu", "pay.dlq"],
    ["(?i)^mail\\z", "MAIL", "mails"],
    ["\\A\\Qa.b\\E+$", "a.bb", "axb"],
    ["^[[:alpha:]\\-]+\\_{x}]$", "a-b_{x}]", "a1_{x}]"],
    ["^[]a][\\w-.]\\b", "]a", "b-"],
    ["^(?P<one>a){2}$", "aa", "a"],
  ];
  for (const [source, ...names] of cases) {
    assertEquals(names.map((name) => new Regex(source).test(name)), [true, false], source);
  }
});

Deno.test("syntax that would be read differently is unknown instead of guessed", () => {
  const sources = [
    "(a",
    "[a",
    "*",
    "a++",
    "(?>a)",
    "b(?i)a",
    "(b)?a\\1",
    "a{,2}",
    "\\h",
    "[\\v]",
    "\\pL",
    "[[:^digit:]]$",
    "[^a[:^alpha:]]",
    "[[:<:]]a",
    "a[[:>:]]",
  ];
  for (const source of sources) assertEquals(new Regex(source).test("a"), undefined, source);
  assertEquals(new Regex("^\\w+$").test("ü"), undefined);
});

Deno.test("an expression that backtracks is unknown after one timeout for all names", () => {
  const names = new Set(["a", `${"a".repeat(250)}!`]);
  const regex = new Regex("^(a+)+$", names);
  assertEquals([...names, "b"].map((name) => regex.test(name)), [undefined, undefined, undefined]);
  assertEquals(globsOf(new Regex(`${"(".repeat(20)}a?${"){999}".repeat(20)}`)).isExact, false);
});
