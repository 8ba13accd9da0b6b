import { assertEquals } from "@std/assert";
import { DedupBudget, DedupWindows } from "./dedup_windows.ts";

const place = { digest: "", placeHash: 1, partition: 0, index: 5, term: 2 };

function restored(texts: DedupWindows): DedupWindows {
  const copy = new DedupWindows(new DedupBudget(Infinity));
  for (const part of structuredClone([...texts.capture().parts()])) copy.restore(part);
  copy.checkInvariants();
  return copy;
}

Deno.test("a deduplication key is free exactly at the end of its window, even after a snapshot", () => {
  const texts = new DedupWindows(new DedupBudget(Infinity));
  texts.add({ ...place, text: "a", endsMs: 12_345, offset: 1 });
  for (const one of [texts, restored(texts)]) {
    assertEquals(one.find("a", 12_344)?.offset, 1);
    assertEquals(one.find("a", 12_345), undefined);
    assertEquals(one.firstDeadlineMs, 20_000);
  }
  texts.add({ ...place, text: "a", endsMs: 13_000, offset: 2 });
  for (const one of [texts, restored(texts)]) {
    assertEquals(one.find("a", 12_345)?.offset, 2);
    assertEquals(one.dropExpired(20_000, 1), 1, "the older one");
    one.checkInvariants();
    assertEquals(one.dropExpired(20_000, 10), 1);
    assertEquals(one.isEmpty, true);
  }
});

Deno.test("entries are dropped in expiry order, and a capture keeps them", () => {
  const room = new DedupBudget(Infinity);
  const texts = new DedupWindows(room);
  // They are added in a different order than they expire.
  for (let i = 0; i < 1_000; i++) {
    texts.add({ ...place, text: `${i}`, endsMs: 1 + (i * 7_919 % 1_000) * 100, offset: i });
  }
  texts.checkInvariants();
  const capture = texts.capture();
  for (let nowMs = 0; nowMs <= 100_000; nowMs += 10_000) {
    while (texts.dropExpired(nowMs, 7) > 0) texts.checkInvariants();
    assertEquals([...texts.capture().entries()].every(({ endsMs }) => endsMs > nowMs), true);
  }
  assertEquals([texts.isEmpty, room.bytes], [true, 0]);
  const captured = [...capture.parts()].flatMap((part) => part.texts);
  assertEquals(new Set(captured).size, 1_000);
});

Deno.test("the deduplication windows of a shard share one memory budget", () => {
  const room = new DedupBudget(1_000);
  const [one, other] = [new DedupWindows(room), new DedupWindows(room)];
  const text = "x".repeat(300);
  one.add({ ...place, text, endsMs: 1, offset: 1 });
  assertEquals(room.fits({ text, digest: "" }), true);
  other.add({ ...place, text, endsMs: 1, offset: 1 });
  assertEquals(room.fits({ text, digest: "" }), false);
  one.releaseBudget();
  assertEquals(room.fits({ text, digest: "" }), true);
});
