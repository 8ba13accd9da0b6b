import { assertEquals } from "@std/assert";
import { queueSettings } from "../../format/settings.ts";
import { conditionOf, consumersOf, needsAttention, type QueueFacts } from "./queue_health.ts";

const NOW_MS = 100_000_000;
const MINUTE_MS = 60_000;

function condition(facts: Partial<QueueFacts>, rates = { published: 0, acked: 0 }): string {
  const empty = { name: "jobs", paused: false, ready: 0, leased: 0, delayed: 0 };
  const queue = { ...empty, settings: queueSettings({}), partitions: [{ consumers: 1 }], ...facts };
  return conditionOf(queue, rates, NOW_MS);
}

/** A backlog whose partitions last made progress this long ago. */
function backlog(...agesMs: number[]): Partial<QueueFacts> {
  const partitions = agesMs.map((ageMs) => ({ consumers: 1, progressAtMs: NOW_MS - ageMs }));
  return { ready: 100, leased: 1, partitions };
}

Deno.test("the counts of a queue decide its condition", () => {
  const partitions = [{ consumers: 0 }];
  assertEquals(condition({}), "empty");
  assertEquals(condition({ paused: true }), "paused");
  assertEquals(condition({ delayed: 3 }), "delayed");
  assertEquals(condition({ ready: 1, partitions }), "noConsumer");
  assertEquals(condition({ ready: 1, partitions, name: "jobs.dead" }), "deadLetters");
  assertEquals(condition({ ready: 1 }, { published: 1, acked: 1 }), "active");
  assertEquals(condition({ ready: 1, leased: 1 }), "busy");
});

Deno.test("HTTP and SQS receivers count as consumers", () => {
  const partitions = [{ consumers: 0 }, { consumers: 0, receivers: 1 }];
  assertEquals(condition({ ready: 5_000, partitions }), "busy");
  assertEquals(consumersOf({ partitions: [{ consumers: 2, receivers: 3 }, { consumers: 2 }] }), 5);
});

Deno.test("a queue whose jobs take 20 seconds is not stalled", () => {
  assertEquals(condition(backlog(20_000)), "busy");
  assertEquals(condition(backlog(20_000, 10 * MINUTE_MS)), "busy");
});

Deno.test("a backlog is stalled after five minutes or two leases without progress", () => {
  assertEquals(condition(backlog(6 * MINUTE_MS)), "stalled");
  assertEquals(condition(backlog(6 * MINUTE_MS), { published: 9, acked: 0 }), "stalled");
  const settings = queueSettings({ leaseMs: 10 * MINUTE_MS });
  assertEquals(condition({ ...backlog(19 * MINUTE_MS), settings }), "busy");
  assertEquals(condition({ ...backlog(21 * MINUTE_MS), settings }), "stalled");
});

Deno.test("waiting for a rate limit is not a stall, but a hung job under one is", () => {
  const limited = { ...backlog(50 * MINUTE_MS), settings: queueSettings({ ratePerSecond: 1 }) };
  assertEquals(condition({ ...limited, leased: 0 }), "throttled");
  assertEquals(condition(limited), "stalled");
});

Deno.test("a paused queue needs attention only if messages are ready", () => {
  assertEquals([0, 1].map((ready) => needsAttention({ condition: "paused", ready })), [
    false,
    true,
  ]);
});

Deno.test("a queue whose jobs keep failing needs attention, unless a worse condition applies", () => {
  const partitions = [{ consumers: 1 }, { consumers: 1, isFailing: true }];
  const failing = { delayed: 1, retrying: 1, partitions };
  assertEquals(condition(failing), "failing");
  assertEquals(condition({ ...failing, ready: 49 }, { published: 5, acked: 3 }), "failing");
  assertEquals(needsAttention({ condition: "failing", ready: 0 }), true);
  assertEquals(condition({ ...failing, partitions: [{ consumers: 1 }] }), "delayed");
  assertEquals(condition({ partitions }), "empty", "its failed jobs are all dead-lettered");
  assertEquals(condition({ ...failing, paused: true }), "paused");
  const stalled = { consumers: 1, isFailing: true, progressAtMs: NOW_MS - 6 * MINUTE_MS };
  assertEquals(condition({ ...failing, ready: 1, partitions: [stalled] }), "stalled");
});
