/**
 * Gives each tenant and partition a share of the disk, so that the largest ones wait before the
 * disks are low and all must wait (`docs/internals/design/full-disks.md`).
 *
 * The state machine does not know the sizes of log entries. Each replica measures what its
 * partitions keep, in the background, and the leader adds what they have stored since. Followers
 * measure too, because a leader needs a tenant's size in all shards. With plenty of space and no
 * quotas, it does nothing.
 *
 * @module
 */

import type { CommandOf, QueueMemory, Tenants } from "../../queue/mod.ts";
import { Counts } from "../../queue/structures/counts.ts";
import { isMajorOwner, unchargedCause, withDeadSpace } from "../../../lib/text/memory_use.ts";
import { blockedSnapshotCause } from "../../../lib/text/snapshots.ts";
import { largestOwners, RANKING_CACHE_MS, withVisibleOwners } from "../cluster/largest_owners.ts";
import { diskHeadroom } from "../cluster/decisions.ts";
import {
  type AllowanceOwner,
  Draws,
  freedCheckpointBytes,
  type JobData,
  Loans,
} from "../cluster/disk_allowance.ts";
import { DISK_CHECK_MS } from "../common/disk_space.ts";
import {
  DISK_SHARES,
  diskCapacity,
  type DiskUse,
  isDiskFilling,
  isDiskTight,
  jobAllowance,
  SMALL_DISK_BYTES,
  smallestShare,
} from "../common/disk_shares.ts";
import { headroom, Quotas, type Stated, type Usage } from "../common/shares.ts";
import { Slices } from "../common/slices.ts";
import { gatherLiveSet, liveBytesIn } from "../snapshots/live_set.ts";
import { Reconciler } from "./reconciler.ts";
import { topicTarget } from "../../../format/topic.ts";
import { IndexSet } from "../../../storage/mod.ts";
import type { RunningShard } from "../common/running_shard.ts";

/** A task measures the partitions that are close to their share, or all of them. */
type Round = "large" | "all";

/** After a round, the next one of its kind waits for a multiple of its duration. */
const PAUSES: Record<Round, { readonly factor: number; readonly msMin: number }> = {
  large: { factor: 10, msMin: DISK_CHECK_MS },
  all: { factor: 100, msMin: 2_000 },
};

/** About what the log entry of a checkpoint takes beside its value. */
const CHECKPOINT_ENTRY_BYTES = 128;

/** Checkpoints and results draw from allowances at this many shares, where deliveries slow down. */
export const JOB_SHARES = 2;

/** While the disks are low, tenants within their quotas may add this fraction of the reserve. */
const LOW_FRACTION = 1 / 4;

/** An ack may publish this much more for each message that it frees, which covers the framing. */
const FORWARD_SLACK_BYTES = 256;

/** An ack that publishes a higher multiple of the average message cannot use the allowance. */
const FORWARD_FACTOR_MAX = 4;

type Forward = CommandOf<"settleAndPublish">;

interface Counters {
  readonly bytesPublished: number;
  readonly resultBytes: number;
}

