/**
 * Random steps for topics: subscriptions change, and their queues grow and are deleted, while
 * copies wait for the outbox.
 *
 * @module
 */

import * as fc from "fast-check";
import type { Command, MessageDetails } from "../../../format/commands.ts";
import { FEATURE_LEVEL } from "../../../format/feature_level.ts";
import { queueSettings } from "../../../format/settings.ts";
import { ROUTING_KEY_HEADER, type Subscription, topicTarget } from "../../../format/topic.ts";
import type { Model } from "./model.ts";
import { publishDetails } from "./publish_details.ts";
import type { Step } from "./step_commands.ts";

/** A step that picks from the topics, subscriptions and transfers that exist when it runs. */
export type TopicStep =
  & { kind: "topic"; pick: number; passMs: number }
  & (
    | { what: "unsubscribe" | "transferDone" }
    | {
      what: "publish" | "transfer" | "return";
      messages: { routingKey: string; details: MessageDetails }[];
    }
  );

const TOPICS = ["s", "t", "u"];
const QUEUES = ["b", "c", "d"];

const topic = fc.constantFrom(...TOPICS);
const queue = fc.constantFrom(...QUEUES);
const target = fc.oneof(queue, queue, topic.map(topicTarget));
const pick = fc.nat(20);
const passMs = fc.constantFrom(0, 0, 5);

const subscription: fc.Arbitrary<Subscription> = fc.tuple(
  topic,
  target,
  fc.constantFrom<Partial<Subscription>>(
    {},
    {},
    { name: "other" },
    { routingKey: "x" },
    { pattern: "x.*" },
    { pattern: "#.y" },
    { headers: { kind: "urgent" } },
    { headers: { kind: null, other: "1" }, match: "any" },
  ),
).map(([topic, target, filter]) => ({ topic, target, ...filter }));

const message = fc.record({
  routingKey: fc.constantFrom("", "x", "x.y", "y"),
  details: fc.oneof(
    fc.record({ key: fc.constantFrom("a", "b", "c") }),
    fc.record({ priority: fc.constant(1), delayMs: fc.constant(30) }, { requiredKeys: [] }),
    fc.record({ unique: fc.constantFrom("u", "v"), uniqueForMs: fc.constant(200) }),
  ),
});

function createQueue(name: string, partitions: number): Command {
  const settings = queueSettings({ partitions });
  return { kind: "createQueue", name, settings, shardCount: 2, acceptExisting: true };
}

function stepOf(command: Command): Step {
  return { kind: "command", command, passMs: 0 };
}

const createTopic: fc.Arbitrary<Command> = fc.record({
  kind: fc.constant("createTopic" as const),
  topic,
  options: fc.record(
    { fallback: fc.oneof(target, fc.constant("")), autoDelete: fc.boolean() },
    { requiredKeys: [] },
  ),
  ifExists: fc.constantFrom("accept" as const, "update" as const, "reject" as const),
});

const subscribe = subscription.map((one): Command => ({ kind: "subscribe", subscription: one }));

/**
 * Creates the queues first, so that the topics get partition ids that the main setup leaves free.
 */
export const topicSetUp: fc.Arbitrary<Step[]> = fc.array(subscribe, { minLength: 6 }).map((
  subscribes,
) => [
  stepOf({ kind: "raiseLevel", level: FEATURE_LEVEL }),
  ...QUEUES.map((name, at) => stepOf(createQueue(name, 1 + at % 2))),
  ...Array.from({ length: 6 }, (): Step => ({ kind: "reconciler", pickItem: 0 })),
  ...TOPICS.map((topic) => stepOf({ kind: "createTopic", topic, options: {}, ifExists: "reject" })),
  ...subscribes.map(stepOf),
  stepOf({ kind: "openSession", timeoutMs: 60_000, clientName: "publisher" }),
]);

const catalogCommand: fc.Arbitrary<Command> = fc.oneof(
  subscribe,
  subscribe,
  createTopic,
  queue.map((name) => createQueue(name, 1)),
  queue.map((name): Command => ({ kind: "deleteQueue", name })),
  fc.record({
    kind: fc.constant("deleteTopic" as const),
    topic,
    ifUnused: fc.boolean(),
    force: fc.boolean(),
  }),
  fc.tuple(queue, fc.constantFrom(2, 3)).map(([name, partitions]): Command => (
    { kind: "editQueue", name, settings: { partitions }, shardCount: 2 }
  )),
);

const kind = fc.constant("topic" as const);

export const topicStep: fc.Arbitrary<Step> = fc.oneof(
  { weight: 6, arbitrary: catalogCommand.map(stepOf) },
  {
    weight: 8,
    arbitrary: fc.record({
      kind,
      what: fc.constantFrom("publish" as const, "transfer" as const, "return" as const),
      messages: fc.array(message, { minLength: 1, maxLength: 4 }),
      pick,
      passMs,
    }),
  },
  {
    weight: 10,
    arbitrary: fc.record({ kind, what: fc.constant("transferDone" as const), pick, passMs }),
  },
  {
    weight: 2,
    arbitrary: fc.record({ kind, what: fc.constant("unsubscribe" as const), pick, passMs }),
  },
  {
    weight: 1,
    arbitrary: fc.record({
      kind: fc.constant("rerouteTransfers" as const),
      which: fc.nat(2),
      takenId: fc.constant(0),
      passMs,
    }),
  },
  { weight: 4, arbitrary: fc.record({ kind: fc.constant("reconciler" as const), pickItem: pick }) },
  { weight: 2, arbitrary: fc.constant({ kind: "failover" as const }) },
  { weight: 1, arbitrary: fc.constant({ kind: "capture" as const }) },
);

/** Builds the command of a step; `undefined` if it has nothing to act on. */
export function topicCommand(step: TopicStep, model: Model): Command | undefined {
  const picked = <T>(list: readonly T[]): T | undefined => list[step.pick % list.length];
  if (!("messages" in step)) {
    const subscription = picked(model.topics.subscriptions);
    if (step.what === "unsubscribe") return subscription && { kind: "unsubscribe", subscription };
    const transfer = picked(model.outbox.transfers);
    return transfer && { kind: "transferDone", ids: [transfer.id] };
  }
  const partition = picked(model.partitions.filter(({ isTopic }) => isTopic));
  const session = model.sessions.all.at(-1);
  if (partition === undefined || session === undefined) return undefined;
  const { messages, what } = step;
  const { labels: plain, ...details } = publishDetails(messages.map(({ details }) => details));
  const labels = {
    ...plain,
    headersOf: (at: number) => ({
      ...plain.headersOf(at),
      [ROUTING_KEY_HEADER]: messages[at]!.routingKey,
    }),
  };
  const batch = { partitionId: partition.id, count: messages.length, bytes: 10, ...details };
  if (what === "publish") {
    const baseSequence = session.published.get(partition.id)?.next ?? 0;
    return { kind: "publish", sessionId: session.id, baseSequence, ...batch, labels };
  }
  const firstId = (partition.taken.get(1) ?? 0) + 1;
  const ids = { sourceShard: 1, firstId, lastId: firstId + messages.length - 1 };
  const fields = what === "return" ? { returning: labels } : { labels };
  return { kind: "transfer", ...ids, ...batch, ...fields };
}
