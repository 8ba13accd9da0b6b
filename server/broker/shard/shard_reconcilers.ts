/**
 * The reconcilers of a shard: background loops on the leader that do the work that the replicated
 * state calls for.
 *
 * @module
 */

import { AccessReconciler } from "../reconcilers/access_reconciler.ts";
import { BlockedKeyReconciler } from "../reconcilers/keys/blocked_key_reconciler.ts";
import { KeyIndexReconciler } from "../reconcilers/keys/key_index_reconciler.ts";
import { CatalogReconciler } from "../reconcilers/catalog_reconciler.ts";
import { EvictionReconciler } from "../reconcilers/eviction_reconciler.ts";
import { GrowthReconciler } from "../reconcilers/growth_reconciler.ts";
import { JobBatchReconciler } from "../reconcilers/job_batch_reconciler.ts";
import type { Reconciler } from "../reconcilers/reconciler.ts";
import { MemberReconciler } from "../reconcilers/member_reconciler.ts";
import { MoveReconciler } from "../reconcilers/move_reconciler.ts";
import { OutboxReconciler } from "../reconcilers/outbox_reconciler.ts";
import { RedriveReconciler } from "../reconcilers/redrive_reconciler.ts";
import { RestoreReconciler } from "../reconcilers/restore_reconciler.ts";
import { RetirementReconciler } from "../reconcilers/retirement_reconciler.ts";
import { ScheduleReconciler } from "../reconcilers/schedule_reconciler.ts";
import type { Shard } from "./shard.ts";
import type { ShardHost } from "../cluster/shard_host.ts";
import { CopyLimitReconciler } from "../reconcilers/copy_limit_reconciler.ts";
import { DiskShareReconciler } from "../reconcilers/disk_share_reconciler.ts";
import { JobsInTransit } from "../reconcilers/jobs_in_transit.ts";
import { TransitReports } from "../reconcilers/transit_reports.ts";
import { ShardCountReconciler } from "../reconcilers/shard_count_reconciler.ts";
import { ThrottleReconciler } from "../reconcilers/throttle_reconciler.ts";
import { UnusedQueueReconciler } from "../reconcilers/unused_queue_reconciler.ts";

export class ShardReconcilers {
  readonly all: readonly Reconciler<unknown>[];
  readonly schedules: ScheduleReconciler;
  readonly outbox: OutboxReconciler;
  readonly copyLimits: CopyLimitReconciler;
  readonly diskShares: DiskShareReconciler;
  readonly evictions: EvictionReconciler;
  readonly throttles: ThrottleReconciler;
  readonly transit: TransitReports;
  readonly jobsInTransit: JobsInTransit;
  readonly moves: MoveReconciler;
  readonly retirements: RetirementReconciler;
  /** Deletes idle queues. Shard 0 only. */
  readonly unusedQueues: UnusedQueueReconciler | undefined;
  /** Reconciles the Raft configuration with the member list. */
  readonly members: MemberReconciler;
  /** Executes catalog changes. Shard 0 only. */
  readonly catalog: CatalogReconciler | undefined;
  /** Copies the users to the other shards. Shard 0 only. */
  readonly userCopies: AccessReconciler | undefined;
  /** Adds shards to the cluster. Shard 0 only. */
  readonly addShards: ShardCountReconciler | undefined;
  /** Aborts abandoned restores. Shard 0 only. */
  readonly restores: RestoreReconciler | undefined;
  #isStopped = false;

  constructor(shard: Shard, host: ShardHost) {
    this.schedules = new ScheduleReconciler(shard, host);
    this.outbox = new OutboxReconciler(shard, host);
    this.copyLimits = new CopyLimitReconciler(shard, host, this.outbox);
    this.diskShares = new DiskShareReconciler(shard, host);
    this.evictions = new EvictionReconciler(shard, host, this.diskShares);
    this.throttles = new ThrottleReconciler(shard, host);
    this.transit = new TransitReports(shard, this.outbox, host.clock);
    this.jobsInTransit = new JobsInTransit(shard, host);
    this.moves = new MoveReconciler(shard, host);
    this.members = new MemberReconciler(shard, host);
    const unused = shard.id === 0 ? new UnusedQueueReconciler(shard, host) : undefined;
    this.unusedQueues = unused;
    this.retirements = new RetirementReconciler(shard, host);
    this.catalog = unused && new CatalogReconciler(shard, host, unused);
    this.userCopies = shard.id === 0 ? new AccessReconciler(shard, host) : undefined;
    this.addShards = this.userCopies && new ShardCountReconciler(shard, host, this.userCopies);
    this.restores = shard.id === 0 ? new RestoreReconciler(shard, host) : undefined;
    this.all = [
      this.schedules,
      new RedriveReconciler(shard, host),
      this.outbox,
      this.copyLimits,
      this.diskShares,
      this.throttles,
      new JobBatchReconciler(shard, host),
      this.evictions,
      new GrowthReconciler(shard, host),
      new BlockedKeyReconciler(shard, host),
      new KeyIndexReconciler(shard, host),
      this.retirements,
      this.moves,
      this.members,
      ...[this.catalog, this.userCopies, this.addShards, this.restores, unused]
        .filter((reconciler) => reconciler !== undefined),
    ];
  }

  /** Call when this node gains or loses leadership. */
  setLeading(leading: boolean): void {
    // A shard runs until its log is closed, so it can still begin a term after `stop()`.
    if (this.#isStopped) return;
    for (const reconciler of this.all) reconciler.setLeading(leading);
  }

  stop(): void {
    this.#isStopped = true;
    this.jobsInTransit.clear();
    for (const reconciler of this.all) reconciler.stop();
  }
}
