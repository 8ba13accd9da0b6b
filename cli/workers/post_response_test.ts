import { assertEquals } from "@std/assert";
import { JobOutput } from "./job_output.ts";
import { readResult, releaseDelayMs } from "./post_response.ts";

Deno.test("Retry-After is read as seconds or an HTTP date, and bounded", () => {
  const nowMs = Date.UTC(1994, 10, 6, 8, 49, 7);
  const delayOf = (value: string) =>
    releaseDelayMs({ status: 503, headers: new Headers({ "retry-after": value }) }, 1, nowMs);
  const expected: Record<string, number | undefined> = {
    "30": 30_000,
    "Sun, 06 Nov 1994 08:49:37 GMT": 30_000,
    "Sunday, 06-Nov-94 08:49:37 GMT": 30_000,
    "Sun Nov  6 08:49:37 1994": 30_000,
    "0": 1_000,
    "Sat, 05 Nov 1994 08:49:37 GMT": 1_000,
    ["9".repeat(400)]: 3_600_000,
    "-1": undefined,
    "Sunday": undefined,
    "": undefined,
  };
  for (const [value, ms] of Object.entries(expected)) assertEquals(delayOf(value), ms, value);
});

Deno.test("a 429 without Retry-After backs off exponentially", () => {
  const response = { status: 429, headers: new Headers() };
  const delays = [1, 2, 3, 5_000].map((count) => releaseDelayMs(response, count, 0));
  assertEquals(delays, [1_000, 2_000, 4_000, 300_000]);
});

Deno.test("the backoff extends a short Retry-After", () => {
  const response = { status: 429, headers: new Headers({ "retry-after": "5" }) };
  assertEquals([1, 3, 4].map((count) => releaseDelayMs(response, count, 0)), [5_000, 5_000, 8_000]);
});

Deno.test("a response body becomes a JSON value, a string, bytes or nothing", async () => {
  const resultOf = (body: string | Uint8Array<ArrayBuffer>, type: string) =>
    readResult(
      new Response(body, { headers: { "content-type": type } }),
      new JobOutput(false, 100),
    );
  assertEquals(await resultOf('{"a":[1]}', "application/json; charset=utf-8"), { a: [1] });
  assertEquals(await resultOf("{", "application/json"), "{");
  assertEquals(await resultOf("42", "text/plain"), "42");
  assertEquals(await resultOf(Uint8Array.of(255), "image/png"), Uint8Array.of(255));
  assertEquals(await resultOf("", "application/json"), undefined);
});
