import { assertEquals, assertThrows } from "@std/assert";
import * as fc from "fast-check";
import { Consumer } from "./consumer.ts";
import { InvariantError } from "../structures/invariant.ts";
import { LeaseTable } from "./lease_table.ts";
import { NO_SLOT } from "../structures/slot_index.ts";

function byDeadline(table: LeaseTable): number[] {
  return [...table.capture().offset];
}

/** Creates a consumer whose leases have a duration of 0, so that they expire at `nowMs`. */
function consumerOf(table: LeaseTable, id: number): Consumer {
  const consumer = new Consumer(1, id, 1, 1_000_000);
  table.setDuration(consumer, 0, 0);
  return consumer;
}

/** Creates a table with `count` leases of one consumer. `slots` maps each offset to its slot. */
function tableOf(count: number): { table: LeaseTable; consumer: Consumer; slots: number[] } {
  const table = new LeaseTable();
  const consumer = consumerOf(table, 1);
  const slots = Array.from(
    { length: count },
    (_, offset) => table.lease(offset, consumer, 1_000 + offset),
  );
  return { table, consumer, slots };
}

Deno.test("LeaseTable.extend() moves a lease after all others", () => {
  const { table, consumer, slots } = tableOf(4);
  table.extend(slots[0]!, 2_000);
  table.extend(slots[2]!, 2_000);
  assertEquals(byDeadline(table), [1, 3, 0, 2]);
  assertEquals(table.firstDeadlineMs, 1_001);
  table.extend(slots[2]!, 3_000);
  assertEquals(byDeadline(table), [1, 3, 0, 2]);
  table.checkInvariants([consumer]);
});

Deno.test("LeaseTable.release() ends a lease, and its slot is reused", () => {
  const { table, consumer, slots } = tableOf(3);
  table.release(slots[1]!);
  assertEquals([table.size, consumer.held], [2, 2]);
  const slot = table.lease(1, consumer, 5_000);
  assertEquals(slot, slots[1]);
  assertEquals(byDeadline(table), [0, 2, 1]);
  table.checkInvariants([consumer]);
});

Deno.test("LeaseTable.setDuration() assigns consumers to lanes, and renews their leases", () => {
  const { table, consumer } = tableOf(2);
  const other = new Consumer(1, 2, 1, 10);
  table.setDuration(other, 50, 0);
  table.lease(7, other, 900);
  assertEquals([table.offsetAt(table.first), table.firstDeadlineMs], [7, 900]);
  table.setDuration(other, 5_000, 1_000);
  assertEquals([table.offsetAt(table.first), table.firstDeadlineMs], [0, 1_000]);
  table.extendAll(2_000);
  assertEquals([...table.capture().deadlineMs], [2_000, 2_000, 7_000]);
  table.setDuration(consumer, 5_000, 3_000);
  assertEquals(byDeadline(table), [7, 0, 1], "one lane");
  table.checkInvariants([consumer, other]);
  assertThrows(() => table.removeConsumer(other), InvariantError);
});

Deno.test("LeaseTable.extendAll() gives every lease the same deadline and keeps their order", () => {
  const { table, consumer } = tableOf(3);
  table.extendAll(9_000);
  assertEquals(byDeadline(table), [0, 1, 2]);
  assertEquals(table.firstDeadlineMs, 9_000);
  assertEquals([...table.capture().deadlineMs], [9_000, 9_000, 9_000]);
  table.checkInvariants([consumer]);
});

Deno.test("LeaseTable frees the memory of a large backlog, and stays usable", () => {
  const { table, consumer, slots } = tableOf(100_000);
  for (const slot of slots) table.release(slot);
  assertEquals([table.size, table.first, consumer.held], [0, NO_SLOT, 0]);
  table.lease(100_000, consumer, 200_000);
  assertEquals(byDeadline(table), [100_000]);
  table.checkInvariants([consumer]);
});

Deno.test("LeaseTable matches a model of plain lists", async () => {
  interface Plain {
    readonly offset: number;
    readonly slot: number;
    readonly holder: Consumer;
  }
  const action = fc.record({
    kind: fc.constantFrom("lease", "lease", "release", "extend"),
    pick: fc.nat(1_000),
    holder: fc.nat(2),
  });
  await fc.assert(
    fc.property(fc.array(action, { maxLength: 150, size: "max" }), (actions) => {
      const table = new LeaseTable();
      const consumers = [0, 1, 2].map((id) => consumerOf(table, id));
      let leased: Plain[] = [];
      let nowMs = 0;
      for (const [at, { kind, pick, holder: who }] of actions.entries()) {
        nowMs += pick % 3;
        const holder = consumers[who]!;
        const item = leased[pick % leased.length];
        if (kind === "lease") {
          // The offsets are out of order, as with redeliveries.
          const offset = at % 2 === 0 ? at : 1_000 - at;
          leased.push({ offset, slot: table.lease(offset, holder, nowMs), holder });
        } else if (item !== undefined) {
          leased = leased.filter((other) => other !== item);
          if (kind === "extend") {
            table.extend(item.slot, nowMs);
            leased.push(item);
          } else table.release(item.slot);
        }
        table.checkInvariants(consumers);
      }
      assertEquals(byDeadline(table), leased.map(({ offset }) => offset));
      assertEquals([...table.offsets()], byDeadline(table));
      for (const { offset, slot, holder } of leased) {
        assertEquals([table.offsetAt(slot), table.holderAt(slot)], [offset, holder]);
      }
      for (const consumer of consumers) {
        const own = leased.filter(({ holder }) => holder === consumer).map(({ offset }) => offset);
        assertEquals(table.heldBy(consumer), own.sort((a, b) => a - b));
        assertEquals(consumer.held, own.length);
        assertEquals(table.oldestOf(consumer) === NO_SLOT, own.length === 0);
      }
    }),
    { numRuns: 200 },
  );
});

Deno.test("LeaseTable fails an invariant on a double release, and on an out-of-order deadline", () => {
  const { table, consumer, slots } = tableOf(2);
  table.release(slots[0]!);
  assertThrows(() => table.release(slots[0]!), InvariantError);
  assertThrows(() => table.lease(2, consumer, 500), InvariantError);
});
