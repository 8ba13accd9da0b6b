import { assertEquals } from "@std/assert";
import { IndexSet } from "./index_set.ts";
import { RecordIndex } from "./record_index.ts";
import { estimateLiveBytes, limitsWhenShort, RewriteChooser } from "./rewrite_choice.ts";
import type { ArchivedSegment } from "./sparse_segment.ts";

const BYTES_MAX = 1 << 20;

/**
 * Runs the chooser on segments of ten entries each, given as kind, size and live bytes: `"dense 900
 * live 100"` or `"sparse …"`.
 */
function choose(...segments: string[]): number[][] {
  const chooser = new RewriteChooser(BYTES_MAX);
  const chosen: (readonly ArchivedSegment[])[] = [];
  for (const [i, text] of segments.entries()) {
    const [kind, bytes, , live] = text.split(" ");
    const segment = {
      path: text,
      firstIndex: i * 10 + 1,
      lastIndex: i * 10 + 10,
      lastTerm: 1,
      records: Number(live) === 0 ? 0 : 10,
      bytes: Number(bytes) * 1_000,
      sparse: kind === "sparse",
      salt: 0,
      places: new RecordIndex(),
    };
    chosen.push(chooser.next(segment, Number(live) * 1_000));
  }
  chosen.push(chooser.finish());
  return chosen.filter((some) => some.length > 0)
    .map((some) => some.map(({ firstIndex }) => (firstIndex - 1) / 10));
}

Deno.test("RewriteChooser selects only segments that are at least half dead", () => {
  assertEquals(choose("dense 1000 live 501"), []);
  assertEquals(choose("dense 1000 live 500"), [[0]]);
  assertEquals(choose("dense 1000 live 900", "dense 1000 live 3", "dense 1000 live 900"), [[1]]);
  assertEquals(choose("sparse 400 live 100", "dense 1000 live 990"), [[0]]);
});

Deno.test("RewriteChooser merges adjacent small segments up to the size limit", () => {
  assertEquals(choose("sparse 10 live 10", "sparse 12 live 12", "dense 1000 live 0"), [[0, 1, 2]]);
  assertEquals(choose("sparse 10 live 10"), []);
  assertEquals(choose("sparse 0 live 0", "sparse 0 live 0"), [[0, 1]]);
  assertEquals(choose("sparse 0 live 0"), []);
  assertEquals(
    choose("dense 1000 live 400", "dense 1000 live 450", "dense 1000 live 300"),
    [[0, 1], [2]],
  );
  const many = choose(...Array.from({ length: 40 }, () => "dense 1000 live 1"));
  assertEquals(many.map((some) => some.length), [16, 16, 8]);
});

Deno.test("RewriteChooser does not copy a large segment to merge its small neighbors", () => {
  assertEquals(choose("sparse 300 live 300", "sparse 10 live 10", "dense 1000 live 5"), [[1, 2]]);
  assertEquals(choose("dense 1000 live 5", "sparse 300 live 300", "sparse 10 live 10"), [[0]]);
  assertEquals(choose("sparse 300 live 300", "sparse 10 live 10"), []);
  assertEquals(choose("sparse 300 live 300", "sparse 200 live 200"), [[0, 1]]);
});

Deno.test("estimateLiveBytes() accounts for which ranges of a segment have live records", () => {
  const places = new RecordIndex();
  // A hundred records of 10,000 bytes each.
  for (let i = 0; i < 100; i++) places.note(i + 1, 64 + i * 10_000);
  const segment = {
    path: "x",
    firstIndex: 1,
    lastIndex: 100,
    lastTerm: 1,
    records: 100,
    bytes: 64 + 1_000_000,
    sparse: false,
    salt: 0,
    places,
  };
  const estimate = (low: number, high: number) =>
    Math.round(estimateLiveBytes(segment, IndexSet.range(low, high)));
  assertEquals(estimate(1, 1), 0);
  assertEquals(estimate(1, 101), segment.bytes);
  assertEquals(estimate(7, 8), 10_000);
  assertEquals(estimate(20, 70), 500_000);
  assertEquals(estimate(500, 900), 0);
});

Deno.test("limitsWhenShort() selects the highest dead share that frees enough, among copies that fit", () => {
  const limits = (copyBytesMax: number, ...live: number[]) => {
    const segment = { bytes: 1_000 } as ArchivedSegment;
    const uses = live.map((liveBytes) => ({ segment, liveBytes }));
    return Object.values(limitsWhenShort(uses, 1_000, copyBytesMax));
  };
  assertEquals(limits(2_000, 400, 400, 700), [1 / 2, 2_000]);
  assertEquals(limits(2_000, 400, 700, 700, 900), [1 / 4, 2_000]);
  assertEquals(limits(2_000, ...Array(100).fill(990)), [1 / 256, 2_000]);
  assertEquals(limits(500, 400, 700, 700), [1 / 2, 500]);
  assertEquals(limits(100, 400), [1 / 2, Infinity], "the estimate may be too high");
});

Deno.test("limitsWhenShort() expects no gain from an empty sparse segment", () => {
  const empty = { bytes: 64, sparse: true, records: 0 } as ArchivedSegment;
  const halfDead = { bytes: 1_000 } as ArchivedSegment;
  const uses = [{ segment: empty, liveBytes: 0 }, { segment: halfDead, liveBytes: 400 }];
  assertEquals(limitsWhenShort(uses, 1_000, 100).copyBytesMax, Infinity);
});
