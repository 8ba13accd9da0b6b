/** Opening a shard from its index files, and verifying and repairing its segments afterward. */

import { assert, assertEquals, assertRejects, assertThrows } from "@std/assert";
import { entriesFrom, entryAt, newDisk, plain, soloConfiguration } from "../_testing.ts";
import { verifyLog } from "../check/verify_log.ts";
import { CorruptRecordError } from "../files/errors.ts";
import { decodeRecords, encodeRecords } from "../files/record.ts";
import { IndexSet } from "../segments/index_set.ts";
import { indexPathOf } from "../segments/segment_index.ts";
import type { ArchivedSegment } from "../segments/sparse_segment.ts";
import { ShardStore } from "./shard_store.ts";

const directory = "data/shard-0";
const configuration = soloConfiguration;
const pause = () => Promise.resolve();
const termAt = (index: number) => Math.ceil(index / 10);
const original = (index: number) => entryAt(index, termAt(index), 20);

/** A shard with 60 entries in 6 terms, about 7 per segment, and a snapshot at 50. */
class Rig {
  readonly #machine = newDisk();
  readonly disk = this.#machine.disk;
  readonly clock = this.#machine.clock;
  readonly live: IndexSet;
  store!: ShardStore;

  private constructor(live: IndexSet) {
    this.live = live;
  }

  static async create(live = IndexSet.range(1, 51)): Promise<Rig> {
    const rig = new Rig(live);
    await rig.open();
    for (let term = 1; term <= 6; term++) {
      const entries = entriesFrom(10 * term - 9, 10 * term + 1, term, 20);
      await rig.clock.run(rig.store.persist({ term, vote: 1, commit: 0 }, entries));
    }
    const writer = rig.store.beginSnapshot({ index: 50, term: 5, configuration, neededIndex: 1 });
    writer.write(new Uint8Array(8));
    await rig.clock.run(writer.finish(live, pause));
    rig.index();
    return rig;
  }

  async open(): Promise<void> {
    const options = { shard: 0, replica: 1, configuration, segmentBytesMax: 500, reserveBytes: 0 };
    this.store = await this.clock.run(ShardStore.open(this.disk, directory, options));
    if (this.store.storedSnapshot !== undefined) this.store.setLive(this.live);
  }

  async restart(meanwhile: () => void = () => {}): Promise<void> {
    await this.clock.run(this.store.close());
    meanwhile();
    await this.open();
  }

  index(): void {
    for (const _ of this.store.updateIndexFiles());
  }

  compact(): Promise<void> {
    const work = { pace: pause, keptBytesMax: 0, isOver: () => false, done: () => {} };
    return this.clock.run(this.store.rewriteSegments(50, work));
  }

  repair(segment: ArchivedSegment, hasPeer: boolean): Promise<void> {
    const fetch = (indexes: readonly number[]) =>
      Promise.resolve(hasPeer ? decodeRecords(encodeRecords([original(indexes[0]!)])) : []);
    return this.clock.run(this.store.repairSegment(segment, { pace: pause, done() {}, fetch }));
  }

  assertIntact(): void {
    for (const index of this.live.from(0)) {
      assertEquals(plain(this.store.entry(index)), original(index));
    }
    for (let index = this.store.firstIndex(); index <= 60; index++) {
      assertEquals(this.store.term(index), termAt(index));
    }
    for (const segment of this.store.coveredSegments) [...this.store.checkSegment(segment)];
    assertEquals(verifyLog(this.disk, directory, 0, 0).findings, []);
  }
}

/** Fully live segments, then a sparse one, then fully live ones again. */
const mixed = () => IndexSet.of([...IndexSet.range(1, 15).from(0), 20, 30, 43, 44, 45, 46, 47, 48]);

Deno.test("a shard opens from its index files with the same segments, terms and entries", async () => {
  for (const live of [undefined, mixed()]) {
    const rig = await Rig.create(live);
    await rig.compact();
    rig.index();
    const describe = () =>
      rig.store.coveredSegments.map(({ places, ...segment }) => {
        return { ...segment, ranges: [...places.ranges(segment.lastIndex, segment.bytes)] };
      });
    const before = describe();
    assertEquals(before.some(({ sparse }) => sparse), live !== undefined);
    const indexes = rig.disk.list(directory).filter(({ name }) => name.endsWith(".idx"));
    assertEquals(indexes.length, before.length);
    await rig.restart();
    assertEquals(describe(), before);
    rig.assertIntact();
  }
});

