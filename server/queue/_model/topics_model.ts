/**
 * Topics and subscriptions in the reference model. A topic is an entry of the catalog's list, and
 * the subscriptions of all topics are one list.
 *
 * @module
 */

import type { CommandOf } from "../../../format/commands.ts";
import type { QueueInfo } from "../../../format/queue_info.ts";
import {
  ROUTING_KEY_HEADER,
  type Subscription,
  subscriptionKey,
  type TopicSettings,
  topicTarget,
} from "../../../format/topic.ts";
import type { ModelMessage } from "./message_model.ts";
import type { Model } from "./model.ts";
import { type ModelReply, refused } from "./model_reply.ts";
import { byId } from "./partition_model.ts";
import { naiveWalk } from "./routing_model.ts";
import { type ModelRoute, TopicCopiesModel } from "./topic_copies_model.ts";

type TopicCommand = CommandOf<"createTopic" | "deleteTopic" | "subscribe" | "unsubscribe">;

/** The model's partitions, as far as topics create and delete them. */
interface PartitionHost {
  create(command: CommandOf<"createPartition">): void;
  delete(partitionId: number): void;
}

export class TopicsModel {
  subscriptions: Subscription[] = [];
  readonly #model: Model;
  readonly #partitions: PartitionHost;

  constructor(model: Model, partitions: PartitionHost) {
    this.#model = model;
    this.#partitions = partitions;
  }

  apply(command: TopicCommand): ModelReply {
    if (command.kind === "createTopic") return this.#create(command);
    if (command.kind === "deleteTopic") return this.#delete(command);
    const { subscription } = command;
    const isSame = (one: Subscription) => subscriptionKey(one) === subscriptionKey(subscription);
    const isKnown = this.subscriptions.some(isSame);
    if (command.kind === "unsubscribe") {
      this.#remove(isSame);
      return { kind: "subscription", changed: isKnown };
    }
    const source = this.#entry(topicTarget(subscription.topic));
    if (source === undefined) return refused("topicNotFound");
    if (this.#entry(subscription.target) === undefined) {
      return refused(subscription.target.startsWith("topic:") ? "topicNotFound" : "queueNotFound");
    }
    if (!isKnown) this.subscriptions.push(subscription);
    const { isUnused: _, ...topic } = source.info.topic!;
    source.info = { ...source.info, topic };
    return { kind: "subscription", changed: !isKnown };
  }

  /** The queues that a message of a topic goes to. */
  routesOf(name: string, message: ModelMessage, headers: Record<string, string>): ModelRoute[] {
    const topicOf = (name: string) => {
      const topic = this.#entry(name)?.info.topic;
      const routes = this.subscriptions.filter((one) => topicTarget(one.topic) === name);
      return topic && { routes, fallback: topic.fallback };
    };
    const labels = { routingKey: headers[ROUTING_KEY_HEADER], headers };
    return naiveWalk(topicOf, name, labels).flatMap((queue) => {
      const partitions = this.#entry(queue)?.info.partitions.length;
      return partitions === undefined ? [] : [{ message, queue, partitions }];
    });
  }

  queueGrown(queue: string): void {
    for (const copies of this.#allCopies) copies.grown(queue);
  }

  queueDeleted(queue: string): void {
    const { outbox, partitions } = this.#model;
    this.#remove(({ target }) => target === queue);
    const lost = outbox.transfers.filter(({ target, topic }) => target.queue === queue && topic);
    outbox.done(lost.map(({ id }) => id));
    const hadCopies = this.#allCopies.map((copies) => copies.drop(queue) > 0).includes(true);
    if (!hadCopies && lost.length === 0) return;
    for (const partition of byId(partitions)) partition.sendPending([]);
  }

  /** Applies `autoDelete`, at the end of every command. */
  deleteUnused(): void {
    for (;;) {
      const due = this.#model.catalog.queues
        .find(({ info }) =>
          info.topic?.isUnused && info.restoration === undefined && this.#pendingCopies(info) === 0
        );
      if (due === undefined) return;
      this.#removeTopic(due.info);
    }
  }

  #create({ topic, options, ifExists }: CommandOf<"createTopic">): ModelReply {
    const { catalog } = this.#model;
    const entry = this.#entry(topicTarget(topic));
    const before = entry?.info.topic;
    const { fallback, autoDelete } = { ...ifExists === "update" && before, ...options };
    const wanted: TopicSettings = {
      ...(fallback ? { fallback } : {}),
      ...(autoDelete ? { autoDelete } : {}),
      ...(autoDelete && before?.isUnused ? { isUnused: true } : {}),
    };
    if (entry === undefined) {
      const queue = catalog.addTopic(topicTarget(topic), wanted);
      const { id: queueId, name: queueName, settings, partitions } = queue;
      const place = { partitionId: partitions[0]!.id, partitionNumber: 0 };
      this.#partitions.create({ kind: "createPartition", ...place, queueId, queueName, settings });
      return { kind: "queue", queue, created: true };
    }
    const isSame = wanted.fallback === before!.fallback && wanted.autoDelete === before!.autoDelete;
    if (!isSame && ifExists === "reject") return refused("topicExists");
    if (!isSame && ifExists === "update") {
      entry.info = { ...entry.info, topic: wanted, revision: entry.info.revision + 1 };
    }
    return { kind: "queue", queue: entry.info, created: false };
  }

  #delete({ topic, ifUnused, force }: CommandOf<"deleteTopic">): ModelReply {
    const info = this.#entry(topicTarget(topic))?.info;
    if (info === undefined) return refused("topicNotFound");
    const isUsed = this.subscriptions.some((one) => one.topic === topic);
    if (ifUnused && isUsed || !force && this.#pendingCopies(info) > 0) return refused("topicInUse");
    this.#removeTopic(info);
    return { kind: "ok" };
  }

  #removeTopic({ name, partitions }: QueueInfo): void {
    const { queues } = this.#model.catalog;
    queues.splice(queues.indexOf(this.#entry(name)!), 1);
    this.#remove(({ topic, target }) => topicTarget(topic) === name || target === name);
    this.#partitions.delete(partitions[0]!.id);
  }

  /** Removes subscriptions, and marks the `autoDelete` topics that lose their last one. */
  #remove(isMeant: (subscription: Subscription) => boolean): void {
    const removed = this.subscriptions.filter(isMeant);
    this.subscriptions = this.subscriptions.filter((one) => !isMeant(one));
    for (const { topic } of removed) {
      const entry = this.#entry(topicTarget(topic));
      if (!entry?.info.topic?.autoDelete) continue;
      if (this.subscriptions.some((one) => one.topic === topic)) continue;
      entry.info = { ...entry.info, topic: { ...entry.info.topic, isUnused: true } };
    }
  }

  #entry(name: string): Model["catalog"]["queues"][number] | undefined {
    const { queues } = this.#model.catalog;
    return queues.find(({ info }) => info.name === name && info.state !== "deleting");
  }

  #pendingCopies({ partitions }: QueueInfo): number {
    const { copies } = this.#model.partitions.find(({ id }) => id === partitions[0]!.id)!;
    return (copies as TopicCopiesModel).size;
  }

  get #allCopies(): TopicCopiesModel[] {
    return this.#model.partitions.map(({ copies }) => copies)
      .filter((copies) => copies instanceof TopicCopiesModel);
  }
}
