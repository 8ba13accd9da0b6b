/**
 * Drops finished job batches, and the job records and errors of queues with `maxResults`, by one
 * rule: while an owner is missing memory or disk space, its oldest records give way
 * (`docs/internals/design/jobs.md#eviction`).
 *
 * @module
 */

import type { EvictableRecords } from "../../queue/machine/job_memory.ts";
import type { CommandOf } from "../../queue/mod.ts";
import type { ShardHost } from "../cluster/shard_host.ts";
import { DISK_SHARES } from "../common/disk_shares.ts";
import { LogThrottle } from "../common/log_throttle.ts";
import type { RunningShard } from "../common/running_shard.ts";
import { headroom } from "../common/shares.ts";
import type { DiskShareReconciler } from "./disk_share_reconciler.ts";
import { Reconciler } from "./reconciler.ts";

type Drop = CommandOf<"dropFinishedBatches" | "dropJobRecords">;

/** The finished batches or the job records of one partition. */
type Candidate = EvictableRecords & Pick<Drop, "kind">;

/** Memory takes disk space too, in snapshots. */
const SIZE_OF = {
  memory: ({ bytes }: Candidate): number => bytes,
  disk: ({ bytes, logBytes }: Candidate): number => bytes + logBytes,
};

type Resource = keyof typeof SIZE_OF;

/** A check visits every candidate, so a shard pauses between checks, and longer if it has many. */
const PAUSE_MS = 250;
const PAUSE_MS_PER_CANDIDATE = 0.1;

/** Records of this size need no reserve, so that a client can read what has just finished. */
const KEPT_BYTES = 64 << 10;

/** The part of an owner's records that counts as missing while it has no reserve. */
const DROPPED_FRACTION = 1 / 8;

/** A larger drop would block the shard. */
const DROPPED_RECORDS_MAX = 50_000;

/** The records of a queue may take this much for each of its `maxResults`, or the minimum. */
const BYTES_PER_RESULT = 1 << 10;
const QUEUE_BYTES_MIN = 100 << 20;

export class EvictionReconciler extends Reconciler<Drop> {
  protected override readonly failureMessage = "Failed to drop finished jobs or batches; retrying";
  protected override readonly tasksMax = 256;
  readonly #logThrottle = new LogThrottle(this.host.clock);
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
    if (this.#logThrottle.allows("drop")) {
      const { queueName: queue } = this.shard.machine.identity(drop.partitionId)!;
      this.host.log.info("Dropping finished jobs early to free memory or disk space", { queue });
    }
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
    const { tenants } = this.host.memory;
    const byTenant = Map.groupBy(candidates, (one) => tenants.of(one.identity.queueName));
    for (const [tenant, own] of byTenant) {
      const records = own.filter(({ kind }) => kind === "dropJobRecords");
      yield* this.#giveWay(tenant, own, "memory");
      yield* this.#giveWay(tenant, records, "disk");
      for (const one of records) {
        const { maxResults, partitions } = one.identity.settings;
        const bytesMax = Math.max(QUEUE_BYTES_MIN, maxResults * BYTES_PER_RESULT) / partitions;
        const excess = 1 - bytesMax / SIZE_OF.disk(one);
        const drop = excess > 0 && this.#dropOf(one, excess);
        if (drop) yield drop;
      }
    }
  }

  /** Frees the bytes that an owner is missing, from the partitions that have the most. */
  *#giveWay(tenant: number | undefined, own: Candidate[], resource: Resource): Generator<Drop> {
    const sizeOf = SIZE_OF[resource];
    const totalBytes = own.reduce((sum, one) => sum + sizeOf(one), 0);
    own.sort((a, b) => sizeOf(b) - sizeOf(a));
    const hasReserve = totalBytes <= KEPT_BYTES ||
      this.#fits(tenant, own[0]!, resource, totalBytes);
    let missingBytes = Math.max(
      hasReserve ? 0 : DROPPED_FRACTION * totalBytes,
      resource === "memory" ? this.shard.admission.missingBytes(tenant, totalBytes) : 0,
    );
    for (const one of own) {
      if (missingBytes <= 0) break;
      const drop = this.#dropOf(one, missingBytes / sizeOf(one));
      if (drop === undefined) continue;
      yield drop;
      missingBytes -= sizeOf(one) / 2;
    }
  }

  /** Whether an owner could add `bytes` in every shard, up to all that it has, without waiting. */
  #fits(tenant: number | undefined, to: Candidate, resource: Resource, bytes: number): boolean {
    const { memory } = this.host;
    const added = bytes * this.host.shardCount();
    if (resource === "disk") {
      const usage = this.diskShares.usageOf(tenant, SIZE_OF.disk(to));
      return !usage || Math.min(added, (usage.owner ?? usage).used) <= headroom(usage, DISK_SHARES);
    }
    const usedBytes = tenant === undefined ? memory.measureState() : memory.measureTenant(tenant);
    const demand = { partitionId: to.identity.id, memoryBytes: Math.min(added, usedBytes) };
    return this.shard.admission.preview({ source: "record", ...demand })?.resource !== "memory";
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
