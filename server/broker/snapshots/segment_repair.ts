/**
 * Tracks and repairs the damaged segments and snapshots of a running shard.
 *
 * The state in memory is intact, so a new snapshot replaces a damaged one. It also covers a damaged
 * segment, after the log has moved on to a new file, and then only the live entries are needed.
 *
 * A repair rewrites the segment as compaction does, and fetches the live entries that it cannot
 * read from a peer. The replica is never discarded for such damage, because it may hold the only
 * intact copy of another entry. If no peer has an entry, the file stays as it is, and the repair is
 * retried until one does or the entry is no longer needed. Meanwhile, the messages that need it are
 * reported.
 *
 * @module
 */

import { needsAnyOf } from "../../../format/transfer.ts";
import type { Transfer } from "../../queue/mod.ts";
import {
  type ArchivedSegment,
  copyOf,
  CorruptRecordError,
  isDamage,
  type RecordEntry,
  type RepairWork,
  type StoredSnapshot,
} from "../../../storage/mod.ts";
import type { CorruptData } from "../../../lib/wire/mod.ts";
import type { ShardHost } from "../cluster/shard_host.ts";
import type { RunningShard } from "../common/running_shard.ts";
import { Slices } from "../common/slices.ts";
import { findCorruptData, isOutdated } from "./corrupt_data.ts";
import { EntryExchange, usableAt } from "./entry_exchange.ts";

const RETRY_MS_MIN = 250;
const RETRY_MS_MAX = 60_000;

/** Until then, a failed attempt may only mean that the peers are not connected yet. */
const CONNECT_MS = 1_500;

/** Bounds the search for further lost entries. It continues once those found are removed. */
const LOST_MAX = 256;
const SEARCH_MS_MAX = 5_000;

interface Damage {
  /** It can change until the snapshot covers it. */
  segment: ArchivedSegment;
  /** The live entry at which the last attempt failed. */
  lostIndex: number | undefined;
  /** Whether a peer has that entry, trimmed for a newer snapshot. It is not lost then. */
  awaitsSnapshot?: boolean;
  /** The entries of which no intact copy was found, starting with `lostIndex`. */
  lost: readonly number[];
  /** What needs them; `undefined` while a prompt repair is still possible. */
  data: readonly CorruptData[] | undefined;
  /** One of the transfers that need them. */
  transfer?: Transfer | undefined;
  readonly foundAtMs: number;
  retryAtMs: number;
  retryMs: number;
}

export class SegmentRepair {
  readonly exchange: EntryExchange;
  readonly #shard: RunningShard;
  readonly #host: ShardHost;
  #damages: Damage[] = [];
  #damagedSnapshot: StoredSnapshot | undefined;
  #repaired = 0;

  constructor(shard: RunningShard, host: ShardHost) {
    this.#shard = shard;
    this.#host = host;
    this.exchange = new EntryExchange(shard, host);
  }

  /**
   * Whether segments are indexed and scrubbed, and snapshots copied. Until the shard serves, the
   * version that wrote its files may still return, and would not keep the additional ones current.
   */
  get isEnabled(): boolean {
    return this.#shard.isServing;
  }

  /** The number of segments repaired by this process. */
  get repaired(): number {
    return this.#repaired;
  }

  /** The names of the files that are corrupt now. */
  get damagedFiles(): string[] {
    const paths = this.#current.map(({ segment }) => segment.path);
    if (this.isSnapshotDamaged) paths.push(this.#shard.store.snapshotPath!);
    return paths.map((path) => path.slice(path.lastIndexOf("/") + 1));
  }

  get isSnapshotDamaged(): boolean {
    const { storedSnapshot } = this.#shard.store;
    return storedSnapshot !== undefined && storedSnapshot === this.#damagedSnapshot;
  }

  /**
   * Whether a snapshot at this index would make progress. A restart tolerates a damaged segment
   * only if the snapshot includes the entry after it.
   */
  needsSnapshot(appliedIndex: number): boolean {
    const index = this.#shard.store.storedSnapshot?.index ?? 0;
    return this.isSnapshotDamaged || appliedIndex > index &&
        this.#current.some(({ segment: { lastIndex } }) =>
          index <= lastIndex && lastIndex <= appliedIndex
        );
  }

