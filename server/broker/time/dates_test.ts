import { assertEquals, assertStrictEquals } from "@std/assert";
import { withDates } from "./dates.ts";

Deno.test("times in a response are converted to dates, and durations, counts and bytes are unchanged", () => {
  const record = new Uint8Array([1, 2]);
  const answer = {
    nowMs: 1_000,
    historyMs: 50,
    messages: [{ offset: 7, publishedAtMs: 900, lease: { sinceMs: 950 }, record, address: null }],
  };
  assertEquals(withDates(answer, 60_000), {
    nowMs: 61_000,
    historyMs: 50,
    messages: [{
      offset: 7,
      publishedAtMs: 60_900,
      lease: { sinceMs: 60_950 },
      record,
      address: null,
    }],
  });
  assertStrictEquals(withDates(answer, 0), answer);
});
