/**
 * Checks random histories of a shard against a model, on the simulated disk, with crashes and sync
 * failures at any time including startup. Acknowledged data is never lost, and the recovered log is
 * always a prefix of a log that was written. Histories include snapshots, compaction, segment
 * rewrites, and installs of another node's log. After an install, recovery finds the old or the new
 * log, with every entry that its snapshot needs. Every other shard shares its syncs with a busy
 * neighbor.
 */

import { assert, assertEquals } from "@std/assert";
import type { Entry, HardState } from "../../raft/state/types.ts";
import { SimulatedDisk } from "../../lib/runtime/memory/disk.ts";
import {
  entryAt,
  plain,
  randomFrom,
  readState,
  received,
  runMicrotasks,
  soloConfiguration,
  TestClock,
} from "../_testing.ts";
import { crc32c } from "../files/crc32c.ts";
import { IndexSet } from "../segments/index_set.ts";
import { Journal } from "../log/journal.ts";
import type { LogWrite } from "../segments/log_options.ts";
import { isJournal, removeJournals, replayJournals } from "../log/journal_recovery.ts";
import { decodeRecords, encodeMark, encodeRecords, groupOf, markBytes } from "../files/record.ts";
import { searchSize } from "../../tests/search_size.ts";
import { ShardStore } from "./shard_store.ts";

/** The state after a call of `persist()`, or of `installSnapshot()`. */
interface Version {
  /** All entries, including those that a snapshot now covers. */
  readonly log: readonly Entry[];
  readonly hardState: HardState;
  /** How many entries of the previous version remain. */
  readonly kept: number;
}

const salt = 77;

/** A journal in which another shard writes whenever the first one does. */
class SharedJournal extends Journal {
  override sync(write: LogWrite): Promise<void> {
    const records = encodeRecords([entryAt(1)]);
    const mark = new Uint8Array(markBytes);
    const group = groupOf(records, 0, records.length);
    encodeMark({ nextIndex: 1, durableIndex: 0, group }, mark, 0, salt);
    const sync = () => Promise.resolve();
    const path = "data/shard-4/00000000000000000001.seg";
    super.sync({ path, position: 64, parts: [mark, records], sync, syncAlone: sync })
      .catch(() => {});
    return super.sync(write);
  }
}

class History {
  readonly random: () => number;
  readonly clock = new TestClock();
  readonly options;
  readonly isSharing: boolean;
  journal: Journal | undefined;
  /** The number of starts that found a journal to replay. */
  completed = 0;
  disk: SimulatedDisk;
  /** The last acknowledged version and all later ones. */
  versions: Version[] = [{ log: [], hardState: { term: 0, vote: 0, commit: 0 }, kept: 0 }];
  answered = 0;
  crashes = 0;
  /** Crashes during startup. */
  interrupted = 0;
  failedStores = 0;
  /** How many syncs had failed when the process started. */
  failedSyncs = 0;
  snapshots = 0;
  installs = 0;
  rolls = 0;
  segmentsDropped = 0;
  segmentsRewritten = 0;
  segmentsMerged = 0;
  /** Files that were being freed when the process died. */
  leftInTrash = 0;
  /** Entries that are no longer needed. */
  readonly dead = new Set<number>();
  /** The fraction of live entries that become unneeded between snapshots. */
  readonly deathRate: number;
  /** One in this many entries stays live forever. */
  readonly tough: number;
  /** The live entries of each snapshot, by snapshot index. */
  readonly liveOf = new Map<number, readonly number[]>();
  /** The index of a snapshot that is known to be on disk. */
  savedIndex = 0;
  /** The index of the newest started snapshot, which is therefore committed. */
  snapshotIndex = 0;
  /**
   * Set while a snapshot or received log is being written. Only one runs at a time, and the commit
   * index does not advance meanwhile.
   */
  busy = false;
  /** The process is about to shut down gracefully. */
  closing = false;

