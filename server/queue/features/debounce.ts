/**
 * Debouncing: a new message replaces the waiting, never delivered message with its deduplication
 * key, and is delayed. The messages that replace each other are a **burst**.
 *
 * The burst's start time is in the key's entry in `dedup_key_table.ts`.
 *
 * A message that is already due is replaced too, so that a backlog has one job per key. That ends
 * at the burst's maximum wait: a replacement joins the back of the queue, so a key that is
 * published often would otherwise never reach the front.
 *
 * A message that was published with a delay has no place in its key's order. Its replacement only
 * moves the due time, and has no such place either.
 *
 * @module
 */

import type { MessageDetails, PublishDetails } from "../../../format/commands.ts";
import { hasFeature } from "../../../format/feature_level.ts";
import type { PartitionIdentity } from "../../../format/queue_info.ts";
import type { DedupKeyOwner } from "../messages/dedup_key_table.ts";
import { NO_KEY } from "../structures/key_hash.ts";
import { DEBOUNCE_ORDER, ordersBursts } from "./debounce_order.ts";
import { DEDUPLICATION } from "./deduplication.ts";
import type { FeatureHost } from "./feature.ts";
import { LargeMap, LargeSet } from "../structures/large_collections.ts";

/** The current form of a replacement's stored id: a restore may have renamed its queue. */
export function replacementId({ queueName, number }: PartitionIdentity, stored: string): string {
  return `${queueName}/${number}${stored.slice(stored.lastIndexOf("/"))}`;
}

/** Debounces the messages of one published batch. */
export class Debouncer {
  readonly #host: FeatureHost;
  readonly #nowMs: number;
  /** By the offset of a replaced message: the offset of its replacement. */
  readonly replacements = new LargeMap<number, number>();
  /** The replacements that only move the due time of a keyed message. */
  readonly rescheduled = new LargeSet<number>();

  constructor(host: FeatureHost, nowMs: number) {
    this.#host = host;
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
    if (earlier !== undefined) this.replacements.set(earlier.offset, offset);
    if (earlier !== undefined && this.#isOutsideBurst(earlier.offset)) this.rescheduled.add(offset);
    const burstAtMs = earlier?.burstAtMs ?? nowMs;
    const dedup = this.#host.features.ensure(DEDUPLICATION);
    dedup.assign(unique!, { offset, term, endsAtDelivery: true, burstAtMs }, nowMs);
    return Math.min(nowMs + debounceMs, burstAtMs + debounceMaxMs);
  }

  /** The message that a new one replaces, if any. */
  #replacedBy({ unique, debounceMaxMs = Infinity }: MessageDetails): DedupKeyOwner | undefined {
    const { features, messages, identity, shard } = this.#host;
    const nowMs = this.#nowMs;
    const earlier = features.get(DEDUPLICATION)?.undelivered(unique!, nowMs);
    if (earlier === undefined || this.#host.isParked(earlier.offset)) return undefined;
    const dueMs = messages.table.dueMsOf(earlier.offset) ?? nowMs;
    const isScheduled = dueMs > nowMs + identity.settings.delayMs &&
      hasFeature(shard.level, "debounceKeys");
    if (this.#isOutsideBurst(earlier.offset) && !isScheduled) return undefined;
    const isBurstOver = nowMs >= (earlier.burstAtMs ?? nowMs) + debounceMaxMs;
    return dueMs <= nowMs && isBurstOver ? undefined : earlier;
  }

  /** Whether a message is subject to key order, and is not the open burst of its key. */
  #isOutsideBurst(offset: number): boolean {
    const { features, messages } = this.#host;
    return ordersBursts(this.#host) && messages.table.hashOf(offset) !== NO_KEY &&
      !features.get(DEBOUNCE_ORDER)?.offsets.has(offset);
  }
}
