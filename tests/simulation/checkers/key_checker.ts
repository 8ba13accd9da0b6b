/**
 * Checks queues that schedule deliveries by key. Each delivered message must be the next one of its
 * key, and within the key's concurrency and rate limits.
 *
 * As in the queue machine, a message counts as keyed if it was published while a key setting was
 * active, or if an edit to key order has indexed it.
 *
 * Not checked: which key is served next (see `server/queue/machine/model_test.ts`), and that no key
 * is stuck. A stuck key would still show, because no message may remain at the end of a run.
 *
 * @module
 */

import type { QueueSettings } from "../../../server/queue/mod.ts";
import { RateChecker } from "./rate_checker.ts";

/** The message fields that the checker reads. */
export interface KeyedMessage {
  readonly offset: number;
  readonly key: string | undefined;
  /** Replaces `key`. */
  readonly orderKey?: string | undefined;
  readonly priority: number;
  readonly state: string;
  readonly deliveryCount: number;
  readonly parked?: { readonly deliveryCount: number } | undefined;
}

/** The key by which a message is scheduled. */
export function orderKeyOf(
  { key, orderKey }: Pick<KeyedMessage, "key" | "orderKey">,
): string | undefined {
  return orderKey ?? key;
}

/** A violated invariant and its details. */
export type KeyViolation = readonly [invariant: string, details: string];

/** Checks the keyed deliveries of one partition. */
export class KeyChecker {
  #settings: QueueSettings;
  /** The messages of each key in offset order, including some that are no longer live. */
  readonly #messages = new Map<string, KeyedMessage[]>();
  readonly #rates = new Map<string, RateChecker>();
  readonly #keyed = new Set<number>();
  /** By token: the key that a dead letter blocks. */
  readonly blockers = new Map<string, string>();

  constructor(settings: QueueSettings) {
    this.#settings = settings;
  }

  /** Applies new queue settings. */
  update(settings: QueueSettings): void {
    for (const rate of this.#rates.values()) rate.update(settings.keyRatePerSecond);
    this.#settings = settings;
    if (settings.order !== "key") this.blockers.clear();
  }

  /** Adjusts for a move to a shard whose log time is `laterMs` ahead. */
  arrive(laterMs: number): void {
    for (const rate of this.#rates.values()) rate.arrive(laterMs);
  }

  /** Records a published or indexed message. */
  published(message: KeyedMessage): void {
    const { order, fairKeys, keyConcurrency, keyRatePerSecond } = this.#settings;
    const matters = order === "key" || fairKeys || keyConcurrency > 0 || keyRatePerSecond > 0;
    const [{ offset }, key] = [message, orderKeyOf(message)];
    if (key === undefined || !matters) return;
    this.#keyed.add(offset);
    if (!this.#messages.has(key)) this.#messages.set(key, []);
    const own = this.#messages.get(key)!;
    own.splice(own.findLastIndex((other) => other.offset < offset) + 1, 0, message);
  }

  /** Whether a message is scheduled by its key. */
  has(offset: number): boolean {
    return this.#keyed.has(offset);
  }

  /** Whether it has had keyed messages. */
  get isUsed(): boolean {
    return this.#keyed.size > 0;
  }

  /** Whether other messages with the same key have been delivered and are still live. */
  areOthersUnderWay(message: KeyedMessage): boolean {
    const [{ offset }, key] = [message, orderKeyOf(message)];
    if (!this.#keyed.has(offset)) return false;
    return this.#messages.get(key!)!.some((other) =>
      other.offset !== offset && other.deliveryCount > 0 &&
      ["ready", "delayed", "leased"].includes(other.state)
    );
  }

  /**
   * Checks a ready keyed message before its delivery and returns the violation, if any. `together`
   * lists the earlier messages of the same receive, if it allows several messages per key.
   */
  delivered(
    message: KeyedMessage,
    nowMs: number,
    together: readonly KeyedMessage[] = [],
  ): KeyViolation | undefined {
    const { order, keyConcurrency } = this.#settings;
    const isInOrder = order === "key";
    const key = orderKeyOf(message)!;
    if (this.blockers.values().some((blocked) => blocked === key)) {
      return ["a key waits for its dead letter", key];
    }
    const own = this.#messages.get(key)!.filter(({ state }) =>
      state === "ready" || state === "delayed" || state === "leased"
    );
    this.#messages.set(key, own);
    // In an ordered queue, a requeued message need not wait for later messages that were received
    // with it.
    const others = own.filter((other) =>
      !isInOrder || !together.includes(other) &&
        (message.deliveryCount === 0 || other.offset < message.offset)
    );
    const leased = others.filter(({ state }) => state === "leased");
    const most = isInOrder ? 1 : keyConcurrency || Infinity;
    if (leased.length >= most) {
      return ["a key respects its concurrency limit", `${key} has ${listed(leased)}`];
    }
    const held = others.filter(({ state, deliveryCount, parked }) =>
      state === "delayed" && (parked?.deliveryCount ?? deliveryCount) > 0
    );
    if (isInOrder && held.length > 0) {
      return ["a key waits for its retried messages", `${key} has ${listed(held)}`];
    }
    const ready = own.filter(({ state }) => state === "ready");
    const top = Math.max(...ready.map(({ priority }) => priority));
    const next = ready.find(({ deliveryCount }) => deliveryCount > 0) ??
      ready.find(({ priority }) => priority === top);
    if (next !== message) {
      return ["a key is delivered in order", `${key} has ${next!.offset} before that`];
    }
    return this.#checkRate(key, nowMs);
  }

  #checkRate(key: string, nowMs: number): KeyViolation | undefined {
    const rate = this.#rates.get(key) ?? new RateChecker();
    this.#rates.set(key, rate);
    rate.update(this.#settings.keyRatePerSecond);
    const excess = rate.delivered(nowMs);
    return excess === undefined
      ? undefined
      : ["a key respects its rate limit", `${key}, ${excess}`];
  }
}

function listed(messages: readonly KeyedMessage[]): string {
  return messages.map(({ offset }) => offset).join();
}
