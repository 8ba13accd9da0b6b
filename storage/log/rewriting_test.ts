import { assert, assertEquals, assertRejects } from "@std/assert";
import * as fc from "fast-check";
import type { SimulatedDisk } from "../../lib/runtime/memory/disk.ts";
import {
  entriesFrom,
  entryAt,
  newDisk,
  plain,
  plainBorrowed,
  randomFrom,
  runMicrotasks,
  soloConfiguration,
} from "../_testing.ts";
import type { TestClock } from "../_testing.ts";
import { CorruptFileError, CorruptRecordError, DiskFullError } from "../files/errors.ts";
import { IndexSet } from "../segments/index_set.ts";
import { inspectShard, readShardRecords } from "../check/inspect.ts";
import type { RewriteSummary } from "./log_compactor.ts";
import { recordBytes } from "../files/record.ts";
import { ShardStore } from "../shard/shard_store.ts";
import { PagedEntry } from "../segments/page_checksums.ts";
import { verifyLog } from "../check/verify_log.ts";

const directory = "data/shard-0";
const configuration = soloConfiguration;
const SEGMENT_BYTES = 500;
const pause = () => Promise.resolve();

/** A shard whose live entries the test controls. */
class Rig {
  disk: SimulatedDisk;
  readonly clock: TestClock;
  store!: ShardStore;
  readonly done: RewriteSummary[] = [];
  /** The bytes read or written between pauses. */
  readonly paces: number[] = [];
  readonly #segmentBytesMax: number;

  constructor(segmentBytesMax = SEGMENT_BYTES) {
    ({ disk: this.disk, clock: this.clock } = newDisk());
    this.#segmentBytesMax = segmentBytesMax;
  }

  async open(live?: readonly number[]): Promise<this> {
    this.store = await this.clock.run(ShardStore.open(this.disk, directory, {
      shard: 0,
      replica: 1,
      configuration,
      segmentBytesMax: this.#segmentBytesMax,
      reserveBytes: 0,
      sparesMax: 0,
      recentBytesMax: 0,
      loadedBytesMax: 8_192,
      readAheadBytes: 4_096,
    }));
    if (live !== undefined) this.store.setLive(IndexSet.of(live));
    return this;
  }

  /** Appends entries of term 1 up to an index; about seven fit into a segment. */
  async fill(last: number, dataBytes = 20): Promise<this> {
    const entries = entriesFrom(this.store.lastIndex() + 1, last + 1, 1, dataBytes);
    await this.clock.run(this.store.persist({ term: 1, vote: 1, commit: 0 }, entries));
    return this;
  }

  snapshot(live: readonly number[], index = this.store.lastIndex() - 1): Promise<void> {
    return this.clock.run(this.snapshotNow(live, index));
  }

  /** Saves a snapshot. The caller must advance the clock for it to finish. */
  async snapshotNow(live: readonly number[], index: number): Promise<void> {
    const { store } = this;
    const neededIndex = live[0] ?? index + 1;
    const writer = store.beginSnapshot({ index, term: 1, configuration, neededIndex });
    writer.write(stateOf(index));
    assert(await writer.finish(IndexSet.of(live), pause));
    await store.compact(index);
    await store.rewriteSegments(index, {
      pace: (bytes) => {
        this.paces.push(bytes);
        return pause();
      },
      keptBytesMax: 0,
      isOver: () => false,
      done: (rewritten) => void this.done.push(rewritten),
    });
  }

  /** Rewrites once more, as on a disk that is short of space. */
  rewriteWhenShort(pace: () => Promise<void> = pause): Promise<void> {
    return this.clock.run(this.store.rewriteSegments(Infinity, {
      pace,
      keptBytesMax: 0,
      isShortOfSpace: true,
      isOver: () => false,
      done: (rewritten) => void this.done.push(rewritten),
    }));
  }

