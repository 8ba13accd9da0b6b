/**
 * Drops the oldest finished job batches, and the oldest job records and errors of queues with
 * `maxResults`, before their memory or disk space makes new work wait
 * (`docs/internals/design/jobs.md#eviction`).
 *
 * @module
 */

import type { EvictableRecords } from "../../queue/machine/job_memory.ts";
import type { CommandOf } from "../../queue/mod.ts";
import type { ShardHost } from "../cluster/shard_host.ts";
import { DISK_SHARES } from "../common/disk_shares.ts";
import type { RunningShard } from "../common/running_shard.ts";
import { headroom } from "../common/shares.ts";
import type { DiskShareReconciler } from "./disk_share_reconciler.ts";
import { Reconciler } from "./reconciler.ts";

type Drop = CommandOf<"dropFinishedBatches" | "dropJobRecords">;

type Resource = "memory" | "disk";

/** The finished batches or the job records of one partition. */
type Candidate = EvictableRecords & Pick<Drop, "kind">;

/** A check visits every candidate, so a shard pauses between checks, and longer if it has many. */
const PAUSE_MS = 250;
const PAUSE_MS_PER_CANDIDATE = 0.1;

/**
 * An owner keeps this much in each shard, so that a client can read what has just finished. Only
 * the records of a queue that is itself out of space go below it.
 */
const KEPT_BYTES = 64 << 10;

/** The part of an owner's candidates that one check drops. */
const DROPPED_FRACTION = 1 / 8;

/** A larger drop would block the shard. */
const DROPPED_RECORDS_MAX = 50_000;

/** The records of a queue may take this much for each of its `maxResults`, or the minimum. */
const BYTES_PER_RESULT = 1 << 10;
const QUEUE_BYTES_MIN = 100 << 20;

export class EvictionReconciler extends Reconciler<Drop> {
  protected override readonly failureMessage = "Failed to drop finished jobs or batches; retrying";
  protected override readonly tasksMax = 256;
  #pauseMs = PAUSE_MS;
  #checkedAtMs = -Infinity;

  constructor(
    shard: RunningShard,
    host: ShardHost,
    private readonly diskShares: Pick<DiskShareReconciler, "usageOf">,
  ) {
    super(shard, host);
  }

  protected override tasks(): Iterable<Drop> {
    const nowMs = this.host.clock.monotonic();
    if (nowMs < this.#checkedAtMs + this.#pauseMs) return [];
    const candidates = [...this.#candidates()];
    this.#checkedAtMs = nowMs;
    this.#pauseMs = Math.max(PAUSE_MS, Math.ceil(PAUSE_MS_PER_CANDIDATE * candidates.length));
    return this.#drops(candidates);
  }

  protected override keyOf(drop: Drop): string {
    return `${"errorsOf" in drop ? "errors" : drop.kind} ${drop.partitionId}`;
  }

  protected override execute(drop: Drop): Promise<void> {
    return this.proposeOwn(drop);
  }

  *#candidates(): Generator<Candidate> {
    const { machine, nowMs } = this.shard;
    for (const one of machine.jobBatches.evictable(nowMs)) {
      if (one.bytes > 0) yield { ...one, kind: "dropFinishedBatches", logBytes: 0 };
    }
    for (const one of machine.evictableRecords(nowMs)) yield { ...one, kind: "dropJobRecords" };
  }

  *#drops(candidates: Candidate[]): Generator<Drop> {
    if (candidates.length === 0) return;
    yield* this.#unblock(candidates);
    const { tenants } = this.host.memory;
    for (
      const own of Map.groupBy(candidates, (one) => tenants.of(one.identity.queueName)).values()
    ) {
      yield* this.#giveWay(own, "memory", ({ bytes }) => bytes);
      const records = own.filter(({ kind }) => kind === "dropJobRecords");
      yield* this.#giveWay(records, "disk", diskBytesOf);
      for (const one of records) {
        const { maxResults, partitions } = one.identity.settings;
        const bytesMax = Math.max(QUEUE_BYTES_MIN, maxResults * BYTES_PER_RESULT) / partitions;
        const excess = 1 - bytesMax / diskBytesOf(one);
        const drop = excess > 0 && this.#dropOf(one, excess);
        if (drop) yield drop;
      }
    }
  }

