/**
 * Dead letters for a topic or an ordinary queue: their headers, and the decisions that depend on
 * headers, which the state machine does not have.
 *
 * @module
 */

import { forwardPrefixOf, isLocalForward } from "../../../format/rules/dead_letter_route.ts";
import { DEATH_HISTORY_HEADER, type DeathEntry, deathHistoryOf } from "../../../format/transfer.ts";
import { formatDeathHistory, isInCycle, withDeath } from "../../queue/routing/death_history.ts";
import {
  FILTER_BOUNDS,
  ROUTING_KEY_HEADER,
  TOPIC_HEADER,
  topicNameOf,
} from "../../../format/topic.ts";
import { isReplyQueue, queueNameProblem, type Transfer } from "../../queue/mod.ts";
import type { MessageHeaders } from "../../../lib/wire/mod.ts";

type Death = NonNullable<Transfer["death"]>;

/** Why a dead letter cannot take its route. */
export type RouteProblem =
  | "target not found"
  | "no matching subscription"
  | "dead-letter cycle"
  | "routing key contains a slash";

/** What happens to a dead letter instead of a transfer to its current target. */
export interface Diversion {
  /** Absent if the dead letter is dropped. */
  readonly queue?: string;
  readonly problem?: RouteProblem;
}

/** Whether a transfer needs {@linkcode diversionOf}. A reply to a requester never does. */
export function mayBeDiverted({ death, target }: Transfer): boolean {
  return death !== undefined && (death.route !== undefined || death.reason === "overflow") &&
    !isReplyQueue(target.queue);
}

/**
 * Finds the problem of a dead letter's route, or the queue that its routing key names. Apart
 * from `hasTarget`, the result depends only on the log, so every leader reaches the same one.
 */
export function diversionOf(
  { target, death }: Transfer,
  headers: MessageHeaders,
  hasTarget: boolean,
): Diversion | undefined {
  const routingKey = routingKeyOf(death!, headers);
  if (death!.route?.byKey) {
    if (isLocalForward(target.queue) && routingKey.includes("/")) {
      return { problem: "routing key contains a slash" };
    }
    const queue = forwardPrefixOf(target.queue) + routingKey;
    const isOrdinary = queueNameProblem(queue) === undefined && !isReplyQueue(queue) &&
      topicNameOf(queue) === undefined;
    return isOrdinary ? { queue } : { problem: "target not found" };
  }
  if (!hasTarget) return { problem: "target not found" };
  const topic = death!.route && topicNameOf(target.queue);
  const to = topic === undefined ? { queue: target.queue } : { topic, routingKey };
  return isInCycle(deathHistoryOf(headers), entryOf(death!, headers), to)
    ? { problem: "dead-letter cycle" }
    : undefined;
}

/**
 * Adds the history to the headers of a dead letter, and its new topic and routing key. A message
 * that only passes through dead-letter queues gets no history.
 *
 * @param annotated The headers of the dead letter.
 * @param before The headers of the message that was dead-lettered.
 */
export function withRouteHeaders(
  annotated: MessageHeaders,
  transfer: Transfer,
  before: MessageHeaders,
  ttlMs: number | undefined,
): MessageHeaders {
  const { target: { queue }, death } = transfer;
  const history = deathHistoryOf(before);
  if (isReplyQueue(queue) || history.length === 0 && !mayBeDiverted(transfer)) return annotated;
  const entry = { ...entryOf(death!, before), ...(ttlMs === undefined ? {} : { ttlMs }) };
  const headers: Record<string, string> = {
    ...annotated,
    [DEATH_HISTORY_HEADER]: formatDeathHistory(withDeath(history, entry)),
  };
  if (death!.route === undefined) return headers;
  const topic = topicNameOf(queue);
  const { [TOPIC_HEADER]: _, ...others } = headers;
  return {
    ...others,
    ...(topic === undefined ? {} : { [TOPIC_HEADER]: topic }),
    [ROUTING_KEY_HEADER]: routingKeyOf(death!, before),
  };
}

/** A message that was published directly to its queue has the queue's name as its routing key. */
function routingKeyOf({ route, queue }: Death, headers: MessageHeaders): string {
  return route?.routingKey ?? headers[ROUTING_KEY_HEADER] ??
    (headers[TOPIC_HEADER] === undefined ? queue : "");
}

function entryOf(
  { queue, reason, atMs }: Death,
  headers: MessageHeaders,
): Omit<DeathEntry, "count"> {
  // A publisher can set these headers directly, to any length.
  const topic = headers[TOPIC_HEADER]?.slice(0, FILTER_BOUNDS.routingKeyBytesMax);
  const routingKey = headers[ROUTING_KEY_HEADER]?.slice(0, FILTER_BOUNDS.routingKeyBytesMax);
  return {
    queue,
    reason,
    atMs: Math.floor(atMs),
    ...(topic === undefined ? {} : { topic }),
    ...(routingKey === undefined ? {} : { routingKey }),
  };
}
