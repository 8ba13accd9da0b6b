/** Corruption that startup does not find, with whole nodes. */

import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import type { Client, NodeStatus } from "../../client/mod.ts";
import { readShardRecords } from "../../storage/mod.ts";
import { TestClient, TestCluster } from "../../tests/cluster/test_cluster.ts";
import type { Shard } from "../shard/shard.ts";

const directory = "/data/shard-0";
const texts = Array.from({ length: 60 }, (_, i) => `message ${i};`.padEnd(500));

/** A cluster with a backlog in indexed segments. */
class Rig implements AsyncDisposable {
  cluster!: TestCluster;
  readonly #shards = new Map<number, Shard>();

  static async start(nodes: number): Promise<Rig> {
    const rig = new Rig();
    rig.cluster = await TestCluster.start(nodes, {
      shards: 1,
      limits: { snapshotBytes: 2_000 },
      storage: { segmentBytesMax: 4_000 },
      observer: {
        opened: (shard) => void rig.#shards.set(shard.status().id, shard as Shard),
        ready: () => {},
        durable: () => {},
        applied: () => {},
      },
    });
    await using client = await rig.cluster.connect();
    for (const text of texts) await client.queue("jobs").publish(text);
    await rig.cluster.advanceUntil("the segments have index files", () => {
      return [...rig.#shards.keys()].every((id) => {
        return rig.cluster.disk(id).exists(rig.locate(id, 30).path.replace(".seg", ".idx"));
      });
    });
    return rig;
  }

  shard(id: number): Shard {
    return this.#shards.get(id)!;
  }

  locate(id: number, message: number): { path: string; offset: number } {
    for (const { path, offset, entry } of readShardRecords(this.cluster.disk(id), directory)) {
      if (new TextDecoder().decode(entry.data).includes(texts[message]!)) return { path, offset };
    }
    throw new Error(`Node ${id} lacks message ${message}`);
  }

  /** Restarts all nodes, after corrupting one message on each. Returns the files. */
  async corrupt(messageOf: (id: number) => number | undefined): Promise<string[]> {
    const ids = [...this.#shards.keys()];
    for (const id of ids) await this.cluster.stopNode(id);
    const paths = ids.flatMap((id) => {
      const message = messageOf(id);
      if (message === undefined) return [];
      const { path, offset } = this.locate(id, message);
      this.cluster.disk(id).flipBit(path, offset + 200, 0);
      return [path];
    });
    await Promise.all(ids.map((id) => this.cluster.startNode(id)));
    return paths;
  }

  async status(id: number): Promise<NodeStatus["shards"][0]> {
    using client = await TestClient.connect(this.cluster.address(id));
    return (await client.ask({ kind: "nodeStatus" }, "nodeStatusReply")).shards[0]!;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.cluster[Symbol.asyncDispose]();
  }
}

async function drain(client: Client, name: string): Promise<string[]> {
  const received: string[] = [];
  for await (const delivery of client.queue(name).consume({ drain: true })) {
    received.push(delivery.text());
    await delivery.ack();
  }
  return received;
}

Deno.test("replicas that are all corrupt in different places repair each other in the background", async () => {
  await using rig = await Rig.start(3);
  const { cluster } = rig;
  await rig.corrupt((id) => 10 * id);
  const isRepaired = () => [1, 2, 3].every((id) => rig.shard(id).repair.repaired === 1);
  await cluster.advanceUntil("all nodes are repaired", isRepaired);
  for (const id of [1, 2, 3]) {
    assertEquals(rig.shard(id).replica, id);
    assert(rig.shard(id).scrubber.bytes > 0);
    for (const message of texts.keys()) rig.locate(id, message);
  }
  await using client = await cluster.connect();
  assertEquals(await cluster.advanceDuring(drain(client, "jobs")), texts);
});

Deno.test("a delivery that hits corruption waits for the repair, and keeps its order", async () => {
  await using rig = await Rig.start(3);
  const { cluster } = rig;
  await rig.corrupt(() => undefined);
  await cluster.advanceUntil("all nodes have scrubbed", () => {
    return [1, 2, 3].every((id) => rig.shard(id).scrubber.endedAtMs !== undefined);
  });
  const leader = await cluster.leader();
  const { path, offset } = rig.locate(leader, 20);
  cluster.disk(leader).flipBit(path, offset + 200, 0);
  await using client = await cluster.connect(leader);
  assertEquals(await cluster.advanceDuring(drain(client, "jobs")), texts);
  assertEquals(rig.shard(leader).repair.repaired, 1);
  assert(rig.shard(leader).leading);
});

Deno.test("a single node reports a corrupt segment, keeps it, and serves other queues", async () => {
  await using rig = await Rig.start(1);
  const { cluster } = rig;
  const [path] = await rig.corrupt(() => 0);
  const before = cluster.disk(1).readFile(path!).slice();
  await using client = await cluster.connect();
  const received: string[] = [];
  const consumer = client.queue("jobs").consume();
  const consuming = (async () => {
    for await (const delivery of consumer) received.push(delivery.text());
  })();
  await cluster.advanceUntil("it is found", () => rig.shard(1).repair.damagedFiles.length > 0);
  await client.queue("other").publish("works");
  assertEquals(await drain(client, "other"), ["works"]);
  await cluster.advance(3_000);
  assertStringIncludes(path!, (await rig.status(1)).damagedFiles![0]!);
  assertEquals((await client.queue("jobs").info()).published, texts.length);
  assertEquals(cluster.disk(1).readFile(path!), before);
  assertEquals(received, []);
  await consumer.close();
  await consuming;
  await client.queue("jobs").purge();
  await cluster.advanceUntil("it is gone", () => rig.shard(1).repair.damagedFiles.length === 0);
});

Deno.test("the entries that a large snapshot needs are computed after startup", async () => {
  await using rig = await Rig.start(1);
  const { cluster } = rig;
  await using client = await cluster.connect();
  await client.createQueue("keyed", { order: "key" });
  while (rig.shard(1).store.storedSnapshot!.bytes <= 1 << 20) {
    const keys = Array.from({ length: 5_000 }, () => crypto.randomUUID());
    await client.queue("keyed").publishBatch(keys.map((key) => ({ body: key.repeat(4), key })));
  }
  await client.close();
  await rig.corrupt(() => undefined);
  const { store } = rig.shard(1);
  // Entry 1 holds no message, but counts as live until the set is known.
  await cluster.advanceUntil("the live set is known", () => !store.isLive(1));
  await using again = await cluster.connect();
  assertEquals(await cluster.advanceDuring(drain(again, "jobs")), texts);
});

Deno.test("a follower catches up although the leader's copy of an entry is corrupt", async () => {
  await using rig = await Rig.start(3);
  const { cluster } = rig;
  const leader = await cluster.leader();
  const late = leader % 3 + 1;
  await cluster.stopNode(late);
  await using client = await cluster.connect(leader);
  const { store } = rig.shard(leader);
  const first = store.lastIndex() + 1;
  for (const text of texts) await client.queue("later").publish(text);
  const covered = () => store.coveredSegments.find(({ firstIndex }) => firstIndex > first);
  await cluster.advanceUntil("a snapshot covers the entries", () => covered() !== undefined);
  store.evictThrough(store.lastIndex());
  cluster.disk(leader).flipBit(covered()!.path, 200, 0);
  const lastIndex = store.lastIndex();
  await cluster.startNode(late);
  await cluster.advanceUntil("the follower has caught up", () => {
    return rig.shard(late).status().appliedIndex >= lastIndex;
  });
  assertEquals([rig.shard(leader).repair.repaired, rig.shard(leader).leading], [1, true]);
});