  /** The log's files and their sizes. */
  files(): [string, number][] {
    return this.disk.list(directory)
      .map(({ name }): [string, number] => [name, this.#size(name)])
      .filter(([name]) => name.includes(".seg"));
  }

  get bytes(): number {
    return this.files().reduce((sum, [, bytes]) => sum + bytes, 0);
  }

  check(live: readonly number[], dataBytes = 20): void {
    for (const index of live) {
      assertEquals(plain(this.store.entry(index)), entryAt(index, 1, dataBytes));
    }
  }

  #size(name: string): number {
    const file = this.disk.open(`${directory}/${name}`, { read: true });
    try {
      return file.size();
    } finally {
      file.close();
    }
  }
}

function stateOf(index: number): Uint8Array {
  return new Uint8Array(100).fill(index);
}

Deno.test("an unacked message retains only its own record, not the log after it", async () => {
  const rig = await new Rig().open();
  const bytes: number[] = [];
  for (let last = 100; last <= 3_000; last += 100) {
    await rig.fill(last);
    await rig.snapshot([3]);
    rig.check([3]);
    bytes.push(rig.bytes);
    assert(rig.files().length <= 8, `${rig.files().length} files`);
  }
  const most = Math.max(...bytes);
  assert(most < 3 * SEGMENT_BYTES, `${most} bytes are kept for one record`);
  assert(rig.store.firstIndex() > 2_990);
  assertEquals(rig.store.reachIndex, 1);
  assertEquals(rig.store.logBytes, rig.bytes, "the store tracks its file sizes");
  rig.disk = rig.disk.crash();
  await rig.open([3]);
  rig.check([3, 3_000]);
  assertEquals(rig.store.segments.length, rig.files().length);
  // The message is finally acked.
  await rig.snapshot([], 3_000);
  assertEquals(rig.files().length, 1);
});

for (const where of ["in the log", "in front of the log"]) {
  Deno.test(`entries ${where} share memory if they are borrowed, and never change otherwise`, async () => {
    const rig = await (await new Rig(5_000).open()).fill(1_000, 200);
    const live = Array.from({ length: 300 }, (_, at) => 1 + 2 * at);
    if (where !== "in the log") await rig.snapshot(live);
    assertEquals(rig.store.firstIndex() > 600, where !== "in the log");
    const borrowAll = () =>
      new Set(live.map((index) => {
        const entry = rig.store.borrowEntry(index);
        assertEquals(plainBorrowed(entry), { term: 1, data: entryAt(index, 1, 200).data });
        return entry instanceof PagedEntry ? undefined : entry.data.buffer;
      }));
    const { size } = borrowAll();
    assert(size <= 6, `${size} buffers for some 20 to 40 blocks`);
    const some = [1, 101, 301, 599];
    const kept = some.map((index) => {
      rig.store.borrowEntry(index);
      return rig.store.entry(index);
    });
    borrowAll();
    assertEquals(kept.map(plain), some.map((index) => entryAt(index, 1, 200)));
  });
}

Deno.test("Raft sees a log that starts after the rewritten segments", async () => {
  const rig = await (await new Rig().open()).fill(60);
  await rig.snapshot([2, 30, 31], 50);
  const first = rig.store.firstIndex();
  assert(first > 40 && first <= 51, `${first}`);
  assertEquals([rig.store.term(first - 1), rig.store.term(first - 2)], [1, undefined]);
  assertEquals(rig.store.entries(first, 61, 1e9).map(plain), entriesFrom(first, 61));
  const sparse = inspectShard(rig.disk, directory).segments.filter(({ sparse }) => sparse);
  assertEquals(sparse.length, 1);
  assertEquals([sparse[0]!.firstIndex, sparse[0]!.lastIndex], [1, first - 1]);
  assertEquals([...readShardRecords(rig.disk, directory)].map(({ entry }) => entry.index), [
    2,
    30,
    31,
    ...Array.from({ length: 61 - first }, (_, i) => first + i),
  ]);
});

Deno.test("rewriting later segments leaves a fully live segment unchanged in the archive", async () => {
  const rig = await (await new Rig().open()).fill(60);
  const full = Array.from({ length: 7 }, (_, i) => i + 1);
  await rig.snapshot([...full, 40], 50);
  const { segments } = inspectShard(rig.disk, directory);
  assertEquals(segments.slice(0, 2).map(({ sparse }) => sparse), [false, true]);
  rig.check([...full, 40]);
  rig.disk = rig.disk.crash();
  await rig.open([...full, 40]);
  rig.check([...full, 40]);
  const { archived, findings } = verifyLog(rig.disk, directory, 0, 0);
  assertEquals([findings, [...full, 40].filter((index) => !archived.has(index))], [[], []]);
});

Deno.test("live entries survive a crash at any point of rewriting and merging", async () => {
  const liveIndexes = [[2, 3, 4, 9, 30, 55, 56, 57, 58, 59], [3, 9, 56], [9, 56]] as const;
  const seen = new Set<string>();
  let crashes = 0;
  for (let seed = 0; seed < 6; seed++) {
    for (let steps = 0;; steps++) {
      const rig = await (await new Rig().open()).fill(80);
      await rig.snapshot([...liveIndexes[0], 70, 71], 75);
      await rig.fill(120);
      let ended = false;
      void (async () => {
        await rig.snapshotNow([...liveIndexes[1], 70, 90], 110);
        await rig.snapshotNow([...liveIndexes[2], 90, 100], 118);
        ended = true;
      })().catch(() => {});
      for (let step = 0; step < steps; step++) await rig.clock.step();
      await runMicrotasks();
      const random = randomFrom(seed * 1_000 + steps);
      rig.disk = seed === 0 ? rig.disk.kill() : rig.disk.crash(random);
      await rig.open();
      const { index } = rig.store.storedSnapshot!;
      const live = index === 75
        ? [...liveIndexes[0], 70, 71]
        : index === 110
        ? [...liveIndexes[1], 70, 90]
        : [...liveIndexes[2], 90, 100];
      rig.store.setLive(IndexSet.of(live));
      rig.check(live);
      assertEquals(rig.store.lastIndex(), 120);
      assertEquals(rig.files().filter(([name]) => name.endsWith(".new")), []);
      assertEquals(rig.store.segments.length, rig.files().length, "nothing is left over");
      seen.add(`${index} ${rig.files().map(([name]) => Number.parseInt(name)).join()}`);
      crashes++;
      // The store keeps working afterward.
      await rig.fill(140);
      await rig.snapshot([9], 135);
      rig.check([9]);
      assertEquals(verifyLog(rig.disk, directory, 0, 0).findings, []);
      if (ended) break;
    }
  }
  assert(crashes > 60 && seen.size >= 5, `${crashes} crashes: ${[...seen].join("; ")}`);
});

Deno.test("files restored by a crash within a sparse segment's range are deleted", async () => {
  const rig = await (await new Rig().open()).fill(60);
  const before = new Map(
    rig.files().map(([name]) => [name, rig.disk.readFile(`${directory}/${name}`)]),
  );
  await rig.snapshot([2, 20], 55);
  await rig.clock.run(rig.store.close());
  const kept = rig.files();
  const back = [...before].filter(([name]) => kept.every(([other]) => other !== name));
  assert(back.length > 4);
  for (const [name, bytes] of back) {
    const file = rig.disk.open(`${directory}/${name}`, { write: true, createNew: true });
    file.writeSync(bytes, 0);
    file.close();
  }
  const { findings } = verifyLog(rig.disk, directory, 0, 0);
  assertEquals(findings.map(({ kind }) => kind), back.map(() => "remark"));
  assertEquals(inspectShard(rig.disk, directory).segments.length, kept.length);
  await rig.open([2, 20]);
  rig.check([2, 20]);
  assertEquals(rig.files().map(([name]) => name), kept.map(([name]) => name));
});

Deno.test("any changed or missing byte in a sparse segment is corruption", async () => {
  const rig = await (await new Rig().open()).fill(60);
  const live = [2, 20, 40];
  await rig.snapshot(live, 55);
  await rig.clock.run(rig.store.close());
  const [name, size] = rig.files()[0]!;
  const path = `${directory}/${name}`;
  const expectDamage = async (what: string) => {
    const isDamage = (error: unknown) => {
      return error instanceof CorruptFileError || error instanceof CorruptRecordError;
    };
    // The snapshot covers the segment, so most damage is reported for repair instead of thrown.
    const error = await rig.open(live).then(async () => {
      await rig.clock.run(rig.store.close());
      return rig.store.damage[0];
    }, (error) => error);
    assert(isDamage(error), `${what}: ${error}`);
    const { findings } = verifyLog(rig.disk, directory, 0, 0);
    assert(findings.some(({ kind, path: found }) => kind === "damage" && found === path), what);
  };
  for (let at = 0; at < size; at += 3) {
    rig.disk.flipBit(path, at, at % 8);
    await expectDamage(`byte ${at}`);
    rig.disk.flipBit(path, at, at % 8);
  }
  const bytes = rig.disk.readFile(path);
  for (const length of [size - 1, size - recordBytes(20), 64, 63, 0]) {
    const file = rig.disk.open(path, { write: true });
    file.truncateSync(length);
    await expectDamage(`the first ${length} bytes`);
    file.writeSync(bytes, 0);
    file.close();
  }
  rig.disk.remove(path);
  await rig.open(live);
  assertEquals(rig.store.damage.map(({ reason }) => reason), ["the file is missing"]);
});

Deno.test("a missing live entry is reported at startup", async () => {
  const rig = await (await new Rig().open()).fill(60);
  await rig.snapshot([2, 20, 40], 55);
  await rig.clock.run(rig.store.close());
  await assertRejects(
    () => rig.open([2, 20, 21, 40]),
    CorruptFileError,
    "entry 21 is missing, and the snapshot needs it",
  );
});

Deno.test("rewriting reads only ranges with live records, in small chunks", async () => {
  const rig = await new Rig(4 << 20).open();
  for (let last = 200; last <= 1_000; last += 200) await rig.fill(last, 20_000);
  await rig.snapshot([3, 500], 990);
  rig.check([3, 500], 20_000);
  const read = rig.paces.reduce((sum, bytes) => sum + bytes, 0);
  assert(read < 1_000_000, `${read} bytes of 20 million`);
  assert(Math.max(...rig.paces) <= 256 << 10);
});

Deno.test("rewriting on a full disk changes nothing and resumes later", async () => {
  const rig = await (await new Rig().open()).fill(60);
  const live = [2, 3, 4, 20];
  const writer = rig.store.beginSnapshot({ index: 55, term: 1, configuration, neededIndex: 2 });
  writer.write(stateOf(55));
  assert(await rig.clock.run(writer.finish(IndexSet.of(live), pause)));
  const work = { pace: pause, keptBytesMax: 0, isOver: () => false, done: () => {} };
  const before = rig.files();
  for (let room = 0; room < 200; room += 40) {
    rig.disk.capacityBytes = rig.disk.usedBytes + room;
    await rig.clock.run(rig.store.rewriteSegments(55, work));
    assertEquals(rig.files(), before, `with room for ${room} bytes`);
  }
  rig.disk.capacityBytes = Infinity;
  await rig.clock.run(rig.store.rewriteSegments(55, work));
  assert(rig.files().length < before.length);
  rig.check(live);
});

Deno.test("a rename that fails on a full disk leaves no partial file, and the store keeps working", async () => {
  const rig = await (await new Rig().open()).fill(60);
  const live = [2, 3, 4, 20];
  const { disk, store } = rig;
  const names = () => disk.list(directory).map(({ name }) => name);
  const before = names();
  const rename = disk.rename.bind(disk);
  const noRoom = () => {
    throw Object.assign(new Error("No space left"), { code: "ENOSPC" });
  };
  const save = () => {
    const writer = store.beginSnapshot({ index: 55, term: 1, configuration, neededIndex: 2 });
    writer.write(stateOf(55));
    return { writer, saved: rig.clock.run(writer.finish(IndexSet.of(live), pause)) };
  };
  disk.rename = noRoom;
  const { writer, saved } = save();
  await assertRejects(() => saved, DiskFullError);
  writer.discard();
  assertEquals(names(), before);
  disk.rename = rename;
  assert(await save().saved);

  const work = { pace: pause, keptBytesMax: 0, isOver: () => false, done: () => {} };
  const segments = rig.files();
  disk.rename = noRoom;
  await rig.clock.run(store.rewriteSegments(55, work));
  assertEquals(rig.files(), segments);
  disk.rename = rename;
  await rig.clock.run(store.rewriteSegments(55, work));
  assert(rig.files().length < segments.length);
  rig.check(live);
});

Deno.test("ShardStore.close() aborts a rewrite and deletes its output", async () => {
  for (let pauses = 0;; pauses++) {
    const rig = await (await new Rig().open()).fill(60);
    const live = [2, 3, 20, 40];
    const writer = rig.store.beginSnapshot({ index: 55, term: 1, configuration, neededIndex: 2 });
    writer.write(stateOf(55));
    assert(await rig.clock.run(writer.finish(IndexSet.of(live), pause)));
    let left = pauses;
    let closing: Promise<void> | undefined;
    const work = { keptBytesMax: 0, isOver: () => false, done: () => {} };
    const rewriting = rig.store.rewriteSegments(55, {
      ...work,
      pace: () => {
        if (left-- === 0) closing = rig.store.close();
        return pause();
      },
    });
    await rig.clock.run(rewriting);
    if (closing === undefined) break;
    await rig.clock.run(closing);
    assertEquals(rig.files().filter(([name]) => name.endsWith(".new")), [], `${pauses} pauses`);
    await rig.open(live);
    rig.check(live);
  }
});

Deno.test("a log tail as large as the live data can be kept for lagging followers", async () => {
  const rig = await (await new Rig().open()).fill(100);
  const live = Array.from({ length: 20 }, (_, i) => i + 1);
  const writer = rig.store.beginSnapshot({ index: 95, term: 1, configuration, neededIndex: 1 });
  writer.write(stateOf(95));
  assert(await rig.clock.run(writer.finish(IndexSet.of(live), pause)));
  const work = { pace: pause, keptBytesMax: 1e9, isOver: () => false, done: () => {} };
  await rig.clock.run(rig.store.rewriteSegments(95, work));
  const spared = rig.store.bytesFrom(rig.store.firstIndex());
  assert(spared >= 20 * 56 && spared < 40 * 56, `${spared} bytes are spared`);
  rig.check(live);
});

Deno.test("unacked entries survive any ack pattern and take about their own size on disk", async () => {
  const round = fc.record({
    publish: fc.integer({ min: 1, max: 60 }),
    /** The fraction of live entries that stay live. */
    keep: fc.constantFrom(0, 0.02, 0.3, 0.5, 0.9),
    seed: fc.nat(),
    reopen: fc.boolean(),
  });
  await fc.assert(
    fc.property(fc.array(round, { minLength: 1, maxLength: 12 }), async (rounds) => {
      const rig = await new Rig(1_000).open();
      let live: number[] = [];
      for (const { publish, keep, seed, reopen } of rounds) {
        const last = rig.store.lastIndex();
        await rig.fill(last + publish);
        const random = randomFrom(seed);
        for (let index = last + 1; index <= last + publish; index++) live.push(index);
        live = live.filter(() => random() < keep);
        const snapshotIndex = last + publish;
        await rig.snapshot(live, snapshotIndex);
        if (reopen) {
          rig.disk = rig.disk.crash(random);
          await rig.open(live);
        }
        rig.check(live);
        const record = recordBytes(20);
        const most = 3 * record * live.length + 4 * 1_000;
        assert(rig.bytes <= most, `${rig.bytes} bytes for ${live.length} entries alive`);
      }
    }),
    { numRuns: 60 },
  );
});

/** About 20 segments of 100 entries each, with a snapshot. Returns the live entries too. */
async function partlyDead(isDead: (index: number) => boolean): Promise<[Rig, number[]]> {
  const rig = await (await new Rig(5_600).open()).fill(2_000);
  const live = Array.from({ length: 1_999 }, (_, at) => at + 1).filter((index) => !isDead(index));
  await rig.snapshot(live);
  assertEquals(rig.done, []);
  return [rig, live];
}

Deno.test("mostly live segments are rewritten once while disk space is short", async () => {
  const [rig, live] = await partlyDead((index) => index % 10 === 0);
  const before = rig.bytes;
  rig.disk.capacityBytes = rig.disk.usedBytes + 7_000;
  await rig.rewriteWhenShort();
  assert(rig.bytes < 0.92 * before, `${rig.bytes} of ${before} bytes are left`);
  rig.done.length = 0;
  await rig.rewriteWhenShort();
  assertEquals(rig.done, []);
  rig.disk = rig.disk.crash();
  await rig.open(live);
  rig.check(live);
});

Deno.test("a mostly live segment is not rewritten for a small gain, even while space is short", async () => {
  const [rig] = await partlyDead((index) => index > 1 && index < 30);
  await rig.rewriteWhenShort();
  assertEquals(rig.done, []);
});

Deno.test("rewriting starts with the copies that fit, and never fills the disk", async () => {
  const [rig, live] = await partlyDead((index) => index % 10 < (index < 1_000 ? 3 : 4));
  const before = rig.bytes;
  // Only the later segments fit at first.
  rig.disk.capacityBytes = rig.disk.usedBytes + 4_100;
  let leastFree = Infinity;
  const watch = () => {
    leastFree = Math.min(leastFree, rig.disk.freeBytes(directory));
    return pause();
  };
  await rig.rewriteWhenShort(watch);
  assert(rig.bytes < 0.85 * before && rig.bytes > 0.75 * before, `${rig.bytes} of ${before}`);
  await rig.rewriteWhenShort(watch);
  assert(rig.bytes < 0.7 * before, `${rig.bytes} of ${before} bytes are left`);
  assert(leastFree > 4_100 / 16, `${leastFree} bytes were free`);
  rig.check(live);
});

Deno.test("a rewrite is abandoned when other writes take the free space", async () => {
  const [rig] = await partlyDead((index) => index % 10 === 0);
  const [before, { usedBytes }] = [rig.files(), rig.disk];
  rig.disk.capacityBytes = usedBytes + 16_000;
  await rig.rewriteWhenShort(() => {
    if (rig.disk.usedBytes > usedBytes) rig.disk.capacityBytes = rig.disk.usedBytes + 500;
    return pause();
  });
  assertEquals([rig.done, rig.files()], [[], before]);
});

Deno.test("a mostly live active segment is closed if it has much of the log's dead space", async () => {
  const rig = await (await new Rig(1 << 20).open()).fill(1_000);
  await rig.snapshot(Array.from({ length: 700 }, (_, at) => at + 1), 1_000);
  const before = rig.bytes;
  await rig.clock.run(rig.store.rollIfDead(0) ?? pause());
  await rig.rewriteWhenShort();
  assert(rig.bytes < 0.75 * before, `${rig.bytes} of ${before} bytes are left`);
});

/** The first segment looks mostly dead, but has one large live entry. The others are 60% dead. */
async function underestimated(freeBytes: number): Promise<[Rig, number[]]> {
  const rig = await (await new Rig(5_600).open()).fill(1, 4_400);
  await rig.fill(1_000);
  const small = Array.from({ length: 970 }, (_, at) => at + 30).filter((index) => index % 10 < 4);
  const live = [1, ...small];
  const index = 999;
  const writer = rig.store.beginSnapshot({ index, term: 1, configuration, neededIndex: 1 });
  writer.write(stateOf(index));
  assert(await rig.clock.run(writer.finish(IndexSet.of(live), pause)));
  rig.disk.capacityBytes = rig.disk.usedBytes + freeBytes;
  return [rig, small];
}

Deno.test("a copy that exceeds its estimate and the free space does not block later segments", async () => {
  const [rig, small] = await underestimated(3_500);
  const before = rig.bytes;
  await rig.rewriteWhenShort();
  assert(rig.bytes < 0.6 * before, `${rig.bytes} of ${before} bytes are left`);
  rig.check(small);
  rig.check([1], 4_400);
});

Deno.test("a copy that did not fit is retried only when there is space for it", async () => {
  const [rig] = await underestimated(1_500);
  const before = rig.files();
  await rig.rewriteWhenShort();
  assertEquals(rig.files(), before);
  const open = rig.disk.open.bind(rig.disk);
  const copies: string[] = [];
  rig.disk.open = (path, options) => {
    if (path.endsWith(".new")) copies.push(path);
    return open(path, options);
  };
  await rig.rewriteWhenShort();
  assertEquals(copies, []);
  rig.disk.capacityBytes += 2_000;
  await rig.rewriteWhenShort();
  assert(rig.done.length > 0);
});