  /** A large publish can need more memory than the records otherwise leave free. */
  *#unblock(candidates: readonly Candidate[]): Generator<Drop> {
    const waiting = new Set(
      this.shard.admission.blocked()
        .filter(({ resource, owner }) => resource === "memory" && owner.kind === "queue")
        .map(({ owner }) => owner.name),
    );
    for (const one of candidates) {
      if (one.kind !== "dropJobRecords" || !waiting.has(one.identity.queueName)) continue;
      const drop = this.#dropOf(one, 1);
      if (drop !== undefined) yield drop;
    }
  }

  /** Shrinks the largest candidates of one owner, unless it could add their size again. */
  *#giveWay(
    candidates: Candidate[],
    resource: Resource,
    sizeOf: (candidate: Candidate) => number,
  ): Generator<Drop> {
    const totalBytes = candidates.reduce((sum, one) => sum + sizeOf(one), 0);
    if (totalBytes <= KEPT_BYTES) return yield* this.#freeMargins(candidates, resource, sizeOf);
    candidates.sort((a, b) => sizeOf(b) - sizeOf(a));
    // The other shards are assumed to have as much.
    if (this.#fits(candidates[0]!, resource, totalBytes * this.host.shardCount())) return;
    let leftBytes = DROPPED_FRACTION * totalBytes;
    for (const one of candidates) {
      const drop = this.#dropOf(one, leftBytes / sizeOf(one));
      if (drop === undefined) continue;
      yield drop;
      if ((leftBytes -= sizeOf(one) / 2) <= 0) break;
    }
  }

  /** On a full node, a queue has only a small margin, which even a few records can fill. */
  *#freeMargins(
    candidates: readonly Candidate[],
    resource: Resource,
    sizeOf: (candidate: Candidate) => number,
  ): Generator<Drop> {
    for (const one of candidates) {
      if (one.kind !== "dropJobRecords" || this.#fits(one, resource, sizeOf(one))) continue;
      const drop = this.#dropOf(one, 1);
      if (drop !== undefined) yield drop;
    }
  }

  /** Whether a candidate's owner could add `bytes`, up to all that it has, without waiting. */
  #fits(candidate: Candidate, resource: Resource, bytes: number): boolean {
    const { memory } = this.host;
    const { id: partitionId, queueName } = candidate.identity;
    const tenant = memory.tenants.of(queueName);
    if (resource === "disk") {
      const usage = this.diskShares.usageOf(tenant, diskBytesOf(candidate));
      return !usage || Math.min(bytes, (usage.owner ?? usage).used) <= headroom(usage, DISK_SHARES);
    }
    const usedBytes = tenant === undefined ? memory.measureState() : memory.measureTenant(tenant);
    const demand = {
      source: "record",
      partitionId,
      memoryBytes: Math.min(bytes, usedBytes),
    } as const;
    return this.shard.admission.preview(demand)?.resource !== "memory";
  }

  /** `undefined` if the candidate cannot shrink now. */
  #dropOf(candidate: Candidate, fraction: number): Drop | undefined {
    const { kind, identity: { id: partitionId }, records, canDrop, errorsOf } = candidate;
    // Without a shortage, the node's periodic check suffices, so an idle shard needs no timer.
    this.checkIn(this.#pauseMs);
    // Drop at most half, so that a partition keeps its newest records.
    const count = Math.min(DROPPED_RECORDS_MAX, Math.ceil(Math.min(1 / 2, fraction) * records));
    const drop: Drop = errorsOf
      ? { kind: "dropJobRecords", partitionId, records: 0, errorsOf: [...errorsOf().take(count)] }
      : { kind, partitionId, records: count };
    return canDrop && this.shard.machine.quarantine.rejection(drop) === undefined
      ? drop
      : undefined;
  }
}

/** Memory takes disk space too, in snapshots. */
function diskBytesOf({ bytes, logBytes }: Candidate): number {
  return bytes + logBytes;
}
