/**
 * Plants exceptions in the state machine, by wrapping its methods.
 *
 * @module
 */

import { type Command, ShardMachine } from "../../queue/mod.ts";
import { Partition } from "../../queue/partition/partition.ts";

/** Makes matching commands throw, after they have changed the state. */
export function plantCommandBug(
  matches: (command: Command, machine: ShardMachine) => boolean,
): Disposable {
  const { apply } = ShardMachine.prototype;
  ShardMachine.prototype.apply = function (meta, command, hasClients) {
    const reply = apply.call(this, meta, command, hasClients);
    if (matches(command, this)) throw new Error("planted bug");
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
