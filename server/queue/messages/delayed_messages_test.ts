import { assertEquals } from "@std/assert";
import { DelayedMessages } from "./delayed_messages.ts";
import { DelayKind, MessageState, MessageTable } from "./message_table.ts";

/** Delayed messages and their table. */
class Bench {
  readonly table = new MessageTable();
  readonly delayed = new DelayedMessages(this.table);

  add(offset: number, dueMs: number, isDated = false): void {
    this.table.set(offset, MessageState.delayed, 0, 0);
    this.delayed.add(offset, dueMs, isDated);
  }

  end(offset: number): void {
    this.delayed.delete(offset);
    this.table.delete(offset);
  }

  takeDue(nowMs: number): number[] {
    const taken: number[] = [];
    for (let offset; (offset = this.delayed.due(nowMs)) !== undefined;) {
      taken.push(offset);
      this.end(offset);
    }
    this.delayed.checkInvariants();
    return taken;
  }
}

Deno.test("DelayedMessages.due() orders by time, and skips messages that are no longer delayed", () => {
  const bench = new Bench();
  for (const [dueMs, offset] of [[30, 1], [10, 2], [20, 3], [10, 4], [5, 5]] as const) {
    bench.add(offset, dueMs);
  }
  bench.end(2);
  bench.end(3);
  bench.delayed.delete(5);
  bench.add(5, 15);
  bench.delayed.checkInvariants();
  assertEquals([bench.delayed.size, bench.delayed.firstDueMs], [3, 10]);
  assertEquals([bench.takeDue(30), bench.delayed.firstDueMs], [[4, 5, 1], Infinity]);
});

Deno.test("DelayedMessages.shift() shifts only the messages of one kind", () => {
  const bench = new Bench();
  assertEquals(bench.delayed.shift(DelayKind.dated, 100), false);
  for (const offset of [1, 2, 3]) bench.add(offset, offset * 10, offset === 1);
  assertEquals(bench.delayed.shift(DelayKind.dated, 15), true);
  assertEquals([bench.table.dueMsOf(1), bench.takeDue(25)], [25, [2, 1]]);
});

Deno.test("DelayedMessages drops the heap entries of many ended messages", () => {
  const bench = new Bench();
  for (let offset = 0; offset < 40_000; offset++) bench.add(offset, offset);
  for (let offset = 39_999; offset > 100; offset--) bench.end(offset);
  assertEquals(bench.delayed.memoryBytes < 140_000, true);
  assertEquals(bench.takeDue(Infinity), Array.from({ length: 101 }, (_, at) => at));
});

Deno.test("DelayedMessages counts a message once if it is delayed again until the same time", () => {
  const bench = new Bench();
  for (const offset of [1, 2]) bench.add(offset, 10);
  for (let times = 0; times < 50_000; times++) {
    bench.delayed.delete(2);
    bench.add(2, 10);
  }
  bench.delayed.checkInvariants();
  assertEquals(bench.delayed.memoryBytes < 140_000, true);
  assertEquals(bench.takeDue(10), [1, 2]);
});

Deno.test("DelayedMessages keeps the largest due times exact, whatever was shifted before", () => {
  const bench = new Bench();
  bench.add(1, 100, true);
  bench.delayed.shift(DelayKind.dated, -10);
  bench.add(2, Number.MAX_SAFE_INTEGER, true);
  const dueTimes = () => [1, 2].map((offset) => bench.table.dueMsOf(offset));
  assertEquals(dueTimes(), [90, Number.MAX_SAFE_INTEGER]);
  bench.delayed.shift(DelayKind.dated, -5);
  assertEquals(dueTimes(), [85, Number.MAX_SAFE_INTEGER - 5]);
  assertEquals(bench.takeDue(Infinity), [1, 2]);
});
