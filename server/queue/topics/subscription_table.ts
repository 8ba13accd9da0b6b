/**
 * A set of subscriptions, indexed by topic and by target. Adding or removing one takes constant
 * time.
 *
 * @module
 */

import { type Subscription, subscriptionKey } from "../../../format/topic.ts";
import { Counts } from "../structures/counts.ts";
import { lowerBound } from "../structures/search.ts";

/** Subscriptions by their `subscriptionKey`. */
export type KeyedSubscriptions = ReadonlyMap<string, Subscription>;

const NONE: KeyedSubscriptions = new Map();

/**
 * Holds subscriptions in their normal form. Every map is in insertion order, which the log
 * determines.
 */
export class SubscriptionTable {
  readonly charactersByTarget = new Counts<string>();
  readonly #all = new Map<string, Subscription>();
  readonly #byTopic = new Map<string, Map<string, Subscription>>();
  readonly #byTarget = new Map<string, Map<string, Subscription>>();
  /** The sorted keys of the latest listing, which its next page reuses. */
  #sorted: { readonly of: KeyedSubscriptions; readonly keys: readonly string[] } | undefined;

  get all(): KeyedSubscriptions {
    return this.#all;
  }

  /** The total length of the keys, which measures the table's memory. */
  get characters(): number {
    return this.charactersByTarget.total;
  }

  ofTopic(topic: string): KeyedSubscriptions {
    return this.#byTopic.get(topic) ?? NONE;
  }

  ofTarget(target: string): KeyedSubscriptions {
    return this.#byTarget.get(target) ?? NONE;
  }

  /** Returns `false` if the table has the subscription already. */
  add(subscription: Subscription, key: string = subscriptionKey(subscription)): boolean {
    if (this.#all.has(key)) return false;
    this.#all.set(key, subscription);
    addTo(this.#byTopic, subscription.topic, key, subscription);
    addTo(this.#byTarget, subscription.target, key, subscription);
    this.charactersByTarget.add(subscription.target, key.length);
    this.#sorted = undefined;
    return true;
  }

  /** Returns the subscription that was removed, if any. */
  delete(key: string): Subscription | undefined {
    const subscription = this.#all.get(key);
    if (subscription === undefined) return undefined;
    this.#all.delete(key);
    deleteFrom(this.#byTopic, subscription.topic, key);
    deleteFrom(this.#byTarget, subscription.target, key);
    this.charactersByTarget.add(subscription.target, -key.length);
    this.#sorted = undefined;
    return subscription;
  }

  /** Lists the subscriptions whose keys sort after `after`, with those keys, in that order. */
  *list(
    { topic, target, after = "" }: { topic?: string; target?: string; after?: string },
  ): Generator<readonly [key: string, subscription: Subscription]> {
    const of = target !== undefined
      ? this.ofTarget(target)
      : topic !== undefined
      ? this.ofTopic(topic)
      : this.#all;
    if (this.#sorted?.of !== of) this.#sorted = { of, keys: [...of.keys()].sort() };
    const { keys } = this.#sorted;
    const start = lowerBound(keys.length, (at) => keys[at]! <= after);
    for (let at = start; at < keys.length; at++) {
      const subscription = of.get(keys[at]!)!;
      if (topic === undefined || subscription.topic === topic) yield [keys[at]!, subscription];
    }
  }
}

type Index = Map<string, Map<string, Subscription>>;

function addTo(index: Index, name: string, key: string, subscription: Subscription): void {
  const group = index.get(name);
  if (group === undefined) index.set(name, new Map([[key, subscription]]));
  else group.set(key, subscription);
}

function deleteFrom(index: Index, name: string, key: string): void {
  const group = index.get(name)!;
  group.delete(key);
  if (group.size === 0) index.delete(name);
}
