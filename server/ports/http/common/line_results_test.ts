import { assert, assertEquals } from "@std/assert";
import { LineResults } from "./line_results.ts";

function takeAll(results: LineResults): { offset?: number; omitted?: object }[] {
  let text = "";
  for (let chunk; (chunk = results.take()) !== undefined;) text += new TextDecoder().decode(chunk);
  return text.trimEnd().split("\n").map((line) => JSON.parse(line));
}

function receipt(offset: number): object {
  const index = 9 + (offset >> 9);
  return { id: `orders/0/${offset}`, partition: 0, offset, term: 1, index, duplicate: false };
}

Deno.test("500,000 unread receipts are kept in order", () => {
  const results = new LineResults();
  for (let offset = 0; offset < 500_000; offset++) results.add(receipt(offset));
  const lines = takeAll(results);
  assertEquals(lines.length, 500_000);
  assert(lines.every(({ offset }, i) => offset === i));
});

Deno.test("results over the limit are counted, and kept again once the reader catches up", () => {
  const results = new LineResults(1);
  for (let offset = 0; offset < 5_000; offset++) results.add(receipt(offset));
  const kept = new TextDecoder().decode(results.take()).trimEnd().split("\n").length;
  results.add(receipt(5_000));
  const omitted = { lines: 5_000 - kept, stored: 5_000 - kept };
  assertEquals(takeAll(results), [{ omitted }, receipt(5_000)]);
});

Deno.test("the last line is kept although the results are over the limit", () => {
  const results = new LineResults(0);
  results.add(receipt(0));
  results.end({ offset: 1 });
  assertEquals(takeAll(results), [{ omitted: { lines: 1, stored: 1 } }, { offset: 1 }]);
});
