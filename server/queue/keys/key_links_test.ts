import { assertEquals } from "@std/assert";
import * as fc from "fast-check";
import { KeyLinks } from "./key_links.ts";
import { KeyTable } from "./key_table.ts";
import { MessageTable } from "../messages/message_table.ts";
import { NO_SLOT } from "../structures/slot_index.ts";

Deno.test("KeyLinks.first() orders by rank, then by offset, after any adds and removals", async () => {
  const step = fc.record({
    hash: fc.integer({ min: 1, max: 3 }),
    offset: fc.integer({ min: 0, max: 60 }),
    rank: fc.constantFrom(0, 1, 10, 10, 10),
    removes: fc.integer({ min: 0, max: 2 }),
    pick: fc.nat(100),
  });
  await fc.assert(fc.property(fc.array(step, { maxLength: 120 }), (steps) => {
    const keys = new KeyTable();
    const links = new KeyLinks(keys, new MessageTable());
    let all: { key: number; offset: number; rank: number; link: number }[] = [];
    for (const { hash, offset, rank, removes, pick } of steps) {
      const key = keys.at(hash);
      if (!all.some((one) => one.offset === offset)) {
        keys.ready[key]!++;
        all.push({ key, offset, rank, link: links.add(key, offset, rank) });
      }
      for (let left = Math.min(removes, all.length); left > 0; left--) {
        const gone = all[pick % all.length]!;
        links.remove(gone.key, gone.link);
        keys.ready[gone.key]!--;
        all = all.filter((one) => one !== gone);
      }
      for (const key of keys.slots()) {
        const own = all.filter((one) => one.key === key)
          .sort((a, b) => a.rank - b.rank || a.offset - b.offset);
        assertEquals(
          links.check(key).sort((a, b) => a - b),
          own.map((one) => one.offset).sort((a, b) => a - b),
        );
        if (own.length > 0) assertEquals(links.first(key), own[0]!.offset);
      }
    }
  }));
});

Deno.test("KeyTable.freeIfUnused() keeps keys that have messages or rate usage", () => {
  const keys = new KeyTable();
  const [used, queued, rated, idle] = [1, 2, 3, 4].map((hash) => keys.at(hash)) as [
    number,
    number,
    number,
    number,
  ];
  keys.leased[used] = 1;
  keys.places[queued] = 1;
  keys.refilledAtMs[rated] = 500;
  keys.nowMs = 499;
  for (const key of [used, queued, rated, idle]) keys.freeIfUnused(key);
  assertEquals([1, 2, 3, 4].map((hash) => keys.find(hash) !== NO_SLOT), [true, true, true, false]);
  keys.nowMs = 500;
  keys.freeIfUnused(rated);
  assertEquals([keys.find(3), keys.size], [NO_SLOT, 2]);
  keys.checkInvariants();
});

Deno.test("KeyTable.at() frees keys with expired rate usage, so the table does not grow", () => {
  const keys = new KeyTable();
  for (let hash = 1; hash <= 100_000; hash++) {
    keys.nowMs = hash;
    const key = keys.at(hash);
    // Simulates a rate limit that takes a second to refill, which keeps the key for that long.
    keys.refilledAtMs[key] = hash + 1_000;
  }
  assertEquals(keys.size < 4_000, true, `${keys.size} keys are remembered`);
  keys.checkInvariants();
});
