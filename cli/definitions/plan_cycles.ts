/**
 * Orders the steps around a cycle of routes, which has no upstream end to start from.
 *
 * The plan is rehearsed again, and sample messages are routed after each step. A step is postponed
 * while it would drop a message that reaches a queue both before and after the apply. A deleted
 * topic rejects messages, so it must drop none until then.
 *
 * @module
 */

import { OWN_ROUTING_KEY } from "../../queue/format/setting_kinds.ts";
import { type Subscription, topicTarget } from "../../queue/format/topic.ts";
import { type Positions, routeBatch, type RoutedMessage } from "../../queue/routing/topic_graph.ts";
import type { Planner } from "./planner.ts";
import { Rehearsal } from "./rehearsal.ts";
import { reachable, Routes } from "./routes.ts";
import { targetsOf } from "./settings.ts";
import type { Step } from "./step.ts";

/** Bounds the planning time. The filters nearest to a cycle are sampled first. */
const SAMPLES_MAX = 256;

const ALL: Positions = -1n;

/** Reorders the phases, or rejects the plan if each remaining step would drop messages. */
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
