import { assertEquals, assertRejects } from "@std/assert";
import { entriesFrom, entryAt, LogRig, plain } from "../_testing.ts";
import { CorruptRecordError, DiskFullError } from "../files/errors.ts";
import type { SegmentedLog } from "./segmented_log.ts";
import { verifyLog } from "../check/verify_log.ts";

const reserveBytes = 1_000;
const first = "log/00000000000000000001.seg";
/** The sizes of an `entryAt()` record and of a mark. */
const recordBytes = 56;
const markBytes = 40;
const headerBytes = 64;

class Rig extends LogRig {
  constructor() {
    super({ reserveBytes });
  }

  add(log: SegmentedLog, low: number, high = low + 1, dataBytes = 20): Promise<void> {
    return this.append(log, entriesFrom(low, high, 1, dataBytes));
  }

  /** Verifies the log as it is on disk. */
  verify(): string[] {
    const { findings } = verifyLog(this.disk, "log", 1, 5);
    return findings.map(({ kind, reason }) => `${kind}: ${reason}`);
  }
}

function allOf(log: SegmentedLog): number[] {
  return log.entries(log.firstIndex, log.lastIndex + 1, Infinity).map(plain).map((one) =>
    one.index
  );
}

Deno.test("a second small write preallocates space, and later writes do not grow the file", async () => {
  const rig = new Rig();
  const log = await rig.open();
  await rig.add(log, 1);
  assertEquals(rig.size(first), log.bytes);
  await rig.add(log, 2);
  const size = log.bytes + reserveBytes;
  assertEquals(rig.size(first), size);
  const { writes } = rig.disk.counts;
  for (let index = 3; index <= 6; index++) await rig.add(log, index);
  assertEquals(rig.disk.counts.writes - writes, 4);
  assertEquals(rig.size(first), size);
  // Write enough to use up the preallocated space, so that more is added.
  for (let index = 7; index <= 20; index++) await rig.add(log, index);
  const used = headerBytes + 20 * recordBytes + 19 * markBytes;
  assertEquals(rig.size(first) > used && rig.size(first) <= used + reserveBytes, true);
});

Deno.test("neither a large write nor the small write after it preallocates space", async () => {
  const rig = new Rig();
  const log = await rig.open();
  for (let index = 1; index <= 6; index++) {
    await rig.add(log, index, index + 1, index % 2 === 0 ? 20 : 20_000);
    assertEquals(rig.size(first), log.bytes);
  }
});

Deno.test("preallocated space is not reported as torn after a crash, and the next start truncates it", async () => {
  const rig = new Rig();
  const log = await rig.open();
  await rig.add(log, 1);
  await rig.add(log, 2);
  rig.disk = rig.disk.kill();
  assertEquals(rig.size(first) > log.bytes, true);
  assertEquals(rig.verify(), []);
  const again = await rig.open({ reserveBytes: 0 });
  assertEquals([again.tornTails, allOf(again)], [[], [1, 2]]);
  assertEquals(rig.size(first), again.bytes);
});

Deno.test("a torn tail within preallocated space is truncated", async () => {
  const rig = new Rig();
  const log = await rig.open();
  await rig.add(log, 1);
  await rig.add(log, 2);
  const end = log.bytes;
  await rig.add(log, 3);
  rig.disk = rig.disk.kill();
  // Zero the third group's record, as if a power cut had lost its sectors.
  const file = rig.disk.open(first, { write: true });
  file.writeSync(new Uint8Array(recordBytes), end);
  file.close();
  assertEquals(rig.verify(), [
    `remark: torn write: wrong checksum; the next start truncates ${rig.size(first) - end} bytes`,
  ]);
  const again = await rig.open();
  assertEquals(again.tornTails.map(({ offset, index }) => [offset, index]), [[end, 3]]);
  assertEquals(allOf(again), [1, 2]);
});

Deno.test("an invalid durable record is corruption even if preallocated space follows it", async () => {
  const rig = new Rig();
  const log = await rig.open();
  for (let index = 1; index <= 3; index++) await rig.add(log, index);
  rig.disk = rig.disk.kill();
  rig.disk.flipBit(first, headerBytes + recordBytes + markBytes, 0);
  await assertRejects(() => rig.open(), CorruptRecordError);
});

Deno.test("graceful shutdown and segment rollover truncate preallocated space", async () => {
  const rig = new Rig();
  const log = await rig.open({ segmentBytesMax: 300 });
  for (let index = 1; index <= 6; index++) await rig.add(log, index);
  await rig.clock.run(log.close());
  const sizes = log.segments.map(({ path, bytes }) => [path, bytes]);
  assertEquals(sizes.map(([path]) => [path, rig.size(`${path}`)]), sizes);
  assertEquals(sizes.length > 1, true);
});

Deno.test("a power cut during segment rollover leaves the previous segment intact", async () => {
  for (let steps = 1; steps <= 8; steps++) {
    const rig = new Rig();
    const log = await rig.open({ segmentBytesMax: 300 });
    await rig.clock.run(rig.disk.syncDirectory(""));
    for (let index = 1; index <= 2; index++) await rig.add(log, index);
    log.append(entriesFrom(3, 6));
    void log.perform(log.takePlan());
    for (let i = 0; i < steps; i++) await rig.clock.step();
    rig.disk = rig.disk.crash(() => 0.99);
    const again = await rig.open();
    assertEquals(allOf(again).slice(0, 2), [1, 2], `${steps} steps`);
  }
});

Deno.test("suffix truncation also removes the preallocated space", async () => {
  const rig = new Rig();
  const log = await rig.open();
  await rig.add(log, 1, 4);
  await rig.add(log, 2, 3);
  rig.disk = rig.disk.kill();
  const again = await rig.open();
  assertEquals([again.tornTails, allOf(again)], [[], [1, 2]]);
});

Deno.test("a full disk skips preallocation and fails only writes that need space", async () => {
  const rig = new Rig();
  const log = await rig.open();
  for (let index = 1; index <= 2; index++) await rig.add(log, index);
  rig.disk.capacityBytes = rig.disk.usedBytes;
  // These fit into the preallocated space.
  for (let index = 3; index <= 12; index++) await rig.add(log, index);
  log.append([entryAt(13)]);
  await assertRejects(() => rig.clock.run(log.perform(log.takePlan())), DiskFullError);
  rig.disk.capacityBytes = Infinity;
  rig.disk = rig.disk.kill();
  const again = await rig.open();
  assertEquals(allOf(again), Array.from({ length: 12 }, (_, i) => i + 1));
});

Deno.test("preallocation leaves the last free space to snapshots", async () => {
  const rig = new Rig();
  const log = await rig.open();
  await rig.add(log, 1);
  rig.disk.capacityBytes = rig.disk.usedBytes + 2 * reserveBytes;
  for (let index = 2; index <= 3; index++) await rig.add(log, index);
  assertEquals(rig.size(first), log.bytes);
});
