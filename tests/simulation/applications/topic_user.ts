/**
 * Applications that publish to a topic and change its subscriptions.
 *
 * Three queues stay subscribed throughout, so that `TopicChecker` knows what they must get. They
 * fill up, grow and move meanwhile. Other queues and a third topic come and go.
 *
 * @module
 */

import { type Client, FlowMQError } from "../../../client/mod.ts";
import { topicTarget } from "../../../format/topic.ts";
import { type Application, trackPublish } from "./workload.ts";

const TOPIC = "events";
const ROUTING_KEYS = ["", "order.paid", "order.paid.eu", "user.created"];

/** The permanent subscribers, and whether each gets a routing key. */
const SUBSCRIBERS: Record<string, (routingKey: string) => boolean> = {
  "all-events": () => true,
  "orders": (routingKey) => routingKey.startsWith("order."),
  "other-events": (routingKey) => routingKey !== "order.paid",
};

const PARTITIONS_MAX = 5;

/** Approximate number of messages per publisher. More would find no more bugs. */
const MESSAGES_MAX = 1_200;

/** Creates the permanent subscriptions. Idempotent. */
async function setUp(client: Client): Promise<void> {
  await client.createQueue("all-events", { maxMessages: 100, acceptExisting: true });
  await client.createQueue("orders", { partitions: 2, acceptExisting: true });
  await client.createQueue("other-events", { acceptExisting: true });
  await client.topics.create(TOPIC);
  await client.topics.create("inner", { fallback: "other-events" });
  const [outer, inner] = [client.topic(TOPIC), client.topic("inner")];
  await outer.subscribe("all-events");
  await outer.subscribe("orders", { pattern: "order.#" });
  await outer.subscribe(topicTarget("inner"));
  // A second path to one queue, and a cycle.
  await inner.subscribe("orders", { routingKey: "order.paid" });
  await inner.subscribe(topicTarget(TOPIC), { routingKey: "order.paid" });
}

/** Runs `step` until the workload winds down, once the setup is complete. */
async function repeat(
  application: Application,
  client: Client,
  pauseMs: number,
  step: () => Promise<unknown>,
): Promise<void> {
  let isSetUp = false;
  while (!application.workload.diligent) {
    await attempt(application, async () => {
      await (isSetUp ? step() : setUp(client));
      isSetUp = true;
    });
    await application.sleep(application.random.wait(pauseMs));
  }
}

async function attempt({ world }: Application, run: () => Promise<unknown>): Promise<void> {
  try {
    await run();
  } catch (error) {
    if (!(error instanceof FlowMQError)) throw error;
    world.counters.add(`topics: ${error.name} ${error.code}`);
  }
}

/** Publishes bursts, some of which exceed a subscriber's share of the outbox. */
export function publishToTopic(application: Application, client: Client): Promise<void> {
  const { random, lifeName, workload: { cluster: { queueChecker } } } = application;
  let number = 0;
  const next = () => {
    const routingKey = random.pick(ROUTING_KEYS);
    const asked = random.chance(0.7) ? { key: `key-${random.below(8)}` } : {};
    const id = `${lifeName}-${number}`;
    const record = queueChecker.publishing(topicTarget(TOPIC), lifeName, number++, id, asked);
    const queues = Object.keys(SUBSCRIBERS).filter((queue) => SUBSCRIBERS[queue]!(routingKey));
    queueChecker.topics.publishing(record, TOPIC, queues);
    return { record, message: { body: `${id} `, routingKey, ...asked } };
  };
  return repeat(application, client, 300, () => {
    const count = number < MESSAGES_MAX && random.chance(0.1) ? 600 : random.integer(1, 8);
    const batch = Array.from({ length: count }, next);
    const receipts = client.topic(TOPIC).publishBatch(batch.map(({ message }) => message));
    void trackPublish(application, batch.map(({ record }) => record), receipts);
    return Promise.resolve();
  });
}

/** Changes subscriptions and subscribers. In the end, it empties the permanent ones. */
export async function manageTopics(application: Application, client: Client): Promise<void> {
  const { random, world } = application;
  const permanent = Object.keys(SUBSCRIBERS);
  const extra = () => `extra-subscriber-${random.below(2)}`;
  const source = () => client.topic(random.pick([TOPIC, TOPIC, "passing"]));
  const filter = () => random.pick([{}, { pattern: "*.paid.#" }, { routingKey: "" }]);
  const actions: Record<string, () => Promise<unknown>> = {
    async subscribe() {
      const queue = extra();
      await client.createQueue(queue, { acceptExisting: true });
      await source().subscribe(queue, filter());
    },
    unsubscribe: () => source().unsubscribe(extra(), filter()),
    deleteQueue: () => client.deleteQueue(extra()),
    async addTopic() {
      await client.topics.create("passing", { autoDelete: true });
      await client.topic(TOPIC).subscribe(topicTarget("passing"), filter());
    },
    deleteTopic: () => client.topics.delete("passing"),
    purge: () => client.queue(random.pick(permanent)).purge(),
    move: () => client.queue(random.pick(permanent)).move(),
    async grow() {
      const partitions = random.integer(2, PARTITIONS_MAX);
      await client.editQueue(random.pick(permanent), { partitions });
    },
  };
  await repeat(application, client, 150, async () => {
    const what = random.pick(["subscribe", "purge", ...Object.keys(actions)]);
    await actions[what]!();
    world.counters.add(`topics: ${what}`);
  });
  while (!application.closed) {
    for (const queue of permanent) await attempt(application, () => client.queue(queue).purge());
    await application.sleep(200);
  }
}