  constructor(seed: number) {
    const random = this.random = randomFrom(seed);
    this.isSharing = seed % 2 === 1;
    this.disk = new SimulatedDisk({
      clock: this.clock,
      random,
      shortWriteChance: random() < 0.5 ? 0 : 0.2,
    });
    this.deathRate = [0.1, 0.5, 0.95][this.below(3)]!;
    this.tough = [11, 53, Infinity][this.below(3)]!;
    this.options = {
      shard: 3,
      replica: 1,
      configuration: soloConfiguration,
      segmentBytesMax: [300, 1_000, 4_000, 1e9][this.below(4)]!,
      reserveBytes: [0, 100, 5_000][this.below(3)]!,
      recentBytesMax: [0, 1_000, 1e9][this.below(3)]!,
      loadedBytesMax: [0, 8_192][this.below(2)]!,
      bufferBytes: [64, 1_000, 65_536][this.below(3)]!,
      readAheadBytes: 4096,
      salt,
    };
  }

  below(bound: number): number {
    return Math.floor(this.random() * bound);
  }

  get latest(): Version {
    return this.versions.at(-1)!;
  }

  /** Opens the store, possibly after interrupted attempts. */
  async open(): Promise<ShardStore> {
    while (this.random() < 0.3) {
      const { disk } = this;
      this.begin().catch((error) => {
        if (disk === this.disk) throw error;
      });
      await this.steps(8);
      this.end();
      this.interrupted++;
    }
    const store = await this.clock.run(this.begin());
    const { storedSnapshot } = store;
    if (storedSnapshot !== undefined) {
      store.setLive(IndexSet.of(this.liveOf.get(storedSnapshot.index)!));
    }
    return store;
  }

  /** The startup sequence of a process. */
  async begin(): Promise<ShardStore> {
    const { disk } = this;
    if (disk.exists("data")) {
      if (disk.list("data").some(({ name }) => isJournal(name))) this.completed++;
      await replayJournals(disk, "data", salt);
      await removeJournals(disk, "data");
    }
    if (this.isSharing) {
      this.journal = new SharedJournal(disk, "data", "journal-3", salt, { segmentBytesMax: 0 });
      this.journal.share();
    }
    return await ShardStore.open(disk, "data/shard-3", { ...this.options, journal: this.journal });
  }

  /** Marks some entries as dead and returns the live ones. */
  reap(low: number, index: number): readonly number[] {
    const live: number[] = [];
    for (let at = low; at <= index; at++) {
      if (at % this.tough !== 0 && this.random() < this.deathRate) this.dead.add(at);
      if (!this.dead.has(at)) live.push(at);
    }
    this.liveOf.set(index, live);
    return live;
  }

  /** Rewrites the segments that have enough dead entries. */
  rewrite(store: ShardStore): Promise<void> {
    return store.rewriteSegments(this.latest.log.length, {
      pace: () => this.random() < 0.7 ? Promise.resolve() : this.pause(),
      keptBytesMax: this.random() < 0.5 ? 0 : 2_000,
      isOver: () => this.random() < 0.01,
      done: ({ segments, merged }) => {
        this.segmentsRewritten += segments - merged;
        this.segmentsMerged += merged;
      },
    });
  }

  /** Fires a random number of timers, up to `countMax`. */
  async steps(countMax: number): Promise<void> {
    await runMicrotasks();
    for (let count = this.below(countMax + 1); count > 0; count--) await this.clock.step();
  }

  /** Ends the process, with a power cut or without. */
  end(): void {
    this.disk = this.random() < 0.3 ? this.disk.kill() : this.disk.crash();
  }

  /** One call of `persist()`, as Raft would make it. */
  persist(store: ShardStore): void {
    const { log, hardState } = this.latest;
    const newTerm = hardState.term === 0 || this.random() < 0.1;
    const term = hardState.term + (newTerm ? 1 : 0);
    const next: HardState = {
      term,
      vote: newTerm ? this.below(3) : hardState.vote,
      commit: this.busy ? hardState.commit : Math.min(hardState.commit + this.below(4), log.length),
    };
    const committed = Math.max(next.commit, this.snapshotIndex);
    const kept = newTerm && this.random() < 0.8
      ? committed + this.below(log.length - committed + 1)
      : log.length;
    const size = [0, 5, 300, 3_000, 40_000][this.below(this.random() < 0.1 ? 5 : 4)]!;
    const added = Array.from({ length: this.below(5) }, (_, i) => {
      return entryAt(kept + 1 + i, term, size);
    });
    const version = {
      log: added.length === 0 ? log : [...log.slice(0, kept), ...added],
      hardState: next,
      kept: added.length === 0 ? log.length : kept,
    };
    this.versions.push(version);
    const entries = this.random() < 0.5 ? added : received(added);
    this.expect(
      store.persist(this.random() < 0.5 || newTerm ? next : undefined, entries).then(() => {
        this.answered = Math.max(this.answered, this.versions.indexOf(version));
      }),
    );
  }

