/** No request and no timer takes messages from a quarantined queue or topic, in any shard. */

import { assert, assertEquals, assertRejects, assertStringIncludes } from "@std/assert";
import { flowmq } from "../../../cli/_testing.ts";
import { coreOf } from "../../../client/internal.ts";
import type { ClientRequest } from "../../../lib/wire/mod.ts";
import { type Client, FlowMQError } from "../../../mod.ts";
import { TestCluster } from "../../../tests/cluster/test_cluster.ts";
import type { ShardMachine } from "../../queue/mod.ts";
import type { RunningShard } from "../common/running_shard.ts";
import { skipEntry } from "../recovery/skip_entry.ts";
import { requestsOf } from "../requests/_testing.ts";
import { decodeMachine, encodeMachine } from "../snapshots/machine_codec.ts";

const MESSAGES = 1_500;
const UNUSED_MS = 60_000;

/** One node with two shards. */
class Scene implements AsyncDisposable {
  readonly #shards = new Map<number, RunningShard>();
  cluster!: TestCluster;
  client!: Client;

  static async start(): Promise<Scene> {
    const scene = new Scene();
    const ignore = () => {};
    const opened = (one: RunningShard) => void scene.#shards.set(one.id, one);
    scene.cluster = await TestCluster.start(1, {
      shards: 2,
      observer: { opened, ready: ignore, durable: ignore, applied: ignore },
    });
    scene.client = await scene.cluster.connect();
    await scene.cluster.advanceUntil("shard 0 serves", () => scene.#shards.get(0)!.hasBegunTerm);
    return scene;
  }

  machine(shard: number): ShardMachine {
    return this.#shards.get(shard)!.machine as ShardMachine;
  }

  locate(name: string): { readonly shard: number; readonly id: number } {
    return this.machine(0).catalog!.find(name)!.partitions[0]!;
  }

  /** Has the next queue created in a shard. Partitions are placed round-robin, by their id. */
  async placeNext(shard: number): Promise<void> {
    const { nextPartitionId } = this.machine(0).catalog!.numbers;
    if ((nextPartitionId - 1) % 2 !== shard) await this.client.createQueue("filler");
  }

  async publish(name: string): Promise<void> {
    const queue = name === "topic:events" ? this.client.topic("events") : this.client.queue(name);
    await Promise.all(Array.from({ length: MESSAGES }, (_, i) => queue.publish(String(i))));
  }

  /** Leaves copies waiting in the topic `events`, because its subscriber `mails` is full. */
  async fillTopic(): Promise<void> {
    await this.client.createQueue("mails", { maxMessages: 1 });
    await this.client.topics.create("events", { autoDelete: true });
    await this.client.topic("events").subscribe("mails");
    await this.publish("topic:events");
    await this.cluster.advance(1_000);
    assert(this.machine(0).copiesIn(this.locate("topic:events").id) > 0);
  }

  /** With one replica, this equals the result of `flowmq log skip`. */
  quarantine(name: string): void {
    const { shard, id } = this.locate(name);
    this.machine(shard).quarantinePartition(id);
  }

  async run(...words: string[]): Promise<string> {
    const { stdout, stderr } = await flowmq([...words, "-s", this.cluster.server()]);
    return stdout + stderr.join("\n");
  }

  async send(request: ClientRequest, shard: number): Promise<void> {
    await using other = await this.cluster.connect();
    const sent = coreOf(other).shards.request("test", request as never, { timeoutMs: 500 }, shard);
    await sent.catch(() => {});
  }

  /** Decoding a snapshot checks the invariants. */
  checkSnapshots(): void {
    for (const [shard, { machine }] of this.#shards) {
      const state = [...encodeMachine(machine.capture().parts())];
      assertEquals(decodeMachine(shard, state).stateHash(), machine.stateHash());
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.client.close({ timeoutMs: 0 });
    await this.cluster[Symbol.asyncDispose]();
  }
}

/** The type of the samples requires one of every kind. */
function aimedAt(name: string, partitionId: number): ClientRequest[] {
  const topic = name.replace("topic:", "");
  const samples = requestsOf(0, name, partitionId);
  const subscription = { topic, target: "mails" };
  return Object.values({
    ...samples,
    // With the partition's id, the operator would ask for the loss.
    liftQuarantine: { kind: "liftQuarantine", drop: 999 },
    stageQueue: { ...samples.stageQueue, ...topic !== name && { topic: {} } },
    createTopic: { kind: "createTopic", topic, options: { autoDelete: true }, ifExists: "update" },
    findTopic: { kind: "findTopic", topic },
    deleteTopic: { kind: "deleteTopic", topic, force: true },
    subscribe: { kind: "subscribe", subscription },
    unsubscribe: { kind: "unsubscribe", subscription },
    listSubscriptions: { kind: "listSubscriptions", topic },
    route: { kind: "route", topic, messages: [] },
  }) as ClientRequest[];
}

for (const [name, shard] of [["jobs", 0], ["jobs", 1], ["topic:events", 0]] as const) {
  Deno.test(`every request and timer spares a quarantined ${name} in shard ${shard}`, async () => {
    await using scene = await Scene.start();
    const { cluster, client } = scene;
    if (name === "jobs") {
      await scene.placeNext(shard);
      await client.createQueue(name, { removeUnusedMs: UNUSED_MS });
      await scene.publish(name);
      await client.queue(name).receive();
    } else await scene.fillTopic();
    const place = scene.locate(name);
    assertEquals(place.shard, shard);
    scene.quarantine(name);

    for (const request of aimedAt(name, place.id)) {
      for (const to of new Set([0, shard])) await scene.send(request, to);
      const { state, partitions } = scene.machine(0).catalog!.find(name) ?? {};
      assertEquals([state, partitions], ["ready", [place]], request.kind);
      scene.checkSnapshots();
    }
    // This outlasts the sessions, the lease, the idle period and the lease of a restore.
    await cluster.advance(10 * UNUSED_MS);
    scene.checkSnapshots();
    const status = await scene.run("cluster", "status");
    assertStringIncludes(status, "1 of 1 node up");
    assertStringIncludes(status, "is quarantined");

    await scene.run("quarantine", "lift", `--shard=${shard}`);
    const holder = name === "jobs" ? name : "mails";
    if (holder === "mails") await client.editQueue(holder, { maxMessages: 0 });
    else await cluster.advance(UNUSED_MS * 0.8);
    await cluster.advanceUntil("all messages are there", () => {
      const { shard, id } = scene.locate(holder);
      const { ready, delayed, leased } = scene.machine(shard).stats(id)!;
      return ready + delayed + leased === MESSAGES;
    });
  });
}

Deno.test(`a restore does not replace a queue that is quarantined after its staging`, async () => {
  await using scene = await Scene.start();
  await scene.placeNext(1);
  await scene.publish("jobs");
  const place = scene.locate("jobs");
  const { stageQueue, commitRestoration } = requestsOf(0, "jobs");
  await scene.send(stageQueue, 0);
  const lastQueueId = scene.machine(0).catalog!.numbers.nextQueueId - 1;
  assertEquals(scene.machine(0).catalog!.restorations.size, 1);
  scene.quarantine("jobs");
  await scene.send({ ...commitRestoration, lastQueueId } as ClientRequest, 0);
  assertEquals(scene.locate("jobs"), place);
});

Deno.test(`a refused deletion after the skipped entry does not delete its topic`, async () => {
  await using scene = await Scene.start();
  const { cluster, client } = scene;
  await scene.fillTopic();
  const { index, term } = await client.topic("events").publish("last");
  await assertRejects(() => client.topics.delete("events"), FlowMQError, "copies");
  const request = { shard: 0, index, term, quarantine: scene.locate("topic:events").id };
  await cluster.stopNode(1);
  const runtime = { files: cluster.disk(1), random: Math.random, processId: 1 };
  const skip = () =>
    skipEntry(runtime, { directory: "/data", node: 1 }, { ...request, force: true }, () => "");
  await skip();
  await cluster.startNode(1);
  assertStringIncludes(await scene.run("topic", "rm", "events", "--force"), "is quarantined");
});

for (const shard of [0, 1]) {
  Deno.test(`a quarantined temporary queue in shard ${shard} can be exported until the lift`, async () => {
    await using scene = await Scene.start();
    await scene.placeNext(shard);
    {
      await using owner = await scene.cluster.connect();
      await owner.createQueue("inbox", { temporary: true });
      await scene.client.queue("inbox").publish("kept");
      scene.quarantine("inbox");
    }
    await scene.cluster.advance(UNUSED_MS);
    assertStringIncludes(await scene.run("queue", "ls"), "inbox");
    assertStringIncludes(await scene.run("export", "inbox"), "kept");
    assertStringIncludes(await scene.run("queue", "add", "inbox"), "is quarantined");
    await scene.run("quarantine", "lift", `--shard=${shard}`);
    await scene.cluster.advanceUntil("deleted", () => !scene.machine(0).catalog!.find("inbox"));
  });
}

Deno.test("queue info and explain report a quarantined partition by its number", async () => {
  await using scene = await Scene.start();
  await scene.client.queue("jobs").publish("x");
  scene.quarantine("jobs");
  assertStringIncludes(await scene.run("queue", "info", "jobs"), "partition 0 is quarantined");
  assertStringIncludes(await scene.run("explain", "jobs/0/0"), "is in a quarantined partition");
  const explanations = await scene.client.explain("jobs");
  assertEquals(explanations.map(({ reason }) => reason), ["quarantined", "quarantined"]);
  assertStringIncludes(await scene.run("explain", "jobs"), "Publishes fail. Partition 0 of queue");
  await assertRejects(() => scene.client.queue("jobs").purge(), FlowMQError, "partition 0 is");
});
