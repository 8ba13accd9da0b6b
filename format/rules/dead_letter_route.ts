/**
 * Where the dead letters of a queue go, if not to a dead-letter queue: to a topic, to an ordinary
 * queue, or nowhere.
 *
 * @module
 */

import { hasFeature } from "../feature_level.ts";
import { deadLetterQueueOf } from "../queue_name.ts";
import { LOCAL_ROUTING_KEY, OWN_ROUTING_KEY } from "../setting_kinds.ts";
import type { QueueSettings } from "../settings.ts";
import { topicTarget } from "../topic.ts";
import type { DeadLetterRoute } from "../transfer.ts";

/** The settings that each choose a destination for dead letters. */
const DESTINATIONS = [
  "deadLetterQueue",
  "deadLetterTopic",
  "deadLetterForward",
  "discardDeadLetters",
] as const;

/** Returns an error message if the settings choose more than one destination. */
export function destinationProblem(settings: QueueSettings): string | undefined {
  const [first, second] = DESTINATIONS.filter((name) => settings[name]);
  if (second === undefined) return undefined;
  return `Cannot combine ${first} and ${second}: dead letters have one destination. Unset one of them`;
}

/** Whether an edit changes the destination of dead letters. */
export function changesDestination(before: QueueSettings, now: QueueSettings): boolean {
  return DESTINATIONS.some((name) => before[name] !== now[name]);
}

/** The topic (as `topic:NAME`) or ordinary queue that dead letters are routed to, if any. */
export function routeTargetOf(
  { deadLetterTopic = "", deadLetterForward = "" }: Partial<QueueSettings>,
): string | undefined {
  if (deadLetterTopic !== "") return topicTarget(deadLetterTopic);
  return deadLetterForward === "" ? undefined : deadLetterForward;
}

/**
 * Whether the dead letters that cannot take a queue's route go to `NAME.dead`. A queue that an AMQP
 * client has declared drops them, as in RabbitMQ.
 */
export function keepsUnroutable({ amqpDeclaration }: QueueSettings): boolean {
  return Object.keys(amqpDeclaration).length === 0;
}

/** The name under which a queue's dead letters enter the outbox. */
export function deadLetterTargetOf(queue: string, settings: QueueSettings): string {
  return routeTargetOf(settings) ?? deadLetterQueueOf(queue, settings);
}

/** The route that a dead letter carries through the outbox; `undefined` for a dead-letter queue. */
export function routeOf(settings: QueueSettings, level: number): DeadLetterRoute | undefined {
  if (routeTargetOf(settings) === undefined) return undefined;
  const { deadLetterRoutingKey: routingKey, deadLetterForward } = settings;
  // Below `localForwards`, the local placeholder is part of a name.
  const byKey = isLocalForward(deadLetterForward)
    ? hasFeature(level, "localForwards")
    : forwardPrefixOf(deadLetterForward) !== undefined;
  return {
    ...(routingKey === OWN_ROUTING_KEY ? {} : { routingKey }),
    ...(byKey && { byKey }),
  };
}

/** The text before the placeholder in `deadLetterForward`; `undefined` if it names one queue. */
export function forwardPrefixOf(forward: string): string | undefined {
  const placeholder = isLocalForward(forward) ? LOCAL_ROUTING_KEY : OWN_ROUTING_KEY;
  return forward.endsWith(placeholder) ? forward.slice(0, -placeholder.length) : undefined;
}

/** Whether `deadLetterForward` rejects keys with a slash, which could name another virtual host. */
export function isLocalForward(forward: string): boolean {
  return forward.endsWith(LOCAL_ROUTING_KEY);
}

/**
 * What happens to dead letters, as in "dead letters are …"; `undefined` for a dead-letter queue.
 */
export function describeRoute(settings: Partial<QueueSettings>): string | undefined {
  const { deadLetterTopic, deadLetterForward, discardDeadLetters } = settings;
  if (deadLetterTopic) return `published to topic ${JSON.stringify(deadLetterTopic)}`;
  if (deadLetterForward) return `forwarded to queue ${JSON.stringify(deadLetterForward)}`;
  return discardDeadLetters ? "discarded" : undefined;
}
