import { assertEquals } from "@std/assert";
import { taskCommand } from "../catalog/partition_task.ts";
import type { Command } from "../../../format/commands.ts";
import { FEATURE_LEVEL } from "../../../format/feature_level.ts";
import type { MachineLimits } from "../../../format/limits.ts";
import { queueSettings } from "../../../format/settings.ts";
import type { Subscription, TopicOptions } from "../../../format/topic.ts";
import { ShardMachine } from "./machine.ts";

/** Shard 0 of a cluster with one shard. After each command, it is replaced by its own snapshot. */
class Cluster {
  machine: ShardMachine;
  readonly #options;

  constructor(limits: Partial<MachineLimits> = {}, level = FEATURE_LEVEL) {
    this.#options = { shard: 0, limits };
    this.machine = new ShardMachine(this.#options);
    this.apply({ kind: "raiseLevel", level });
  }

  /** Returns the kind of the reply, or the reason of a rejection. */
  apply(command: Command): string {
    const { machine } = this;
    const meta = { index: machine.appliedIndex + 1, term: 1, timestampMs: 1_000 };
    const reply = machine.apply(meta, command);
    machine.checkInvariants();
    this.machine = ShardMachine.restore(this.#options, machine.capture().parts());
    assertEquals(this.machine.stateHash(), machine.stateHash());
    return reply.kind === "refused" ? reply.reason : reply.kind;
  }

  reconcile(): void {
    for (let task; (task = this.machine.catalog!.tasks()[0]) !== undefined;) {
      const { partitionId, action, revision } = task;
      this.apply(taskCommand(task));
      this.apply({ kind: "partitionDone", partitionId, action, revision });
    }
  }

  createQueue(name: string, settings = queueSettings()): string {
    const kind = "createQueue";
    return this.apply({ kind, name, settings, shardCount: 1, acceptExisting: false });
  }

  createTopic(topic: string, options: TopicOptions = {}): string {
    return this.apply({ kind: "createTopic", topic, options, ifExists: "reject" });
  }

  subscribe(topic: string, target: string, filter: Partial<Subscription> = {}): string {
    return this.apply({ kind: "subscribe", subscription: { topic, target, ...filter } });
  }

  stage(name: string, subscriptions: readonly Subscription[], isTopic = true): string {
    return this.apply({
      kind: "stageQueue",
      name,
      settings: queueSettings(),
      paused: false,
      restoration: "r",
      replace: true,
      shardCount: 1,
      subscriptions,
      ...(isTopic && { topic: {} }),
    });
  }

  commit(): string {
    return this.apply({ kind: "endRestoration", restoration: "r", shardCount: 1 });
  }

  get names(): string[] {
    return this.machine.catalog!.list().map(({ name }) => name);
  }

  get links(): string[] {
    return this.machine.catalog!.topics.subscriptions.list({})
      .map(([, { topic, target }]) => `${topic}>${target}`).toArray();
  }
}

Deno.test("one command creates or deletes a topic and its partition, from feature level 3", () => {
  assertEquals(new Cluster({}, 2).createTopic("t"), "overloaded");
  const cluster = new Cluster();
  cluster.createTopic("t");
  assertEquals(cluster.machine.catalog!.find("topic:t")?.state, "ready");
  assertEquals(cluster.machine.identity(1)?.queueName, "topic:t");
  assertEquals(cluster.apply({ kind: "deleteTopic", topic: "t" }), "ok");
  assertEquals([cluster.names, cluster.machine.identity(1)], [[], undefined]);
  cluster.createQueue("q", queueSettings({ feeds: [{ queue: "topic:t" }] }));
  assertEquals(cluster.createTopic("t"), "topicExists");
});

Deno.test("deleting a queue removes its subscriptions, and autoDelete follows a chain of topics", () => {
  const cluster = new Cluster();
  cluster.createQueue("q");
  for (const topic of ["a", "b", "never"]) cluster.createTopic(topic, { autoDelete: true });
  cluster.createTopic("kept");
  cluster.subscribe("a", "q");
  cluster.subscribe("b", "topic:a");
  cluster.subscribe("kept", "topic:b");
  cluster.apply({ kind: "unsubscribe", subscription: { topic: "never", target: "q" } });
  cluster.apply({ kind: "deleteQueue", name: "q" });
  assertEquals(cluster.subscribe("kept", "q"), "queueNotFound");
  cluster.reconcile();
  assertEquals([cluster.names, cluster.links], [["topic:kept", "topic:never"], []]);
});

Deno.test("subscriptions are limited, and equal filters count once", () => {
  const limits = { subscriptionsPerTopic: 2, subscriptions: 3, subscriptionCharacters: 200 };
  const cluster = new Cluster(limits);
  cluster.createQueue("q");
  for (const topic of ["a", "b"]) cluster.createTopic(topic);
  cluster.subscribe("a", "q", { headers: { x: "1", y: null } });
  cluster.subscribe("a", "q", { headers: { y: null, x: "1" }, match: "all", name: "" });
  assertEquals([
    cluster.subscribe("a", "q"),
    cluster.subscribe("a", "q", { name: "third" }),
    cluster.subscribe("a", "q"),
    cluster.subscribe("b", "q", { name: "n".repeat(200) }),
    cluster.subscribe("b", "q"),
    cluster.subscribe("b", "q", { name: "fourth" }),
  ], Array(3).fill(["subscription", "limitReached"]).flat());
  const invalid: Partial<Subscription>[] = [
    { routingKey: "k", pattern: "#" },
    { routingKey: "é".repeat(128) },
    { pattern: "\ud800" },
    { match: "any" },
    { headers: { x: "v".repeat(4_096) } },
  ];
  for (const filter of invalid) {
    assertEquals(cluster.subscribe("b", "q", filter), "invalidArgument");
  }
});

Deno.test("restored subscriptions take effect with the commit, or not at all", () => {
  const cluster = new Cluster({ subscriptionsPerTopic: 3 });
  for (const name of ["live", "old", "other"]) cluster.createQueue(name);
  cluster.createTopic("t", { autoDelete: true });
  cluster.subscribe("t", "live");
  cluster.subscribe("t", "old");
  cluster.reconcile();
  const to = (...targets: string[]) => targets.map((target) => ({ topic: "t", target }));
  assertEquals(cluster.stage("topic:t", [], false), "invalidArgument");

  cluster.stage("topic:t", to("other", "new"));
  cluster.stage("new", [], false);
  assertEquals(cluster.subscribe("t", "new"), "overloaded");
  assertEquals(cluster.commit(), "limitReached");
  cluster.apply({ kind: "abortRestoration", restoration: "r" });
  cluster.reconcile();
  assertEquals(cluster.machine.catalog!.topics.capture().length, 1);

  cluster.stage("topic:t", to("new"));
  cluster.stage("topic:t", to("new", "missing"));
  for (const name of ["new", "old"]) cluster.stage(name, [], false);
  assertEquals(cluster.links, ["t>live", "t>old"]);
  assertEquals(cluster.commit(), "ok");
  cluster.reconcile();
  assertEquals(cluster.links, ["t>live", "t>new"]);
});

Deno.test("a restore does not replace a topic that has taken the name of a staged queue", () => {
  const cluster = new Cluster();
  cluster.createQueue("topic:t");
  cluster.stage("topic:t", [], false);
  cluster.apply({ kind: "deleteQueue", name: "topic:t" });
  cluster.reconcile();
  assertEquals([cluster.createTopic("t"), cluster.commit()], ["queue", "invalidArgument"]);
});

Deno.test("the subscriptions to one queue are limited across topics", () => {
  const cluster = new Cluster({ subscriptionsPerTarget: 2 });
  cluster.createQueue("q");
  const outcomes = ["a", "b", "c"].map((topic) => {
    cluster.createTopic(topic);
    return cluster.subscribe(topic, "q");
  });
  assertEquals(outcomes, ["subscription", "subscription", "limitReached"]);
});

Deno.test("costly patterns are limited, and patterns with the same layout count once", () => {
  const cluster = new Cluster({ patternCost: 500 });
  cluster.createQueue("q");
  cluster.createTopic("t");
  const subscribe = (pattern: string) => cluster.subscribe("t", "q", { pattern });
  for (const pattern of ["a", "b", "c", "d"].flatMap((word) => [`#.${word}.#`, `${word}.*.#`])) {
    assertEquals(subscribe(pattern), "subscription");
  }
  assertEquals([subscribe("#.a.#.a"), subscribe("#.b.#.b")], ["subscription", "limitReached"]);
  const subscription = { topic: "t", target: "q", pattern: "#.a.#.a" };
  cluster.apply({ kind: "unsubscribe", subscription });
  assertEquals(subscribe("#.b.#.b"), "subscription");
});

Deno.test("an eviction changes only a topic with evictStalled, and is counted once", () => {
  for (const [level, evictStalled, evictions] of [[6, true, 1], [6, false], [5, true]] as const) {
    const cluster = new Cluster({}, level);
    cluster.createQueue("q");
    cluster.reconcile();
    cluster.createTopic("t", { evictStalled });
    cluster.subscribe("t", "q");
    const subscription = { topic: "t", target: "q" };
    cluster.apply({ kind: "unsubscribe", subscription, isEviction: true });
    cluster.apply({ kind: "unsubscribe", subscription, isEviction: true });
    assertEquals(cluster.links, evictions ? [] : ["t>q"]);
    assertEquals(cluster.machine.catalog!.find("topic:t")!.topic!.evictions, evictions);
  }
});

Deno.test("the eviction of its last subscriber does not delete a topic with autoDelete", () => {
  const cluster = new Cluster();
  cluster.createQueue("q");
  cluster.createTopic("t", { evictStalled: true, autoDelete: true });
  cluster.subscribe("t", "q");
  cluster.reconcile();
  const subscription = { topic: "t", target: "q" };
  cluster.apply({ kind: "unsubscribe", subscription, isEviction: true });
  cluster.reconcile();
  assertEquals([cluster.names, cluster.links], [["q", "topic:t"], []]);
});
