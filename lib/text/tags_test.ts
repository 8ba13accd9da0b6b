import { assertEquals, assertThrows } from "@std/assert";
import { parseTag, parseTags, writeTags } from "./tags.ts";

Deno.test("tags round-trip, whatever their content", () => {
  const tags = { team: "mail, sms", "a=b": "100% = all", empty: "", " wide ": " x\n" };
  assertEquals(parseTags(writeTags(tags)), tags);
  assertEquals(parseTags(" team=mail , cost=12 "), { team: "mail", cost: "12" });
  assertEquals(parseTags(""), {});
});

Deno.test("a single tag is parsed literally", () => {
  assertEquals(parseTag("sum=1+1=2, 100%"), ["sum", "1+1=2, 100%"]);
});

Deno.test("invalid tags are rejected with the correct syntax", () => {
  assertThrows(() => parseTag("team"), SyntaxError, "expected NAME=VALUE");
  assertThrows(() => parseTags("=mail"), SyntaxError, "expected NAME=VALUE");
  assertThrows(() => parseTags("a=100%"), SyntaxError, 'in "100%", write %25 for a percent sign');
});