Deno.test("a corrupt, truncated or stale index file is ignored, and written again", async () => {
  const rig = await Rig.create(mixed());
  const path = indexPathOf(rig.store.coveredSegments[1]!.path);
  const intact = rig.disk.readFile(path).slice();
  for (let offset = 0; offset < intact.length; offset += 3) {
    await rig.restart(() => rig.disk.flipBit(path, offset, 1));
    rig.assertIntact();
    rig.index();
    assertEquals(rig.disk.readFile(path), intact);
  }
  await rig.restart(() => {
    const file = rig.disk.open(path, { write: true });
    file.truncateSync(10);
    file.close();
  });
  rig.assertIntact();
  // A sparse segment takes over the name, and so the index file, of its first source.
  await rig.compact();
  await rig.restart();
  rig.assertIntact();
});

Deno.test("a missing segment is reported at startup although its neighbors are not read", async () => {
  const rig = await Rig.create();
  const { path } = rig.store.coveredSegments[2]!;
  await rig.restart(() => rig.disk.remove(path));
  assertEquals(rig.store.damage.map((error) => error.path), [path]);
});

Deno.test("any flipped bit in a covered segment is found after startup, and repaired", async () => {
  const { bytes } = (await Rig.create()).store.coveredSegments[1]!;
  for (let offset = 64; offset < bytes; offset += 7) {
    const rig = await Rig.create();
    await rig.restart(() => rig.disk.flipBit(rig.store.segments[1]!.path, offset, offset % 8));
    const segment = rig.store.coveredSegments[1]!;
    assertThrows(() => [...rig.store.checkSegment(segment)], CorruptRecordError, segment.path);
    await rig.repair(segment, true);
    assert(!rig.store.hasSegment(segment));
    rig.assertIntact();
    await rig.restart();
    rig.assertIntact();
  }
});

Deno.test("a header that is corrupted after startup is repaired without a peer", async () => {
  const rig = await Rig.create();
  const segment = rig.store.coveredSegments[0]!;
  rig.disk.flipBit(segment.path, 20, 0);
  assertThrows(() => [...rig.store.checkSegment(segment)], CorruptRecordError, "header");
  await rig.repair(segment, false);
  rig.assertIntact();
});

Deno.test("a corrupt live record without a copy is not served, and its file is kept", async () => {
  const rig = await Rig.create();
  await rig.restart(() => rig.disk.flipBit(rig.store.segments[0]!.path, 100, 0));
  const segment = rig.store.coveredSegments[0]!;
  const before = rig.disk.readFile(segment.path).slice();
  assertThrows(() => rig.store.entry(1), CorruptRecordError);
  assertThrows(() => rig.store.entries(1, 3, Infinity), CorruptRecordError);
  await assertRejects(() => rig.repair(segment, false), CorruptRecordError, "no intact copy");
  assertEquals(rig.disk.readFile(segment.path), before);
  assert(!rig.disk.exists(`${segment.path}.new`));
});

Deno.test("an index file on a bad sector is ignored", async () => {
  const rig = await Rig.create();
  const path = indexPathOf(rig.store.coveredSegments[1]!.path);
  const readFile = rig.disk.readFile.bind(rig.disk);
  rig.disk.readFile = (one) => {
    if (one === path) throw Object.assign(new Error("Input/output error"), { code: "EIO" });
    return readFile(one);
  };
  await rig.restart();
  rig.assertIntact();
});

Deno.test("every archived segment can be repaired, not only the newest", async () => {
  const live = [1, ...IndexSet.range(8, 23).from(0), 30, 40];
  const rig = await Rig.create(IndexSet.of(live));
  await rig.compact();
  const archived = rig.store.coveredSegments.filter(({ lastIndex, records }) => {
    return lastIndex < rig.store.firstIndex() && records > 0;
  });
  assertEquals(new Set(archived.slice(0, -1).map(({ sparse }) => sparse)).size, 2);
  for (const segment of archived) {
    rig.disk.flipBit(segment.path, 64 + 40, 0);
    await rig.repair(segment, true);
    assert(!rig.store.hasSegment(segment));
  }
  rig.assertIntact();
  await rig.restart();
  rig.assertIntact();
});
