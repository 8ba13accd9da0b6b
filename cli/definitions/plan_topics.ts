/**
 * Plans the creation and the edits of topics and subscriptions.
 *
 * @module
 */

import { sortedTags } from "../../format/tags.ts";
import {
  normalSubscription,
  type Subscription,
  subscriptionKey,
  subscriptionProblem,
  topicNameOf,
  topicSettings,
  topicTarget,
} from "../../format/topic.ts";
import { asPortTags, reservedNamesIn } from "../../format/rules/reserved_tags.ts";
import { isDeletedExchange } from "../../server/queue/topics/topics.ts";
import { topicWarnings } from "../../format/rules/edit_effects.ts";
import type { SubscriptionDefinition, TopicDefinition } from "./model.ts";
import type { Planner } from "./planner.ts";
import { Routes, upstreamFirst } from "./routes.ts";
import { type Change, fieldChanges, type Step } from "./step.ts";

/** By type: the value that resets an option. */
const DEFAULTS: Readonly<Record<string, unknown>> = { string: "", number: 0, boolean: false };

/**
 * Plans the file's subscriptions, and the edits of its topics that have a fallback, from the queues
 * upstream. No link then leads to a topic before that topic's own links exist.
 */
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
  ], planner.cycles);
  for (const names of levels.reverse()) {
    planner.phase(names.flatMap((name) => linksOf.get(name) ?? []), ({ step }) => step());
  }
}

export function topicStep(planner: Planner, definition: TopicDefinition): Step | undefined {
  const { name, options, path = [] } = definition;
  const entry = planner.catalog.topics.find(name);
  const current = entry && !isDeletedExchange(entry) ? entry : undefined;
  const { tags = {}, amqpDeclaration = {} } = current?.settings ?? {};
  const wanted = {
    ...topicSettings(options),
    tags: sortedTags(options.tags ?? {}),
    amqpDeclaration: sortedTags(definition.amqpDeclaration ?? amqpDeclaration),
  };
  const portTags = asPortTags("amqpDeclaration", wanted.amqpDeclaration);
  const reserved = reservedNamesIn("topic", { tags: portTags });
  const unknown = Object.keys(portTags).findIndex((tag) => !reserved.includes(tag));
  const [misplaced] = reservedNamesIn("topic", { tags: wanted.tags });
  if (unknown >= 0) {
    const field = Object.keys(wanted.amqpDeclaration)[unknown]!;
    return planner.reject(
      [...path, "amqpDeclaration", field],
      `An exchange has no field "${field}": remove it`,
    );
  }
  if (misplaced !== undefined) {
    return planner.reject(
      [...path, "tags", misplaced],
      `Tag "${misplaced}" is reserved: use amqpDeclaration`,
    );
  }
  const before = topicSettings(current?.topic ?? {});
  const fields = fieldChanges({ ...before, tags, amqpDeclaration }, wanted);
  if (current !== undefined && fields.length === 0) return undefined;
  const resets = Object.entries(before).map(([option, value]) => [option, DEFAULTS[typeof value]]);
  const removals = Object.fromEntries(Object.keys(amqpDeclaration).map((field) => [field, null]));
  const warnings = topicWarnings(before, wanted);
  return {
    change: current
      ? { action: "update", kind: "topic", name, fields, ...(warnings.length > 0 && { warnings }) }
      : { action: "create", kind: "topic", name, fields: fields.map(({ from: _, ...to }) => to) },
    request: {
      kind: "createTopic",
      topic: name,
      options: {
        ...Object.fromEntries(resets),
        ...options,
        tags: wanted.tags,
        changeTags: { ...asPortTags("amqpDeclaration", removals), ...portTags },
      },
      ifExists: "update",
      portTags: true,
    },
    path,
  };
}

function subscriptionStep(
  planner: Planner,
  definition: SubscriptionDefinition,
): Step | undefined {
  const { path = [], topic, target } = definition;
  const { catalog } = planner;
  const problem = subscriptionProblem(definition);
  if (problem !== undefined) planner.reject(path, problem);
  else if (catalog.find(topicTarget(topic)) === undefined) {
    planner.reject([...path, "topic"], missingTargetMessage(topicTarget(topic)));
  } else if (catalog.find(target) === undefined) {
    planner.reject([...path, "target"], missingTargetMessage(target));
  } else if (!catalog.topics.subscriptions.all.has(subscriptionKey(definition))) {
    const subscription = normalSubscription(definition);
    const change = subscriptionChange("create", subscription);
    return { change, request: { kind: "subscribe", subscription }, path };
  }
  return undefined;
}

export function subscriptionChange(
  action: Change["action"],
  { topic, target, ...filter }: Subscription,
): Change {
  const fields = action === "create" ? fieldChanges({}, filter) : fieldChanges(filter, {});
  return { action, kind: "subscription", name: target, of: topic, fields };
}

export function missingTargetMessage(target: string): string {
  const topic = topicNameOf(target);
  return topic === undefined
    ? `Queue ${JSON.stringify(target)} not found: declare it under queues`
    : `Topic ${JSON.stringify(topic)} not found: declare it under topics`;
}