/** A partition's disk usage, and its counters at that time. */
interface Measurement extends Counters {
  readonly bytes: number;
  readonly name: string;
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
  /** By the queue that is charged. */
  #transit: ReadonlyMap<string, TransitBytes> = new Map();
  /**
   * By target: the bytes that acks have added since `#transit` was measured, or are about to add.
   */
  readonly #forwarded = new Map<string, number>();
  readonly #pendingForwards = new Counts<string>();
  /** By target: the outbox's own count of its bytes, when `#transit` was measured. */
  #measuredLanes = new Counts<string>();
  /** The sums of the measurements, `#transit` and `#forwarded`, by index in `#tenants`. */
  readonly #byTenant = new Map<number, { bytes: number; partitions: number }>();
  #tenants: Tenants | undefined;
  readonly #pending = new Counts<number>();
  readonly #transferLoans = new Loans<number>((id) => !this.#measurements.get(id)?.bytes);
  readonly #ackLoans = new Loans<string>((target) =>
    this.#pendingForwards.of(target) === 0 && this.shard.machine.outbox.lanesTo(target).next().done!
  );
  /** For owners at their limit: how much more their acks have freed than they have published. */
  readonly #forwardCredits = new Map<AllowanceOwner, number>();
  #draws = { checkpoints: new Draws(), results: new Draws() };
  /** The partitions for the next `large` round. */
  readonly #due = new Set<number>();
  /** Whether the next `large` round must measure the messages in transit. */
  #isTransitDue = false;
  readonly #nextAtMs: Record<Round, number> = { large: 0, all: 0 };
  /** The applied index at the start of the last `all` round. */
  #measuredIndex = 0;
  #updateAtMs = 0;
  /** The unused quotas before the disks became low. */
  #unusedBeforeLow = Infinity;
  #isFilling = false;
  #isTight = false;
  /** `undefined` while nothing is measured. */
  #shares: { readonly use: DiskUse; readonly quotas: Quotas } | undefined;
  #report: { readonly value: Report; readonly atMs: number } | undefined;

  protected override get isActive(): boolean {
    return !this.shard.isClosed;
  }

  /** Whether partitions may wait for their share of this node's disk, or of a majority's disks. */
  get isTight(): boolean {
    return this.#isTight || this.host.disk.isTight;
  }

  /** Whether any limit applies, so that writes must be counted. */
  get isMeasuring(): boolean {
    return this.#shares !== undefined && (this.#isTight || this.host.memory.tenants.statesDisk);
  }

  /** `undefined` while there is plenty of space, or there is nothing to report. */
  get report(): Report | undefined {
    if (!this.#isFilling) return undefined;
    const atMs = this.host.clock.monotonic();
    if (this.#report === undefined || atMs - this.#report.atMs >= RANKING_CACHE_MS) {
      const uses = Array.from(this.#measurements, ([id, last]) => this.#describe(id, last));
      // Only the target's purge frees them.
      for (const { target, bytes } of this.#transit.values()) uses.push({ name: target, bytes });
      const largestQueues = largestOwners(uses, this.host.memory.tenants, SMALL_DISK_BYTES);
      const isAnyWaiting = this.#isTight &&
        uses.some(({ name, bytes }) => bytes > 0 && this.#headroom(name, bytes, 0, 1) <= 0);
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

  /** The use of the disks, as seen by a partition that keeps `own` bytes. */
  usageOf(tenant: number | undefined, own: number): Usage | undefined {
    return this.#shares?.quotas.usage(this.#shares.use.logBytes, tenant, own);
  }

  /**
   * Set if a partition has reached that many shares.
   *
   * @param memoryBytes Given if only this memory grows, which takes disk space in snapshots.
   * @returns With `waitsFor` if most of its use is in transit to that queue.
   */
  excess(
    id: number,
    addedBytes: number,
    shares: number,
    memoryBytes?: number,
  ): { readonly usage: Usage; readonly use: QueueMemory; readonly waitsFor?: string } | undefined {
    const { tenants } = this.host.memory;
    const measurement = this.#refresh(id);
    if (measurement === undefined) return undefined;
    const { name } = measurement;
    // Messages that wait for this very queue must not keep each other out.
    const transit = this.#transit.get(name);
    const sentBytes = transit === undefined || transit.target === name ? 0 : transit.bytes;
    const bytes = measurement.bytes + sentBytes;
    const tenant = tenants.of(name);
    const isNegligible = memoryBytes !== undefined &&
      (!this.#isTight || memoryBytes <= this.#smallBytes(tenant));
    if (isNegligible) return undefined;
    const left = memoryBytes === undefined
      ? this.#headroom(name, bytes, addedBytes, shares)
      : headroom(this.usageOf(tenant, bytes)!, DISK_SHARES * shares);
    // Only a measurement shows what has been acked, purged or evicted since the last one.
    if (left <= bytes) this.#due.add(id);
    if (left > 0) return undefined;
    return {
      usage: this.usageOf(tenant, bytes)!,
      use: this.#describe(id, measurement),
      ...(sentBytes > measurement.bytes && { waitsFor: transit!.target }),
    };
  }

  /**
   * Whether a write may use the reserve, because the estimate for snapshots has taken its quota.
   */
  honorsQuota(queue: string, bytes: number): boolean {
    const { disk: { freeBytes, reserveBytes }, memory: { tenants } } = this.host;
    const owner = this.usageOf(tenants.of(queue), 0)?.owner;
    if (!owner || owner.used + bytes >= owner.quota || freeBytes < reserveBytes) return false;
    const addedBytes = this.#unusedBeforeLow - this.#shares!.quotas.unused + this.#pending.total;
    return addedBytes + bytes < LOW_FRACTION * reserveBytes;
  }

  /**
   * Counts a proposal until the returned function is called, or each of many queues could add one.
   */
  hold(id: number, bytes: number): (() => void) | undefined {
    if (this.#shares === undefined || bytes === 0) return undefined;
    const add = (change: number): void => {
      this.#pending.add(id, change);
      this.#refresh(id);
    };
    add(bytes);
    return () => add(-bytes);
  }

  /** Like `hold()`, for an ack's messages. Each of their targets is charged an equal part. */
  holdForward(ack: Forward, bytes: number): () => void {
    const queues = new Set(ack.targets.map(({ queue }) => queue));
    const credit = this.#forwardCredits.size > 0 && this.#creditAfter(ack, bytes);
    if (credit && this.#forwardCredits.has(credit.owner)) {
      this.#forwardCredits.set(credit.owner, credit.bytes);
    }
    const add = (sign: 1 | -1): void => {
      for (const queue of queues) {
        this.#pendingForwards.add(queue, sign * Math.ceil(bytes / queues.size));
        this.#refreshForwarded(queue);
      }
    };
    add(1);
    return () => add(-1);
  }

  /**
   * Returns the owner's usage if an ack must wait, because the messages in transit to `target` have
   * reached `shares` shares.
   */
  forwardExcess(target: string, addedBytes: number, shares: number): Usage | undefined {
    const tenant = this.host.memory.tenants.of(target);
    const bytes = (this.#transit.get(target)?.bytes ?? 0) + this.#refreshForwarded(target);
    const left = this.#headroom(target, bytes, addedBytes, shares);
    if (left <= bytes) this.#isTransitDue = true;
    return left > 0 || this.#ackLoans.take(tenant, target)
      ? undefined
      : this.usageOf(tenant, bytes);
  }

  /**
   * Whether the messages that an ack publishes only replace bytes that acks of the same owner have
   * freed. Refusing such an ack would free nothing, and would stop a cycle of queues, whose
   * transfers wait until their target is empty.
   */
  isReplacement(ack: Forward, bytes: number): boolean {
    const owner = this.#creditAfter(ack, bytes)?.owner;
    if (owner !== undefined && !this.#forwardCredits.has(owner)) this.#forwardCredits.set(owner, 0);
    return owner !== undefined;
  }

  /**
   * The owner's credit after an ack; `undefined` if the ack is not a replacement. Only the average
   * size of the acked messages is known, so the allowance absorbs the differences.
   */
  #creditAfter(
    { partitionId, offsets, targets }: Forward,
    addedBytes: number,
  ): { readonly owner: AllowanceOwner; readonly bytes: number } | undefined {
    const partition = this.shard.machine.partition(partitionId);
    if (partition === undefined) return undefined;
    const owner = this.#ownerOf(partition.identity.queueName);
    if (targets.some(({ queue }) => this.#ownerOf(queue) !== owner)) return undefined;
    const { published, bytesPublished } = partition.stats();
    const count = offsets.filter((offset) => partition.find(offset)?.lease).length;
    const freedBytes = count * (bytesPublished / Math.max(1, published) + FORWARD_SLACK_BYTES) +
      freedCheckpointBytes(partition, offsets);
    const bytes = (this.#forwardCredits.get(owner) ?? 0) + freedBytes - addedBytes;
    const allowanceBytes = jobAllowance(this.#shares!.use);
    const bytesMin = addedBytes <= FORWARD_FACTOR_MAX * freedBytes ? -allowanceBytes : 0;
    return bytes < bytesMin ? undefined : { owner, bytes: Math.min(bytes, allowanceBytes) };
  }

  #ownerOf(queue: string): AllowanceOwner {
    return this.host.memory.tenants.of(queue) ?? queue;
  }

  #refreshForwarded(name: string): number {
    if (this.#shares === undefined) return 0;
    const laneBytes = this.shard.machine.outbox.lanesTo(name).reduce(
      (sum, one) => sum + one.bytes,
      0,
    );
    const bytes = Math.max(0, laneBytes - this.#measuredLanes.of(name)) +
      this.#pendingForwards.of(name);
    this.#count({ name, bytes: this.#forwarded.get(name) ?? 0 }, -1);
    this.#count({ name, bytes }, 1);
    if (bytes === 0) this.#forwarded.delete(name);
    else this.#forwarded.set(name, bytes);
    return bytes;
  }

  /** Adds what a partition has stored since its measurement. `undefined` if no limit is near. */
  #refresh(id: number): Measurement | undefined {
    const now = this.isMeasuring && this.#countersOf(id);
    if (!now) return undefined;
    const last = this.#measurements.get(id) ?? { ...now, bytes: 0 };
    if (!this.#measurements.has(id)) this.#due.add(id);
    const bytesPublished = now.bytesPublished + this.#pending.of(id);
    const bytes = last.bytes + bytesPublished - last.bytesPublished +
      Math.max(0, now.resultBytes - last.resultBytes);
    const measurement = { ...now, bytesPublished, bytes };
    this.#record(id, measurement);
    return measurement;
  }

  /**
   * Whether a partition may take a transfer of any size, so that a pipeline of large messages
   * drains.
   */
  lendTo(id: number): boolean {
    const { name } = this.#measurements.get(id)!;
    return this.#transferLoans.take(this.host.memory.tenants.of(name), id);
  }

  /** Whether a partition's data is within its limit, plus that many allowances of its owner. */
  allows(data: JobData, id: number, allowances: number): boolean {
    const drawnBytes = this.#drawnBy(data, id);
    return drawnBytes === undefined ||
      drawnBytes < allowances * jobAllowance(this.#shares!.use);
  }

  /**
   * How much of its allowance a partition's owner has used; `undefined` if the partition needs
   * none.
   */
  #drawnBy(data: JobData, id: number): number | undefined {
    const name = this.excess(id, 0, JOB_SHARES)?.use.name;
    if (name === undefined) return void this.#draws[data].delete(id);
    const partition = this.shard.machine.partition(id)!;
    const entries = data === "checkpoints" ? partition.checkpoints?.size ?? 0 : 0;
    const bytes = (partition[data]?.storedBytes ?? 0) + entries * CHECKPOINT_ENTRY_BYTES;
    return this.#draws[data].update(id, this.#ownerOf(name), bytes + this.#pending.of(id));
  }

  /** Adds the owners of the disk space to the message for a user. */
  withCulprits(message: string, canSee: (queue: string) => boolean): string {
    const { disk, nodeId, memory: { tenants } } = this.host;
    const { blockedBytes } = disk.snapshots;
    if (blockedBytes > 0) {
      return `${message}. ${blockedSnapshotCause(nodeId, blockedBytes, disk.freeBytes)}`;
    }
    // Other programs have filled the disk.
    if (!this.#isFilling) return message;
    const uncharged = this.#unchargedCause();
    if (uncharged) return `${message}. ${uncharged}`;
    const withOwners = withVisibleOwners(message, {
      largest: this.report?.largestQueues ?? [],
      totalBytes: disk.logBytes,
      tenants,
      tenantBytes: (tenant) => disk.measureTenant(tenant),
    }, canSee);
    return withDeadSpace(withOwners, this.report?.unchargedBytes ?? 0, disk.logBytes);
  }

  protected override tasks(): Iterable<Round> {
    const nowMs = this.host.clock.monotonic();
    if (nowMs >= this.#updateAtMs) {
      this.#update();
      this.#updateAtMs = nowMs + DISK_CHECK_MS / 2;
    }
    if (this.#shares === undefined) return [];
    if (!this.#isFilling && this.#measuredIndex === this.shard.machine.appliedIndex) return [];
    // A purge may be the last turn before the node becomes idle, and reports must show it.
    const waitMs = this.#nextAtMs.all - nowMs;
    if (this.leading && waitMs > 0 && this.#measuredIndex !== this.shard.machine.appliedIndex) {
      this.checkIn(Math.ceil(waitMs));
    }
    const rounds: Round[] = this.#due.size > 0 || this.#isTransitDue ? ["large", "all"] : ["all"];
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
      if (!this.isActive || this.#shares === undefined) return;
      this.#due.delete(id);
      this.#record(id, measurement);
      // Adds what was stored or proposed during the measurement.
      this.#refresh(id);
      await slices.step();
    }
    // In every round, or what has left a partition for the outbox would be free meanwhile.
    this.#isTransitDue = false;
    const lanes = new Counts<string>();
    for (const { target, bytes } of this.shard.machine.outbox.lanes) lanes.add(target.queue, bytes);
    const transit = await measureTransit(this.shard, slices);
    if (!this.isActive || this.#shares === undefined) return;
    for (const one of this.#transit.values()) this.#count(one, -1);
    for (const one of transit.values()) this.#count(one, 1);
    this.#transit = transit;
    this.#measuredLanes = lanes;
    this.#dropUnusedCredits();
    for (const target of [...this.#forwarded.keys()]) this.#refreshForwarded(target);
    if (round === "all") {
      this.#report = undefined;
      for (const id of this.#draws.checkpoints.partitions()) this.#drawnBy("checkpoints", id);
      for (const id of this.#draws.results.partitions()) this.#drawnBy("results", id);
    }
    const { factor, msMin } = PAUSES[round];
    this.#nextAtMs[round] = startMs + Math.max(msMin, factor * (clock.monotonic() - startMs));
  }

  #dropUnusedCredits(): void {
    if (this.#forwardCredits.size === 0) return;
    const { lanes } = this.shard.machine.outbox;
    const owners = new Set(lanes.map(({ target }) => this.#ownerOf(target.queue)));
    for (const owner of this.#forwardCredits.keys()) {
      if (!owners.has(owner)) this.#forwardCredits.delete(owner);
    }
  }

  #update(): void {
    const { capacity, disk, nodeId } = this.host;
    const roomBytes = capacity.majorityRoom(this.shard.configuration, nodeId, disk.writableBytes);
    const use = { roomBytes, logBytes: disk.logBytes, reserveBytes: disk.reserveBytes };
    const { owners, policies, statesDisk } = this.host.memory.tenants;
    this.#isFilling = isDiskFilling(use);
    if (this.#isFilling || statesDisk) {
      const stated = (
        at: number,
      ): Stated => [policies[at]!.diskQuotaBytes ?? 0, policies[at]!.maxDiskBytes];
      const quotas = new Quotas(diskCapacity(use), owners, stated, (at) => disk.measureTenant(at));
      this.#shares = { use, quotas };
      if (roomBytes > 0) this.#unusedBeforeLow = quotas.unused;
      this.#isTight = isDiskTight({ ...use, roomBytes: roomBytes - quotas.unused });
      return;
    }
    if (this.#shares === undefined) return;
    this.#shares = undefined;
    this.#isTight = false;
    this.#nextAtMs.all = 0;
    this.#report = undefined;
    this.#measurements.clear();
    this.#transit = new Map();
    this.#forwarded.clear();
    this.#forwardCredits.clear();
    this.#byTenant.clear();
    this.#due.clear();
    this.#draws = { checkpoints: new Draws(), results: new Draws() };
  }

  /** The sums by tenant, for the current policies. */
  #sums(): ReadonlyMap<number, { readonly bytes: number; readonly partitions: number }> {
    const { tenants } = this.host.memory;
    if (tenants !== this.#tenants) {
      this.#tenants = tenants;
      this.#byTenant.clear();
      for (const one of [...this.#measurements.values(), ...this.#transit.values()]) {
        this.#count(one, 1);
      }
      for (const [name, bytes] of this.#forwarded) this.#count({ name, bytes }, 1);
    }
    return this.#byTenant;
  }

  #record(id: number, measurement: Measurement | undefined): void {
    this.#count(this.#measurements.get(id), -1);
    this.#count(measurement, 1);
    if (measurement === undefined) this.#measurements.delete(id);
    else this.#measurements.set(id, measurement);
  }

  #count(measurement: Pick<Measurement, "name" | "bytes"> | undefined, sign: 1 | -1): void {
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
      resultBytes: partition.storedBytes,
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
      bytes: restBytes + partition.storedBytes,
      resultBytes,
      resultCount: partition.results?.retainedCount ?? 0,
      historyBytes: Math.floor(restBytes * acked / (count || 1)),
      // A plain purge keeps the checkpoints of leased jobs too.
      leaseBytes: Math.floor(
        (restBytes + partition.storedBytes - resultBytes) * leased / (count || 1),
      ),
      copyBytes: Math.floor(restBytes * copies / (count || 1)),
    };
  }

  #headroom(name: string, bytes: number, addedBytes: number, shares: number): number {
    const tenant = this.host.memory.tenants.of(name);
    return diskHeadroom(
      { usage: this.usageOf(tenant, bytes)!, addedBytes, shares },
      { ownerBytes: smallestShare(this.#shares!.use), partitionBytes: this.#smallBytes(tenant) },
    );
  }

  /**
   * A tenant's small partitions divide what one owner may always keep, so that a pipeline can
   * drain.
   */
  #smallBytes(tenant = -1): number {
    const siblings = 1 + (this.#sums().get(tenant)?.partitions ?? 0);
    return SMALL_DISK_BYTES / siblings / this.host.shardCount();
  }

  /** Set if no queue is to blame for most of this shard's log, and that log is not a minor one. */
  #unchargedCause(): string | undefined {
    const { logBytes } = this.shard.store;
    if (!isMajorOwner(logBytes, this.host.disk.logBytes)) return undefined;
    return unchargedCause(this.report?.unchargedBytes ?? 0, logBytes);
  }
}

interface TransitBytes {
  /** The queue that is charged: the source if the transfer names it, and otherwise the target. */
  readonly name: string;
  /** One of the queues that its messages wait for. */
  readonly target: string;
  readonly bytes: number;
}

/**
 * Measures the log entries that only the outbox may keep, for the disk shares. One waiting dead
 * letter keeps its whole batch. Returns the charges by their queue. An entry counts once, however
 * many transfers need it.
 */
async function measureTransit(
  { machine, store }: Pick<RunningShard, "machine" | "store">,
  slices: Slices,
): Promise<Map<string, TransitBytes>> {
  const seen = new IndexSet();
  const owners = new Map<string, { readonly target: string; readonly entries: number[] }>();
  for (const { target: { queue: target }, transfers } of [...machine.outbox.lanes]) {
    for (const { entryIndex, death, topic } of transfers.values()) {
      if (seen.has(entryIndex)) continue;
      seen.add(entryIndex);
      const name = death?.queue ?? (topic === undefined ? target : topicTarget(topic));
      owners.getOrInsert(name, { target, entries: [] }).entries.push(entryIndex);
    }
    await slices.step();
  }
  const charges = new Map<string, TransitBytes>();
  for (const [name, { target, entries }] of owners) {
    const bytes = await liveBytesIn(store.segments, IndexSet.of(entries), slices);
    charges.set(name, { name, target, bytes: Math.round(bytes) });
  }
  return charges;
}
