import { assertEquals } from "@std/assert";
import * as fc from "fast-check";
import { ProducerWindow } from "./producer_window.ts";

/** Batches of one message each; batch `n` got offset `100 + n` at index `200 + n`. */
function windowOf(capacity: number, batches: number): ProducerWindow {
  const window = new ProducerWindow(capacity);
  for (let at = 0; at < batches; at++) window.recordPublished(1, 100 + at, 200 + at, 3, 1_000 + at);
  return window;
}

Deno.test("ProducerWindow.classify() identifies the next batch, a gap, and a retry with its response", () => {
  const window = windowOf(8, 5);
  assertEquals(window.classify(5, 10).kind, "next");
  assertEquals(window.classify(6, 1).kind, "gap");
  assertEquals(window.classify(2, 1), {
    kind: "repeat",
    answer: { kind: "published", firstOffset: 102, index: 202, term: 3, publishedAtMs: 1_002 },
  });
});

Deno.test("ProducerWindow.classify() does not mistake a batch of another size for a retry", () => {
  const window = new ProducerWindow(8);
  window.recordPublished(4, 0, 1, 1, 0);
  window.recordPublished(4, 4, 2, 1, 0);
  for (const [base, count] of [[0, 3], [0, 5], [1, 3], [4, 3], [4, 5], [2, 4]] as const) {
    assertEquals(window.classify(base, count).kind, "mismatch");
  }
  assertEquals(window.classify(0, 4).kind, "repeat");
  assertEquals(window.classify(4, 4).kind, "repeat");
});

Deno.test("ProducerWindow evicts the oldest batch when full, and reports it as too old", () => {
  const window = windowOf(3, 10);
  assertEquals(window.size, 3);
  assertEquals(window.classify(6, 1).kind, "tooOld");
  assertEquals(window.classify(7, 1).kind, "repeat");
  assertEquals(window.classify(9, 1).kind, "repeat");
});

Deno.test("ProducerWindow records a rejected batch", () => {
  const window = new ProducerWindow(8);
  window.recordRejected(3, "partitionNotFound");
  window.recordPublished(1, 0, 9, 1, 0);
  assertEquals(window.classify(0, 3), {
    kind: "repeat",
    answer: { kind: "refused", reason: "partitionNotFound" },
  });
  assertEquals(window.classify(3, 1).kind, "repeat");
  assertEquals(window.nextSequence, 4);
});

Deno.test("ProducerWindow.capture() is unaffected by later batches", async () => {
  await fc.assert(
    fc.property(fc.integer({ min: 1, max: 9 }), fc.nat(40), fc.nat(20), (capacity, one, more) => {
      const window = windowOf(capacity, one);
      const before = window.snapshot();
      const capture = window.capture();
      const second = window.capture();
      for (let at = one; at < one + more; at++) {
        window.recordPublished(1, 100 + at, 200 + at, 3, 1_000 + at);
      }
      assertEquals(capture.snapshot(), before);
      assertEquals(second.snapshot(), before);
      assertEquals(window.snapshot(), windowOf(capacity, one + more).snapshot());
    }),
  );
});

Deno.test("ProducerWindow may start at any sequence number", () => {
  const window = new ProducerWindow(8, 50);
  assertEquals(window.classify(50, 1).kind, "next");
  assertEquals(window.classify(49, 1).kind, "tooOld");
  assertEquals(window.classify(51, 1).kind, "gap");
});

Deno.test("ProducerWindow.restore() gives the same responses, before and after the ring wraps", async () => {
  await fc.assert(
    fc.property(fc.integer({ min: 1, max: 9 }), fc.nat(40), fc.nat(20), (capacity, one, more) => {
      const window = windowOf(capacity, one);
      const restored = ProducerWindow.restore(capacity, structuredClone(window.snapshot()));
      for (let at = one; at < one + more; at++) {
        window.recordPublished(1, 100 + at, 200 + at, 3, 1_000 + at);
        restored.recordPublished(1, 100 + at, 200 + at, 3, 1_000 + at);
        restored.checkInvariants();
      }
      assertEquals(restored.snapshot(), window.snapshot());
      for (let base = 0; base <= one + more + 1; base++) {
        assertEquals(restored.classify(base, 1), window.classify(base, 1));
      }
    }),
  );
});

