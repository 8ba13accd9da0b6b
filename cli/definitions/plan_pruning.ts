/**
 * Plans the deletion of the queues, topics, subscriptions and schedules that a file omits. Only the
 * sections that the file has are pruned, and only what the operator may manage.
 *
 * `prune_selection.ts` decides what is deleted. Routes are removed from their upstream end, so that
 * no message enters one that leads nowhere. A queue that gets a message meanwhile is not deleted,
 * which stops the apply before the targets of its dead letters are. A cycle through dead letters is
 * opened first, which gives it an upstream end.
 *
 * @module
 */

import type { QueueInfo } from "../../format/queue_info.ts";
import { OWN_ROUTING_KEY } from "../../format/setting_kinds.ts";
import { type Subscription, topicNameOf, topicTarget } from "../../format/topic.ts";
import { routeTargetOf } from "../../format/rules/dead_letter_route.ts";
import {
  type Positions,
  routeBatch,
  type RoutedMessage,
} from "../../server/queue/routing/topic_graph.ts";
import { formatMany } from "../terminal/format.ts";
import { accessOf } from "./cluster_state.ts";
import type { TopicDefinition } from "./model.ts";
import { subscriptionChange, topicStep } from "./plan_topics.ts";
import type { Planner } from "./planner.ts";
import { type PruneOptions, PruneSelection } from "./prune_selection.ts";
import { Rehearsal } from "./rehearsal.ts";
import { reachable, Routes, upstreamFirst } from "./routes.ts";
import { changedSettings, targetsOf } from "./settings.ts";
import { fieldChanges, type Step } from "./step.ts";

/**
 * @param losingFallback The declared topics whose edit removes a fallback, and so is planned here.
 */
export function planPruning(
  planner: Planner,
  options: PruneOptions,
  losingFallback: readonly TopicDefinition[],
): void {
  const { state } = planner;
  if (!accessOf(state.operator).seesAll) {
    return planner.reject(
      undefined,
      "--prune must see all queues and topics, because a hidden one may route messages to yours: " +
        `give user ${state.operator!.name} the permission monitor`,
    );
  }
  const routes = new Routes(planner);
  const selection = new PruneSelection(planner, routes, options);
  planner.phase(selection.schedules(), ({ queue, id }) => ({
    change: { action: "delete", kind: "schedule", name: id, of: queue },
    request: { kind: "removeSchedule", partitionId: 0, id },
    path: ["schedules"],
  }));

  const { entries } = selection;
  const subscriptionsOf = Map.groupBy(selection.subscriptions(), ({ topic }) => topicTarget(topic));
  const editsOf = Map.groupBy(losingFallback, ({ name }) => topicTarget(name));
  const schedulesOf = Map.groupBy(state.schedules, ({ queue }) => queue);
  const names = planner.catalog.list().filter(({ name, topic }) => topic || entries.has(name))
    .map(({ name }) => name);
  const next = (name: string): string[] => routes.from(name).filter((one) => one !== name);
  const cycles = new Set<string>();
  upstreamFirst(names, next, cycles);
  planner.phase(queuesToReset(entries, routes, cycles), deadLetterReset, { isOptional: true });
  for (const level of upstreamFirst(names, next, planner.cycles)) {
    planner.phase(
      level.flatMap((name) => editsOf.get(name) ?? []),
      (one) => topicStep(planner, one),
    );
    planner.phase(level.flatMap((name) => subscriptionsOf.get(name) ?? []), (subscription) => ({
      change: subscriptionChange("delete", subscription),
      request: { kind: "unsubscribe", subscription },
      path: ["subscriptions"],
    }));
    for (const isTopic of [false, true]) {
      const due = level.flatMap((name) => entries.get(name) ?? []);
      planner.phase(due.filter(({ topic }) => !!topic === isTopic), (entry) => {
        const schedules = schedulesOf.get(entry.name)?.map(({ id }) => id) ?? [];
        return deletion(planner, entry, schedules, options);
      });
    }
  }
}

/**
 * The pruned queues that close a cycle with their dead letters, and those that have one of them as
 * their `deadLetterQueue`, because the cluster would otherwise reject its reset.
 */
function queuesToReset(
  entries: ReadonlyMap<string, QueueInfo>,
  routes: Routes,
  cycles: ReadonlySet<string>,
): QueueInfo[] {
  const closing = entries.keys().filter((name) =>
    cycles.has(name) && routeTargetOf(entries.get(name)!.settings) !== undefined &&
    routes.from(name).some((target) => cycles.has(target))
  );
  const sources = Map.groupBy(entries.keys(), (one) => entries.get(one)!.settings.deadLetterQueue);
  return reachable(closing, (name) => sources.get(name) ?? []).map((name) => entries.get(name)!);
}

