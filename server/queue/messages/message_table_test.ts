import { assertEquals } from "@std/assert";
import * as fc from "fast-check";
import { MessageState, MessageTable } from "./message_table.ts";
import { NO_SLOT } from "../structures/slot_index.ts";

const { none, ready, leased, delayed } = MessageState;

/** The state of a message, as a plain object. */
interface Plain {
  state: MessageState;
  deliveryCount: number;
  priority: number;
  hash: number;
  dueMs: number | undefined;
  lease: number;
}

function rowOf(table: MessageTable, offset: number): Plain {
  return {
    state: table.stateOf(offset),
    deliveryCount: table.deliveryCountOf(offset),
    priority: table.priorityOf(offset),
    hash: table.hashOf(offset),
    dueMs: table.dueMsOf(offset),
    lease: table.leaseOf(offset),
  };
}

const NOTHING: Plain = {
  state: none,
  deliveryCount: 0,
  priority: 0,
  hash: 0,
  dueMs: undefined,
  lease: NO_SLOT,
};

function assertHas(table: MessageTable, plain: ReadonlyMap<number, Plain>): void {
  const offsets = [...plain.keys()].sort((a, b) => a - b);
  assertEquals([...table.offsets()], offsets);
  assertEquals(table.size, plain.size);
  for (const offset of offsets) assertEquals(rowOf(table, offset), plain.get(offset));
}

Deno.test("MessageTable and its captures match a map of plain objects", async () => {
  const step = fc.record({
    kind: fc.constantFrom("add", "add", "add", "lease", "change", "delete", "delete", "capture"),
    pick: fc.nat(1_000),
    state: fc.constantFrom(ready, leased, delayed),
    deliveryCount: fc.constantFrom(0, 0, 1, 70_000),
    priority: fc.nat(9),
    hash: fc.constantFrom(0, 0, 1, 2 ** 52),
    number: fc.nat(2_000_000_000),
  });
  /** Consecutive offsets, colliding offsets within a page, and offsets alone on their page. */
  const apart = fc.constantFrom(1, 8, 64, 1_000, 5_000);
  await fc.assert(
    fc.property(apart, fc.array(step, { maxLength: 300, size: "max" }), (apart, steps) => {
      const table = new MessageTable();
      const plain = new Map<number, Plain>();
      const captures: { table: MessageTable; plain: Map<number, Plain> }[] = [];
      let next = 0;
      for (const { kind, pick, state, deliveryCount, priority, hash, number } of steps) {
        const known = [...plain.keys()][pick % plain.size];
        const offset = kind === "add" ? next : known;
        if (kind === "capture") {
          captures.push({ table: table.capture(), plain: new Map(plain) });
        } else if (kind === "lease") {
          table.addLeased(next, number);
          plain.set(next++, { ...NOTHING, state: leased, lease: number });
        } else if (offset !== undefined && kind === "delete") {
          table.delete(offset);
          plain.delete(offset);
          assertEquals(rowOf(table, offset), NOTHING);
        } else if (offset !== undefined) {
          next = Math.max(next, offset + 1 + pick % apart);
          const key = plain.get(offset)?.hash ?? hash;
          if (key !== 0) table.setHash(offset, key);
          table.set(offset, state, deliveryCount, priority);
          if (state === delayed) table.setPlace(offset, number);
          if (state === leased) table.setPlace(offset, number);
          const dueMs = state === delayed ? number : undefined;
          const lease = state === leased ? number : NO_SLOT;
          plain.set(offset, { state, deliveryCount, priority, hash: key, dueMs, lease });
        }
      }
      table.checkInvariants();
      for (const one of [...captures, { table, plain }]) assertHas(one.table, one.plain);
    }),
    { numRuns: 200 },
  );
});

Deno.test("MessageTable.offsets() yields the offsets in one state within a range", () => {
  const table = new MessageTable();
  for (let offset = 0; offset < 20_000; offset += 7) {
    table.set(offset, offset % 2 === 0 ? ready : delayed, 0, 0);
    if (offset % 2 === 1) table.setPlace(offset, 1);
  }
  table.set(9_000_000, ready, 0, 0);
  const odd = Array.from({ length: 20_000 }, (_, offset) => offset)
    .filter((offset) => offset % 14 === 7 && offset >= 70 && offset < 19_999);
  assertEquals([...table.offsets(70, 19_999, delayed)], odd);
  assertEquals([...table.offsets(20_000)], [9_000_000]);
  assertEquals([...table.offsets(20_000, 9_000_000)], []);
});

Deno.test("MessageTable frees the memory of a stream of messages, except for those that remain", () => {
  const table = new MessageTable();
  const left: number[] = [];
  for (let offset = 0; offset < 200_000; offset++) {
    table.addLeased(offset, offset % 1_000);
    if (offset < 1_000) continue;
    const gone = offset - 1_000;
    if (gone % 10_000 === 0) left.push(gone);
    else table.delete(gone);
  }
  table.checkInvariants();
  assertEquals([...table.offsets(0, 199_000)], left);
  assertEquals(table.leaseOf(190_000), 0);
});

Deno.test("A page that one MessageTable returns to the pool does not change its captures", () => {
  const [first, second] = [new MessageTable(), new MessageTable()];
  first.addLeased(5, 2);
  first.addLeased(6, 0);
  const capture = first.capture();
  first.delete(5);
  first.delete(6);
  second.addLeased(4_096 + 5, 3);
  second.addLeased(4_096 + 6, 0);
  assertEquals([capture.leaseOf(5), first.leaseOf(5), second.leaseOf(5)], [2, NO_SLOT, NO_SLOT]);
  assertEquals([second.leaseOf(4_096 + 5), first.leaseOf(4_096 + 5)], [3, NO_SLOT]);
  for (const table of [capture, first, second]) table.checkInvariants();
});
