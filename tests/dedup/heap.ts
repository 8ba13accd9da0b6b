/**
 * Prints the estimated and the measured bytes per deduplication key, as JSON:
 * `deno run --v8-flags=--expose-gc tests/dedup/heap.ts`.
 *
 * @module
 */

import { formatFingerprint } from "../../server/queue/dedup/fingerprint.ts";
import { HashedWindows } from "../../server/queue/dedup/hashed_windows.ts";
import type { HashedWindow } from "../../server/queue/dedup/window_rows.ts";
import { DedupKeyTable } from "../../server/queue/messages/dedup_key_table.ts";

const { gc } = globalThis as unknown as { gc(): void };
const [encoder, decoder] = [new TextEncoder(), new TextDecoder()];

/** A string in one piece, as a command's decoder returns it. */
function decoded(text: string): string {
  return decoder.decode(encoder.encode(text));
}

function heapBytes(): number {
  gc();
  gc();
  const { heapUsed, external } = Deno.memoryUsage();
  return heapUsed + external;
}

function measure(count: number, build: (count: number) => { memoryBytes: number }) {
  // Compiled code would count as the table's memory.
  build(count / 4);
  const before = heapBytes();
  const { heapUsed } = Deno.memoryUsage();
  const table = build(count);
  const measured = (heapBytes() - before) / count;
  const onHeap = (Deno.memoryUsage().heapUsed - heapUsed) / count;
  return { measured, onHeap, estimated: table.memoryBytes / count };
}

function windows(batchSize: number, batchMs: number, more?: (n: number) => Partial<HashedWindow>) {
  return (count: number) => {
    const table = new HashedWindows();
    for (let n = 0; n < count; n++) {
      const index = Math.floor(n / batchSize);
      table.add({
        fingerprint: [Math.imul(n, 0x9e37_79b1), n, 0],
        unscoped: "",
        digest: "",
        endsMs: 1.8e12 + index * batchMs,
        placeHash: n,
        partition: 0,
        offset: n,
        index: 3 * index,
        term: 2,
        ...more?.(n),
      });
    }
    return table;
  };
}

function liveKeys(length: number, filler: string) {
  return (count: number) => {
    const table = new DedupKeyTable();
    for (let offset = 0; offset < count; offset++) {
      table.add(decoded(`${offset}`.padStart(length, filler)), { offset, term: 2 }, () => true);
    }
    return table;
  };
}

console.log(JSON.stringify({
  batches: measure(100_000, windows(1_000, 30)),
  singles: measure(100_000, windows(1, 8)),
  sparse: measure(8_000, windows(1, 10_000)),
  digests: measure(20_000, windows(1, 8, (n) => ({ digest: decoded(`${n}`.padEnd(43)) }))),
  members: measure(20_000, windows(100, 8, (n) => ({ unscoped: formatFingerprint([n, n, n]) }))),
  liveKeys: measure(20_000, liveKeys(36, "k")),
  longLiveKeys: measure(4_000, liveKeys(1_024, "k")),
  wideLiveKeys: measure(4_000, liveKeys(500, "я")),
}));
