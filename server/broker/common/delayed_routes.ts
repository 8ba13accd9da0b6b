/**
 * Finds the queues that a message reaches only through a delayed AMQP exchange. The state machine
 * routes through such an exchange as through any topic.
 *
 * @module
 */

import type { Catalog } from "../../queue/catalog/catalog.ts";
import { ROUTING_KEY_HEADER, topicTarget } from "../../../format/topic.ts";
import { originOf, type Transfer } from "../../../format/transfer.ts";
import { amqpField } from "../../../format/rules/reserved_tags.ts";
import {
  type RoutedMessage,
  routeThrough,
  type TopicGraph,
  type TopicNode,
} from "../../queue/routing/topic_graph.ts";
import type { MessageHeaders } from "../../../lib/wire/mod.ts";

type Topology = Pick<Catalog, "find" | "topics">;

/** A topic that passes no message on. */
export const DEAD_END: TopicNode = { router: { matchingSets: () => [], readsHeaders: false } };

/** The most entries and queue names that {@linkcode DelayedCopies} caches. */
const CACHED_MAX = 50_000;

/** @param name A topic's catalog name. */
export function isDelayedExchange(catalog: Topology, name: string): boolean {
  const info = catalog.find(name);
  return info !== undefined && amqpField(info.settings, "delayed") === "true";
}

/**
 * The queues that a message reaches without passing a delayed exchange; `undefined` if none is on
 * its routes.
 *
 * @param topic A catalog name.
 */
export function undelayedQueues(
  catalog: Topology,
  topic: string,
  message: RoutedMessage,
): ReadonlySet<string> | undefined {
  let meetsDelay = false;
  const graph: TopicGraph = {
    topicNode(name) {
      const node = catalog.topics.topicNode(name);
      if (node === undefined || !isDelayedExchange(catalog, name)) return node;
      meetsDelay = true;
      return DEAD_END;
    },
    isQueue: (name) => catalog.topics.isQueue(name),
  };
  const queues = routeThrough(graph, topic, message);
  return meetsDelay ? new Set(queues) : undefined;
}

/** Decides which copies of topics are delayed. It routes a message once for all of its copies. */
export class DelayedCopies {
  readonly #catalog: () => Topology | undefined;
  readonly #undelayed = new Map<string, ReadonlySet<string> | undefined>();
  #cached = 0;

  constructor(catalog: () => Topology | undefined) {
    this.#catalog = catalog;
  }

  isDelayed(transfer: Transfer, headers: MessageHeaders): boolean {
    const origin = originOf(transfer);
    const catalog = this.#catalog();
    if (origin.kind !== "copy" || origin.topic === undefined || catalog === undefined) return false;
    const key = `${transfer.entryIndex}/${transfer.position}`;
    if (!this.#undelayed.has(key)) {
      if (this.#cached >= CACHED_MAX) {
        this.#undelayed.clear();
        this.#cached = 0;
      }
      const message = { routingKey: headers[ROUTING_KEY_HEADER], headers };
      const queues = undelayedQueues(catalog, topicTarget(origin.topic), message);
      this.#undelayed.set(key, queues);
      this.#cached += 1 + (queues?.size ?? 0);
    }
    return this.#undelayed.get(key)?.has(transfer.target.queue) === false;
  }
}
