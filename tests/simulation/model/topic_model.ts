/**
 * Models the subscriptions of topics, and routes messages without an index.
 *
 * The model has no catalog. It takes from the machine which queues and topics exist, their
 * partition counts and the fallbacks. `server/queue/_model/` checks those.
 *
 * @module
 */

import { naiveWalk } from "../../../server/queue/_model/routing_model.ts";
import {
  ROUTING_KEY_HEADER,
  type Subscription,
  subscriptionKey,
  topicTarget,
} from "../../../format/topic.ts";
import type { CommandOf, QueueInfo } from "../../../server/queue/mod.ts";
import type { ModelMessage } from "./message_model.ts";

/** The machine's catalog, after the current entry. */
export type CatalogView = { find(name: string): QueueInfo | undefined } | undefined;

export class TopicModel {
  catalog: CatalogView;
  readonly #subscriptions = new Map<string, Subscription>();
  /** The ids of the entries that subscriptions or copies may refer to, by name. */
  readonly #ids = new Map<string, number>();

  /** Records that a topic exists. */
  created({ name, id }: QueueInfo): void {
    this.#ids.set(name, id);
  }

  /** Applies a command that succeeded. Returns whether it changes the subscriptions. */
  apply({ kind, subscription }: CommandOf<"subscribe" | "unsubscribe">): boolean {
    const key = subscriptionKey(subscription);
    if (kind === "unsubscribe") return this.#subscriptions.delete(key);
    const isNew = !this.#subscriptions.has(key);
    this.#subscriptions.set(key, subscription);
    this.#ids.set(subscription.target, this.#find(subscription.target)!.id);
    return isNew;
  }

  /** The queues that get a message of a topic, each with its partition count. */
  route(topic: string, { headers = {} }: ModelMessage): Map<string, number> {
    const topicOf = (name: string) => {
      const settings = this.#find(name)?.topic;
      const routes = [...this.#subscriptions.values()]
        .filter((one) => topicTarget(one.topic) === name);
      return settings && { routes, fallback: settings.fallback };
    };
    const labels = { routingKey: headers[ROUTING_KEY_HEADER], headers };
    const queues = naiveWalk(topicOf, topic, labels).flatMap((name) => this.#find(name) ?? []);
    for (const { name, id } of queues) this.#ids.set(name, id);
    return new Map(queues.map(({ name, partitions }) => [name, partitions.length]));
  }

  /**
   * Returns the queues and topics that the current entry has deleted, and ends their subscriptions.
   */
  takeDeleted(): string[] {
    const deleted = [...this.#ids].filter(([name, id]) => this.#find(name)?.id !== id)
      .map(([name]) => name);
    for (const name of deleted) {
      this.#ids.delete(name);
      for (const [key, { topic, target }] of this.#subscriptions) {
        if (target === name || topicTarget(topic) === name) this.#subscriptions.delete(key);
      }
    }
    return deleted;
  }

  #find(name: string): QueueInfo | undefined {
    const info = this.catalog?.find(name);
    return info?.state === "deleting" ? undefined : info;
  }
}
