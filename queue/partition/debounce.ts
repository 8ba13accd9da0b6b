/**
 * Debouncing: a new message replaces the waiting, never delivered message with its deduplication
 * key, and is delayed. The messages that replace each other are a **burst**.
 *
 * The only state is the burst's start time, in the key's entry in `dedup_key_table.ts`.
 *
 * A message that is already due is replaced too, so that a backlog has one job per key. That ends
 * at the burst's maximum wait: a replacement joins the back of the queue, so a key that is published
 * often would otherwise never reach the front.
 *
 * @module
 */

import type { MessageDetails, PublishDetails } from "../format/commands.ts";
import type { PartitionIdentity } from "../format/queue_info.ts";
import type { DedupKeyOwner } from "../messages/dedup_key_table.ts";
import type { Deduplicator } from "../messages/deduplicator.ts";
import type { Messages } from "../messages/messages.ts";
import type { Outcomes } from "./outcomes.ts";

interface DebounceTables {
  readonly identity: PartitionIdentity;
  readonly messages: Messages;
  readonly uniques: Deduplicator;
  readonly outcomes: Outcomes;
}

/** The current form of a replacement's stored id: a restore may have renamed its queue. */
export function replacementId({ queueName, number }: PartitionIdentity, stored: string): string {
  return `${queueName}/${number}${stored.slice(stored.lastIndexOf("/"))}`;
}

/** Debounces the messages of one published batch. */
export class Debouncer {
  readonly #tables: DebounceTables;
  readonly #nowMs: number;
  /** By the offset of a replaced message: the offset of its replacement. */
  readonly #replacements = new Map<number, number>();

  constructor(tables: DebounceTables, nowMs: number) {
    this.#tables = tables;
    this.#nowMs = nowMs;
  }

  /** Whether each message of a batch would replace another. Changes nothing. */
  replacesAll(count: number, details: PublishDetails): boolean {
    for (let position = 0; position < count; position++) {
      const options = details.at(position);
      if (options.debounceMs === undefined || this.#replacedBy(options) === undefined) return false;
    }
    return true;
  }

  /** Makes a new message the newest of its burst, and returns when it is due. */
  add(offset: number, term: number, options: MessageDetails): number {
    const { unique, debounceMs = 0, debounceMaxMs = Infinity } = options;
    const nowMs = this.#nowMs;
    const earlier = this.#replacedBy(options);
    if (earlier !== undefined) this.#replacements.set(earlier.offset, offset);
    const burstAtMs = earlier?.burstAtMs ?? nowMs;
    this.#tables.uniques.assign(unique!, { offset, term, endsAtDelivery: true, burstAtMs }, nowMs);
    return Math.min(nowMs + debounceMs, burstAtMs + debounceMaxMs);
  }

  /**
   * Ends the replaced messages. This waits until the batch's publish is recorded, because some may
   * belong to the batch.
   */
  endReplaced(): void {
    const { outcomes, identity: { queueName, number } } = this.#tables;
    for (const [offset, by] of this.#replacements) {
      const id = `${queueName}/${number}/${by}`;
      const result = outcomes.jobs && new TextEncoder().encode(id);
      outcomes.end(offset, "replaced", undefined, undefined, id, result);
    }
  }

  /** The message that a new one replaces, if any. */
  #replacedBy({ unique, debounceMaxMs = Infinity }: MessageDetails): DedupKeyOwner | undefined {
    const { uniques, messages, outcomes } = this.#tables;
    const nowMs = this.#nowMs;
    const earlier = uniques.undelivered(unique!, nowMs);
    if (earlier === undefined || outcomes.isParked(earlier.offset)) return undefined;
    const isDue = (messages.table.dueMsOf(earlier.offset) ?? nowMs) <= nowMs;
    const isBurstOver = nowMs >= (earlier.burstAtMs ?? nowMs) + debounceMaxMs;
    return isDue && isBurstOver ? undefined : earlier;
  }
}
