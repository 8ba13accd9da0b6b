import { assertEquals } from "@std/assert";
import type { Clock } from "../../../../lib/runtime/runtime.ts";
import { MessageRates } from "./message_rates.ts";

Deno.test("a rate covers the time since an earlier request, or else one second", async () => {
  let nowMs = 0;
  let published = 0;
  let perSecond = 10;
  const pass = (ms: number) => {
    nowMs += ms;
    published += perSecond * ms / 1_000;
  };
  const setTimeout = (callback: () => void, ms: number) => {
    pass(ms);
    queueMicrotask(callback);
  };
  const stats = { sampledQueues: 0 };
  const rates = new MessageRates({ monotonic: () => nowMs, setTimeout } as unknown as Clock, stats);
  const queue = { id: 1, name: "jobs", ready: 0, leased: 0, consumers: 0, delivered: 0 };
  /** Returns the rate, and whether the request waited. */
  const measureAfter = async (ms: number) => {
    pass(ms);
    const startMs = nowMs;
    const [measured] = await rates.measure(() => Promise.resolve([{ ...queue, published }]));
    return [measured![1].published, nowMs > startMs];
  };
  assertEquals(await measureAfter(0), [10, true]);
  assertEquals(await measureAfter(30_000), [10, false]);
  assertEquals(await measureAfter(1), [10, false]);
  perSecond = 0;
  assertEquals(await measureAfter(29_999), [0, false]);
  perSecond = 50;
  pass(600_000);
  perSecond = 2;
  assertEquals(await measureAfter(0), [2, true]);
  assertEquals(stats.sampledQueues, 1);

  const many = Array.from({ length: 10_001 }, (_, at) => ({ ...queue, published, id: 2 + at }));
  assertEquals((await rates.measure(() => Promise.resolve(many))).length, many.length);
  assertEquals([stats.sampledQueues, await measureAfter(0)], [10_000, [2, true]]);
  await measureAfter(600_000);
  assertEquals(stats.sampledQueues, 1, "outdated samples are removed");
});
