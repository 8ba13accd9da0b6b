/**
 * Suggests the intended queue when a queue is not found.
 *
 * @module
 */

import { type Client, parseMessageId, type QueueInfo, QueueNotFoundError } from "../../mod.ts";
import { deadLetterQueueOf } from "../../format/queue_name.ts";
import { closestWord } from "../../lib/text/edit_distance.ts";
import { describeError } from "../terminal/describe_error.ts";
import { CommandError } from "../terminal/failures.ts";
import { describeRoute } from "../../format/rules/dead_letter_route.ts";
import { intendedTopic, topicHint } from "./topic_lookup.ts";

/** Timeout for looking up a hint, which is not worth a longer wait. */
const hintTimeoutMs = 1_000;

/** Adds a suggestion to a queue-not-found error. Returns other errors unchanged. */
export async function withQueueSuggestion(error: unknown, client: Client): Promise<unknown> {
  if (!(error instanceof QueueNotFoundError)) return error;
  // The user may lack the permission to list queues.
  const [queues, topic] = await Promise.all([
    client.queues({ timeoutMs: hintTimeoutMs }).catch(() => []),
    intendedTopic(client, error.queue),
  ]);
  const hint = topic === undefined ? missingQueueHint(error.queue, queues) : topicHint(topic.name);
  if (hint === undefined) return error;
  const { exitCode } = describeError(error);
  const line = `queue ${JSON.stringify(error.queue)} not found: ${hint}`;
  return new CommandError(line, exitCode, { cause: error });
}

function missingQueueHint(missing: string, queues: readonly QueueInfo[]): string | undefined {
  const names = queues.map(({ name }) => name);
  const message = parseMessageId(missing);
  if (message !== undefined && names.includes(message.queue)) {
    return `this is the ID of a message in queue ${JSON.stringify(message.queue)}; use it with ` +
      "flowmq msg get or flowmq explain";
  }
  const origin = queues.find(({ name, settings }) => deadLetterQueueOf(name, settings) === missing);
  if (origin !== undefined) {
    const route = describeRoute(origin.settings);
    if (route !== undefined) {
      return `the dead letters of queue ${JSON.stringify(origin.name)} are ${route}`;
    }
    return `no message of queue ${JSON.stringify(origin.name)} has been dead-lettered yet`;
  }
  const suggestion = closestWord(missing, names);
  return suggestion &&
    `did you mean ${JSON.stringify(suggestion)}? (flowmq queue ls lists them all)`;
}
