import { assert, assertEquals, assertThrows } from "@std/assert";
import * as fc from "fast-check";
import { fingerprintOf, formatFingerprint, parseFingerprint } from "./fingerprint.ts";
import { HashedWindows } from "./hashed_windows.ts";
import { type HashedWindow, ROWS_MAX, WindowRows } from "./window_rows.ts";

function windowOf(n: number, endsMs: number, more: Partial<HashedWindow> = {}): HashedWindow {
  const place = { placeHash: 2 ** 32 - 1 - n, partition: 0, offset: n, index: n >> 3, term: 2 };
  return {
    fingerprint: fingerprintOf(`${n}`),
    unscoped: "",
    digest: "",
    endsMs,
    ...place,
    ...more,
  };
}

function restored(table: HashedWindows): HashedWindows {
  const parts = [...table.capture().parts()];
  const copy = new HashedWindows();
  for (const part of structuredClone(parts)) copy.restore(part);
  copy.checkInvariants();
  assertEquals([...copy.capture().parts()], parts);
  return copy;
}

Deno.test("a fingerprint is the start of the key's SHA-256", () => {
  fingerprintOf("я".repeat(500));
  assertEquals(formatFingerprint(fingerprintOf("abc")), "bf1678baeacf018fde404141");
  assertEquals(parseFingerprint("bf1678baeacf018fde404141"), fingerprintOf("abc"));
});

Deno.test("fingerprints that differ in any word are different keys", () => {
  const table = new HashedWindows();
  table.add(windowOf(1, 10, { fingerprint: [1, 2, 3] }));
  for (const other of [[1 + 2 ** 30, 2, 3], [1, 0, 3], [1, 2, 0]] as const) {
    assertEquals(table.find(other, 0), undefined);
  }
});

Deno.test("every field of a window survives packing and a snapshot", async () => {
  const number = fc.oneof(fc.nat(200), fc.nat(70_000), fc.maxSafeNat());
  const fields = fc.record({
    endsMs: fc.integer({ min: 1, max: 30_000 }),
    offset: number,
    index: number,
    term: number,
    partition: fc.nat(300),
    digest: fc.constantFrom("", "é"),
  });
  await fc.assert(
    fc.property(fc.array(fields, { maxLength: 30 }), (all) => {
      const table = new HashedWindows();
      const windows = all.map((one, n) => windowOf(n, 0, one));
      for (const one of windows) table.add(one);
      const copy = restored(table);
      for (const one of windows) {
        assertEquals(table.find(one.fingerprint, one.endsMs - 1), one);
        assertEquals(copy.find(one.fingerprint, one.endsMs - 1), one);
        assertEquals(copy.find(one.fingerprint, one.endsMs), undefined);
      }
    }),
    { numRuns: 30 },
  );
});

Deno.test("memory shrinks as windows expire, and a capture keeps them", () => {
  const table = new HashedWindows();
  const windows = Array.from({ length: 6_000 }, (_, n) => windowOf(n, 1 + n * 7_919 % 40_000));
  for (const one of windows) table.add(one);
  const [capture, fullBytes] = [table.capture(), table.memoryBytes];
  for (const nowMs of [10_000, 20_000, 30_000]) {
    while (table.dropExpired(nowMs, 700) > 0) table.checkInvariants();
    assert(windows.every((one) => !table.find(one.fingerprint, 0) === one.endsMs <= nowMs));
  }
  assert(table.memoryBytes < fullBytes / 3);
  table.dropExpired(40_000, Infinity);
  assertEquals([table.isEmpty, [...capture.entries()].length], [true, 6_000]);
});

Deno.test("a shortened window keeps its receipt, and frees its memory beside longer ones", () => {
  const table = new HashedWindows();
  const windows = Array.from({ length: 4_000 }, (_, n) => windowOf(n, 900_000));
  for (const one of windows) table.add(one);
  table.shorten(windows[1]!.fingerprint, 5_000);
  const [capture, before] = [table.capture(), [...table.capture().parts()]];
  const fullBytes = table.memoryBytes;
  for (const one of windows) table.shorten(one.fingerprint, one.offset % 100 ? 5_000 : 950_000);
  table.checkInvariants();
  assertEquals([...capture.parts()], before);
  for (const one of [restored(table), table]) {
    assertEquals(one.find(windows[7]!.fingerprint, 0), { ...windows[7]!, endsMs: 5_000 });
    assertEquals(one.dropExpired(10_000, Infinity), 3_960);
    assertEquals(one.find(windows[100]!.fingerprint, 10_000), windows[100]);
    assert(one.memoryBytes < fullBytes / 8);
  }
});

Deno.test("a member's window is found by its message until it is dropped", () => {
  const table = new HashedWindows();
  const member = windowOf(2, 100, { unscoped: formatFingerprint(fingerprintOf("plain")) });
  table.add(windowOf(1, 100));
  table.add(member);
  const copy = restored(table);
  assertEquals([copy.findMember(0, 1, 0), copy.findMember(0, 2, 0)], [undefined, member]);
  copy.dropExpired(10_000, 2);
  assertEquals(copy.findMember(0, 2, 0), undefined);
});

Deno.test("a truncated snapshot part is rejected", () => {
  const table = new HashedWindows();
  table.add(windowOf(1, 100));
  const [part] = table.capture().parts();
  assertThrows(() => table.restore({ ...part!, rows: part!.rows.subarray(1) }), RangeError);
});

Deno.test("snapshot parts have the bytes of rows that were appended one by one", () => {
  const table = new HashedWindows();
  table.statesTotal = true;
  for (let n = 0; n < 3_000; n++) {
    table.add(windowOf(n, 5_000 + 17 * n, n % 1_500 === 0 ? { digest: "d", term: 2 ** 40 } : {}));
  }
  for (let n = 0; n < 3_000; n += 7) table.shorten(fingerprintOf(`${n}`), 4_000);
  const windows = [...table.capture().entries()];
  const expected = [0, 1, 2].map((part) => {
    const rows = new WindowRows(false);
    for (const one of windows.slice(part * ROWS_MAX, (part + 1) * ROWS_MAX)) rows.append(one);
    return part === 0 ? { ...rows.part, total: windows.length } : rows.part;
  });
  assertEquals([...table.capture().parts()], expected);
  assertEquals([...restored(table).capture().entries()], windows);
});
