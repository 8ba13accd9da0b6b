import { assert, assertEquals } from "@std/assert";
import * as fc from "fast-check";
import { subscriptionKey, topicNameOf, topicTarget } from "../../format/topic.ts";
import { EMPTY } from "./_testing.ts";
import type { ClusterState } from "./cluster_state.ts";
import type { Definitions } from "./model.ts";
import { makePlan } from "./plan.ts";
import type { Plan, Planner } from "./planner.ts";
import { Rehearsal } from "./rehearsal.ts";

const QUEUES = ["a", "b", "c", "d", "e"];
const TOPICS = ["s", "t", "u", "v"];
const anyQueue = fc.constantFrom(...QUEUES);
const anyTopic = fc.constantFrom(...TOPICS);
const anyTarget = fc.oneof(anyQueue, anyTopic.map(topicTarget));
const rarely = fc.integer({ min: 0, max: 4 }).map((n) => n === 4);
const oneEach = <T>(names: string[], value: fc.Arbitrary<T>) =>
  fc.array(value, { minLength: names.length, maxLength: names.length })
    .map((values) => values.map((one, at) => ({ ...one, name: names[at]! })));

const anyCase = fc.record({
  queues: oneEach(
    QUEUES,
    fc.record({
      route: fc.oneof(
        { arbitrary: fc.constant({}), weight: 3 },
        fc.record({ deadLetterTopic: anyTopic }),
        fc.record({ deadLetterForward: anyQueue }),
      ),
      isProtected: rarely,
      hasMessages: rarely,
      isDeclared: rarely,
    }),
  ),
  topics: oneEach(
    TOPICS,
    fc.record({ fallback: anyTarget, hasFallback: rarely, isDeclared: rarely }),
  ),
  subscriptions: fc.uniqueArray(
    fc.record({ topic: anyTopic, target: anyTarget, isDeclared: rarely }),
    { maxLength: 7, selector: ({ topic, target }) => topic + target },
  ),
  omitted: fc.subarray(["queues", "topics", "subscriptions"], { maxLength: 2 }),
});

type Case = typeof anyCase extends fc.Arbitrary<infer Value> ? Value : never;

function fileOf(
  { queues, topics, subscriptions }: Case,
  has = (_: { isDeclared: boolean }) => true,
): Definitions {
  return {
    queues: queues.filter(has).map(({ name, route, isProtected }) => (
      { name, settings: { ...route, deletionProtection: isProtected } }
    )),
    topics: topics.filter(has).map(({ name, fallback, hasFallback }) => (
      { name, options: hasFallback ? { fallback } : {} }
    )),
    subscriptions: subscriptions.filter(has).map(({ topic, target }) => ({ topic, target })),
  };
}

/** @param plan A planner or a rehearsal. */
function stateAfter(plan: unknown): ClusterState {
  const { catalog } = plan as Planner;
  return {
    ...EMPTY,
    entries: new Map(
      catalog.list().filter(({ state }) => state !== "deleting").map((one) => [one.name, one]),
    ),
    subscriptions: TOPICS.flatMap((one) => [...catalog.topics.subscriptions.ofTopic(one).values()]),
  };
}

/** The direct routes of a cluster, as pairs of catalog names. */
function routesOf({ entries, subscriptions }: ClusterState) {
  const bySetting = [...entries.values()].flatMap(({ name, settings, topic }) =>
    [
      settings.deadLetterForward,
      settings.deadLetterTopic && topicTarget(settings.deadLetterTopic),
      topic?.fallback,
    ].flatMap((to) => to ? { from: name, to, key: undefined } : [])
  );
  const bySubscription = subscriptions.map((one) => (
    { from: topicTarget(one.topic), to: one.target, key: subscriptionKey(one) }
  ));
  return [...bySetting, ...bySubscription];
}

