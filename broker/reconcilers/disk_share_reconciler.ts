/**
 * Gives each partition a share of the disk, so that the largest ones wait before the disks are low
 * and all must wait (`docs/design/full-disks.md`).
 *
 * The state machine does not know the sizes of log entries. The leader measures what each partition
 * keeps, in the background, and adds what it has stored since. With plenty of space it does nothing.
 *
 * @module
 */

import { topicNameOf } from "../../queue/format/topic.ts";
import type { QueueMemory } from "../../queue/mod.ts";
import { formatBytes } from "../../text/sizes.ts";
import type { Shortage } from "../cluster/backpressure.ts";
import { DISK_CHECK_MS } from "../common/disk_space.ts";
import { diskShare, isDiskFilling, SMALL_DISK_BYTES } from "../common/disk_shares.ts";
import { Slices } from "../common/slices.ts";
import { gatherLiveSet, liveBytesIn } from "../snapshots/live_set.ts";
import { Reconciler } from "./reconciler.ts";

/** A task measures the partitions that are close to their share, or all of them. */
type Round = "large" | "all";

/** After a round, the next one of its kind waits for a multiple of its duration. */
const PAUSES: Record<Round, { readonly factor: number; readonly msMin: number }> = {
  large: { factor: 10, msMin: DISK_CHECK_MS },
  all: { factor: 100, msMin: 2_000 },
};

const LARGEST_COUNT = 5;

interface Measurement {
  readonly bytes: number;
  /** The partition's `bytesPublished`, and the size of its results, at that time. */
  readonly bytesPublished: number;
  readonly resultBytes: number;
}

export class DiskShareReconciler extends Reconciler<Round> {
  protected override readonly failureMessage = "Failed to measure disk usage; retrying";
  /** By partition. */
  readonly #measurements = new Map<number, Measurement>();
  /** The partitions for the next `large` round. */
  readonly #due = new Set<number>();
  readonly #nextAtMs: Record<Round, number> = { large: 0, all: 0 };
  #updateAtMs = 0;
  #isFilling = false;
  /** `Infinity` while no partition can have reached it. */
  #shareBytes = Infinity;

  override setLeading(leading: boolean): void {
    this.#reset();
    super.setLeading(leading);
  }

  /** The queues that keep the most on disk, largest first. Empty while there is plenty of space. */
  get largestQueues(): QueueMemory[] {
    const byName = new Map<string, number>();
    for (const [id, { bytes }] of this.#measurements) {
      const name = this.shard.machine.identity(id)?.queueName;
      if (name !== undefined) byName.set(name, (byName.get(name) ?? 0) + bytes);
    }
    return Array.from(byName, ([name, bytes]) => ({ name, bytes }))
      .filter(({ bytes }) => bytes >= SMALL_DISK_BYTES)
      .sort((a, b) => b.bytes - a.bytes).slice(0, LARGEST_COUNT);
  }

  /** Whether any partition had reached its share when it was last measured. */
  get isAnyWaiting(): boolean {
    return this.#measurements.values().some(({ bytes }) => bytes >= this.#shareBytes);
  }

  /** Set if a partition has reached its share, so that its publishers must wait. */
  shortage(partitionId: number): Shortage | undefined {
    return this.#shareBytes === Infinity ? undefined : this.#shortage(partitionId, 1);
  }

  /**
   * The same for transfers and results. They may fill twice the share, so that publishers wait
   * first, and the backlog can drain.
   */
  drainShortage(partitionId: number): Shortage | undefined {
    return this.#shareBytes === Infinity ? undefined : this.#shortage(partitionId, 2);
  }

  protected override tasks(): Iterable<Round> {
    const nowMs = this.host.clock.monotonic();
    if (nowMs >= this.#updateAtMs) {
      this.#update();
      this.#updateAtMs = nowMs + DISK_CHECK_MS / 2;
    }
    if (!this.#isFilling) return [];
    const rounds: Round[] = this.#due.size > 0 ? ["large", "all"] : ["all"];
    return rounds.filter((round) => nowMs >= this.#nextAtMs[round]);
  }

  protected override async execute(round: Round, term: AbortSignal): Promise<void> {
    const { clock } = this.host;
    const startMs = clock.monotonic();
    const ids = round === "large"
      ? [...this.#due]
      : new Set([...this.shard.machine.partitionsInLog(), ...this.#measurements.keys()]);
    const slices = new Slices(clock);
    for (const id of ids) {
      const measurement = await this.#measure(id, slices);
      if (term.aborted || !this.#isFilling) return;
      this.#due.delete(id);
      if (measurement === undefined) this.#measurements.delete(id);
      else this.#measurements.set(id, measurement);
      await slices.step();
    }
    const { factor, msMin } = PAUSES[round];
    this.#nextAtMs[round] = startMs + Math.max(msMin, factor * (clock.monotonic() - startMs));
  }

  #update(): void {
    const { capacity, disk, nodeId } = this.host;
    const roomBytes = capacity.majorityRoom(this.shard.configuration, nodeId, disk.writableBytes);
    const use = { roomBytes, logBytes: disk.logBytes, reserveBytes: disk.reserveBytes };
    if (!isDiskFilling(use)) return this.#reset();
    this.#isFilling = true;
    const shareBytes = diskShare(use);
    this.#shareBytes = shareBytes > use.logBytes ? Infinity : shareBytes;
  }

  #reset(): void {
    this.#isFilling = false;
    this.#shareBytes = Infinity;
    this.#nextAtMs.all = this.#updateAtMs = 0;
    this.#measurements.clear();
    this.#due.clear();
  }

  /** `undefined` if the partition is not in this shard, or is frozen for a move. */
  #countersOf(id: number): Omit<Measurement, "bytes"> | undefined {
    const partition = this.shard.machine.partition(id);
    return partition && {
      bytesPublished: partition.stats().bytesPublished,
      resultBytes: partition.results?.storedBytes ?? 0,
    };
  }

  async #measure(id: number, slices: Slices): Promise<Measurement | undefined> {
    const counters = this.#countersOf(id);
    if (counters === undefined) return undefined;
    const { machine, store: { segments } } = this.shard;
    const live = await gatherLiveSet(machine.partition(id)!.capture(), slices);
    return { ...counters, bytes: Math.round(await liveBytesIn(segments, live, slices)) };
  }

  #shortage(id: number, shares: number): Shortage | undefined {
    const now = this.#countersOf(id);
    if (now === undefined) return undefined;
    let last = this.#measurements.get(id);
    if (last === undefined) {
      this.#measurements.set(id, last = { ...now, bytes: 0 });
      this.#due.add(id);
    }
    const bytes = last.bytes + now.bytesPublished - last.bytesPublished +
      Math.max(0, now.resultBytes - last.resultBytes);
    // Only a measurement shows what has been acked, purged or evicted since the last one.
    if (2 * bytes >= this.#shareBytes) this.#due.add(id);
    if (bytes < shares * this.#shareBytes) return undefined;
    const name = this.shard.machine.identity(id)!.queueName;
    const topic = topicNameOf(name);
    const subject = topic === undefined ? `Queue "${name}"` : `Topic "${topic}"`;
    const message = `${subject} has reached its share of the disks, which are nearly full: it ` +
      `keeps ${formatBytes(bytes)}, and the share is ${formatBytes(this.#shareBytes)}. Consume ` +
      "or purge the largest queues, shorten their retention, or free disk space. Existing " +
      "messages can still be consumed";
    return { reason: "diskFull", message };
  }
}
