/**
 * Gives a backlog its key order. A partition that ignores keys has them only in the log, so after
 * an edit to key order the leader reads them in steps, and replicates their hashes.
 *
 * @module
 */

import { readMessageDetails } from "../../../../lib/wire/mod.ts";
import { hashKey } from "../../../queue/structures/key_hash.ts";
import { StepReader } from "../../common/message_reader.ts";
import { Reconciler } from "../reconciler.ts";

/** The most messages that one step reads. */
const STEP_COUNT_MAX = 4_096;

/** The memory of a keyed message, if no other message has its key. */
const KEYED_BYTES = 160;

/** A task is the id of a partition. */
export class KeyIndexReconciler extends Reconciler<number> {
  protected override readonly failureMessage = "Failed to put a backlog in key order; retrying";
  /** Even a step that fails has read its messages, and a lack of memory can last for hours. */
  protected override readonly retries = { msMin: 50, msMax: 2_000, factor: 2 };
  /** The reads of a step block the shard, and one policy can edit thousands of partitions. */
  protected override readonly tasksMax = 4;

  protected override tasks(): Iterable<number> {
    return this.shard.machine.unindexed.keys();
  }

  protected override async execute(partitionId: number): Promise<void> {
    const { machine, admission } = this.shard;
    const { from: fromOffset, end } = machine.unindexed.get(partitionId)!;
    const partition = machine.partition(partitionId)!;
    const queue = JSON.stringify(partition.identity.queueName);
    const reader = new StepReader(this.shard, this.host.clock);
    const offsets: number[] = [];
    const hashes: number[] = [];
    let [count, nextOffset] = [0, end];
    for (const offset of partition.offsetsIn("any", fromOffset, end)) {
      const { entryIndex, position } = partition.locate(offset);
      if (count++ > 0 && (count > STEP_COUNT_MAX || reader.pauseBefore(entryIndex))) {
        nextOffset = offset;
        break;
      }
      const { key } = readMessageDetails(reader.read(entryIndex, position), reader.bounds.start);
      if (key === undefined) continue;
      offsets.push(offset);
      hashes.push(hashKey(key));
    }
    const memoryBytes = offsets.length * KEYED_BYTES;
    if (memoryBytes > 0 && admission.admit({ source: "consumption", partitionId, memoryBytes })) {
      throw new Error(
        `The node has no capacity for the keys of queue ${queue}. Free memory or disk space, or ` +
          "set --order fifo until the queue is shorter",
      );
    }
    const step = { partitionId, fromOffset, nextOffset, offsets, hashes };
    await this.proposeOwn({ kind: "indexKeys", ...step });
    if (machine.unindexed.get(partitionId)?.from === fromOffset) {
      throw new Error(`Queue ${queue} is moving or quarantined`);
    }
  }
}