Deno.test("pruning cuts no route that the file leaves undecided, and deletes the rest", async () => {
  const seen = { deleted: 0, chains: 0 };
  await fc.assert(
    fc.property(anyCase, (given) => {
      const { queues, omitted } = given;
      const creation = makePlan(EMPTY, fileOf(given));
      fc.pre(creation.problems.length === 0);
      const before = stateAfter(creation);
      const file: Definitions = Object.fromEntries(
        Object.entries(fileOf(given, (one) => one.isDeclared)).filter(([key]) =>
          !omitted.includes(key)
        ),
      );
      const usage = new Map(
        queues.map(({ name, hasMessages }) => [name, { messages: +hasMessages, consumers: 0 }]),
      );
      const options = { usage, deleteMessages: false };
      const plan = makePlan(before, file, options);
      assertEquals(plan.problems, []);
      const after = stateAfter(plan);
      assertEquals(makePlan(after, file, options).phases, [], "a second run changes nothing");

      const declared = new Set([
        ...(file.queues ?? []).map(({ name }) => name),
        ...(file.topics ?? []).map(({ name }) => topicTarget(name)),
      ]);
      const declaredKeys = new Set(file.subscriptions?.map(subscriptionKey));
      const routes = routesOf(before);
      const keys = new Set(after.subscriptions.map(subscriptionKey));
      const stays = (name: string) => after.entries.has(name);
      const assertIntact = ({ from, to, key }: (typeof routes)[number]) =>
        assert(stays(from) && stays(to) && (!key || keys.has(key)), `${from} to ${to} is cut`);
      const isUndeclaredTopic = (name: string) =>
        topicNameOf(name) !== undefined && !declared.has(name);

      // What the file declares or does not cover.
      for (const name of declared) assert(stays(name), name);
      for (const route of routes) {
        const isNeeded = route.key === undefined
          ? stays(route.from)
          : declaredKeys.has(route.key) ||
            !file.subscriptions && (stays(route.from) || stays(route.to));
        if (isNeeded) assertIntact(route);
      }

      // Messages still reach the queues that pruning may not delete.
      const pinned = queues.filter((one) => one.isProtected || one.hasMessages)
        .map(({ name }) => name).filter((name) => !declared.has(name));
      const receivers = new Set(file.queues ? pinned : []);
      for (const name of receivers) {
        assert(stays(name), name);
        for (const route of routes.filter(({ from, to }) => to === name && topicNameOf(from))) {
          assertIntact(route);
          if (isUndeclaredTopic(route.from)) receivers.add(route.from);
          if (isUndeclaredTopic(name)) seen.chains++;
        }
      }

      // Messages still leave the topics that they are routed to, unless the file mentions those.
      const relays = new Set(
        routes.filter(({ from, key }) => key ? declaredKeys.has(key) : stays(from))
          .map(({ to }) => to),
      );
      for (const name of relays) {
        const own = routes.filter(({ from, key }) => from === name && key !== undefined);
        if (!isUndeclaredTopic(name) || own.some(({ key }) => declaredKeys.has(key!))) continue;
        for (const route of own) {
          assertIntact(route);
          relays.add(route.to);
        }
      }

      // Nothing stays without a reason.
      const connected = new Set(routesOf(after).flatMap(({ from, to }) => [from, to]));
      for (const name of after.entries.keys()) {
        const isCovered = (topicNameOf(name) ? file.topics : file.queues) !== undefined;
        assert(!isCovered || declared.has(name) || pinned.includes(name) || connected.has(name));
      }
      seen.deleted += before.entries.size - after.entries.size;
    }),
    { numRuns: 300 },
  );
  assert(seen.deleted > 300 && seen.chains > 10, JSON.stringify(seen));
});

