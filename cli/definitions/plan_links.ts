/**
 * Orders the changes of subscriptions and fallbacks, so that no step of an apply leaves a link to a
 * topic that drops its messages. Links are added from the queues upstream, and removed in reverse.
 *
 * @module
 */

import { type Subscription, topicTarget } from "../../queue/format/topic.ts";
import { subscriptionChange, subscriptionStep, topicStep } from "./plan_topics.ts";
import type { Planner } from "./planner.ts";
import type { Step } from "./step.ts";

/** A route from a topic, by catalog names. */
interface Link {
  readonly source: string;
  readonly target: string;
  /** Absent if the link does not change, and is only on the way of others. */
  readonly step?: () => Step | undefined;
}

/** Plans the file's subscriptions, and the edits of its topics that have a fallback. */
export function addLinks(planner: Planner): void {
  const { topics = [], subscriptions = [] } = planner.definitions;
  const links = [
    ...subscriptions.map((one) => ({ ...linkOf(one), step: () => subscriptionStep(planner, one) })),
    ...topics.filter(({ options }) => options.fallback).map((one) => ({
      source: topicTarget(one.name),
      target: one.options.fallback!,
      step: () => topicStep(planner, one),
    })),
    ...currentLinks(planner),
  ];
  for (const level of levelsOf(links)) planner.phase(level, ({ step }) => step?.());
}

export function removeSubscriptions(
  planner: Planner,
  subscriptions: readonly Subscription[],
): void {
  const removals = subscriptions.map((subscription): Link => ({
    ...linkOf(subscription),
    step: () => ({
      change: subscriptionChange("delete", subscription),
      request: { kind: "unsubscribe", subscription },
      path: ["subscriptions"],
    }),
  }));
  for (const level of levelsOf([...removals, ...currentLinks(planner)]).reverse()) {
    planner.phase(level, ({ step }) => step?.());
  }
}

function linkOf({ topic, target }: Subscription): Link {
  return { source: topicTarget(topic), target };
}

function currentLinks({ catalog }: Planner): Link[] {
  const fallbacks = catalog.list()
    .flatMap(({ name, topic }) => topic?.fallback ? { source: name, target: topic.fallback } : []);
  return [...catalog.topics.subscriptions.all.values().map(linkOf), ...fallbacks];
}

/** Groups links so that each comes after those of its target. A cycle has no such order, and is last. */
function levelsOf(links: readonly Link[]): (readonly Link[])[] {
  const levels: (readonly Link[])[] = [];
  for (let remaining = links; remaining.length > 0;) {
    const unfinished = new Set(remaining.map(({ source }) => source));
    const due = remaining.filter(({ target }) => !unfinished.has(target));
    if (due.length === 0) return [...levels, remaining];
    levels.push(due);
    remaining = remaining.filter(({ target }) => unfinished.has(target));
  }
  return levels;
}