  /** Checks that `work` fails only after a power cut or a disk failure. */
  expect(work: Promise<void>): void {
    const disk = this.disk;
    work.catch((error) => {
      if (disk !== this.disk) return;
      if (disk.counts.failedSyncs === this.failedSyncs) throw error;
      this.failedStores++;
    });
  }

  readonly pause = (): Promise<void> => {
    return new Promise((resolve) => void this.clock.setTimeout(() => resolve(), this.random()));
  };

  /** Commits the whole log, so that a snapshot can cover the newest segment. */
  commitAll(store: ShardStore): void {
    const { log, hardState } = this.latest;
    if (this.busy) return;
    const next = { ...hardState, commit: log.length };
    this.versions.push({ log, hardState: next, kept: log.length });
    this.expect(store.persist(next, []));
  }

  /** Saves a snapshot at a committed index, by default a random one, and compacts the log. */
  async snapshot(store: ShardStore, isLatest = false): Promise<void> {
    const committed = Math.max(this.latest.hardState.commit, this.snapshotIndex);
    const least = store.storedSnapshot?.index ?? 0;
    if (this.busy || committed <= least) return;
    this.busy = true;
    const index = isLatest ? committed : least + 1 + this.below(committed - least);
    this.snapshotIndex = index;
    const live = this.reap(store.reachIndex, index);
    const neededIndex = live[0] ?? index + 1;
    const term = store.term(index)!;
    const metadata = { index, term, configuration: soloConfiguration, neededIndex };
    const writer = store.beginSnapshot(metadata);
    const state = stateOf(index, term);
    const middle = this.below(state.length);
    writer.write(state.subarray(0, middle));
    await this.pause();
    writer.write(state.subarray(middle));
    if (this.closing) return;
    const saved = await writer.finish(IndexSet.of(live), this.pause);
    this.busy = false;
    if (!saved) return;
    this.savedIndex = Math.max(this.savedIndex, index);
    this.snapshots++;
    const before = store.segments.length;
    const done = store.compact(index);
    this.segmentsDropped += before - store.segments.length;
    await done;
    if (!this.closing) await this.rewrite(store);
    if (!this.closing) await this.roll(store, index);
  }

  /** Closes a mostly dead newest segment and compacts it, as a node does that is short of space. */
  async roll(store: ShardStore, index: number): Promise<void> {
    const rolled = store.rollIfDead(0);
    if (rolled === undefined) return;
    this.rolls++;
    await rolled;
    if (!this.closing) await store.compact(index);
    if (!this.closing) await this.rewrite(store);
  }

  /** Installs another node's log in place of this one. */
  async install(store: ShardStore): Promise<void> {
    const { log, hardState } = this.latest;
    if (this.busy || hardState.term === 0) return;
    this.busy = true;
    const committed = Math.max(hardState.commit, this.snapshotIndex);
    const { term } = hardState;
    const added = Array.from({ length: 1 + this.below(40) }, (_, i) => {
      return entryAt(committed + 1 + i, term, this.below(100));
    });
    const whole = [...log.slice(0, committed), ...added];
    const index = whole.length;
    const live = this.reap(1 + this.below(index + 1), index);
    const neededIndex = live[0] ?? index + 1;
    const metadata = { index, term, configuration: soloConfiguration, neededIndex };
    const staged = await store.stage(metadata);
    const state = stateOf(index, term);
    staged.writeState(state.subarray(0, 100));
    staged.writeState(state.subarray(100));
    for (let at = 0; at < live.length; at += 10) {
      staged.append(received(live.slice(at, at + 10).map((index) => whole[index - 1]!)));
      if (this.random() < 0.5) await staged.flush(this.pause);
    }
    if (!await staged.finish(crc32c(state), this.pause)) return;
    this.busy = false;
    if (this.closing) return staged.abandon();
    if (this.random() < 0.2) return await staged.discard();
    const next = this.latest.hardState;
    const version = { log: whole, hardState: next, kept: committed };
    this.versions.push(version);
    this.snapshotIndex = index;
    await store.installSnapshot(this.random() < 0.5 ? next : undefined, staged);
    this.answered = Math.max(this.answered, this.versions.indexOf(version));
    this.savedIndex = Math.max(this.savedIndex, index);
    this.installs++;
  }