/** Whether a topic's messages, or a queue's dead letters, reach a queue. Nothing is filtered. */
function delivers({ entries, subscriptions }: ClusterState, source: string): boolean {
  const { deadLetterTopic, deadLetterForward } = entries.get(source)!.settings;
  if (topicNameOf(source) === undefined && deadLetterTopic === "") {
    return deadLetterForward === "" || entries.has(deadLetterForward);
  }
  const reached = new Set([deadLetterTopic === "" ? source : topicTarget(deadLetterTopic)]);
  for (const name of reached) {
    const entry = entries.get(name);
    if (entry === undefined) continue;
    if (entry.topic === undefined) return true;
    const own = subscriptions.filter(({ topic }) => topicTarget(topic) === name);
    for (const { target } of own) reached.add(target);
    if (own.length === 0 && entry.topic.fallback) reached.add(entry.topic.fallback);
  }
  return false;
}

/** Has no route to a topic that drops its messages. */
const anySoundCase = fc.tuple(anyCase, fc.boolean(), fc.boolean()).map(
  ([given, isReversed, hasCycles]) => {
    const { queues, subscriptions, omitted } = given;
    const topics = isReversed ? given.topics.toReversed() : given.topics;
    const delivering = new Set(QUEUES);
    const sound = { topics: [] as typeof topics, subscriptions: [] as typeof subscriptions };
    for (const topic of topics) {
      const own = subscriptions.filter((one) =>
        one.topic === topic.name && delivering.has(one.target)
      );
      const hasFallback = (topic.hasFallback || own.length === 0) && delivering.has(topic.fallback);
      sound.topics.push({ ...topic, hasFallback });
      sound.subscriptions.push(...own);
      if (hasFallback || own.length > 0) delivering.add(topicTarget(topic.name));
    }
    if (hasCycles) {
      const subscribed = new Set(sound.subscriptions.map(({ topic }) => topic));
      sound.subscriptions = subscriptions.filter((one) =>
        subscribed.has(one.topic) && delivering.has(one.target)
      );
    }
    const isSound = ({ deadLetterTopic: topic }: Partial<Record<string, string>>) =>
      topic === undefined || delivering.has(topicTarget(topic));
    return {
      ...sound,
      queues: queues.map((one) => ({ ...one, route: isSound(one.route) ? one.route : {} })),
      omitted,
    };
  },
);

const PRUNE = { usage: new Map(), deleteMessages: false };

/** Asserts that the plan is accepted, and that no step drops messages. */
function assertSafe(before: ClusterState, plan: Plan): void {
  assertEquals(plan.problems, []);
  const after = stateAfter(plan);
  // A deleted queue or topic rejects its messages, so it must drop none before.
  const sources = [...before.entries.keys()].filter((name) =>
    delivers(before, name) && (!after.entries.has(name) || delivers(after, name))
  );
  const rehearsal = new Rehearsal(before);
  for (const step of plan.phases.flat()) {
    assertEquals(rehearsal.perform(step), undefined);
    const state = stateAfter(rehearsal);
    const dropping = sources.filter((name) => state.entries.has(name) && !delivers(state, name));
    assertEquals(dropping, [], `after ${JSON.stringify(step.change)}`);
  }
  const contentOf = (state: ClusterState): string[] =>
    [...state.entries.keys(), ...routesOf(state).map((one) => JSON.stringify(one))].sort();
  assertEquals(contentOf(stateAfter(rehearsal)), contentOf(after), "no step is left out");
}

Deno.test("if the old and the new state drop no messages, no step between them does", async () => {
  const seen = { steps: 0, deletions: 0, cycles: 0 };
  await fc.assert(
    fc.property(anySoundCase, anySoundCase, (first, second) => {
      const creation = makePlan(EMPTY, fileOf(first));
      const before = stateAfter(creation);
      // `isDeclared` is rare, so this omits few items.
      const file = fileOf(second, (one) => !one.isDeclared);
      // Only invalid files are skipped. A rejection by pruning fails the test.
      fc.pre(creation.problems.length + makePlan(before, file).problems.length === 0);
      const plan = makePlan(before, file, PRUNE);
      const after = stateAfter(plan);
      fc.pre(routesOf(after).every(({ to }) => !topicNameOf(to) || delivers(after, to)));
      assertSafe(before, plan);
      assertSafe(before, makePlan(before, NOTHING, PRUNE));
      seen.steps += plan.phases.flat().length;
      seen.deletions += before.entries.size - after.entries.size;
      if ((plan as Planner).cycles.size > 0) seen.cycles++;
    }),
    { numRuns: 300 },
  );
  assert(seen.steps > 1_000 && seen.deletions > 100 && seen.cycles > 5, JSON.stringify(seen));
});

