/**
 * Checks per-key order across all partitions of a queue, including while partitions are added:
 *
 * - one publisher's messages with the same key are stored in publish order;
 * - a message is not delivered while an earlier one with its key is live in another partition.
 *
 * `key_checker.ts` checks the order within a partition.
 *
 * Messages with a delay or a priority are exempt from key order. So is a message that was stored
 * after its publish had failed with an unknown outcome.
 *
 * @module
 */

import { isAlive, type ModelMessage } from "../model/message_model.ts";
import { nameOfAlive } from "../model/message_name.ts";
import type { ModelPartition } from "../model/partition_model.ts";
import type { PublishRecord } from "./queue_checker.ts";

/** A stored message and its partition. */
interface Stored {
  readonly partition: ModelPartition;
  readonly message: ModelMessage;
  /** Its position, in publish order, among the messages with the same publisher, queue and key. */
  readonly number: number;
}

/** The messages of one publisher, queue and key. */
interface Line {
  /** Number of messages published. */
  published: number;
  /** The messages subject to key order, in storage order. */
  readonly stored: Stored[];
  /** The position in `stored` before which no message is live, so that scans can start here. */
  start: number;
}

/** A message that is not stored yet. */
interface Expected {
  readonly record: PublishRecord;
  readonly line: Line;
  readonly number: number;
}

/** Checks key order in all queues. */
export class KeyOrderChecker {
  readonly #lines = new Map<string, Line>();
  /** Published messages that are not stored yet, by message name. */
  readonly #expected = new Map<string, Expected>();
  readonly #lineOf = new Map<ModelMessage, Line>();
  /** By token. */
  readonly #deadLetters = new Map<string, ModelMessage>();

  /** Whether the dead letter with the token of a blocked key is in a queue. */
  hasDeadLetter(token: string): boolean {
    const message = this.#deadLetters.get(token);
    return message !== undefined && isAlive(message);
  }

  /** Records the start of a publish. */
  publishing(record: PublishRecord): void {
    const { queue, publisher, id, asked: { key } } = record;
    if (key === undefined) return;
    const name = JSON.stringify([queue, publisher, key]);
    let line = this.#lines.get(name);
    if (line === undefined) this.#lines.set(name, line = { published: 0, stored: [], start: 0 });
    this.#expected.set(id, { record, line, number: line.published++ });
  }

  /** Checks a newly stored message and returns the violation, if any. */
  stored(partition: ModelPartition, message: ModelMessage): string | undefined {
    const { id, unique } = message;
    if (unique !== undefined && id !== nameOfAlive(id)) this.#deadLetters.set(unique, message);
    const expected = this.#expected.get(message.id);
    if (expected === undefined) return undefined;
    // Track only the first time it is stored: a redriven dead letter has the same name, but is
    // exempt from key order.
    this.#expected.delete(message.id);
    const { record, line, number } = expected;
    if (record.state === "maybeApplied" || !message.isInOrder) return undefined;
    const newest = line.stored.at(-1);
    line.stored.push({ partition, message, number });
    this.#lineOf.set(message, line);
    if (newest === undefined || newest.number < number) return undefined;
    return `${message.id} is stored after ${newest.message.id}`;
  }

  /** Checks a first delivery and returns the violation, if any. */
  delivered(partition: ModelPartition, message: ModelMessage): string | undefined {
    const line = this.#lineOf.get(message);
    if (line === undefined) return undefined;
    const { stored } = line;
    while (!isAlive(stored[line.start]!.message)) line.start++;
    for (let at = line.start; stored[at]!.message !== message; at++) {
      const before = stored[at]!;
      if (!isAlive(before.message) || before.partition === partition) continue;
      const { partition: { queue, number }, message: { id, offset, state } } = before;
      return `${id} at ${queue}/${number}/${offset} is ${state}, in another partition`;
    }
    return undefined;
  }
}
