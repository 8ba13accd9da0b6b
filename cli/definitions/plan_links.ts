/**
 * Plans the subscriptions and fallbacks that a file adds, from the queues upstream. No link then
 * leads to a topic before that topic's own links exist, so no step of an apply drops messages.
 *
 * @module
 */

import { topicTarget } from "../../queue/format/topic.ts";
import { subscriptionStep, topicStep } from "./plan_topics.ts";
import type { Planner } from "./planner.ts";
import { Routes, upstreamFirst } from "./routes.ts";

/** Plans the file's subscriptions, and the edits of its topics that have a fallback. */
export function addLinks(planner: Planner): void {
  const { catalog, definitions: { topics = [], subscriptions = [] } } = planner;
  const links = [
    ...subscriptions.map((one) => ({
      source: topicTarget(one.topic),
      target: one.target,
      step: () => subscriptionStep(planner, one),
    })),
    ...topics.filter(({ options }) => options.fallback).map((one) => ({
      source: topicTarget(one.name),
      target: one.options.fallback!,
      step: () => topicStep(planner, one),
    })),
  ];
  const linksOf = Map.groupBy(links, ({ source }) => source);
  const routes = new Routes(planner);
  // An existing topic may lie between two new links.
  const existing = catalog.list().filter(({ topic }) => topic).map(({ name }) => name);
  const levels = upstreamFirst(new Set([...linksOf.keys(), ...existing]), (name) => [
    ...routes.from(name),
    ...linksOf.get(name)?.map(({ target }) => target) ?? [],
  ]);
  for (const names of levels.reverse()) {
    planner.phase(names.flatMap((name) => linksOf.get(name) ?? []), ({ step }) => step());
  }
}
