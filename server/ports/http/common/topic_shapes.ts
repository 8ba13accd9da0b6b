/**
 * The JSON resources for topics, which `flowmq topic` also prints.
 *
 * @module
 */

import {
  subscription as wireSubscription,
  topicInfo,
  topicOptions,
} from "../../../../lib/wire/messages/topic_messages.ts";
import { annotate, fieldsOf, named, readerOf, text, type TypeOf, uint } from "./json_schema.ts";

const OPTION_NOTES = {
  fallback: "The queue or topic:NAME for messages that match no subscription.",
  autoDelete: "Whether the topic is deleted when its last subscription is removed.",
  maxPendingBytes: "Publishers wait while pending copies keep this many bytes on disk. " +
    "By default, the limit follows the free disk space.",
  evictStalled: "Whether a stalled queue is unsubscribed, so that publishers continue.",
} as const;

export const options = fieldsOf(topicOptions, {
  ...OPTION_NOTES,
  fallback: `${OPTION_NOTES.fallback} An empty string removes it.`,
  tags: "Replaces all tags.",
});

export type Topic = TypeOf<typeof topic>;
export const topic = named(
  "Topic",
  fieldsOf(topicInfo, {
    ...OPTION_NOTES,
    amqpDeclaration: "For an AMQP exchange: its type, flags and arguments.",
    evictions: "Subscriptions that evictStalled has removed. Absent if there are none.",
    unmatched: "Messages that were dropped because they reached no queue.",
    blocked: "Up to 10 queues that reject copies, and why. Only GET of one topic reports them.",
    backpressure: "Why publishers wait, if they do. Only GET of one topic reports it.",
    pendingCopies: "Copies that have yet to arrive, for example because their queues are full.",
  }),
);

export type Subscription = TypeOf<typeof subscription>;
export const subscription = named(
  "Subscription",
  fieldsOf(wireSubscription, {
    target: "A queue name, or topic:NAME.",
    routingKey: "Only messages with exactly this routing key.",
    pattern: "Words separated by dots. * matches one word, and # matches zero or more.",
    headers: "Exact header values. null requires only that the header is present.",
    match: "Whether all of the headers must match (the default), or at least one.",
    name: "Distinguishes subscriptions that are otherwise equal.",
  }),
  "Copies the matching messages of a topic to a target. All fields together identify it.",
);

export type SubscriptionPage = TypeOf<typeof subscriptionPage>;
export const subscriptionPage = readerOf({
  subscriptions: [subscription],
  "cursor?": annotate(text, "Pass it to get the next page. Absent on the last page."),
});

export type Route = TypeOf<typeof route>;
export const route = readerOf({
  queues: [text],
  unlisted: annotate(uint, "The number of further queues, such as those the user may not see."),
});
