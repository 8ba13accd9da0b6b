/**
 * Finds the queues whose messages or results a change of settings puts at risk. An unchanged queue
 * is at risk too if the change affects its dead-letter queue.
 *
 * @module
 */

import { deadLetterQueueOf, isDeadLetterQueue } from "../../../format/queue_name.ts";
import {
  deadLetterTargetOf,
  forwardPrefixOf,
  keepsUnroutable,
  routeTargetOf,
} from "../../../format/rules/dead_letter_route.ts";
import {
  editEffects,
  type LossCounter,
  type RoutedSettings,
  withLaterLosses,
} from "../../../format/rules/edit_effects.ts";
import { type QueueSettings, queueSettings } from "../../../format/settings.ts";
import type { Catalog } from "./catalog.ts";

type CatalogView = Pick<Catalog, "find" | "list" | "topics" | "policies">;

/** By queue: its complete settings after a change. */
export type ChangedSettings = ReadonlyMap<string, QueueSettings>;

export type RecordLimits = Pick<QueueSettings, "resultTtlMs" | "maxResults">;

const UNCHANGED: ChangedSettings = new Map();

/** By name, the queues whose stored messages the changes can delete. */
export function lossCounters(
  catalog: CatalogView,
  changes: ChangedSettings,
): Map<string, LossCounter> {
  const counters = new Map<string, LossCounter>();
  const compare = (name: string): void => {
    const [before, after] = [queueIn(catalog, UNCHANGED, name), queueIn(catalog, changes, name)];
    const { countLoss } = before && after
      ? editEffects(routed(name, before, catalog), routed(name, after, catalog, changes))
      : {};
    if (countLoss !== undefined) counters.set(name, countLoss);
  };
  for (const name of changes.keys()) compare(name);
  if (counters.size === 0) return counters;
  // Only expiry and overflow turn stored messages into dead letters without another attempt.
  const sources = catalog.list()
    .filter(({ settings }) => settings.deadLetterExpired || settings.deadLetterOverflow);
  for (const { name } of sources) compare(name);
  const own = new Map(counters);
  for (const { name } of sources.filter(({ settings }) => settings.deadLetterExpired)) {
    const later = [...deadLetterPath(name, catalog, changes)].flatMap((one) => own.get(one) ?? []);
    if (later.length > 0) counters.set(name, withLaterLosses(own.get(name), later));
  }
  return counters;
}

/** The queues whose settings decide what the changes can delete. */
export function relatedQueues(catalog: CatalogView, changes: ChangedSettings): Set<string> {
  const receivers = changes.keys().flatMap((name) => deadLetterPath(name, catalog, changes));
  return new Set([...changes.keys(), ...receivers, ...lossCounters(catalog, changes).keys()]);
}

/**
 * How many of a partition's newest job records a change leaves as they are; `Infinity` for all. A
 * shorter TTL deletes every stored record earlier than promised.
 */
export function keptRecords(before: QueueSettings, after: RecordLimits): number {
  if (after.resultTtlMs < before.resultTtlMs) return 0;
  const keepsFewer = before.resultTtlMs > 0 &&
    (after.maxResults || Infinity) < (before.maxResults || Infinity);
  return keepsFewer ? Math.ceil(after.maxResults / before.partitions) : Infinity;
}

function queueIn(
  catalog: CatalogView,
  changes: ChangedSettings,
  name = "",
): QueueSettings | undefined {
  const entry = catalog.find(name);
  if (entry?.topic || entry?.state === "deleting") return undefined;
  return changes.get(name) ?? entry?.settings;
}

/** The destination that a queue's settings name; `undefined` if it creates no dead letters. */
function nextHop(name: string, own: QueueSettings): string | undefined {
  const hasNone = own.discardDeadLetters || isDeadLetterQueue(name, own);
  return hasNone ? undefined : deadLetterTargetOf(name, own);
}

/** The other queues that a queue's dead letters can reach, through any topics and queues. */
function deadLetterPath(
  start: string,
  catalog: CatalogView,
  changes: ChangedSettings,
): Set<string> {
  const reached = new Set([start]);
  // The iterator also yields the names that are added meanwhile.
  for (const name of reached) {
    const own = queueIn(catalog, changes, name);
    const hop = own && nextHop(name, own);
    if (own === undefined || hop === undefined) continue;
    const prefix = forwardPrefixOf(own.deadLetterForward);
    const target = prefix === undefined ? hop : prefix + own.deadLetterRoutingKey;
    for (const one of catalog.topics.targetsOf(target)) reached.add(one);
  }
  reached.delete(start);
  return reached;
}

/** Adds the queues that store a queue's dead letters, if each of those reaches a queue. */
export function routed(
  name: string,
  own: QueueSettings,
  catalog: CatalogView,
  changes: ChangedSettings = UNCHANGED,
): RoutedSettings {
  const target = nextHop(name, own);
  if (target === undefined) return own;
  const settingsOf = (queue?: string) => queueIn(catalog, changes, queue);
  // The cluster creates a missing dead-letter queue. Only an AMQP queue with a route has none.
  const hasOwn = !routeTargetOf(own) || keepsUnroutable(own);
  const ownName = deadLetterQueueOf(name, own);
  const ownQueue = hasOwn &&
    (settingsOf(ownName) ?? catalog.policies.completed(ownName, queueSettings()));
  const fallback = settingsOf(catalog.find(target)?.topic?.fallback) ?? ownQueue;
  // With a fallback, every message reaches a queue, but any subscriber may be the only one.
  const subscribers = catalog.topics.subscriptions.ofTopic(own.deadLetterTopic).values().filter(
    ({ routingKey, pattern = "#", headers }) =>
      fallback || routingKey === undefined && pattern === "#" && headers === undefined,
  ).map((one) => settingsOf(one.target));
  const receivers = [settingsOf(target), fallback, ...subscribers];
  return receivers.some(Boolean) ? { ...own, receivers: receivers.filter((one) => !!one) } : own;
}