  /** Stops appending to damaged segments. A truncation of the log can return to one. */
  closeSegments(): void {
    if (this.#current.length === 0) return;
    const shard = this.#shard;
    const { segments } = shard.store;
    for (const damage of this.#damages) {
      damage.segment = segments.find(({ places }) => places === damage.segment.places)!;
    }
    const newest = segments.at(-1)!;
    if (!this.isDamaged(newest)) return;
    shard.store.roll().catch((error) => shard.failOnCorruption(error));
    if (newest.records === 0) this.#damages = this.#damages.filter((one) => one.segment !== newest);
    if (shard.leading) shard.proposeOwn({ kind: "tick" });
  }

  /** The data that no reachable node can read; `undefined` unless a repair has failed. */
  get corruptData(): CorruptData[] | undefined {
    const failed = this.#current.filter(({ data }) => data !== undefined);
    return failed.length === 0 ? undefined : failed.flatMap(({ data }) => data!);
  }

  /** Whether an entry is in a segment whose repair has failed. */
  hasFailedFor(index: number): boolean {
    return this.#current.some(({ segment: { firstIndex, lastIndex }, data }) =>
      data !== undefined && firstIndex <= index && index <= lastIndex
    );
  }

  /** Whether a read has failed in a segment whose repair has failed too. */
  isBeyondRepair(error: unknown): boolean {
    return isDamage(error) &&
      this.#current.some(({ segment, data }) => data !== undefined && segment.path === error.path);
  }

  /** The indexes of the entries that no reachable node can read. */
  get lostIndexes(): ReadonlySet<number> {
    return new Set(this.#current.flatMap(({ lost, data }) => data === undefined ? [] : lost));
  }

  /** Whether {@linkcode run} has work. */
  get isDue(): boolean {
    return this.#current.some((damage) => this.#isDue(damage));
  }

  /**
   * The backoff ends early when the lost messages are removed, and again after the next snapshot.
   */
  #isDue({ segment, retryAtMs, lostIndex, data = [], transfer }: Damage): boolean {
    const { machine, store } = this.#shard;
    if (!store.isCovered(segment)) return false;
    return retryAtMs <= this.#host.clock.monotonic() ||
      lostIndex !== undefined && !store.isLive(lostIndex) ||
      transfer !== undefined && !machine.outbox.lane(transfer.target)?.transfers.has(transfer.id) ||
      data.some((one) => isOutdated(machine, one));
  }

  isDamaged({ places }: ArchivedSegment): boolean {
    return this.#damages.some(({ segment }) => segment.places === places);
  }

