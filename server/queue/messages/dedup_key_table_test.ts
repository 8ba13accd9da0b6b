import { assert, assertEquals } from "@std/assert";
import { packKey } from "../dedup/key_rows.ts";
import { type DedupKeyOwner, DedupKeyTable } from "./dedup_key_table.ts";

function restored(table: DedupKeyTable): DedupKeyTable {
  const copy = new DedupKeyTable();
  for (const part of table.capture().parts()) copy.restore(part);
  return copy;
}

/** All entries of the list, in order. */
function line(table: DedupKeyTable): string[] {
  return [...table.capture().parts()].flatMap(({ texts, offset, term }) =>
    texts.map((text, at) => `${text}@${offset[at]}/${term[at]}`)
  );
}

Deno.test("DedupKeyTable finds the newest message with a key, even after a snapshot", () => {
  const table = new DedupKeyTable();
  assertEquals(table.find("a"), undefined);
  for (let offset = 0; offset < 1_000; offset++) {
    table.add(
      `text ${offset % 700}`,
      { offset, term: offset % 7 },
      (one) => one.offset >= offset - 700,
    );
    table.checkInvariants();
  }
  const copy = restored(table);
  copy.checkInvariants();
  for (const one of [table, copy]) {
    assertEquals(one.find("text 0"), { offset: 700, term: 0 });
    assertEquals(one.find("text 299"), { offset: 999, term: 5 });
    assertEquals(one.find("text 300"), { offset: 300, term: 6 });
  }
  assertEquals(line(copy), line(table));
});

Deno.test("DedupKeyTable keeps few keys of ended messages, whichever messages stay live", () => {
  const table = new DedupKeyTable();
  const live = 500;
  // The oldest messages stay live, while a hundred thousand later ones are added and are gone at
  // once.
  const isAlive = ({ offset }: DedupKeyOwner) => offset < live;
  for (let offset = 0; offset < 100_000; offset++) {
    table.add(`text ${offset}`, { offset, term: 1 }, isAlive);
    assert(table.size <= 2 * live + 2, `${table.size} places for ${live} live messages`);
  }
  for (let offset = 0; offset < live; offset++) {
    assertEquals(table.find(`text ${offset}`)?.offset, offset);
  }
  table.checkInvariants();
});

Deno.test("DedupKeyTable restored from a snapshot behaves like the original", () => {
  const table = new DedupKeyTable();
  const isAlive = ({ offset }: DedupKeyOwner) => offset % 3 === 0;
  for (let offset = 0; offset < 600; offset++) {
    table.add(`text ${offset % 90}`, { offset, term: 1 }, isAlive);
  }
  const capture = table.capture();
  const before = line(table);
  const copy = restored(table);
  for (let offset = 600; offset < 2_000; offset++) {
    table.add(`text ${offset % 90}`, { offset, term: 2 }, isAlive);
    copy.add(`text ${offset % 90}`, { offset, term: 2 }, isAlive);
  }
  assertEquals(line(copy), line(table));
  // The capture is unchanged.
  const texts = [...capture.parts()].flatMap((part) => part.texts);
  assertEquals(texts, before.map((one) => one.slice(0, one.indexOf("@"))));
});

Deno.test("DedupKeyTable generates the same parts after a restart, regardless of its chunk layout", () => {
  const table = new DedupKeyTable();
  const isAlive = ({ offset }: DedupKeyOwner) => offset % 2 === 0;
  for (let offset = 0; offset < 1_500; offset++) {
    table.add(`text ${offset}`, { offset, term: 1 }, isAlive);
    if (offset % 61 > 0) continue;
    assertEquals([...restored(table).capture().parts()], [...table.capture().parts()]);
  }
});

Deno.test("DedupKeyTable restores which keys apply only until the first delivery", () => {
  const table = new DedupKeyTable();
  table.add("a", { offset: 1, term: 1 }, () => true);
  table.add("b", { offset: 2, term: 1, endsAtDelivery: true }, () => true);
  const copy = restored(table);
  assertEquals(copy.find("a"), { offset: 1, term: 1 });
  assertEquals(copy.find("b"), { offset: 2, term: 1, endsAtDelivery: true });
});

Deno.test("DedupKeyTable keeps keys apart that have the same hash or the same UTF-8", () => {
  const colliding = ["69235", "95303"] as const;
  assertEquals(packKey(colliding[0]).hash, packKey(colliding[1]).hash);
  const texts = [...colliding, "", "\ufeff", "\ud800", "\ufffd", '"\\ud800"', "€".repeat(30_000)];
  const table = new DedupKeyTable();
  texts.forEach((text, offset) => table.add(text, { offset, term: 1 }, () => true));
  for (const one of [table, restored(table)]) {
    assertEquals(texts.map((text) => one.find(text)?.offset), [...texts.keys()]);
  }
});

Deno.test("DedupKeyTable does not sweep the message that is being added", () => {
  const table = new DedupKeyTable();
  table.add("a", { offset: 1, term: 1 }, () => false);
  table.add("b", { offset: 2, term: 1 }, ({ offset }) => offset === 1);
  assertEquals(line(table), ["a@1/1", "b@2/1"]);
});