Deno.test("ProducerWindow keeps a batch's unstored messages as long as the batch", () => {
  const window = windowOf(3, 1);
  const repeats = [{ position: 1, offset: 7, index: 8, term: 2 }];
  window.recordPublished(2, 101, 201, 3, 1_001, repeats);
  const answer = { kind: "published", firstOffset: 101, index: 201, term: 3, publishedAtMs: 1_001 };
  const expected = { kind: "repeat", answer: { ...answer, repeats } };
  const capture = window.capture();
  for (const one of [window, capture, ProducerWindow.restore(3, window.snapshot())]) {
    one.checkInvariants();
    assertEquals(one.classify(1, 2) as unknown, expected);
    assertEquals(one.runCount, 1);
  }
  for (let at = 3; at < 6; at++) window.recordPublished(1, 100 + at, 200 + at, 3, 1_000 + at);
  window.checkInvariants();
  assertEquals([window.classify(1, 2).kind, window.runCount], ["tooOld", 0]);
  assertEquals(window.snapshot().repeats, undefined);
  assertEquals(capture.classify(1, 2) as unknown, expected);
});

Deno.test("ProducerWindow evicts old batches to limit the runs of unstored messages", () => {
  const window = windowOf(1_000, 2);
  const many = Array.from({ length: 65_536 }, (_, position) => {
    return { position, offset: 2 * position, index: 1, term: 1 };
  });
  const before = window.capture();
  for (let at = 0; at < 3; at++) {
    window.recordPublished(65_536, 102 + 65_536 * at, 300 + at, 3, 2_000, many);
  }
  window.checkInvariants();
  assertEquals([window.size, window.runCount], [2, 131_072]);
  assertEquals(window.classify(2, 65_536).kind, "tooOld");
  assertEquals(window.classify(2 + 65_536, 65_536).kind, "repeat");
  window.recordPublished(1, 5, 400, 3, 2_000);
  // A capture shares the ring, and is unchanged.
  assertEquals(before.classify(1, 1).kind, "repeat");
  assertEquals(before.snapshot().batches.slice(0, 5), Float64Array.of(0, 100, 200, 3, 1_000));
});

Deno.test("ProducerWindow keeps numbers that do not fit in 32 bits, and those before them", () => {
  for (const field of [1, 2, 3, 4]) {
    const window = new ProducerWindow(4);
    const rows = Array.from({ length: 8 }, (_, at) => [at, at, at + 1, 1, 1.7e12 + at]);
    rows[6]![field]! += 2 ** 31;
    const captures = rows.map(([, offset, index, term, atMs]) => {
      window.recordPublished(1, offset!, index!, term!, atMs!);
      return window.capture();
    });
    for (const [at, capture] of captures.entries()) {
      const expected = rows.slice(Math.max(0, at - 3), at + 1).flat();
      assertEquals([...capture.snapshot().batches], expected);
    }
  }
});

Deno.test("ProducerWindow.trim() does not count the indexes of another shard's log as recent", () => {
  const window = new ProducerWindow(8);
  for (const index of [500, 501, 7, 8, 9]) window.recordPublished(1, index, index, 1, 10);
  const capture = window.capture();
  const before = capture.snapshot();
  window.trim(1, { afterIndex: 0, afterMs: 0, lastIndex: 9 });
  assertEquals([window.classify(1, 1).kind, window.classify(2, 1).kind], ["tooOld", "repeat"]);
  for (const index of [10, 11, 12]) window.recordPublished(1, index, index, 1, 10);
  assertEquals(capture.snapshot(), before);
});