/** Sends a queue's dead letters to its default dead-letter queue, which is never pruned. */
function deadLetterReset({ name, settings: current }: QueueInfo): Step {
  const wanted = { ...current, deadLetterQueue: "", deadLetterTopic: "", deadLetterForward: "" };
  // The cluster might otherwise make it a dead-letter queue.
  const settings = { ...changedSettings(current, wanted), forDeadLetters: false };
  return {
    change: { action: "update", kind: "queue", name, fields: fieldChanges({ ...current }, wanted) },
    request: { kind: "editQueue", name, settings },
    path: ["queues"],
  };
}

/** The change names the subscriptions and schedules that end with the queue or topic. */
function deletion(
  { catalog }: Planner,
  { name, topic, settings }: QueueInfo,
  schedules: readonly string[],
  { usage, deleteMessages }: PruneOptions,
): Step {
  const { messages = 0, consumers = 0 } = usage.get(name) ?? {};
  const warnings = [
    messages > 0 && `deletes ${formatMany(messages, "message")}`,
    consumers > 0 && `stops ${formatMany(consumers, "consumer")}`,
    settings.historyMs > 0 && "deletes its message history",
    settings.resultTtlMs > 0 && "deletes its job records",
  ].filter((warning) => warning !== false);
  const { subscriptions: table } = catalog.topics;
  const ownName = topicNameOf(name);
  const fields = Object.entries({
    "subscribed to": Array.from(table.ofTarget(name).values(), (one) => one.topic),
    subscribers: topic ? Array.from(table.ofTopic(ownName!).values(), (one) => one.target) : [],
    schedules,
  }).filter(([, names]) => names.length > 0)
    .map(([field, names]) => ({ field, from: [...new Set(names)] }));
  const details = {
    ...(fields.length > 0 && { fields }),
    ...(warnings.length > 0 && { warnings }),
  };
  if (topic === undefined) {
    return {
      change: { action: "delete", kind: "queue", name, ...details },
      request: { kind: "deleteQueue", name },
      path: ["queues"],
      ifEmpty: !deleteMessages,
    };
  }
  return {
    change: { action: "delete", kind: "topic", name: ownName!, ...details },
    request: { kind: "deleteTopic", topic: ownName!, force: deleteMessages },
    path: ["topics"],
  };
}

/** Bounds the planning time. The filters nearest to a cycle are sampled first. */
const SAMPLES_MAX = 256;

const ALL: Positions = -1n;

/**
 * Orders the steps around a cycle of routes, which has no upstream end to start from.
 *
 * The plan is rehearsed again, and sample messages are routed after each step. A step is postponed
 * while it would drop a message that reaches a queue both before and after the apply. A deleted
 * topic rejects messages, so it must drop none until then. If no step is safe, the plan is
 * rejected.
 */
export function orderCycles(planner: Planner): void {
  const { state, cycles, phases, problems } = planner;
  if (cycles.size === 0 || phases.length === 0 || problems.length > 0) return;
  let rehearsal = new Rehearsal(state);
  const check = new DropCheck(cycles, rehearsal, planner);
  const postponed = new Map<Step, string>();
  const tryStep = (step: Step): boolean => {
    const problem = rehearsal.perform(step) ?? check.problemAfter(step, rehearsal);
    if (problem === undefined) {
      postponed.delete(step);
      // The steps of one phase may take effect in any order.
      phases.push([step]);
    } else {
      postponed.set(step, problem);
      rehearsal = new Rehearsal(state);
      for (const done of phases.flat()) rehearsal.perform(done);
    }
    return problem === undefined;
  };
  for (const steps of phases.splice(0)) {
    const { near = [], far } = Object.groupBy(steps, (one) => check.covers(one) ? "near" : "far");
    for (const step of far ?? []) rehearsal.perform(step);
    if (far !== undefined) phases.push(far);
    for (let due = near; due.filter(tryStep).length > 0;) due = [...postponed.keys()];
  }
  for (const [{ path }, problem] of postponed.entries().take(1)) planner.reject(path, problem);
}

type Stage = Pick<Rehearsal, "catalog">;

/** Covers the queues and topics that are connected to a cycle. All names are catalog names. */
class DropCheck {
  readonly #sourcesOf: (name: string) => string[];
  readonly #samples: readonly RoutedMessage[];
  readonly #after: Stage;
  /** The samples that each queue or topic must pass on. */
  readonly #required = new Map<string, Positions>();

