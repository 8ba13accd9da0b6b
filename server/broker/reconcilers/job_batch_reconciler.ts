/**
 * Connects job batches with their members in other partitions.
 *
 * For a partition with members, it reports changed counts to their batch. The response is the
 * batch's verdict, which ends the counting if the batch has finished. For a batch that has
 * finished, it sends the verdict to all partitions that have reported.
 *
 * @module
 */

import { formatTicket, type MemberVerdict, parseTicket } from "../../../format/job_batch.ts";
import type { JobBatchTask } from "../../queue/machine/job_batch_index.ts";
import type { PartitionIdentity, PartitionInfo } from "../../queue/mod.ts";
import type { MemberSource } from "../../queue/batches/batch_members.ts";
import type { JobBatch } from "../../queue/batches/job_batch.ts";
import { sleep } from "../../../lib/runtime/waiting.ts";
import type { LogFields } from "../common/logger.ts";
import { Reconciler } from "./reconciler.ts";

/** The pause after a report of a source that has live members. It coalesces their outcomes. */
const REPORT_PAUSE_MS = 20;

/** How often unchanged counts are reported, to notice that a completion queue was deleted. */
const RECHECK_MS = 60 * 60 * 1_000;

/** The maximum number of entries in the lookup cache. */
const LOOKUPS_MAX = 1_000;

const NO_TASKS: readonly JobBatchTask[] = [];

export class JobBatchReconciler extends Reconciler<JobBatchTask> {
  protected override readonly failureMessage = "Failed to update a job batch; retrying";
  protected override readonly tasksMax = 64;
  protected override readonly retries = { msMin: 50, msMax: 2_000, factor: 2 };
  /**
   * The partitions of a queue, by the id of the local partition that needs them and the queue name.
   */
  readonly #lookups = new Map<string, readonly PartitionInfo[]>();
  /** When all sources are reported next, in monotonic time. */
  #recheckAtMs = 0;

  protected override reset(): void {
    this.#recheckAtMs = 0;
    this.#lookups.clear();
  }

  protected override tasks(): Iterable<JobBatchTask> {
    const { jobBatches } = this.shard.machine;
    if (jobBatches.isEmpty) return NO_TASKS;
    if (jobBatches.usage.sources > 0) {
      const nowMs = this.host.clock.monotonic();
      if (nowMs >= this.#recheckAtMs) {
        this.#recheckAtMs = nowMs + RECHECK_MS;
        jobBatches.setAllChanged();
      }
      if (!this.isCheckScheduled) this.checkIn(this.#recheckAtMs - nowMs);
    }
    return jobBatches.tasks();
  }

  protected override queueOf(task: JobBatchTask): string | undefined {
    return this.shard.machine.jobBatches.isPending(task) ? task.identity.queueName : undefined;
  }

  protected override keyOf(task: JobBatchTask): unknown {
    return "source" in task ? task.source : task.batch;
  }

  protected override fieldsOf({ identity }: JobBatchTask): LogFields {
    return { queue: identity.queueName, partition: identity.id };
  }

  protected override async execute(task: JobBatchTask, term: AbortSignal): Promise<void> {
    const { identity } = task;
    if ("batch" in task) return await this.#announce(identity, task.batch);
    try {
      await this.#report(identity, task.source);
    } catch (error) {
      this.shard.machine.jobBatches.setChanged(identity.id, task.source, true);
      throw error;
    }
    if (task.source.ranges.size > 0) await sleep(this.host.clock, REPORT_PAUSE_MS, term);
  }

  async #report(own: PartitionIdentity, members: MemberSource): Promise<void> {
    const { client } = this.host;
    const { ticket, source } = members;
    const { token, queue, partition, offset } = parseTicket(ticket)!;
    this.shard.machine.jobBatches.setChanged(own.id, members, false);
    const from = { source, queue: own.queueName, partition: own.number };
    const verdict: MemberVerdict = await this.#send(own, queue, partition, ({ id, shard }) => {
      const counts = members.counts.encode();
      return client.reportBatch(shard, { partitionId: id, offset, token, ...from, counts });
    }) ?? "release";
    if (verdict === "count") return;
    const finish = { kind: "finishMembers", ticket, cancels: verdict === "cancel" } as const;
    await client.submit(this.shard.id, { ...finish, partitionId: own.id });
  }

  async #announce(own: PartitionIdentity, batch: JobBatch): Promise<void> {
    const { client } = this.host;
    const { token, offset, verdict } = batch;
    const ticket = formatTicket({ token, queue: own.queueName, partition: own.number, offset });
    const finish = { kind: "finishMembers", ticket, cancels: verdict === "cancel" } as const;
    const sent = [...batch.sources.values()].filter(({ queue }) => queue !== "").map((source) =>
      this.#send(own, source.queue, source.partition, ({ id, shard }) => {
        return client.submit(shard, { ...finish, partitionId: id });
      })
    );
    // A shard without a leader does not hold up the others.
    const failure = (await Promise.allSettled(sent)).find((one) => one.status === "rejected");
    if (failure !== undefined) throw failure.reason;
    await client.submit(this.shard.id, { kind: "batchAnnounced", partitionId: own.id, offset });
  }

  /** Calls `send` with the location of a partition. Returns `undefined` if it no longer exists. */
  async #send<T>(
    own: PartitionIdentity,
    queue: string,
    number: number,
    send: (target: PartitionInfo) => Promise<T>,
  ): Promise<T | undefined> {
    const key = `${own.id}/${queue}`;
    const isTarget = (partition: PartitionInfo) => partition.number === number;
    let target = this.#lookups.get(key)?.find(isTarget);
    if (target === undefined) {
      const partitions = await this.#lookUp(own, queue);
      if (this.#lookups.size >= LOOKUPS_MAX) this.#lookups.clear();
      this.#lookups.set(key, partitions);
      target = partitions.find(isTarget);
    }
    try {
      return target && await send(target);
    } catch (error) {
      // The partition may have moved, or been replaced.
      this.#lookups.delete(key);
      throw error;
    }
  }

  async #lookUp(own: PartitionIdentity, queue: string): Promise<readonly PartitionInfo[]> {
    const { client } = this.host;
    const found = await client.findQueue(queue);
    // A restore replaces both queues at once, and the old partitions live on briefly. They must not
    // reach the restored ones, whose tokens are the same.
    const ownQueue = queue === own.queueName ? found : await client.findQueue(own.queueName);
    if (ownQueue?.id !== own.queueId) {
      throw new Error(`Queue ${JSON.stringify(own.queueName)} was deleted or replaced`);
    }
    return found?.partitions ?? [];
  }
}
