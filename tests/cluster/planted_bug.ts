/**
 * Plants exceptions in the state machine, by wrapping its methods.
 *
 * @module
 */

import { type Command, ShardMachine } from "../../server/queue/mod.ts";
import { ShardTables } from "../../server/queue/machine/shard_tables.ts";
import { Partition } from "../../server/queue/partition/partition.ts";

/** Makes matching commands throw after their handler has run, unless a quarantine rejects them. */
export function plantCommandBug(
  matches: (command: Command, machine: ShardMachine) => boolean,
): Disposable {
  const { apply } = ShardMachine.prototype;
  ShardMachine.prototype.apply = function (meta, command, hasClients) {
    const reply = apply.call(this, meta, command, hasClients);
    const isRejected = reply.kind === "refused" && reply.reason === "shardHalted";
    if (!isRejected && matches(command, this)) throw new Error("planted bug");
    return reply;
  };
  return { [Symbol.dispose]: () => void (ShardMachine.prototype.apply = apply) };
}

/** Whether a command purges a partition of this queue. */
export function purges(queue: string): (command: Command, machine: ShardMachine) => boolean {
  return (command, machine) =>
    command.kind === "purgePartition" && machine.identity(command.partitionId)?.queueName === queue;
}

/** Makes every command throw once a delayed message of this queue is due. */
export function plantDeadlineBug(queue: string): Disposable {
  const { advanceTime } = Partition.prototype;
  Partition.prototype.advanceTime = function (...parameters) {
    if (this.identity.queueName === queue && this.delayed > 0) throw new Error("planted bug");
    return advanceTime.apply(this, parameters);
  };
  return { [Symbol.dispose]: () => void (Partition.prototype.advanceTime = advanceTime) };
}

/** Makes matching commands miscount a partition's messages, which its next publish detects. */
export function plantMiscount(
  partitionId: number,
  matches: (command: Command, index: number) => boolean,
): Disposable {
  const { apply } = ShardMachine.prototype;
  const { dispatch } = ShardTables.prototype;
  let miscounts = false;
  ShardTables.prototype.dispatch = function () {
    const partition = miscounts && this.partition(partitionId);
    if (partition) partition.lifecycle.purged += 1_000;
    miscounts = false;
    dispatch.call(this);
  };
  ShardMachine.prototype.apply = function (meta, command, hasClients) {
    const isDetected = command.kind === "publish" && command.partitionId === partitionId &&
      this.isActive(partitionId) && this.stats(partitionId)!.acked < 0;
    miscounts = !isDetected && matches(command, meta.index);
    const reply = apply.call(this, meta, command, hasClients);
    if (isDetected) throw new Error("planted check");
    return reply;
  };
  return {
    [Symbol.dispose]() {
      ShardMachine.prototype.apply = apply;
      ShardTables.prototype.dispatch = dispatch;
    },
  };
}
