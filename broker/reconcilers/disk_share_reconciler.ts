/**
 * Gives each tenant and partition a share of the disk, so that the largest ones wait before the
 * disks are low and all must wait (`docs/design/full-disks.md`).
 *
 * The state machine does not know the sizes of log entries. Each replica measures what its
 * partitions keep, in the background, and the leader adds what they have stored since. Followers
 * measure too, because a leader needs a tenant's size in all shards. With plenty of space it does
 * nothing.
 *
 * @module
 */

import { topicNameOf } from "../../queue/format/topic.ts";
import type { QueueMemory, Tenants } from "../../queue/mod.ts";
import { isMajorOwner, retentionAdvice, unchargedCause } from "../../text/memory_use.ts";
import { formatBytes } from "../../text/sizes.ts";
import type { Shortage } from "../cluster/backpressure.ts";
import { largestOwners, RANKING_CACHE_MS, withVisibleOwners } from "../cluster/largest_owners.ts";
import { DISK_CHECK_MS } from "../common/disk_space.ts";
import {
  diskShare,
  type DiskUse,
  isDiskFilling,
  isDiskTight,
  SMALL_DISK_BYTES,
  smallestShare,
  tenantDiskShare,
} from "../common/disk_shares.ts";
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

interface Counters {
  readonly bytesPublished: number;
  readonly resultBytes: number;
}

/** A partition's disk usage, and its counters at that time. */
interface Measurement extends Counters {
  readonly bytes: number;
  readonly name: string;
}

/** The most that a partition may keep, and what its tenant keeps if that is the reason. */
interface Limit {
  readonly shareBytes: number;
  readonly tenant?: { readonly bytes: number; readonly capacityBytes: number };
}

interface Report {
  /** The queues and tenants that keep the most on disk, largest first. */
  readonly largestQueues: readonly QueueMemory[];
  /** Whether any partition had reached its share when it was last measured. */
  readonly isAnyWaiting: boolean;
  /** The bytes of the shard's log that no partition keeps; 0 until all have been measured. */
  readonly unchargedBytes: number;
}

export class DiskShareReconciler extends Reconciler<Round> {
  protected override readonly failureMessage = "Failed to measure disk usage; retrying";
  /** By partition. */
  readonly #measurements = new Map<number, Measurement>();
  /** The sums of the measurements, by index in `#tenants`. */
  readonly #byTenant = new Map<number, { bytes: number; partitions: number }>();
  #tenants: Tenants | undefined;
  /** The partitions for the next `large` round. */
  readonly #due = new Set<number>();
  readonly #nextAtMs: Record<Round, number> = { large: 0, all: 0 };
  /** The applied index at the start of the last `all` round. */
  #measuredIndex = 0;
  #updateAtMs = 0;
  #isFilling = false;
  /** `undefined` while no partition can have reached its share. */
  #use: DiskUse | undefined;
  #report: { readonly value: Report; readonly atMs: number } | undefined;

  protected override get isActive(): boolean {
    return !this.shard.isClosed;
  }

  /** Whether partitions may wait for their share of this node's disk, or of a majority's disks. */
  get isTight(): boolean {
    return this.#use !== undefined || this.host.disk.isTight;
  }