  /** Checks that reads match the model. */
  checkReads(store: ShardStore): void {
    const { log } = this.latest;
    assertEquals(store.lastIndex(), log.length);
    assertEquals(store.term(log.length), log.at(-1)?.term ?? 0);
    assertEquals(store.term(log.length + 1), undefined);
    this.checkLive(store, 1 + this.below(5));
    const first = store.firstIndex();
    if (log.length < first) return;
    assertEquals(store.term(first - 1), log[first - 2]?.term ?? 0);
    const low = first + this.below(log.length + 1 - first);
    const high = low + 1 + this.below(log.length + 1 - low);
    const bytesMax = this.below(10_000);
    const found = store.entries(low, high, bytesMax);
    assertEquals(found.map(plain), log.slice(low - 1, low - 1 + found.length));
    const bytes = found.reduce((sum, entry) => sum + entry.data.length, 0);
    assert(found.length === 1 || bytes <= bytesMax);
    const following = log[low - 1 + found.length];
    assert(low + found.length === high || bytes + following!.data.length > bytesMax);
    const spans = store.records(low, high, bytesMax).flatMap((span) => decodeRecords(span));
    assertEquals(spans.map(plain), log.slice(low - 1, low - 1 + spans.length));
    assert(spans.length > 0);
    const index = first + this.below(log.length + 1 - first);
    assertEquals(plain(store.entry(index)), log[index - 1]);
    assertEquals(store.term(index), log[index - 1]!.term);
  }

  /** Checks that the newest snapshot's live entries exist. */
  checkLive(store: ShardStore, step: number): void {
    const live = this.liveOf.get(store.storedSnapshot?.index ?? 0) ?? [];
    for (let at = this.below(step); at < live.length; at += step) {
      assertEquals(plain(store.entry(live[at]!)), this.latest.log[live[at]! - 1]);
    }
  }

  /** The obsolete files that still use disk space. */
  trash(): string[] {
    return this.disk.list("data/shard-3").map(({ name }) => name)
      .filter((name) => name.endsWith(".trash"));
  }

  /** Checks the state recovered after a shutdown or crash. */
  checkRecovered(store: ShardStore): void {
    const low = store.firstIndex();
    const found = store.entries(low, store.lastIndex() + 1, Infinity).map(plain);
    const { hardState } = store.initialState();
    const [first, ...since] = this.versions.slice(this.answered);
    const promised = Math.min(first!.log.length, ...since.map((version) => version.kept));
    const last = store.lastIndex();
    assert(last >= promised, `${promised} entries were promised, ${last} are there`);
    const least = Math.max(0, promised - low + 1);
    assertEquals(found.slice(0, least), first!.log.slice(low - 1, promised));
    const candidates = [first!, ...since];
    const needed = (this.liveOf.get(store.storedSnapshot?.index ?? 0) ?? [])
      .map((index) => plain(store.entry(index)));
    const version = candidates.find(({ log }) => {
      return last <= log.length && store.term(low - 1) === (log[low - 2]?.term ?? 0) &&
        isPrefix(found, log.slice(low - 1)) &&
        needed.every((entry) => isSame(entry, log[entry.index - 1]!));
    });
    assert(version !== undefined, "the recovered log was never written");
    const log = version!.log.slice(0, last);
    const snapshot = store.storedSnapshot;
    const savedIndex = snapshot?.index ?? 0;
    assert(savedIndex >= this.savedIndex && savedIndex <= last, `snapshot ${savedIndex}`);
    assert(store.reachIndex <= (snapshot?.neededIndex ?? 1));
    assert(low <= savedIndex + 1);
    if (snapshot !== undefined) {
      assertEquals(snapshot.term, log[savedIndex - 1]!.term);
      assertEquals(readState(store), stateOf(savedIndex, snapshot.term));
    }
    assertEquals(store.damagedSnapshots, []);
    assertEquals(this.trash(), [], "trash left by a crash is deleted");
    this.savedIndex = this.snapshotIndex = savedIndex;
    this.busy = this.closing = false;
    assert(candidates.some(({ hardState: { term, vote } }) => {
      return term === hardState.term && vote === hardState.vote;
    }));
    assert((log.at(-1)?.term ?? 0) <= hardState.term);
    assertEquals(store.durableIndex, last);
    this.versions = [{ log, hardState, kept: 0 }];
    this.answered = 0;
    this.failedSyncs = this.disk.counts.failedSyncs;
    this.checkLive(store, 1);
    this.expect(this.rewrite(store));
  }
}

