/**
 * Combines consecutive settles into one log entry.
 *
 * A settle is for one partition, so with many queues most have a single ack. Storing and
 * replicating such an entry costs far more than its bytes.
 *
 * @module
 */

import { COMMANDS } from "../../queue/mod.ts";
import { encodeSettleGroup } from "../../../lib/wire/mod.ts";
import type { Outcome, OutcomeCallback } from "../common/running_shard.ts";

/**
 * The state machine dispatches after the last settle of a group. With more, the partitions of the
 * first would have left the CPU cache.
 */
const COUNT_MAX = 64;

/** A longer settle has enough acks to pay for its own entry. */
const SETTLE_BYTES_MAX = 512;

/** Whether a command may join a group. */
export function isGroupable(command: Uint8Array): boolean {
  return command[0] === COMMANDS.settle.code && command.length <= SETTLE_BYTES_MAX;
}

/** Collects settles that are not yet proposed. */
export class SettleGroup {
  /** The total size of the settles. */
  bytes = 0;
  readonly #commands: Uint8Array[] = [];
  readonly #callbacks: (OutcomeCallback | undefined)[] = [];

  get count(): number {
    return this.#commands.length;
  }

  get isFull(): boolean {
    return this.#commands.length === COUNT_MAX;
  }

  add(command: Uint8Array, done: OutcomeCallback | undefined): void {
    this.bytes += command.length;
    this.#commands.push(command);
    this.#callbacks.push(done);
  }

  /** Returns the command for the log, and its callback. A single settle stays as it is. */
  finish(): { command: Uint8Array; done: OutcomeCallback | undefined } {
    const commands = this.#commands;
    const callbacks = this.#callbacks;
    if (commands.length === 1) return { command: commands[0]!, done: callbacks[0] };
    return { command: encodeSettleGroup(commands), done: (outcome) => notify(callbacks, outcome) };
  }
}

/** Passes each settle its own reply, or the failure of the whole group. */
function notify(callbacks: (OutcomeCallback | undefined)[], outcome: Outcome): void {
  if (outcome.kind === "applied" && outcome.reply.kind === "settledGroup") {
    const { reply: { replies }, index, term } = outcome;
    for (let i = 0; i < callbacks.length; i++) {
      callbacks[i]?.({ kind: "applied", reply: replies[i]!, index, term });
    }
  } else {
    for (const done of callbacks) done?.(outcome);
  }
  // A dead array in old space would otherwise retain the frames
  // (`docs/internals/design/process.md`).
  callbacks.length = 0;
}
