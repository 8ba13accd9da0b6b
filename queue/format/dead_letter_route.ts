/**
 * Where the dead letters of a queue go, if not to a dead-letter queue: to a topic, to an ordinary
 * queue, or nowhere.
 *
 * @module
 */

import { deadLetterQueueOf, queueNameProblem } from "./queue_name.ts";
import type { Setting } from "./setting_kinds.ts";
import type { QueueSettings } from "./settings.ts";
import { routingKeyProblem, topicNameOf, topicNameProblem, topicTarget } from "./topic.ts";
import type { DeadLetterRoute } from "./transfer.ts";

/**
 * Stands for the message's own routing key, in `deadLetterRoutingKey` and at the end of
 * `deadLetterForward`. The empty string cannot, because it is a valid routing key.
 */
export const OWN_ROUTING_KEY = "{routingKey}";

export function deadLetterTopicSetting(): Setting<string> {
  return textSetting("", (value) => value === "" ? undefined : topicNameProblem(value));
}

export function deadLetterRoutingKeySetting(): Setting<string> {
  return textSetting(OWN_ROUTING_KEY, routingKeyProblem);
}

export function deadLetterForwardSetting(): Setting<string> {
  return textSetting("", (value) => {
    if (topicNameOf(value) !== undefined) return "It names a topic. Use deadLetterTopic instead";
    return value === "" ? undefined : queueNameProblem(value);
  });
}

function textSetting(
  defaultValue: string,
  problemOf: (value: string) => string | undefined,
): Setting<string> {
  return {
    default: defaultValue,
    problem(value, name) {
      const problem = typeof value === "string" ? problemOf(value) : "It must be a string";
      return problem && `Setting ${name} is invalid: ${problem}`;
    },
  };
}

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

/** The name under which a queue's dead letters enter the outbox. */
export function deadLetterTargetOf(queue: string, settings: QueueSettings): string {
  return routeTargetOf(settings) ?? deadLetterQueueOf(queue, settings);
}

/** The route that a dead letter carries through the outbox; `undefined` for a dead-letter queue. */
export function routeOf(settings: QueueSettings): DeadLetterRoute | undefined {
  if (routeTargetOf(settings) === undefined) return undefined;
  const { deadLetterRoutingKey: routingKey, deadLetterForward } = settings;
  return {
    ...(routingKey === OWN_ROUTING_KEY ? {} : { routingKey }),
    ...(forwardPrefixOf(deadLetterForward) === undefined ? {} : { byKey: true }),
  };
}

/** The text before `{routingKey}` in `deadLetterForward`; `undefined` if it names one queue. */
export function forwardPrefixOf(forward: string): string | undefined {
  return forward.endsWith(OWN_ROUTING_KEY) ? forward.slice(0, -OWN_ROUTING_KEY.length) : undefined;
}
