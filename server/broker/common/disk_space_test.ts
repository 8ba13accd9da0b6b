import { assertEquals, assertRejects } from "@std/assert";
import { ManualClock } from "../../../lib/runtime/_testing.ts";
import { newDisk, runMicrotasks } from "../../../storage/_testing.ts";
import { Ballast, DataDirectory, DiskFullError } from "../../../storage/mod.ts";
import { DISK_CHECK_MS, DiskSpace } from "./disk_space.ts";

/** A disk with `freeBytes` of space, monitored with a reserve of 1,000 bytes. */
function watch(freeBytes: number, reservedBytes = 0, hasBallast = false) {
  const { disk, clock: diskClock } = newDisk();
  const clock = new ManualClock();
  disk.capacityBytes = freeBytes;
  const lines: string[] = [];
  const line = (message: string) => void lines.push(message);
  const log = { debug: line, info: line, warn: line, error: line };
  let changes = 0;
  const snapshots = { reservedBytes, claimedBytes: 0, blockedBytes: 0 };
  const otherThreads = { shortages: 0 };
  const space = new DiskSpace({
    files: disk,
    path: "data",
    reserveBytes: hasBallast ? 64_000 : 1_000,
    hasBallast,
    ballast: new Ballast(disk, "data", () => 0.5),
    unwrittenBytes: () => 400,
    tenantBytes: () => 0,
    logBytes: () => 0,
    snapshots: () => snapshots,
    shortages: (own) => own + otherThreads.shortages,
    roomChanged: () => {},
    clock,
    log,
    changed: () => changes++,
  });
  return { disk, diskClock, clock, space, lines, snapshots, otherThreads, changes: () => changes };
}

const full = new DiskFullError("write", "data/x", undefined);

Deno.test("the floor is a quarter of the reserve, and counts pending and unchecked writes", () => {
  const { disk, space } = watch(900);
  space.check();
  assertEquals([space.isBelowFloor(250), space.isBelowFloor(251)], [false, true]);
  disk.capacityBytes = 700;
  assertEquals([space.isBelowFloor(50), space.isBelowFloor(51)], [false, true]);
});

Deno.test("a disk is low below the reserve, and recovers slightly above it", () => {
  const { disk, space, lines, changes } = watch(1_000);
  space.check();
  assertEquals([space.isLow, space.freeBytes, changes()], [false, 1_000, 0]);
  disk.capacityBytes = 999;
  space.check();
  assertEquals([space.isLow, changes()], [true, 1]);
  disk.capacityBytes = 1_249;
  space.check();
  assertEquals([space.isLow, changes()], [true, 1]);
  disk.capacityBytes = 1_250;
  space.check();
  assertEquals([space.isLow, changes()], [false, 2]);
  assertEquals(lines, ["The disk is nearly full", "Disk space recovered"]);
});

Deno.test("a disk is scarce before its reserve is used up, counting pending writes", () => {
  const { disk, space } = watch(1_999);
  space.check();
  assertEquals([space.isScarce(1_099), space.isScarce(1_100)], [false, true]);
  // No periodic check follows this change, so `isScarce()` must detect it itself.
  disk.capacityBytes = 899;
  assertEquals([space.isScarce(0), space.isLow], [true, true]);
});

Deno.test("the usable space leaves slightly more than the reserve", () => {
  const { space } = watch(5_000);
  space.check();
  assertEquals(space.writableBytes, 3_750);
});

Deno.test("a write that failed on a full disk is retried after a delay", async () => {
  const { clock, space, lines } = watch(0);
  let tries = 0;
  for (const _ of [1, 2]) void space.whenFull(full).then(() => tries++);
  await runMicrotasks();
  assertEquals(tries, 0);
  await clock.advance(DISK_CHECK_MS);
  assertEquals(tries, 2);
  assertEquals(lines, ["The disk is full: writes are paused until space is freed"]);
});

Deno.test("a stopping node does not wait for disk space", async () => {
  const { space } = watch(0);
  const waiting = space.whenFull(full);
  space.close();
  await assertRejects(() => waiting, DiskFullError);
  await assertRejects(() => space.whenFull(full), DiskFullError);
});

Deno.test("a disk that is nearly out of inodes is low, whatever its free space", () => {
  const { disk, space, lines } = watch(1_000_000);
  disk.filesMax = 15;
  space.check();
  assertEquals(space.isLow, true);
  disk.filesMax = 16;
  space.check();
  assertEquals([space.isLow, lines.length], [false, 2]);
});

