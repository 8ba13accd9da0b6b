/**
 * Finds out what is left in the source. A count of 0 alone proves nothing: RabbitMQ also reports it
 * for a quorum queue that is down or slow, and it omits the messages that such a queue holds back.
 *
 * @module
 */

import { ReplyCode } from "../../server/ports/amqp/codec/mod.ts";
import type { Clock } from "../../lib/runtime/runtime.ts";
import { forEachConcurrently } from "../../lib/runtime/waiting.ts";
import { sleep } from "../terminal/waiting.ts";
import type { Broker } from "./broker.ts";
import { inspectExisting, type MovedQueue, type QueueState } from "./dialect.ts";
import { attemptOf, isLastDelivery, republish } from "./last_delivery.ts";
import { BrokerError, type Link } from "./link.ts";
import { CONCURRENCY } from "./migration.ts";
import type { QueueListing } from "./queue_listing.ts";

/** It is not exported, so no other module can declare a queue empty. */
const PROOF: unique symbol = Symbol("proof");

export type Remainder =
  | { readonly kind: "empty"; readonly [PROOF]: true }
  /** `isHeldBack` is set if the messages are neither ready nor unacked. */
  | { readonly kind: "left"; readonly messages: number; readonly isHeldBack: boolean }
  | { readonly kind: "inUse"; readonly consumers: number }
  | { readonly kind: "unknown"; readonly reason: string; readonly isTransient: boolean };

export interface CensusOptions {
  readonly source: Broker;
  readonly clock: Clock;
  /** Absent if the source has no management API. */
  readonly listing?: QueueListing | undefined;
  /** How long to retry a queue that does not respond, unless the signal is aborted. */
  readonly timeoutMs: number;
  readonly signal: AbortSignal;
}

/** After this time, RabbitMQ stops waiting for a quorum queue, and reports 0 for both counts. */
const STAT_TIMEOUT_MS = 250;

/** The leader of a quorum queue updates its total every five seconds. */
const TOTAL_LAG_MS = 7_000;

const RETRY_MS = 1_000;

export async function takeCensus(
  queues: readonly MovedQueue[],
  options: CensusOptions,
): Promise<Map<MovedQueue, Remainder>> {
  const { clock, timeoutMs, signal, listing } = options;
  const remainders = new Map<MovedQueue, Remainder>();
  const respondsSinceMs = new Map<MovedQueue, number>();
  const endMs = clock.monotonic() + (listing ? TOTAL_LAG_MS + RETRY_MS : 0);
  for (let open = queues;;) {
    const roundMs = clock.monotonic();
    await forEachConcurrently(CONCURRENCY, open, async (queue) => {
      const sinceMs = respondsSinceMs.get(queue) ?? Infinity;
      try {
        remainders.set(queue, await examine(queue, options, roundMs, roundMs - sinceMs));
        respondsSinceMs.set(queue, Math.min(sinceMs, clock.monotonic()));
      } catch (error) {
        if (!(error instanceof BrokerError)) throw error;
        remainders.set(queue, unknownRemainder(error.message, error.isTransient));
        respondsSinceMs.delete(queue);
      }
    });
    const hasSeenAll = open.length === queues.length;
    open = open.filter((queue) => {
      const remainder = remainders.get(queue)!;
      return remainder.kind === "unknown" && remainder.isTransient;
    });
    const isLate = roundMs > endMs + (signal.aborted ? 0 : timeoutMs);
    if (hasSeenAll && (open.length === 0 || isLate)) return remainders;
    // An earlier proof is stale by now, so the last round examines every queue.
    if (open.length === 0 || isLate) open = queues;
    else await sleep(RETRY_MS, undefined, clock);
  }
}

export function unknownRemainder(cause: string, isTransient: boolean): Remainder {
  return { kind: "unknown", reason: `it is unknown whether it is empty: ${cause}`, isTransient };
}

/**
 * @param respondingMs For how long the queue had responded in every round when this one began.
 * @throws {BrokerError} If the queue does not respond.
 */
async function examine(
  queue: MovedQueue,
  options: CensusOptions,
  roundMs: number,
  respondingMs: number,
): Promise<Remainder> {
  const { source, listing } = options;
  // In this order, messages that are requeued meanwhile are not missed.
  const entry = await listing?.of(queue, roundMs);
  // FlowMQ and a classic queue report real counts, or an error.
  const isExact = source.dialect.product === "FlowMQ" || entry?.type === "classic";
  const { ready, pending, consumers } = await source.withLink(
    queue.vhost,
    (link) => isExact ? inspectExisting(source.dialect, link, queue) : probe(link, queue, options),
  );
  if (consumers > 0) return { kind: "inUse", consumers };
  const total = listing === undefined ? 0 : entry?.messages;
  if (typeof total !== "number") throw new BrokerError("the management API has no count for it");
  const unacked = isExact ? Number(entry?.messages_unacknowledged ?? 0) : 0;
  if (ready + pending > 0) {
    return { kind: "left", messages: ready + pending + unacked, isHeldBack: false };
  }
  if (!isExact && listing !== undefined && respondingMs < TOTAL_LAG_MS) {
    return unknownRemainder("it has not responded for long enough to have a current total", true);
  }
  if (total > 0) return { kind: "left", messages: total, isHeldBack: !isExact };
  return listing === undefined && queue.mayHoldBack
    ? unknownRemainder(
      "it can hold messages back: pass the management API's URL as --definitions",
      false,
    )
    : { kind: "empty", [PROOF]: true };
}

/** Returns counts that come from the queue itself, even if it is a quorum queue. */
async function probe(
  link: Link,
  queue: MovedQueue,
  { source, clock }: CensusOptions,
): Promise<QueueState> {
  const inspect = async (): Promise<QueueState> => {
    const startMs = clock.monotonic();
    const state = await inspectExisting(source.dialect, link, queue);
    const isPrompt = clock.monotonic() - startMs < STAT_TIMEOUT_MS;
    if (isPrompt || state.ready + state.consumers > 0) return state;
    throw new BrokerError(`it took more than ${STAT_TIMEOUT_MS} ms to respond`);
  };
  const state = await inspect();
  if (state.ready + state.consumers > 0) return state;
  // Only a leader with a majority responds to this. That includes the rejection by a queue with a
  // single active consumer.
  const message = await link.take(queue.name).catch((error) => {
    if (error.code !== ReplyCode.RESOURCE_LOCKED) throw error;
    return link.reopen();
  });
  if (!message) return await inspect();
  const isLast = isLastDelivery(attemptOf(message), state);
  if (isLast && await republish(source, queue, [message])) {
    link.send({ kind: "basic.ack", deliveryTag: message.method.deliveryTag, multiple: false });
  }
  await link.reopen();
  return { ...state, ready: 1 };
}
