/**
 * Checks a queue in both brokers, before any message moves.
 *
 * @module
 */

import { formatMany, formatMs } from "../terminal/format.ts";
import { capacityOf, describeLimit } from "./capacity.ts";
import type { QueueState } from "./dialect.ts";
import { BrokerError } from "./link.ts";
import type { Brokers } from "./queue_move.ts";
import type { SelectedQueue } from "./selection.ts";

export interface CheckedQueue {
  readonly queue: SelectedQueue;
  /** The messages in the source. */
  readonly messages: number;
  /** Whether the migration includes it. */
  readonly moves: boolean;
  /** Why it cannot move. */
  readonly problem?: string | undefined;
  /** Why the target could drop messages that the source would keep. */
  readonly risk?: string | undefined;
  readonly note?: string | undefined;
}

/** A limit that a few interruptions reach is worth a note. */
const FEW_DELIVERIES = 10;

/** @throws {BrokerError} If a broker is unreachable. */
export async function checkQueue(queue: SelectedQueue, brokers: Brokers): Promise<CheckedQueue> {
  let messages = 0;
  try {
    const { source } = brokers;
    const state = await source.withLink(queue.vhost, (link) => source.dialect.inspect(link, queue));
    messages = state === undefined ? 0 : state.ready + state.pending;
    return { queue, messages, moves: false, ...await verdictOf(queue, state, brokers) };
  } catch (error) {
    if (!(error instanceof BrokerError) || error.isTransient) throw error;
    return { queue, messages, moves: false, problem: error.message };
  }
}

async function verdictOf(
  queue: SelectedQueue,
  from: QueueState | undefined,
  { source, target }: Brokers,
): Promise<Partial<CheckedQueue>> {
  const [sourceName, targetName] = [source.dialect.product, target.dialect.product];
  if (from === undefined) {
    const absence = `it does not exist in ${sourceName}`;
    return queue.isUnlisted
      ? { problem: absence }
      : { note: `${absence}: it expired or was deleted` };
  }
  const isEmpty = from.ready + from.pending === 0;
  if (queue.omission !== undefined) {
    const absence = `it is not imported, because ${queue.omission}`;
    // The messages of a temporary queue belong to its consumers. A stream's count lags.
    return queue.isTemporary && (isEmpty || from.consumers > 0)
      ? { note: absence }
      : { problem: `${absence}. To leave its messages, add --skip` };
  }
  if (queue.isDelayQueue) {
    return from.isKnown && !from.keepsExpired
      ? { problem: "it is not a delay queue, because it has no dead-letter exchange" }
      : { moves: true };
  }
  const to = await target.withLink(queue.vhost, (link) => target.dialect.inspect(link, queue));
  if (to === undefined) {
    const absence = `it does not exist in ${targetName}`;
    const fix = targetName === "FlowMQ" ? "run flowmq definitions apply" : "declare it there";
    return isEmpty
      ? { moves: true, note: absence }
      : { problem: `${absence}: ${fix}, or add --skip` };
  }
  const problem =
    await source.withLink(queue.vhost, (link) => source.dialect.denial(link, queue, "consume")) ??
      await target.withLink(queue.vhost, (link) => target.dialect.denial(link, queue, "publish"));
  if (problem !== undefined) return { problem };
  return { moves: true, risk: riskOf(from, to, targetName), note: noteOf(from, to, targetName) };
}

/** A moved message starts its TTL again, so only a shorter one can end its life sooner. */
function riskOf(from: QueueState, to: QueueState, target: string): string | undefined {
  if (!to.isKnown) return `its limits in ${target} are unknown: pass current --definitions`;
  if (to.ttlMs > 0 && to.ttlMs < (from.ttlMs || Infinity)) {
    const comparison = from.isKnown ? "sooner than now: raise its TTL" : "and its current TTL is " +
      "unknown: pass --definitions";
    return `its messages expire after ${formatMs(to.ttlMs)} in ${target}, ${comparison}`;
  }
  return to.expiresMs > 0 && to.consumers === 0
    ? `${target} deletes it after ${formatMs(to.expiresMs)} without consumers: start them first`
    : undefined;
}

function noteOf(from: QueueState, to: QueueState, target: string): string | undefined {
  if (from.partitions > 1 || to.partitions > 1) {
    return "it has several partitions, so its messages do not keep their order";
  }
  if (from.expiresMs > 0) {
    return `the source deletes it after ${formatMs(from.expiresMs)} without use: run this with ` +
      "--follow before its consumers stop";
  }
  if (from.consumers > 0) return "it moves once its consumers have stopped";
  if (from.ready === 0) return undefined;
  if (from.deliveriesMax > 0 && from.deliveriesMax <= FEW_DELIVERIES) {
    return `its delivery limit allows ${
      formatMany(from.deliveriesMax, "attempt")
    }, and a kill or a ` +
      "broken connection uses one. After the last, each can cost one message";
  }
  if (to.consumers > 0) return undefined;
  if (capacityOf(to, 1) < from.ready) {
    const limits = to.limits.map(describeLimit).join(" and ");
    return `its messages exceed its limit of ${limits} in ${target}, so the rest waits for consumers`;
  }
  if (!from.keepsExpired) return undefined;
  const ttl = from.ttlMs > 0 ? "the TTL of its messages" : "any expiration that its messages have";
  return `${ttl} starts again. To let them expire on time, add --delay-queue`;
}
