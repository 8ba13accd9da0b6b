/**
 * Deletes the queues of retired partitions.
 *
 * Only the shard of a partition can check its messages and consumers atomically. So a conditional
 * or automatic deletion starts there: the shard deletes the partition, and records it as retired.
 * This reconciler then deletes the queue in the catalog, whose `deletePartition` clears the record.
 *
 * @module
 */

import type { RetiredPartition } from "../../queue/mod.ts";
import type { LogFields } from "../common/logger.ts";
import { Reconciler } from "./reconciler.ts";

export class RetirementReconciler extends Reconciler<RetiredPartition> {
  protected override readonly failureMessage = "Failed to delete a queue; retrying";
  protected override readonly tasksMax = 256;

  /**
   * Calls back when the catalog has the deletion of a retired partition's queue, or leadership is
   * lost. Calls back at once for any other partition.
   */
  whenInCatalog(partitionId: number, notify: () => void): void {
    this.when(() => !this.shard.machine.retired.has(partitionId), notify);
  }

  protected override tasks(): Iterable<RetiredPartition> {
    return this.shard.machine.retired.values();
  }

  protected override queueOf({ partitionId }: RetiredPartition): string | undefined {
    return this.shard.machine.retired.get(partitionId)?.queueName;
  }

  protected override keyOf({ partitionId }: RetiredPartition): number {
    return partitionId;
  }

  protected override async execute(retired: RetiredPartition): Promise<void> {
    const { partitionId, queueName: name, queueId } = retired;
    await this.host.client.submit(0, { kind: "deleteQueue", name, queueId });
    await new Promise<void>((resolve) => this.whenInCatalog(partitionId, () => resolve()));
  }

  protected override fieldsOf({ queueName: queue }: RetiredPartition): LogFields {
    return { queue };
  }
}