Deno.test("a disk that rejects writes is low, whatever free space it reports, until a write succeeds", async () => {
  const { clock, space } = watch(1_000_000);
  const write = async (isOverQuota: () => boolean) => {
    while (isOverQuota()) await space.whenFull(full);
  };
  let isOverQuota = true;
  const written = write(() => isOverQuota);
  for (let i = 0; i < 20; i++) {
    await clock.advance(DISK_CHECK_MS);
    space.check();
    assertEquals(space.isLow, true);
  }
  isOverQuota = false;
  await clock.advance(DISK_CHECK_MS);
  await written;
  await clock.advance(5 * DISK_CHECK_MS);
  space.check();
  assertEquals(space.isLow, false);
});

Deno.test("every threshold leaves space for the next snapshots", () => {
  const { disk, space } = watch(15_000, 10_000);
  space.check();
  assertEquals([space.writableBytes, space.isLow], [3_750, false]);
  disk.capacityBytes = 10_899;
  space.check();
  assertEquals([space.isLow, space.isScarce(0)], [true, true]);
});

/** A node whose ballast of 4,000 bytes has been created. */
async function withBallast() {
  const rig = watch(1_000_000, 0, true);
  const { disk, diskClock, clock, space } = rig;
  const open = () =>
    diskClock.run(DataDirectory.open(disk, "data", { nodeId: 1, random: () => 0 }));
  const directory = await open();
  space.check();
  assertEquals(disk.exists("data/disk-ballast"), false);
  const { writableBytes } = space;
  await clock.advance(1_000);
  /** The size of the ballast after other programs have left this much space. */
  const sizeWith = (freeBytes: number): number => {
    disk.capacityBytes = disk.usedBytes + freeBytes;
    space.check();
    return disk.readFile("data/disk-ballast").length;
  };
  assertEquals(sizeWith(space.freeBytes), 4_000);
  assertEquals(space.writableBytes, writableBytes - 4_000);
  return { ...rig, open, directory, sizeWith };
}

Deno.test("the ballast is kept while nothing needs space, and counts toward the reserve", async () => {
  const { space, sizeWith } = await withBallast();
  assertEquals([0, 0, 0].map(sizeWith), [4_000, 4_000, 4_000]);
  assertEquals(
    [sizeWith(80_000), space.isLow, sizeWith(60_000), space.isLow],
    [4_000, false, 4_000, false],
  );
});

Deno.test("a blocked snapshot gets what it needs from the ballast, down to the last byte", async () => {
  const { space, snapshots, sizeWith } = await withBallast();
  snapshots.blockedBytes = 750;
  assertEquals([sizeWith(0), space.freeBytes], [3_000, 1_000]);
  assertEquals([0, 0, 0].map(sizeWith), [2_000, 1_000, 0]);
});

Deno.test("a snapshot that cannot fit leaves half of the ballast", async () => {
  const { snapshots, sizeWith } = await withBallast();
  snapshots.blockedBytes = 5_000;
  assertEquals([0, 0].map(sizeWith), [2_000, 2_000]);
});

Deno.test("a snapshot that barely fits gets space for the roll after it", async () => {
  const { snapshots, sizeWith } = await withBallast();
  snapshots.claimedBytes = 10;
  assertEquals([20, 270].map(sizeWith), [3_750, 3_750]);
});

Deno.test("each failed write on any thread releases a sixteenth of the ballast, also under a quota", async () => {
  const { space, otherThreads, sizeWith } = await withBallast();
  const waiting = space.whenFull(full);
  assertEquals([1_000_000, 1_000_000].map(sizeWith), [3_750, 3_750]);
  otherThreads.shortages++;
  assertEquals([0, 0].map(sizeWith), [3_500, 3_500]);
  space.close();
  await assertRejects(() => waiting);
});

Deno.test("the ballast takes free space back once the need has passed", async () => {
  const { clock, snapshots, sizeWith } = await withBallast();
  snapshots.blockedBytes = 2_750;
  assertEquals(sizeWith(0), 1_000);
  snapshots.blockedBytes = 0;
  assertEquals(sizeWith(2_900), 1_000);
  await clock.advance(1_000);
  assertEquals(sizeWith(2_900), 3_650);
});

Deno.test("a node that starts on a nearly full disk takes the free space into its ballast", async () => {
  const { disk, diskClock, clock, space } = watch(1_000_000, 0, true);
  await diskClock.run(DataDirectory.open(disk, "data", { nodeId: 1, random: () => 0 }));
  disk.capacityBytes = disk.usedBytes + 3_700;
  await clock.advance(1_000);
  space.check();
  assertEquals([disk.readFile("data/disk-ballast").length, space.freeBytes], [3_450, 250]);
});

Deno.test("a node starts on a disk that another program has filled", async () => {
  const { diskClock, open, directory, sizeWith } = await withBallast();
  sizeWith(0);
  directory.close();
  const restarted = await open();
  await diskClock.run(restarted.setShards(1));
  restarted.close();
});
