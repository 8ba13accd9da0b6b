/**
 * Tracks and repairs the corrupt segments that the snapshot covers, while the shard keeps running.
 *
 * A repair rewrites the segment as compaction does, and fetches the live entries that it cannot read
 * from a peer. The replica is never discarded for such damage, because it may hold the only intact
 * copy of another entry. If no peer has an entry, the file stays as it is, and the repair is retried
 * until one does or the entry is no longer needed.
 *
 * @module
 */

import { hasFeature } from "../../queue/mod.ts";
import {
  type ArchivedSegment,
  CorruptRecordError,
  isUnreadable,
  type RepairWork,
} from "../../storage/mod.ts";
import type { ShardHost } from "../cluster/shard_host.ts";
import type { RunningShard } from "../common/running_shard.ts";
import { EntryExchange } from "./entry_exchange.ts";

const RETRY_MS_MIN = 250;
const RETRY_MS_MAX = 60_000;

interface Damage {
  readonly segment: ArchivedSegment;
  /** The live entry at which the last attempt failed. */
  lostIndex: number | undefined;
  retryAtMs: number;
  retryMs: number;
}

export class SegmentRepair {
  readonly exchange: EntryExchange;
  readonly #shard: RunningShard;
  readonly #host: ShardHost;
  #damages: Damage[] = [];
  #repaired = 0;

  constructor(shard: RunningShard, host: ShardHost) {
    this.#shard = shard;
    this.#host = host;
    this.exchange = new EntryExchange(shard, host);
  }

  /** Whether segments are indexed, scrubbed and repaired. Otherwise startup reads them all. */
  get isEnabled(): boolean {
    return hasFeature(this.#shard.machine.level, "segmentIndexes");
  }

  /** The number of segments repaired by this process. */
  get repaired(): number {
    return this.#repaired;
  }

  /** The names of the files that are corrupt now. */
  get damagedFiles(): string[] {
    return this.#current.map(({ segment: { path } }) => path.slice(path.lastIndexOf("/") + 1));
  }

  /** Whether {@linkcode run} has work. */
  get isDue(): boolean {
    return this.#damages.some(({ retryAtMs }) => retryAtMs <= this.#host.clock.monotonic());
  }

  isDamaged({ places }: ArchivedSegment): boolean {
    return this.#damages.some(({ segment }) => segment.places === places);
  }

  /**
   * Schedules a repair if the error is corruption or a bad sector in a covered segment. Returns
   * whether it is.
   */
  report(error: unknown): boolean {
    const isDamage = error instanceof CorruptRecordError || isUnreadable(error);
    if (!isDamage || !this.isEnabled) return false;
    if (this.#current.some(({ segment }) => segment.path === error.path)) return true;
    const segment = this.#shard.store.coveredSegments.find(({ path }) => path === error.path);
    if (segment === undefined) return false;
    this.#damages.push({ segment, lostIndex: undefined, retryAtMs: 0, retryMs: RETRY_MS_MIN });
    this.#host.log.error("Found a corrupt segment; repairing it", {
      shard: this.#shard.id,
      reason: error.message,
    });
    this.#host.busy();
    return true;
  }

  /**
   * Attempts the repairs that are due. No compaction may run meanwhile. Returns whether one lacks an
   * entry, which a newer snapshot may no longer need.
   *
   * @throws {StorageFailedError} If the file system fails.
   */
  async run(work: Omit<RepairWork, "fetch">): Promise<boolean> {
    const { clock, log } = this.#host;
    const { id: shard, store } = this.#shard;
    let lacksEntry = false;
    for (const damage of [...this.#current]) {
      if (damage.retryAtMs > clock.monotonic()) continue;
      await this.#attempt(damage, work);
      if (this.#shard.isClosed) return false;
      if (store.hasSegment(damage.segment)) {
        lacksEntry ||= damage.lostIndex !== undefined;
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
    const fetch = (indexes: readonly number[]) => this.exchange.fetch(indexes, segment.lastTerm);
    // Do not copy the segment again only to fail at the same entry.
    const isNeeded = lostIndex !== undefined && store.isLive(lostIndex);
    if (isNeeded && (await fetch([lostIndex])).length === 0) return;
    try {
      await store.repairSegment(segment, { ...work, fetch });
    } catch (error) {
      if (!(error instanceof CorruptRecordError)) throw error;
      damage.lostIndex = error.index;
      this.#host.log.error("Cannot repair a corrupt segment yet: no other node sent the entry", {
        shard,
        path: segment.path,
        index: error.index,
      });
    }
  }

  /** Forgets the segments that were deleted or replaced. */
  get #current(): readonly Damage[] {
    if (this.#damages.length === 0) return this.#damages;
    const { store } = this.#shard;
    return this.#damages = this.#damages.filter(({ segment }) => store.hasSegment(segment));
  }
}
