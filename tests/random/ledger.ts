/**
 * Records the messages of a run, and computes which of them the cluster still owes.
 *
 * A confirmed message is owed to its queue, and a copy to each queue that it is certainly routed
 * to. The debt ends with an ack, or if a setting or an operation may have discarded the message in
 * any queue that it may have reached. The ledger sees only what a client sees, and shares no
 * routing code with the broker.
 *
 * @module
 */

import type { MessageProperties, Receipt } from "../../client/mod.ts";
import type { Feed } from "../../format/feeds.ts";
import type { SubscriptionFilter } from "../../format/topic.ts";
import type { World } from "../simulation/world/world.ts";
import type { Outcome } from "./calls.ts";
import { type Effect, QueueHistory } from "./queue_history.ts";

/** A message that a client has tried to publish. */
export interface Message {
  /** The first word of its body, which is unique. */
  readonly name: string;
  /** A queue, or `topic:NAME`. */
  readonly queue: string;
  readonly properties: MessageProperties;
  readonly startMs: number;
  /** A deletion of its queue from this time on may discard it. */
  lookupMs: number;
  /** `Infinity` unless it was confirmed as a new message. */
  confirmedMs: number;
  receipt?: Receipt;
  /** Whether its publish failed with `maybeApplied: false`. */
  isRefused?: boolean;
  /** False for the messages that a queue with `feeds` does not copy. */
  fansOut: boolean;
  /** Its job batch, as a member or as the completion job. */
  batch?: { mayDiscard: boolean; readonly isCompletion?: true };
  /** One item per ack or rejection that did not certainly fail. */
  readonly settles: Set<{ readonly operation: "ack" | "reject"; readonly queue: string }>;
}

/** A message or copy that must still be in the cluster. */
export interface Debt {
  readonly message: Message;
  /** The queue that it entered, followed by the others that it may be in. */
  readonly queues: readonly string[];
}

interface Subscribed {
  readonly topic: string;
  readonly target: string;
  readonly filter: SubscriptionFilter;
  readonly startMs: number;
  readonly confirmedMs: number;
}

export class Ledger {
  readonly messages = new Map<string, Message>();
  readonly subscriptions: Subscribed[] = [];
  /** The ids that were passed to `cancelJob()` or `removeMessage()`. */
  readonly removedIds = new Set<string>();
  readonly #world: World;
  readonly #queues = new Map<string, QueueHistory>();

  constructor(world: World) {
    this.#world = world;
  }

  queue(name: string): QueueHistory {
    if (!this.#queues.has(name)) this.#queues.set(name, new QueueHistory());
    return this.#queues.get(name)!;
  }

  /** Records a message before it is published. */
  add(queue: string, properties: MessageProperties): Message {
    const name = `m${this.messages.size + 1}`;
    const message: Message = {
      name,
      queue,
      properties,
      startMs: this.#world.nowMs,
      lookupMs: this.#world.nowMs,
      confirmedMs: Infinity,
      fansOut: true,
      settles: new Set(),
    };
    this.messages.set(name, message);
    return message;
  }

  /** Records the outcome of a publish. An ack that publishes has no receipt. */
  published(message: Message, outcome: Outcome<Receipt | undefined>): void {
    if (!outcome.ok) {
      // The documented exception: see `deadLetterOverflow`.
      const mayBeDeadLetter = outcome.code === "queueFull" &&
        this.queue(message.queue).values("deadLetterOverflow").includes(true);
      message.isRefused = !outcome.maybeApplied && !mayBeDeadLetter;
      return;
    }
    if (outcome.value !== undefined) message.receipt = outcome.value;
    if (!outcome.value?.duplicate) message.confirmedMs = this.#world.nowMs;
  }

  /** Records an operation on some queues, for as long as it may take effect. */
  async during<T>(
    kind: Effect["kind"],
    queues: readonly string[],
    call: Promise<Outcome<T>>,
  ): Promise<Outcome<T>> {
    const effect: Effect = { kind, endMs: Infinity };
    for (const queue of queues) this.queue(queue).effects.push(effect);
    const outcome = await call;
    if (outcome.ok || !outcome.maybeApplied) effect.endMs = this.#world.nowMs;
    return outcome;
  }

  /** The queues that the dead-letter operations of a queue may read. */
  deadLetterQueuesOf(queue: string): string[] {
    const named = this.queue(queue).values("deadLetterQueue").filter((name) => name !== "");
    return [`${queue}.dead`, ...named, ...(this.mayBeForDeadLetters(queue) ? [queue] : [])];
  }

  mayBeForDeadLetters(queue: string): boolean {
    return queue.endsWith(".dead") || this.queue(queue).values("forDeadLetters").includes(true) ||
      [...this.#queues.values()].some((other) => other.values("deadLetterQueue").includes(queue));
  }

  /** What the cluster owes now, of the messages that were confirmed before `beforeMs`. */
  debts(beforeMs: number): Debt[] {
    return [...this.messages.values()].flatMap((message) => {
      if (message.confirmedMs >= beforeMs || this.#mayBeRemoved(message)) return [];
      return [...this.#recipients(message)].flatMap((first) => {
        const queues = this.#reach(message, first);
        return queues === undefined ? [] : [{ message, queues }];
      });
    });
  }

  /** Whether it may have been canceled, deduplicated or replaced. */
  #mayBeRemoved(message: Message): boolean {
    if (message.batch?.mayDiscard) return true;
    if (message.receipt !== undefined && this.removedIds.has(message.receipt.id)) return true;
    const rivals = this.#rivals(message);
    // Without a receipt, a duplicate looks like a new message.
    return message.receipt === undefined
      ? rivals.length > 0
      : rivals.some((other) =>
        other.queue === message.queue && other.properties.debounceMs !== undefined &&
        // Keys are scoped to a batch, but the job of an ack may have failed to join its batch.
        (other.batch === message.batch || other.receipt === undefined)
      );
  }

  /** The other messages with its deduplication key. */
  #rivals(message: Message): Message[] {
    const { unique } = message.properties;
    if (unique === undefined) return [];
    return [...this.messages.values()]
      .filter((other) => other !== message && other.properties.unique === unique);
  }

