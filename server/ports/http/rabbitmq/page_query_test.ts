import { assert, assertRejects } from "@std/assert";
import { RequestError } from "../common/problem.ts";
import { pageQueryOf } from "./page_query.ts";

function compile(name: string) {
  return pageQueryOf(new URLSearchParams({ page: "1", use_regex: "true", name }), {});
}

Deno.test("regular expressions that are slow to compile are rejected", async () => {
  const patterns = [
    "a".repeat(1_001),
    "(?:abcdefghij){1000}",
    "((abc){2,30}){30,}",
    "a{600}b{600}",
    "(abcdefghij){1}\\Q\\E{900}",
    "\\pL",
    "[B-\\x{1E942}]",
    "[B-\u{1E942}]",
  ];
  for (const pattern of patterns) await assertRejects(() => compile(pattern), RequestError);
  const { matches } = await compile("^jobs-[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$");
  assert(matches(`jobs-${crypto.randomUUID()}`) && !matches("jobs-1"));
});