  constructor(cycles: ReadonlySet<string>, before: Stage, after: Stage) {
    const links = [before, after].flatMap((stage) => {
      const routes = new Routes(stage);
      return stage.catalog.list()
        .flatMap(({ name: from }) => routes.from(from).map((to) => ({ from, to })));
    });
    const [inbound, outbound] = [
      Map.groupBy(links, ({ to }) => to),
      Map.groupBy(links, ({ from }) => from),
    ];
    this.#sourcesOf = (name) => inbound.get(name)?.map(({ from }) => from) ?? [];
    this.#after = after;
    const names = reachable(cycles, (name) => [
      ...this.#sourcesOf(name),
      ...outbound.get(name)?.map(({ to }) => to) ?? [],
    ]);
    const filters = Map.groupBy(
      [before, after].flatMap(({ catalog }) => [...catalog.topics.subscriptions.all.values()]),
      ({ topic }) => topicTarget(topic),
    );
    const samples = [{}, ...names.flatMap((name) => filters.get(name) ?? [])].map(sampleOf);
    this.#samples = [...new Map(samples.map((one) => [JSON.stringify(one), one])).values()]
      .slice(0, SAMPLES_MAX);
    const [initial, final] = [this.#deliveriesIn(before), this.#deliveriesIn(after)];
    for (const name of names) {
      this.#required.set(name, (initial(name) ?? 0n) & (final(name) ?? ALL));
    }
  }

  covers(step: Step): boolean {
    return this.#required.has(subjectOf(step));
  }

  problemAfter(step: Step, stage: Stage): string | undefined {
    const deliveredBy = this.#deliveriesIn(stage);
    // A message that reaches a queue is stored, whatever that queue's routes are.
    const affected = reachable(
      [subjectOf(step)],
      (name) => stage.catalog.topics.isQueue(name) ? [] : this.#sourcesOf(name),
    );
    const dropping = affected.find((name) => {
      // `autoDelete` must not end a topic that stays.
      const delivered = deliveredBy(name) ?? (exists(this.#after, name) ? 0n : ALL);
      return (this.#required.get(name)! & ~delivered) !== 0n;
    });
    if (dropping === undefined) return undefined;
    const { action, kind, name, of } = step.change;
    const verb = kind === "subscription"
      ? `topic ${action === "delete" ? "unsubscribe" : "subscribe"}`
      : `${kind} ${action === "delete" ? "rm" : "edit"}`;
    return `Cannot ${action} ${kind} "${name}"${
      of ? ` of topic "${of}"` : ""
    }: the routes form a ` +
      `cycle, and "${dropping}" would drop messages during the apply. Stop the publishers, make ` +
      `this change with flowmq ${verb}, and apply again`;
  }

  /** The samples that reach a queue from a topic, or by each route of a queue, if it exists. */
  #deliveriesIn(stage: Stage): (name: string) => Positions | undefined {
    const { topics } = stage.catalog;
    const known = new Map<string, Positions>();
    const route = (target: string, routingKey: string): Positions => {
      if (topics.isQueue(target)) return ALL;
      const key = `${target}\0${routingKey}`;
      if (known.has(key)) return known.get(key)!;
      const samples = routingKey === OWN_ROUTING_KEY
        ? this.#samples
        : this.#samples.map((one) => ({ ...one, routingKey }));
      known.set(key, routeBatch(topics, target, samples).reduce((any, [, some]) => any | some, 0n));
      return known.get(key)!;
    };
    return (name) => {
      if (!exists(stage, name)) return undefined;
      const entry = stage.catalog.find(name)!;
      if (entry.topic) return route(name, OWN_ROUTING_KEY);
      const { deadLetterRoutingKey } = entry.settings;
      return targetsOf(entry).reduce((all, [, to]) => all & route(to, deadLetterRoutingKey), ALL);
    };
  }
}

function exists({ catalog: { topics } }: Stage, name: string): boolean {
  return topics.isQueue(name) || topics.topicNode(name) !== undefined;
}

/** The queue or topic whose routes a step changes, or the empty string. */
function subjectOf({ change: { kind, name, of = name } }: Step): string {
  if (kind === "queue") return name;
  return kind === "topic" || kind === "subscription" ? topicTarget(of) : "";
}

/** A message that matches a filter. A wildcard is also a valid word. */
function sampleOf(
  { pattern = "", routingKey = pattern, headers = {} }: Partial<Subscription>,
): RoutedMessage {
  const values = Object.entries(headers).map(([name, value]) => [name, value ?? ""]);
  return { routingKey, headers: Object.fromEntries(values) };
}