const NOTHING: Definitions = { queues: [], topics: [], subscriptions: [] };

/**
 * Queues `a` and `b`, topics `s` and `t`, and subscriptions written as `TOPIC TARGET [PATTERN]`.
 */
function smallFile(links: string[], settings: Record<string, object> = {}): Definitions {
  return {
    queues: ["a", "b"].map((name) => ({ name, settings: settings[name] ?? {} })),
    topics: ["s", "t"].map((name) => ({ name, options: settings[name] ?? {} })),
    subscriptions: links.map((link) => link.split(" ")).map(([topic, target, pattern]) => (
      { topic: topic!, target: target!, ...(pattern && { pattern }) }
    )),
  };
}

function safeSteps(current: Definitions, wanted: Definitions): string[] {
  const creation = makePlan(EMPTY, current);
  assertEquals(creation.problems, []);
  const plan = makePlan(stateAfter(creation), wanted, PRUNE);
  assertSafe(stateAfter(creation), plan);
  return plan.phases.map((steps) =>
    steps.map(({ change }) => `${change.action} ${change.name}`).join()
  );
}

Deno.test("pruning a queue that its own dead-letter topic feeds drops no messages", () => {
  const loop = smallFile(["s a"], { a: { deadLetterTopic: "s" } });
  assertEquals(safeSteps(loop, NOTHING), ["update a", "delete b", "delete s,delete t", "delete a"]);
});

Deno.test("pruning deletes retry loops of dead-letter queues", () => {
  for (
    const b of [{ deadLetterQueue: "a" }, { deadLetterForward: "a" }, { deadLetterTopic: "s" }]
  ) {
    safeSteps(smallFile(["s a"], { a: { deadLetterQueue: "b" }, b }), NOTHING);
  }
});

Deno.test("pruning deletes a cycle of topics toward its exit", () => {
  const cycle = smallFile(["s topic:t", "t topic:s", "s a x.*"]);
  assertEquals(safeSteps(cycle, NOTHING).slice(-3), ["delete t", "delete s", "delete a"]);
});

Deno.test("a reversed subscription is added only when it no longer hides the last fallback", () => {
  const current = smallFile(["s topic:t"], { t: { fallback: "a" } });
  const wanted = smallFile(["t topic:s"], { s: { fallback: "a" } });
  assertEquals(safeSteps(current, wanted), [
    "update s",
    "delete topic:t",
    "create topic:s",
    "update t",
  ]);
});

Deno.test("pruning rejects a cycle in which each topic needs the other", () => {
  const cycle = smallFile(["s topic:t", "t topic:s", "s a x.*", "t b y.#"]);
  const before = stateAfter(makePlan(EMPTY, cycle));
  assertEquals(makePlan(before, NOTHING, PRUNE).problems.map(({ message }) => message), [
    'Cannot delete topic "s": the routes form a cycle, and "topic:t" would drop messages during ' +
    "the apply. Stop the publishers, make this change with flowmq topic rm, and apply again",
  ]);
  assertEquals(safeSteps(cycle, cycle), []);
});

Deno.test("pruning opens a retry loop that is also another queue's dead-letter queue", () => {
  safeSteps(
    smallFile(["s b"], { a: { deadLetterQueue: "b" }, b: { deadLetterTopic: "s" } }),
    NOTHING,
  );
});
