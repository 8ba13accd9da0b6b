import { assertEquals } from "@std/assert";
import type { OutboxHead } from "./outbox_table.ts";
import { RoundScheduler, type Slot, STALL_MS } from "./round_scheduler.ts";

function headsOf(prefix: string, count: number, attempts = 0): OutboxHead[] {
  return Array.from({ length: count }, (_, n) => {
    const queue = `${prefix}${n}`;
    return { token: queue, queue, storedQueue: queue, attempts, wasClaimed: attempts > 0 };
  });
}

/** Starts rounds until no slot is free. */
function fill(scheduler: RoundScheduler, nowMs: number): Slot[] {
  const slots = scheduler.take(nowMs).map((head) => scheduler.start(head, nowMs));
  return slots.length === 0 ? [] : [...slots, ...fill(scheduler, nowMs)];
}

Deno.test("retries of blocked queues leave the batch slots free", () => {
  const scheduler = new RoundScheduler();
  scheduler.update(headsOf("blocked", 500, 3));
  assertEquals(fill(scheduler, 0).length, 128);
  scheduler.update([...headsOf("blocked", 500, 3), ...headsOf("healthy", 1)]);
  assertEquals(fill(scheduler, 0), [{ kind: "batch" }]);
});

Deno.test("queues get a bounded number of small rounds while all batches are stalled", () => {
  const scheduler = new RoundScheduler();
  scheduler.update(headsOf("full", 2_000));
  assertEquals(fill(scheduler, 0).length, 8);
  assertEquals(fill(scheduler, STALL_MS - 1), []);
  assertEquals(fill(scheduler, STALL_MS), Array(1_024).fill({ kind: "small" }));
});

Deno.test("a round that has read little frees its batch slot", () => {
  const scheduler = new RoundScheduler();
  scheduler.update(headsOf("q", 20));
  const [small, large] = fill(scheduler, 0);
  scheduler.shrink(small!, { rows: 1, bytes: 10 });
  scheduler.shrink(large!, { rows: 1, bytes: 1_000_000 });
  assertEquals(fill(scheduler, 0).length, 1);
});

Deno.test("queues with a backlog do not starve a queue in the middle of the line", () => {
  const scheduler = new RoundScheduler();
  const served = new Set<string>();
  for (let listing = 0; listing < 25; listing++) {
    scheduler.update(headsOf("q", 100));
    for (const { queue } of scheduler.take(0)) served.add(queue);
  }
  assertEquals(served.size, 100);
});