  /** The queues that certainly get the message or a copy. */
  #recipients(message: Message): Set<string> {
    const { queue, properties, startMs } = message;
    const isKept = (name: string, sinceMs: number) =>
      !this.queue(name).isEphemeral && !this.queue(name).had("delete", sinceMs);
    const reached = new Set([queue]);
    for (const source of reached) {
      // Deleting a source discards the copies that wait in it.
      if (!isKept(source, message.lookupMs)) continue;
      // Copies are made on arrival, and a purge also removes the messages in transit.
      const hasArrived = source === queue && message.receipt !== undefined;
      if (!hasArrived && this.queue(source).had("purge", startMs)) continue;
      for (const { topic, target, filter, ...times } of this.subscriptions) {
        const isInEffect = topic === source && times.confirmedMs < startMs &&
          isKept(topic, times.startMs) && isKept(target, times.startMs) &&
          !this.queue(topic).had("unsubscribe", times.startMs);
        if (isInEffect && passes(filter, properties)) reached.add(target);
      }
      const [feeds = [], ...changes] = this.queue(source).values("feeds");
      if (changes.length > 0 || !message.fansOut) continue;
      for (const feed of feeds) {
        if (!this.queue(feed.queue).mayBeMissing && isFed(feed, properties)) {
          reached.add(feed.queue);
        }
      }
    }
    return new Set([...reached].filter((name) => !name.startsWith("topic:")));
  }

  /** The queues that a message may be in, or `undefined` if it may have ended in one of them. */
  #reach(message: Message, first: string): string[] | undefined {
    const reached = new Set([first]);
    for (const queue of reached) {
      const next = this.#nextQueues(message, queue);
      if (next === undefined) return undefined;
      for (const name of next) reached.add(name);
    }
    return [...reached];
  }

  /** Where a message may go from a queue, or `undefined` if it may end there. */
  #nextQueues(message: Message, queue: string): string[] | undefined {
    const history = this.queue(queue);
    const { startMs, properties } = message;
    const may = (name: "deadLetterExpired" | "deadLetterOverflow", value: boolean) =>
      history.values(name).includes(value);
    const was = (operation: string) =>
      [...message.settles].some((one) => one.operation === operation && one.queue === queue);
    const mayExpire = properties.ttlMs !== undefined || history.values("ttlMs").some(Boolean);
    const mayFail = was("reject") || mayExpire || history.mayOverflow ||
      message.batch?.isCompletion === true;
    const mayEnd = was("ack") || history.isEphemeral ||
      this.removedIds.has(`${queue}/jobs/${properties.jobId}`) ||
      history.had("purge", startMs) || history.had("delete", message.lookupMs) ||
      mayExpire && may("deadLetterExpired", false) ||
      history.mayOverflow && may("deadLetterOverflow", false) ||
      (mayExpire || history.mayOverflow) && this.mayBeForDeadLetters(queue) ||
      history.values("feedsOnly").includes(true) &&
        history.values("feeds").flat().some((feed) => isFed(feed, properties));
    if (mayEnd) return undefined;

    const next = [...history.redriveTargets];
    if (queue.endsWith(".dead") || !mayFail && !history.had("consume", startMs)) return next;
    const forwards = history.values("deadLetterForward").filter((name) => name !== "");
    // The ledger does not follow a dead letter through a topic.
    const mayBeDropped = history.values("discardDeadLetters").includes(true) ||
      history.values("deadLetterTopic").some((name) => name !== "") ||
      // A dead letter without a route is kept only while its queue exists.
      forwards.length > 0 && history.had("delete", 0);
    if (mayBeDropped) return undefined;
    return [...next, ...forwards, `${queue}.dead`, ...this.deadLetterQueuesOf(queue)];
  }
}

function isFed({ key, headers }: Feed, message: MessageProperties): boolean {
  return (key === undefined || key === message.key) && hasHeaders(message, headers);
}

function passes(filter: SubscriptionFilter, message: MessageProperties): boolean {
  const { routingKey = "" } = message;
  const pattern = filter.pattern?.replace(".#", "#").replaceAll(".", "\\.")
    .replace("*", "[^.]+").replace("#", ".*");
  return (filter.routingKey === undefined || filter.routingKey === routingKey) &&
    (pattern === undefined || new RegExp(`^${pattern}$`).test(routingKey)) &&
    hasHeaders(message, filter.headers);
}

/** Filters have at most one header, so `match` makes no difference. */
function hasHeaders(
  { headers = {} }: MessageProperties,
  wanted: SubscriptionFilter["headers"] = {},
): boolean {
  return Object.entries(wanted)
    .every(([name, value]) => value === null ? name in headers : headers[name] === value);
}