  /**
   * Schedules a repair if the error is damage to a segment or the snapshot. Returns whether it is.
   */
  report(error: unknown): boolean {
    const { id: shard, store } = this.#shard;
    if (!isDamage(error) || store.deletion !== undefined) return false;
    const fields = { shard, reason: error.message };
    const { snapshotPath } = store;
    if (snapshotPath !== undefined && [snapshotPath, copyOf(snapshotPath)].includes(error.path)) {
      if (this.isSnapshotDamaged) return true;
      this.#damagedSnapshot = store.storedSnapshot;
      this.#host.log.error("Found a corrupt snapshot; writing a new one", fields);
      this.#host.busy();
      return true;
    }
    if (this.#current.some(({ segment }) => segment.path === error.path)) return true;
    const segment = store.segments
      .find(({ path }) => path === error.path);
    if (segment === undefined) return false;
    this.#damages.push({
      segment,
      lostIndex: undefined,
      lost: [],
      data: undefined,
      foundAtMs: this.#host.clock.monotonic(),
      retryAtMs: 0,
      retryMs: RETRY_MS_MIN,
    });
    this.#host.log.error("Found a corrupt segment; repairing it", fields);
    this.closeSegments();
    this.#host.busy();
    return true;
  }

  /**
   * Attempts the repairs that are due. No compaction may run meanwhile. Returns whether one lacks
   * an entry, which a newer snapshot may no longer need.
   *
   * @throws {StorageFailedError} If the file system fails.
   */
  async run(work: Omit<RepairWork, "fetch">): Promise<boolean> {
    const { clock, log } = this.#host;
    const { id: shard, store } = this.#shard;
    let lacksEntry = false;
    for (const damage of [...this.#current]) {
      if (!this.#isDue(damage)) continue;
      await this.#attempt(damage, work);
      if (this.#shard.isClosed) return false;
      if (store.hasSegment(damage.segment)) {
        lacksEntry ||= damage.lostIndex !== undefined;
        await this.#assess(damage);
        if (this.#shard.isClosed) return false;
        damage.retryAtMs = clock.monotonic() + damage.retryMs;
        damage.retryMs = Math.min(2 * damage.retryMs, RETRY_MS_MAX);
        continue;
      }
      this.#repaired++;
      log.info("Repaired a corrupt segment", { shard, path: damage.segment.path });
      // Deliveries may be waiting for it.
      this.#shard.wake();
    }
    return lacksEntry;
  }

  async #attempt(damage: Damage, work: Omit<RepairWork, "fetch">): Promise<void> {
    const { id: shard, store } = this.#shard;
    const { segment, lostIndex } = damage;
    const snapshotIndex = store.storedSnapshot!.index;
    const fetch = async (indexes: readonly number[]): Promise<readonly RecordEntry[]> => {
      const entries = await this.#fetch(segment, indexes);
      const usable = usableAt(snapshotIndex, entries);
      damage.awaitsSnapshot = usable.length < entries.length;
      return usable;
    };
    // Do not copy the segment again only to fail at the same entry.
    const isNeeded = lostIndex !== undefined && store.isLive(lostIndex);
    if (isNeeded && (await fetch([lostIndex])).length === 0) return;
    damage.lostIndex = undefined;
    damage.lost = [];
    try {
      await store.repairSegment(segment, { ...work, fetch });
    } catch (error) {
      if (!(error instanceof CorruptRecordError)) throw error;
      damage.lostIndex = error.index;
      if (damage.awaitsSnapshot) return;
      this.#host.log.error("Cannot repair a corrupt segment yet: no other node sent the entry", {
        shard,
        path: segment.path,
        index: error.index,
      });
    }
  }

  /** A copy stops at a corrupt record, but the entries after it may be readable one by one. */
  async #fetch(
    { lastTerm }: ArchivedSegment,
    indexes: readonly number[],
  ): Promise<readonly RecordEntry[]> {
    const own: RecordEntry[] = [];
    for (const index of indexes) {
      const entry = this.#read(index);
      if (entry === undefined) break;
      own.push(entry);
    }
    return own.length > 0 ? own : await this.exchange.fetch(indexes, lastTerm);
  }

  #read(index: number): RecordEntry | undefined {
    if (this.#shard.isClosed) return undefined;
    try {
      return this.#shard.store.entry(index);
    } catch (error) {
      if (isDamage(error)) return undefined;
      throw error;
    }
  }

  /** Finds what a failed attempt leaves unreadable. */
  async #assess(damage: Damage): Promise<void> {
    const { clock, members } = this.#host;
    const { segment, lostIndex, foundAtMs } = damage;
    const isEarly = members.others.length > 0 && clock.monotonic() - foundAtMs < CONNECT_MS;
    damage.transfer = undefined;
    if (lostIndex === undefined || isEarly || damage.awaitsSnapshot) {
      return void (damage.data = undefined);
    }
    const { store } = this.#shard;
    const slices = new Slices(clock);
    const endMs = clock.monotonic() + SEARCH_MS_MAX;
    const lost = [lostIndex];
    // After the first search, only the entries that it found can still be lost.
    const candidates = damage.lost.length > 0
      ? damage.lost.slice(1)
      : indexesAfter(lostIndex, segment.lastIndex);
    for (const index of candidates) {
      if (lost.length === LOST_MAX || clock.monotonic() > endMs) break;
      if (this.#shard.isClosed || !store.hasSegment(segment)) return;
      if (!store.isLive(index)) continue;
      if ((await this.#fetch(segment, [index])).length === 0) lost.push(index);
      await slices.step();
    }
    damage.lost = lost;
    damage.data = await findCorruptData(this.#shard.machine, lost, slices);
    const indexes = new Set(lost);
    damage.transfer = this.#shard.machine.outbox.lanes.flatMap(({ transfers }) =>
      transfers.values()
    )
      .find((one) => needsAnyOf(one, indexes));
    // Consumers may be waiting for the outcome.
    this.#shard.wake();
  }

  /** Forgets the segments that were deleted or replaced. */
  get #current(): readonly Damage[] {
    if (this.#damages.length === 0) return this.#damages;
    const { store } = this.#shard;
    return this.#damages = this.#damages.filter(({ segment }) => store.hasSegment(segment));
  }
}

function* indexesAfter(index: number, lastIndex: number): Generator<number> {
  while (index < lastIndex) yield ++index;
}
