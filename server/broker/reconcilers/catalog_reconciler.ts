/**
 * Applies catalog changes to the partitions.
 *
 * The catalog in shard 0 only records that a queue's partitions must be created, updated or
 * deleted. The reconciler proposes each change in the partition's own shard, and marks it as done
 * in the catalog once it is committed.
 *
 * @module
 */

import type { PartitionTask, ShardMachine } from "../../queue/mod.ts";
import type { LogFields } from "../common/logger.ts";
import type { RunningShard } from "../common/running_shard.ts";
import { TimeShare } from "../common/slices.ts";
import type { ShardHost } from "../cluster/shard_host.ts";
import { Reconciler, type Waiter } from "./reconciler.ts";

/** The maximum number of concurrent partition changes. */
const TASKS_MAX = 256;

/** Runs on the leader of shard 0. */
export class CatalogReconciler extends Reconciler<PartitionTask> {
  protected override readonly failureMessage = "Failed to update a partition; retrying";
  protected override readonly tasksMax = TASKS_MAX;
  readonly #unused: { watch(queue: string): void };
  /** By tenant: the queues that clients wait for, oldest first. */
  readonly #awaited = new Map<number | undefined, Set<string>>();
  readonly #time = new TimeShare(this.host.clock);
  #isCheckWaiting = false;

  /** @param unused Notified of queues that expire when idle. */
  constructor(shard: RunningShard, host: ShardHost, unused: { watch(queue: string): void }) {
    super(shard, host);
    this.#unused = unused;
  }

  get #catalog(): NonNullable<ShardMachine["catalog"]> {
    return this.shard.machine.catalog!;
  }

  /**
   * Thousands of one tenant's partitions would otherwise keep the event loop from other clients.
   */
  override check(): void {
    if (this.host.memory.tenants.owners.length === 0) return super.check();
    if (this.#isCheckWaiting) return;
    this.#isCheckWaiting = true;
    void this.#time.run(() => {
      this.#isCheckWaiting = false;
      super.check();
    });
  }

  /** Calls back when the queue is neither being created nor being deleted. */
  whenReady(name: string, notify: Waiter): void {
    this.when(
      () => (this.#catalog.find(name)?.state ?? "ready") === "ready",
      this.#awaiting(name, notify),
    );
  }

  /** Calls back when every partition of the queue matches the catalog. */
  whenUpToDate(name: string, notify: Waiter): void {
    this.when(() => this.#catalog.isUpToDate(name), this.#awaiting(name, notify));
  }

  #awaiting(name: string, notify: Waiter): Waiter {
    const { tenants } = this.host.memory;
    if (tenants.owners.length === 0) return notify;
    const tenant = tenants.of(name);
    const names = this.#awaited.get(tenant) ?? new Set();
    this.#awaited.set(tenant, names.add(name));
    return (isDone) => {
      if (names.delete(name) && names.size === 0) this.#awaited.delete(tenant);
      notify(isDone);
    };
  }

  protected override *tasks(): Generator<PartitionTask> {
    // This runs after every task, so building the running ones again would dominate a bulk
    // creation.
    const isStarted = (id: number): boolean => this.isBusy(id);
    // Each tenant's next queue goes ahead of another's thousands of partitions.
    const share = Math.ceil(TASKS_MAX / 2 / this.#awaited.size);
    for (const [name] of this.#awaited.values()) yield* this.#catalog.tasks(share, isStarted, name);
    yield* this.#catalog.tasks(2 * TASKS_MAX, isStarted);
  }

  protected override keyOf({ partitionId }: PartitionTask): number {
    return partitionId;
  }

  protected override async execute(task: PartitionTask): Promise<void> {
    const { partitionId, shard, action, revision, movingTo } = task;
    // A moving partition must be deleted from both shards, so report which one is done.
    const where = movingTo === undefined ? {} : { shard };
    const { client } = this.host;
    if (task.settings.removeUnusedMs > 0) this.#unused.watch(task.queueName);
    const result = await client.perform(task);
    await client.submit(0, {
      kind: "partitionDone",
      partitionId,
      action,
      revision,
      ...where,
      ...result,
    });
  }

  protected override fieldsOf({ partitionId: partition, shard }: PartitionTask): LogFields {
    return { partition, shard };
  }
}
