/**
 * Finds the ordinary queues that collect dead letters, such as those bound to an AMQP dead-letter
 * exchange. Like dead-letter queues, they normally have no consumer.
 *
 * A collector gets the dead letters of a queue that is consumed, and has never acked a message
 * itself. The work queue behind a delay queue, which dead-letters by TTL, is therefore not one.
 *
 * @module
 */

import { coreOf } from "../../../../client/internal.ts";
import { type Client, FlowMQError, type QueueReport } from "../../../../client/mod.ts";
import { consumersOf } from "../../../../lib/health/queue_health.ts";
import { forwardPrefixOf } from "../../../../format/rules/dead_letter_route.ts";

/** The most dead-letter topics whose subscriptions are fetched. Only their first page is. */
const TOPICS_MAX = 32;

/** How long the subscribers of a topic are cached, in milliseconds. */
const CACHE_TTL_MS = 30_000;

const TIMEOUT_MS = 2_000;

interface Subscribers {
  readonly atMs: number;
  readonly targets: readonly string[];
}

export class DeadLetterCollectors {
  readonly #client: Client;
  #subscribers = new Map<string, Subscribers>();

  constructor(client: Client) {
    this.#client = client;
  }

  /** Returns the names of the collectors among these queues. */
  async find(reports: readonly QueueReport[], nowMs: number): Promise<ReadonlySet<string>> {
    const targets = new Set<string>();
    const topics = new Set<string>();
    for (const report of reports) {
      if (report.dead === 0 || report.acked === 0 && consumersOf(report) === 0) continue;
      const { deadLetterTopic: topic, deadLetterForward: queue, deadLetterRoutingKey } =
        report.settings;
      if (topic && topics.size < TOPICS_MAX) topics.add(topic);
      if (!queue) continue;
      const prefix = forwardPrefixOf(queue);
      targets.add(prefix === undefined ? queue : prefix + deadLetterRoutingKey);
    }
    const subscribers = await Promise.all(
      [...topics].map(async (topic) => [topic, await this.#subscribersOf(topic, nowMs)] as const),
    );
    this.#subscribers = new Map(subscribers);
    for (const [, one] of subscribers) for (const target of one.targets) targets.add(target);
    if (targets.size === 0) return targets;
    const collectors = reports.filter(({ name, acked }) => acked === 0 && targets.has(name));
    return new Set(collectors.map(({ name }) => name));
  }

  async #subscribersOf(topic: string, nowMs: number): Promise<Subscribers> {
    const known = this.#subscribers.get(topic);
    if (known !== undefined && nowMs - known.atMs < CACHE_TTL_MS) return known;
    try {
      const { subscriptions } = await coreOf(this.#client).shards.request(
        "list subscriptions",
        { kind: "listSubscriptions", topic },
        { timeoutMs: TIMEOUT_MS },
      );
      return { atMs: nowMs, targets: subscriptions.map(({ target }) => target) };
    } catch (error) {
      // The topic may be missing, or hidden from the user.
      if (!(error instanceof FlowMQError)) throw error;
      return { atMs: nowMs, targets: known?.targets ?? [] };
    }
  }
}
