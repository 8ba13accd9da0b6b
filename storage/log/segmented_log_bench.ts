/**
 * CPU cost of the log without a disk: leader append (encode), follower append (verify and write),
 * and reads. Each iteration is 10 MiB, about one second of work for a busy node.
 */

import type { Entry } from "../../raft/state/types.ts";
import type { FileHandle, FileSystem } from "../../lib/runtime/file_system.ts";
import { decodeRecords } from "../files/record.ts";
import { SegmentedLog } from "./segmented_log.ts";

/** A file system that discards all writes. */
const nullFiles: FileSystem = {
  open: (): FileHandle => ({
    writeSync: (bytes) => bytes.length,
    readSync: () => 0,
    truncateSync: () => {},
    truncate: () => Promise.resolve(),
    syncData: () => Promise.resolve(),
    size: () => 0,
    tryLock: () => true,
    share: () => true,
    close: () => {},
    [Symbol.dispose]: () => {},
  }),
  list: () => [],
  makeDirectory: () => {},
  rename: () => {},
  remove: () => {},
  exists: () => true,
  readFile: () => new Uint8Array(),
  syncDirectory: () => Promise.resolve(),
  tryLockDirectory: () => () => {},
  freeBytes: () => Infinity,
  freeFiles: () => Infinity,
};

async function append(log: SegmentedLog, entries: readonly Entry[], perFlush: number) {
  for (let i = 0; i < entries.length; i += perFlush) {
    log.append(entries.slice(i, i + perFlush));
    await log.perform(log.takePlan());
  }
}

for (const [dataBytes, count] of [[8_240, 1_280], [300, 35_000]] as const) {
  const group = `${count} entries of ${dataBytes} bytes`;
  const data = Uint8Array.from({ length: dataBytes }, (_, i) => i * 17);
  const entries: Entry[] = Array.from({ length: count }, (_, i) => {
    return { index: i + 1, term: 1, kind: 0, data };
  });
  const log = await SegmentedLog.open(nullFiles, "x", { shard: 0, recentBytesMax: 1e9 });
  await append(log, entries, 8);
  const frames: Uint8Array[] = [];
  for (let at = 1; at <= count;) {
    const spans = log.records(at, count + 1, 65_536);
    const frame = new Uint8Array(spans.reduce((sum, span) => sum + span.length, 0));
    let end = 0;
    for (const span of spans) {
      frame.set(span, end);
      end += span.length;
    }
    frames.push(frame);
    at += decodeRecords(frame).length;
  }

  Deno.bench("leader append, 8 entries per flush", { group }, async () => {
    const log = await SegmentedLog.open(nullFiles, "x", { shard: 0 });
    await append(log, entries, 8);
  });

  Deno.bench("follower verify and append, 64 KiB per flush", { group }, async () => {
    const log = await SegmentedLog.open(nullFiles, "x", { shard: 0 });
    for (const frame of frames) {
      log.append(decodeRecords(frame));
      await log.perform(log.takePlan());
    }
  });

  const recordBytes = frames[0]!.length / decodeRecords(frames[0]!).length;
  Deno.bench("read records for a peer, 64 KiB at a time", { group }, () => {
    for (let at = 1; at <= count;) {
      for (const span of log.records(at, count + 1, 65_536)) at += span.length / recordBytes;
    }
  });

  Deno.bench("read every entry individually", { group }, () => {
    for (let index = 1; index <= count; index++) log.entry(index);
  });
}
