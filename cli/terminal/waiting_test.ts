import { assertEquals, assertRejects } from "@std/assert";
import { waitForCount } from "./waiting.ts";

const never = new AbortController().signal;

Deno.test("waitForCount() waits while the count grows, and returns when it stalls", async () => {
  let count = 0;
  assertEquals(await waitForCount(() => ++count, 5, 3_600_000, never), 5);
  assertEquals(await waitForCount(() => Promise.resolve(Math.min(++count, 8)), 9, 10, never), 8);
});

Deno.test("waitForCount() ends when the signal is aborted", async () => {
  const stop = new AbortController();
  const waiting = waitForCount(() => 0, 1, 60_000, stop.signal);
  stop.abort(new Error("stopped"));
  await assertRejects(() => waiting, Error, "stopped");
});