/** Deterministic snapshot contents for an index and term. */
function stateOf(index: number, term: number): Uint8Array {
  return Uint8Array.from({ length: 200 + index * 3 }, (_, i) => index * 7 + term * 13 + i);
}

function isPrefix(log: readonly Entry[], whole: readonly Entry[]): boolean {
  return log.length <= whole.length && log.every((entry, i) => isSame(entry, whole[i]!));
}

function isSame(entry: Entry, other: Entry): boolean {
  return entry.term === other.term && entry.data.length === other.data.length;
}

async function live(seed: number): Promise<History> {
  const history = new History(seed);
  let store = await history.open();
  for (let step = 0; step < 250; step++) {
    const chance = history.random();
    if (chance < 0.4) {
      history.persist(store);
    } else if (chance < 0.5) {
      history.expect(history.snapshot(store));
    } else if (chance < 0.53) {
      history.expect(history.install(store));
    } else if (chance < 0.57) {
      history.commitAll(store);
      history.expect(history.snapshot(store, true));
      await history.steps(40);
    } else if (chance < 0.85) {
      await history.steps(4);
      assert(store.durableIndex <= store.lastIndex());
    } else if (chance < 0.97) {
      history.checkReads(store);
    } else {
      const end = history.random();
      history.leftInTrash += history.trash().length;
      if (end < 0.2) {
        history.closing = true;
        if (history.random() < 0.5) {
          await history.clock.run(Promise.resolve(history.journal?.end()));
        }
        await history.clock.run(store.close());
        history.answered = history.versions.length - 1;
        history.disk = history.disk.kill();
      } else {
        if (end < 0.4) {
          history.disk.failSyncs();
          await history.steps(6);
        }
        history.end();
        history.crashes++;
      }
      for (;;) {
        store = await history.open();
        history.checkRecovered(store);
        if (history.random() < 0.8) break;
        // The recovered state must be durable, even without further writes.
        history.end();
        history.crashes++;
      }
    }
  }
  history.closing = true;
  await history.clock.run(store.close());
  return history;
}

Deno.test("ShardStore loses no acknowledged data in any crash", async () => {
  const totals = {
    crashes: 0,
    completed: 0,
    interrupted: 0,
    failedStores: 0,
    torn: 0,
    lost: 0,
    kept: 0,
    namesLost: 0,
    short: 0,
    snapshots: 0,
    segmentsDropped: 0,
    segmentsRewritten: 0,
    segmentsMerged: 0,
    installs: 0,
    rolls: 0,
    leftInTrash: 0,
    filesReused: 0,
  };
  for (let seed = 0; seed < searchSize(400); seed++) {
    try {
      const history = await live(seed);
      const { crashes, interrupted, failedStores, disk: { counts } } = history;
      totals.snapshots += history.snapshots;
      totals.segmentsDropped += history.segmentsDropped;
      totals.segmentsRewritten += history.segmentsRewritten;
      totals.segmentsMerged += history.segmentsMerged;
      totals.installs += history.installs;
      totals.rolls += history.rolls;
      totals.leftInTrash += history.leftInTrash;
      totals.crashes += crashes;
      totals.completed += history.completed;
      totals.interrupted += interrupted;
      totals.failedStores += failedStores;
      totals.torn += counts.changesTorn;
      totals.lost += counts.changesLost;
      totals.kept += counts.changesKept;
      totals.namesLost += counts.namesLost;
      totals.filesReused += counts.filesReused;
      totals.short += counts.shortWrites;
    } catch (error) {
      throw new Error(`Seed ${seed}`, { cause: error });
    }
  }
  // Every scenario under test must actually have occurred.
  for (const [name, count] of Object.entries(totals)) {
    assert(count > searchSize(50), `${name}: ${count}`);
  }
});
