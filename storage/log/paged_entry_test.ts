import { assert, assertEquals, assertThrows } from "@std/assert";
import type { Entry } from "../../raft/state/types.ts";
import { writeAll } from "../../lib/runtime/file_system.ts";
import { entriesFrom, entryAt, LogRig, plainBorrowed, runMicrotasks } from "../_testing.ts";
import { CorruptRecordError } from "../files/errors.ts";
import { PagedEntry } from "../segments/page_checksums.ts";
import type { SegmentedLog } from "./segmented_log.ts";

const options = { recentBytesMax: 0, loadedBytesMax: 40_000, readAheadBytes: 4_096 };

/** Counts the bytes that are read from now on, and the files that are open. */
function watch({ disk }: LogRig): { bytes: number; opened: number; open: number } {
  const seen = { bytes: 0, opened: 0, open: 0 };
  const [open, read] = [disk.open.bind(disk), disk.read.bind(disk)];
  disk.read = (node, buffer, position) => {
    seen.bytes += buffer.length;
    return read(node, buffer, position);
  };
  disk.open = (path, options) => {
    const file = open(path, options);
    const close = file.close.bind(file);
    file.close = () => (seen.open--, close());
    seen.opened++;
    seen.open++;
    return file;
  };
  return seen;
}

/** Appends entries in groups of three, so that there are marks between them. */
async function append(rig: LogRig, log: SegmentedLog, entries: readonly Entry[]): Promise<void> {
  for (let i = 0; i < entries.length; i += 3) await rig.append(log, entries.slice(i, i + 3));
}

/** Checks every entry, in an order that jumps between blocks. Returns how many were paged. */
function borrowScattered(log: SegmentedLog, entries: readonly Entry[]): number {
  let paged = 0;
  for (let i = 0; i < entries.length; i++) {
    const { index, term, data } = entries[i * 37 % entries.length]!;
    const entry = log.borrowEntry(index);
    if (entry instanceof PagedEntry) paged++;
    const copy = plainBorrowed(entry);
    assert(copy.term === term && String(copy.data) === String(data), `entry ${index}`);
  }
  return paged;
}

/** A log of ten entries of 100 kB, whose first nine have page checksums. */
async function pagedLog(rig: LogRig): Promise<SegmentedLog> {
  const log = await rig.open();
  await append(rig, log, entriesFrom(1, 11, 1, 100_000));
  for (let i = 0; i < 18; i++) log.borrowEntry(1 + i % 9);
  await runMicrotasks();
  return log;
}

Deno.test("an entry that is borrowed out of order is read in pages", async () => {
  const rig = new LogRig(options);
  const log = await pagedLog(rig);
  const seen = watch(rig);
  const entry = log.borrowEntry(3) as PagedEntry;
  const { data } = entryAt(3, 1, 100_000);
  assertEquals(entry.read(50_000, 50_200), data.subarray(50_000, 50_200));
  assertEquals(entry.read(99_900, 100_000), data.subarray(99_900));
  assert(seen.bytes <= 10_240, `${seen.bytes} bytes`);
  // Consecutive reads load the block.
  const kinds = Array.from({ length: 20 }, () => log.borrowEntry(5) instanceof PagedEntry);
  assertEquals([kinds[0], kinds.at(-1)], [true, false]);
});

Deno.test("a paged read detects bytes that changed after their block was verified", async () => {
  const rig = new LogRig(options);
  const log = await pagedLog(rig);
  const file = rig.disk.open(log.segments[0]!.path, { write: true });
  writeAll(file, new Uint8Array(2), 50_000);
  const entry = log.borrowEntry(1) as PagedEntry;
  assertEquals(entry.read(0, 100), entryAt(1, 1, 100).data);
  assertThrows(() => entry.read(49_900, 50_100), CorruptRecordError, "index 1: wrong checksum");
});

Deno.test("paged reads find entries of any size, also after a suffix is replaced", async () => {
  const rig = new LogRig({ ...options, segmentBytesMax: 100_000 });
  const log = await rig.open();
  const sizes = [0, 20, 700, 2_016, 4_100, 9_000, 1];
  const entries = Array.from({ length: 100 }, (_, i) => entryAt(i + 1, 1, sizes[i % 7]));
  await append(rig, log, entries);
  assert(borrowScattered(log, entries) > 40);
  const replacing = entriesFrom(20, 101, 2, 2_500);
  await append(rig, log, replacing);
  assert(borrowScattered(log, [...entries.slice(0, 19), ...replacing]) > 40);
});

Deno.test("page checksums stay within their memory limit", async () => {
  const log = await pagedLog(new LogRig({ ...options, loadedBytesMax: 5_000 }));
  let paged = 0;
  for (let index = 1; index <= 9; index++) {
    if (log.borrowEntry(index) instanceof PagedEntry) paged++;
  }
  assert(paged > 0 && paged <= 3, `${paged} of 9 entries`);
});

Deno.test("a sequential read takes each byte once, and leaves no file open", async () => {
  const rig = new LogRig({ ...options, segmentBytesMax: 150_000 });
  const log = await rig.open();
  await append(rig, log, entriesFrom(1, 41, 1, 30_000));
  const seen = watch(rig);
  for (let index = 1; index <= 40; index++) log.borrowEntry(index);
  assert(seen.bytes <= log.bytes, `${seen.bytes} of ${log.bytes} bytes`);
  assert(seen.opened <= log.segments.length);
  assertEquals(seen.open, 4);
  await runMicrotasks();
  assertEquals(seen.open, 0);
});