  /** `undefined` while there is plenty of space, or there is nothing to report. */
  get report(): Report | undefined {
    if (!this.#isFilling) return undefined;
    const atMs = this.host.clock.monotonic();
    if (this.#report === undefined || atMs - this.#report.atMs >= RANKING_CACHE_MS) {
      const uses = Array.from(this.#measurements, ([id, last]) => this.#describe(id, last));
      const largestQueues = largestOwners(uses, this.host.memory.tenants, SMALL_DISK_BYTES);
      const isAnyWaiting = this.#use !== undefined &&
        uses.some(({ name, bytes }) => bytes > 0 && bytes >= this.#limit(name, 0, 1).shareBytes);
      const restBytes = uses.reduce((rest, { bytes }) => rest - bytes, this.shard.store.logBytes);
      const unchargedBytes = this.#nextAtMs.all > 0 ? Math.max(0, restBytes) : 0;
      this.#report = { value: { largestQueues, isAnyWaiting, unchargedBytes }, atMs };
    }
    const { value } = this.#report;
    const isWorthReporting = value.largestQueues.length > 0 || value.isAnyWaiting ||
      value.unchargedBytes >= SMALL_DISK_BYTES;
    return isWorthReporting ? value : undefined;
  }

  /** A tenant's bytes in this shard's log. */
  bytesOfTenant(tenant: number): number {
    return this.#sums().get(tenant)?.bytes ?? 0;
  }

  /** Set if a partition has reached its share, so that its publishers must wait. */
  shortage(partitionId: number, addedBytes = 0): Shortage | undefined {
    return this.#use && this.#shortage(partitionId, addedBytes, 1);
  }

  /**
   * The same for transfers and results. They may fill twice the share, so that publishers wait
   * first, and the backlog can drain.
   */
  drainShortage(partitionId: number): Shortage | undefined {
    return this.#use && this.#shortage(partitionId, 0, 2);
  }

  /** Adds the owners of the disk space to the message for a user. */
  withCulprits(shortage: Shortage, canSee: (queue: string) => boolean): Shortage {
    const { disk, memory: { tenants } } = this.host;
    // Other programs have filled the disk.
    if (!this.#isFilling) return shortage;
    const uncharged = this.#unchargedCause();
    if (uncharged) return { ...shortage, message: `${shortage.message}. ${uncharged}` };
    const message = withVisibleOwners(shortage.message, {
      largest: this.report?.largestQueues ?? [],
      totalBytes: disk.logBytes,
      tenants,
      tenantBytes: (tenant) => disk.measureTenant(tenant),
    }, canSee);
    return { ...shortage, message };
  }

  protected override tasks(): Iterable<Round> {
    const nowMs = this.host.clock.monotonic();
    if (nowMs >= this.#updateAtMs) {
      this.#update();
      this.#updateAtMs = nowMs + DISK_CHECK_MS / 2;
    }
    if (!this.#isFilling) return [];
    // A purge may be the last turn before the node becomes idle, and reports must show it.
    const waitMs = this.#nextAtMs.all - nowMs;
    if (this.leading && waitMs > 0 && this.#measuredIndex !== this.shard.machine.appliedIndex) {
      this.checkIn(Math.ceil(waitMs));
    }
    const rounds: Round[] = this.#due.size > 0 ? ["large", "all"] : ["all"];
    return rounds.filter((round) => nowMs >= this.#nextAtMs[round]);
  }

  protected override async execute(round: Round): Promise<void> {
    const { clock } = this.host;
    const startMs = clock.monotonic();
    if (round === "all") this.#measuredIndex = this.shard.machine.appliedIndex;
    const ids = round === "large"
      ? [...this.#due]
      : new Set([...this.shard.machine.partitionsInLog(), ...this.#measurements.keys()]);
    const slices = new Slices(clock);
    for (const id of ids) {
      const measurement = await this.#measure(id, slices);
      if (!this.isActive || !this.#isFilling) return;
      this.#due.delete(id);
      this.#record(id, measurement);
      await slices.step();
    }
    if (round === "all") this.#report = undefined;
    const { factor, msMin } = PAUSES[round];
    this.#nextAtMs[round] = startMs + Math.max(msMin, factor * (clock.monotonic() - startMs));
  }

  #update(): void {
    const { capacity, disk, nodeId } = this.host;
    const roomBytes = capacity.majorityRoom(this.shard.configuration, nodeId, disk.writableBytes);
    const use = { roomBytes, logBytes: disk.logBytes, reserveBytes: disk.reserveBytes };
    this.#use = isDiskTight(use) ? use : undefined;
    const wasFilling = this.#isFilling;
    this.#isFilling = isDiskFilling(use);
    if (this.#isFilling || !wasFilling) return;
    this.#nextAtMs.all = 0;
    this.#report = undefined;
    this.#measurements.clear();
    this.#byTenant.clear();
    this.#due.clear();
  }

  /** The sums by tenant, for the current policies. */
  #sums(): ReadonlyMap<number, { readonly bytes: number; readonly partitions: number }> {
    const { tenants } = this.host.memory;
    if (tenants !== this.#tenants) {
      this.#tenants = tenants;
      this.#byTenant.clear();
      for (const measurement of this.#measurements.values()) this.#count(measurement, 1);
    }
    return this.#byTenant;
  }

  #record(id: number, measurement: Measurement | undefined): void {
    this.#count(this.#measurements.get(id), -1);
    this.#count(measurement, 1);
    if (measurement === undefined) this.#measurements.delete(id);
    else this.#measurements.set(id, measurement);
  }

  #count(measurement: Measurement | undefined, sign: 1 | -1): void {
    if (measurement === undefined || measurement.bytes === 0) return;
    const tenant = this.#tenants?.of(measurement.name);
    if (tenant === undefined) return;
    const { bytes = 0, partitions = 0 } = this.#byTenant.get(tenant) ?? {};
    const sum = { bytes: bytes + sign * measurement.bytes, partitions: partitions + sign };
    this.#byTenant.set(tenant, sum);
  }

  /** `undefined` if the partition is not in this shard, or is frozen for a move. */
  #countersOf(id: number): Omit<Measurement, "bytes"> | undefined {
    const partition = this.shard.machine.partition(id);
    return partition && {
      name: partition.identity.queueName,
      bytesPublished: partition.stats().bytesPublished,
      resultBytes: partition.results?.storedBytes ?? 0,
    };
  }

  async #measure(id: number, slices: Slices): Promise<Measurement | undefined> {
    const counters = this.#countersOf(id);
    if (counters === undefined) return undefined;
    const { machine, store: { segments } } = this.shard;
    const live = await gatherLiveSet(machine.partition(id)!.capture(), slices);
    const bytes = Math.round(await liveBytesIn(segments, live, slices));
    // The estimate assumes entries of equal size, but acks with results are far larger than others.
    return { ...counters, bytes: Math.max(bytes, counters.resultBytes) };
  }

  /**
   * Divides a measurement by the kind of data. The size of the results is known, and the rest is
   * divided by message counts. Without any such data, a purge has made the measurement stale.
   */
  #describe(id: number, { name, bytes, resultBytes: measuredResults }: Measurement): QueueMemory {
    const partition = this.shard.machine.partition(id);
    if (partition?.firstEntryIndex === undefined) return { name, bytes: 0 };
    const { ready, leased, delayed } = partition.stats();
    const acked = partition.history?.replayable ?? 0;
    const copies = partition.longestCopyBacklog;
    const count = ready + leased + delayed + acked + copies;
    const restBytes = count === 0 ? 0 : Math.max(0, bytes - measuredResults);
    const resultBytes = partition.results?.storedBytes ?? 0;
    return {
      name,
      bytes: restBytes + resultBytes,
      resultBytes,
      resultCount: partition.results?.recordCount ?? 0,
      historyBytes: Math.floor(restBytes * acked / (count || 1)),
      copyBytes: Math.floor(restBytes * copies / (count || 1)),
    };
  }

  #limit(name: string, addedBytes: number, shares: number): Limit {
    const { disk, memory } = this.host;
    const own = { shareBytes: shares * diskShare(this.#use!) };
    const tenant = memory.tenants.of(name);
    if (tenant === undefined) return own;
    const bytes = disk.measureTenant(tenant);
    if (bytes < shares * smallestShare(this.#use!)) return own;
    const { capacityBytes, shareBytes: part } = tenantDiskShare(this.#use!, bytes, shares);
    // Its small partitions divide what one owner may always keep, so that a pipeline can drain.
    const partitions = (1 + (this.#sums().get(tenant)?.partitions ?? 0)) * this.host.shardCount();
    const shareBytes = Math.max(0, part, shares * SMALL_DISK_BYTES / partitions - addedBytes);
    return shareBytes < own.shareBytes ? { shareBytes, tenant: { bytes, capacityBytes } } : own;
  }

  #shortage(id: number, addedBytes: number, shares: number): Shortage | undefined {
    const now = this.#countersOf(id);
    if (now === undefined) return undefined;
    const last = this.#measurements.get(id);
    const bytes = last === undefined ? 0 : last.bytes + now.bytesPublished - last.bytesPublished +
      Math.max(0, now.resultBytes - last.resultBytes);
    const measurement = { ...now, bytes };
    this.#record(id, measurement);
    const { shareBytes, tenant } = this.#limit(now.name, addedBytes, shares);
    // Only a measurement shows what has been acked, purged or evicted since the last one.
    if (last === undefined || 2 * shares * bytes >= shareBytes) this.#due.add(id);
    if (bytes < shareBytes) return undefined;
    const use = `it keeps ${formatBytes(bytes)}, and ${
      tenant === undefined
        ? `the share is ${formatBytes(shareBytes / shares)}`
        : `the queues of its policy keep ${formatBytes(tenant.bytes)} of the ${
          formatBytes(tenant.capacityBytes)
        } that they share`
    }`;
    const message = `${
      this.#problem(id, measurement, use)
    }. Existing messages can still be consumed`;
    return { reason: "diskFull", message };
  }

  /** Set if no queue is to blame for most of this shard's log, and that log is not a minor one. */
  #unchargedCause(): string | undefined {
    const { logBytes } = this.shard.store;
    if (!isMajorOwner(logBytes, this.host.disk.logBytes)) return undefined;
    return unchargedCause(this.report?.unchargedBytes ?? 0, logBytes);
  }

  /** Advises deleting a queue's data only if that would help. */
  #problem(id: number, measurement: Measurement, use: string): string {
    const { disk, memory } = this.host;
    const { name, bytes } = measurement;
    const topic = topicNameOf(name);
    const subject = topic === undefined ? `Queue "${name}"` : `Topic "${topic}"`;
    const queueBytes = bytes * this.shard.machine.identity(id)!.settings.partitions;
    const tenant = memory.tenants.of(name);
    const ownerBytes = tenant === undefined ? queueBytes : disk.measureTenant(tenant);
    if (!isMajorOwner(ownerBytes, disk.logBytes)) {
      if (this.#unchargedCause()) return `${subject} waits for disk space: ${use}`;
      return `${subject} waits for disk space that other queues have: ${use}. Wait until they ` +
        "free some, or enlarge the disks";
    }
    const advice = queueBytes < ownerBytes / 2
      ? undefined
      : retentionAdvice(this.#describe(id, measurement));
    return `${subject} has reached its share of the disks, which are nearly full: ${use}. ${
      advice ?? "Free space in the largest queues, or enlarge the disks"
    }`;
  }
}
