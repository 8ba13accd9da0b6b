import { assert, assertEquals } from "@std/assert";
import fc from "fast-check";
import { subscriptionKey, topicNameOf, topicTarget } from "../../queue/format/topic.ts";
import type { ClusterState } from "./cluster_state.ts";
import type { Definitions } from "./model.ts";
import { makePlan } from "./plan.ts";
import type { Planner } from "./planner.ts";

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

const EMPTY: ClusterState = {
  isAdmin: true,
  shardCount: 1,
  nowMs: 0,
  isLocked: false,
  policies: [],
  entries: new Map(),
  subscriptions: [],
  schedules: [],
  users: [],
};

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

Deno.test("pruning cuts no route that the file leaves undecided, and deletes the rest", () => {
  const seen = { deleted: 0, chains: 0 };
  fc.assert(
    fc.property(anyCase, ({ queues, topics, subscriptions, omitted }) => {
      const fileOf = (has: (item: { isDeclared: boolean }) => boolean): Definitions => ({
        queues: queues.filter(has).map(({ name, route, isProtected }) => (
          { name, settings: { ...route, deletionProtection: isProtected } }
        )),
        topics: topics.filter(has).map(({ name, fallback, hasFallback }) => (
          { name, options: hasFallback ? { fallback } : {} }
        )),
        subscriptions: subscriptions.filter(has).map(({ topic, target }) => ({ topic, target })),
      });
      const creation = makePlan(EMPTY, fileOf(() => true));
      fc.pre(creation.problems.length === 0);
      const before = stateAfter(creation);
      const file: Definitions = Object.fromEntries(
        Object.entries(fileOf((one) => one.isDeclared)).filter(([key]) => !omitted.includes(key)),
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
