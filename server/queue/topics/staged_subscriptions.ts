/**
 * The subscriptions that restores bring along. Each belongs to a staged queue or topic, and takes
 * effect with its commit, so that a restored topic never runs without its subscriptions.
 *
 * @module
 */

import { type Subscription, subscriptionKey } from "../../../format/topic.ts";
import type { KeyedSubscriptions } from "./subscription_table.ts";

export class StagedSubscriptions {
  /** By the id of the staged catalog entry. */
  readonly #groups = new Map<number, Map<string, Subscription>>();
  #size = 0;
  #characters = 0;

  get groups(): ReadonlyMap<number, KeyedSubscriptions> {
    return this.#groups;
  }

  get size(): number {
    return this.#size;
  }

  /** The total length of the keys. */
  get characters(): number {
    return this.#characters;
  }

  add(queueId: number, subscription: Subscription): void {
    const key = subscriptionKey(subscription);
    const group = this.#groups.get(queueId) ?? new Map<string, Subscription>();
    if (group.has(key)) return;
    this.#groups.set(queueId, group.set(key, subscription));
    this.#size++;
    this.#characters += key.length;
  }

  drop(queueId: number): void {
    for (const key of this.#groups.get(queueId)?.keys() ?? []) {
      this.#size--;
      this.#characters -= key.length;
    }
    this.#groups.delete(queueId);
  }
}
