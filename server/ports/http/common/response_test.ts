import { assertEquals, assertThrows } from "@std/assert";
import { TextResponse } from "./response.ts";

Deno.test("a header of a text response is replaced by set() and extended by append()", () => {
  const { headers } = new TextResponse("{}", "text/plain");
  headers.set("content-type", "application/json");
  headers.append("flowmq-warning", "a");
  headers.append("flowmq-warning", "b");
  assertEquals([...headers], [["content-type", "application/json"], ["flowmq-warning", "a, b"]]);
});

Deno.test("a header value cannot inject another header", () => {
  const { headers } = new TextResponse("{}", "text/plain");
  // U+010A would become a line feed as one byte.
  for (const value of ["a\r\nb: c", "a\nb: c", "a\u010ab: c", "\0"]) {
    assertThrows(() => headers.set("vary", value), TypeError);
    assertThrows(() => headers.append("vary", value), TypeError);
  }
});
