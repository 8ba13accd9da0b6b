/** Corruption that startup does not find, with whole nodes. */

import { assert, assertEquals, assertRejects, assertStringIncludes } from "@std/assert";
import { flowmq, withDirectory } from "../../../cli/_testing.ts";
import { type Client, FlowMQError, type NodeStatus } from "../../../client/mod.ts";
import { Overviews } from "../../ports/http/common/overview.ts";
import { denoFileSystem } from "../../../lib/runtime/platforms/deno_file_system.ts";
import { decodeRecords, encodeRecords, readShardRecords } from "../../../storage/mod.ts";
import { plantCommandBug } from "../../../tests/cluster/planted_bug.ts";
import { TestClient, TestCluster } from "../../../tests/cluster/test_cluster.ts";
import { until } from "../../../tests/waiting.ts";
import { ErrorCode } from "../../../lib/wire/mod.ts";
import { skipEntry } from "../recovery/skip_entry.ts";
import type { Shard } from "../shard/shard.ts";

const directory = "/data/shard-0";
const texts = Array.from({ length: 60 }, (_, i) => `message ${i};`.padEnd(500));

async function publishAll(client: Client): Promise<void> {
  for (const text of texts) await client.queue("jobs").publish(text);
}

/** A cluster with a backlog in indexed segments. */
class Rig implements AsyncDisposable {
  cluster!: TestCluster;
  readonly #shards = new Map<number, Shard>();

  static async start(nodes: number, fill = publishAll): Promise<Rig> {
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
    await fill(client);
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

  /** Restarts all nodes and waits for the scrubber, so that only a read finds later damage. */
  async scrub(): Promise<number> {
    await this.corrupt(() => undefined);
    await this.cluster.advanceUntil("all nodes have scrubbed", () => {
      return this.#shards.values().every(({ scrubber }) => scrubber.endedAtMs !== undefined);
    });
    return await this.cluster.leader();
  }

  flip(id: number, message: number): void {
    const { path, offset } = this.locate(id, message);
    this.cluster.disk(id).flipBit(path, offset + 200, 0);
  }

  /** Makes reads of a message fail with EIO until its file is replaced. */
  breakSector(id: number, message: number): void {
    const { path, offset } = this.locate(id, message);
    const disk = this.cluster.disk(id);
    const read = disk.read.bind(disk);
    let broken: object | undefined;
    disk.read = (file, buffer, position) => {
      if (disk.lastRead?.path === path) broken ??= file;
      if (file === broken && position <= offset && offset < position + buffer.length) {
        throw Object.assign(new Error("Input/output error"), { code: "EIO" });
      }
      return read(file, buffer, position);
    };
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
  assertEquals(await drain(client, "jobs"), texts);
});

function untilHealthy(cluster: TestCluster): Promise<void> {
  const status = () => flowmq(["cluster", "status", "--server", cluster.server()]);
  const isHealthy = async () => (await status()).code === 0;
  return cluster.advanceUntil("the cluster is healthy", isHealthy, 1_000);
}

Deno.test("replicas repair each other although each has another corrupt entry in one block", async () => {
  await using rig = await Rig.start(3);
  const { cluster } = rig;
  const first = texts.findIndex((_, i) =>
    i > 10 && [1, 2, 3].every((id) => rig.locate(id, i).path === rig.locate(id, i + 3).path)
  );
  await rig.corrupt((id) => first + id - 1);
  const isRepaired = () => [1, 2, 3].every((id) => rig.shard(id).repair.repaired === 1);
  await cluster.advanceUntil("all nodes are repaired", isRepaired);
  await using client = await cluster.connect();
  assertEquals(await drain(client, "jobs"), texts);
});

for (const nodes of [1, 3]) {
  Deno.test(`messages that none of ${nodes} nodes can read are reported, end a drain, and can be removed`, async () => {
    await using rig = await Rig.start(nodes, async (client) => {
      await client.createQueue("other");
      for (const text of texts) {
        await client.queue("jobs").publish(text);
        await client.queue("other").publish("intact");
      }
    });
    const { cluster } = rig;
    const lost = texts.findIndex((_, i) =>
      i > 10 && rig.locate(1, i).path === rig.locate(1, i + 2).path
    );
    await rig.corrupt(() => lost);
    const run = (...words: string[]) => flowmq([...words, "--server", cluster.server()]);
    const id = `jobs/0/${lost}`;

    const sub = await run("sub", "jobs", "--no-wait");
    assertEquals([sub.code, sub.stdout], [1, texts.slice(0, lost).join("\n") + "\n"]);
    assertStringIncludes(sub.stderr.join(), `cannot read message ${id}`);
    await using client = await cluster.connect();
    const working = client.queue("jobs").work(() => {}, { drain: true });
    await assertRejects(() => Promise.resolve(working), Error, id);
    assertEquals((await drain(client, "other")).length, texts.length);

    const status = await run("cluster", "status");
    assertEquals(status.code, 1);
    for (const { stdout } of [status, await run("explain", "jobs"), await run("explain", id)]) {
      assertStringIncludes(`${stdout} `.replaceAll(/\s+/g, " "), `flowmq msg rm ${id} `);
    }
    const overviews = new Overviews(client);
    await cluster.advanceUntil("the dashboard names the queue", async () => {
      const { findings = [] } = await overviews.cluster();
      return findings.some(({ message }) => message.startsWith('Queue "jobs" has corrupt'));
    });

    await cluster.advance(10_000);
    assertEquals((await run("msg", "rm", id)).code, 0);
    await untilHealthy(cluster);
    assertEquals(await drain(client, "jobs"), texts.slice(lost + 1));
  });
}

Deno.test("the status names every corrupt message of a segment, and a queue with a corrupt result", async () => {
  await using rig = await Rig.start(1, async (client) => {
    await client.createQueue("done", { resultTtlMs: 3_600_000 });
    await client.queue("done").publish("job");
    await client.queue("done").work(() => "result;".repeat(300), { drain: true });
    await publishAll(client);
  });
  const { cluster } = rig;
  const first = texts.findIndex((_, i) => rig.locate(1, i).path === rig.locate(1, i + 3).path);
  const places = [first, first + 1, first + 3].map((message) => rig.locate(1, message));
  const result = readShardRecords(cluster.disk(1), directory)
    .find(({ entry }) => new TextDecoder().decode(entry.data).includes("result;"))!;
  await cluster.stopNode(1);
  for (const { path, offset } of [...places, result]) {
    cluster.disk(1).flipBit(path, offset + 200, 0);
  }
  await cluster.startNode(1);
  const { repair } = rig.shard(1);
  await cluster.advanceUntil("both are reported", () => repair.corruptData?.length === 2);
  const { corruptData } = await rig.status(1);
  assertEquals(Object.fromEntries(corruptData!.map(({ queue, messages }) => [queue, messages])), {
    done: [],
    jobs: [{ first, last: first + 1 }, { first: first + 3, last: first + 3 }],
  });
  await using client = await cluster.connect();
  const error = await assertRejects(() => client.job("done/0/0"), FlowMQError);
  assertEquals(error.code, ErrorCode.messageCorrupt);
});

Deno.test("corrupt copies in transit hold up no earlier copy, and can be purged alone", async () => {
  await using rig = await Rig.start(3, async (client) => {
    await client.createQueue("jobs", { maxMessages: 1 });
    await client.queue("jobs").publish("first");
    await client.topics.ensure("events");
    await client.topic("events").subscribe("jobs");
    for (const text of texts) await client.topic("events").publish(text);
  });
  const { cluster } = rig;
  await rig.corrupt(() => 20);
  const run = async (...words: string[]) => {
    const server = ["--server", cluster.server()];
    const { code, stdout } = await flowmq([...words, ...server]);
    return { code, text: stdout.replaceAll(/\s+/g, " ") };
  };
  await using client = await cluster.connect();
  const jobs = client.queue("jobs");
  await client.editQueue("jobs", { maxMessages: 0 });
  await cluster.advanceUntil("the earlier arrive", async () => (await jobs.info()).ready === 21);
  await cluster.advance(6_000);
  for (const words of [["cluster", "status"], ["explain", "topic:events"]]) {
    await cluster.advanceUntil(`${words[0]} advises the purge alone`, async () => {
      const { text } = await run(...words);
      return text.includes("flowmq queue purge jobs --corrupt") &&
        !text.includes("accepts messages again");
    }, 1_000);
  }

  assertStringIncludes((await run("queue", "purge", "jobs", "--corrupt")).text, "purged 1 corrupt");
  await untilHealthy(cluster);
  await cluster.advanceUntil("the later arrive", async () => {
    return (await jobs.info()).ready === texts.length;
  });
  const received = await drain(client, "jobs");
  assertEquals(received, ["first", ...texts.toSpliced(20, 1)]);
});

Deno.test("a delivery that hits corruption waits for the repair, and keeps its order", async () => {
  await using rig = await Rig.start(3);
  const { cluster } = rig;
  const leader = await rig.scrub();
  rig.flip(leader, 20);
  await using client = await cluster.connect(leader);
  assertEquals(await drain(client, "jobs"), texts);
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

Deno.test("a receive that hits corruption waits for the repair, and the leader keeps its replica", async () => {
  await using rig = await Rig.start(3);
  const { cluster } = rig;
  const leader = await rig.scrub();
  rig.flip(leader, 20);
  await using client = await cluster.connect(leader);
  const received: string[] = [];
  while (received.length < texts.length) {
    const messages = await client.queue("jobs").receive({ max: 15 });
    assert(!rig.shard(leader).isClosed);
    received.push(...messages.map((one) => one.text()));
  }
  assertEquals(received, texts);
  assertEquals(rig.shard(leader).repair.repaired, 1);
});

Deno.test("messages that cannot be read use up no attempts, and reads of them fail", async () => {
  await using rig = await Rig.start(1, async (client) => {
    const settings = { maxDeliveries: 1, leaseMs: 1_500, discardDeadLetters: true };
    await client.createQueue("jobs", { ...settings, ttlMs: 3_600_000 });
    await publishAll(client);
  });
  const { cluster } = rig;
  await rig.corrupt(() => 0);
  await using client = await cluster.connect(1, "test", { requestTimeoutMs: 1_000 });
  const jobs = client.queue("jobs");
  const fails = async (request: Promise<unknown>) => {
    const error = await assertRejects(() => request, Error);
    assertStringIncludes(Deno.inspect(error), "corrupt segment");
  };
  await fails(jobs.receive({ max: 5 }));
  await fails(Array.fromAsync(jobs.peek()));
  await fails(client.cancelJob("jobs/0/0"));
  await withDirectory(async (path) => {
    const backup = flowmq(["backup", `${path}/backup`, "--server", cluster.server()]);
    const { code, stderr } = await backup;
    assert(code !== 0 && code !== 3, "a retry cannot help");
    assertStringIncludes(
      stderr.join(),
      "corrupt segment, and no reachable node has an intact copy",
    );
  });
  const consumer = jobs.consume();
  const next = consumer.next();
  await cluster.advanceUntil("they are leased", async () => (await jobs.info()).leased > 0);
  await cluster.advance(5_000);
  await consumer.close();
  assertEquals((await next).done, true);
  assertEquals((await jobs.info()).ready, texts.length);
});

Deno.test("a transfer that cannot be read is reported as blocked, and arrives after the repair", async () => {
  await using rig = await Rig.start(3, async (client) => {
    await client.createQueue("jobs", { maxMessages: 1 });
    await client.queue("jobs").publish("first");
    await client.queue("source").publishBatch(texts.map(() => ({ body: "x" })));
    for await (const delivery of client.queue("source").consume({ drain: true })) {
      await delivery.ack({ publish: [{ queue: "jobs", body: texts[delivery.offset]! }] });
    }
  });
  const { cluster } = rig;
  for (const id of [1, 2, 3]) await cluster.stopNode(id);
  const { path, offset } = rig.locate(1, 0);
  await rig.corrupt(() => 0);
  await using client = await cluster.connect();
  await client.editQueue("jobs", { maxMessages: 0 });
  const leader = await cluster.leader();
  const blocked = () => cluster.nodes.get(leader)!.status().shards[0]!.transit?.blocked[0];
  await cluster.advanceUntil("it is reported", () => blocked() !== undefined);
  assertEquals([blocked()!.queue, blocked()!.count], ["jobs", texts.length]);
  cluster.disk(1).flipBit(path, offset + 200, 0);
  const jobs = client.queue("jobs");
  await cluster.advanceUntil("all arrive", async () => (await jobs.info()).ready > texts.length);
  assertEquals(await drain(client, "jobs"), ["first", ...texts]);
});

Deno.test("a bad sector that a delivery or a peer's request hits is repaired, and stops no node", async () => {
  await using rig = await Rig.start(3);
  const { cluster } = rig;
  const leader = await rig.scrub();
  const [first] = [1, 2, 3].filter((id) => id !== leader);
  for (const id of [leader, first!]) rig.breakSector(id, 20);
  await using client = await cluster.connect(leader);
  assertEquals(await drain(client, "jobs"), texts);
  assertEquals([1, 2, 3].filter((id) => rig.shard(id).isClosed), []);
  assertEquals(rig.shard(leader).repair.repaired, 1);
});

Deno.test("a halted replica sends its intact copy of an entry", async () => {
  await using rig = await Rig.start(3);
  const { cluster } = rig;
  const leader = await rig.scrub();
  const [halted, other] = [1, 2, 3].filter((id) => id !== leader) as [number, number];
  const { machine } = rig.shard(halted);
  using _ = plantCommandBug((_, one) => one === machine);
  await using client = await cluster.connect(leader);
  await client.queue("other").publish("x");
  await cluster.advanceUntil("it halts", () => rig.shard(halted).failedEntry !== undefined);
  for (const id of [leader, other]) rig.flip(id, 20);
  assertEquals(await drain(client, "jobs"), texts);
});

Deno.test("a repair rejects the entry of a peer whose log has diverged", async () => {
  await using rig = await Rig.start(3);
  const { cluster } = rig;
  const leader = await rig.scrub();
  const { store } = rig.shard(leader === 1 ? 2 : 1);
  const entry = store.entry.bind(store);
  store.entry = (index) => {
    const { kind, term, data } = entry(index);
    const other = data.map((byte) => byte === 0x3b ? 0x21 : byte);
    return decodeRecords(encodeRecords([{ index, kind, term: term + 1, data: other }]))[0]!;
  };
  rig.flip(leader, 20);
  await using client = await cluster.connect(leader);
  assertEquals(await drain(client, "jobs"), texts);
});

Deno.test("replicas with latent corruption can skip an entry, and then repair each other", async () => {
  await using rig = await Rig.start(3);
  const { cluster } = rig;
  const leader = await rig.scrub();
  using _ = plantCommandBug(({ kind }) => kind === "purgePartition");
  {
    await using client = await cluster.connect(leader);
    await assertRejects(() => client.queue("jobs").purge());
  }
  const request = { shard: 0, ...rig.shard(leader).failedEntry! };
  await cluster.advanceUntil("a second node halts", () => {
    return [1, 2, 3].filter((id) => rig.shard(id).failedEntry !== undefined).length > 1;
  });
  for (const node of [1, 2, 3]) await cluster.stopNode(node);
  for (const node of [1, 2, 3]) {
    rig.flip(node, 10 * node);
    const runtime = { files: cluster.disk(node), random: Math.random, processId: 1 };
    await skipEntry(runtime, { directory: "/data", node }, request, () => "");
  }
  await Promise.all([1, 2, 3].map((id) => cluster.startNode(id)));
  await using client = await cluster.connect();
  assertEquals(await drain(client, "jobs"), texts);
});

Deno.test("a shard on another thread is scrubbed and repaired", async () => {
  await withDirectory(async (root) => {
    let nodes = 0;
    await using cluster = await TestCluster.startOnDisk(2, {
      shards: 2,
      threads: 2,
      limits: { snapshotBytes: 2_000, scrubIntervalMs: 50 },
      storage: { segmentBytesMax: 4_000, reserveBytes: 0 },
    }, () => Promise.resolve({ dataDirectory: `${root}/${++nodes}` }));
    await using client = await cluster.connect();
    let name = "jobs";
    while ((await client.createQueue(name)).partitions[0]!.shard !== 1) name += "-";
    for (const text of texts) await client.queue(name).publish(text);
    const files = denoFileSystem();
    const find = () =>
      readShardRecords(files, `${root}/1/shard-1`)
        .find(({ entry }) => new TextDecoder().decode(entry.data).includes(texts[20]!));
    await until("it is indexed", () => files.exists(find()?.path.replace(".seg", ".idx") ?? ""));
    const { path, offset } = find()!;
    const file = files.open(path, { write: true });
    file.writeSync(Uint8Array.of(0), offset + 200);
    file.close();
    await until(
      "it is repaired",
      () => new TextDecoder().decode(files.readFile(path)).includes(texts[20]!),
    );
    assertEquals(await drain(client, name), texts);
  });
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
  assertEquals(await drain(again, "jobs"), texts);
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
  store.setApplied(store.lastIndex(), 0);
  cluster.disk(leader).flipBit(covered()!.path, 200, 0);
  const lastIndex = store.lastIndex();
  await cluster.startNode(late);
  await cluster.advanceUntil("the follower has caught up", () => {
    return rig.shard(late).status().appliedIndex >= lastIndex;
  });
  assertEquals([rig.shard(leader).repair.repaired, rig.shard(leader).leading], [1, true]);
});

Deno.test("the status reports a transfer that waits for a corrupt entry", async () => {
  await using rig = await Rig.start(1);
  const { cluster } = rig;
  await using client = await cluster.connect();
  await client.createQueue("full", { maxMessages: 1 });
  await client.queue("full").publish("first");
  await client.queue("source").publish("a");
  const { store } = rig.shard(1);
  await using consumer = client.queue("source").consume();
  const body = "in transit".padEnd(500);
  await (await consumer.next()).value!.ack({ publish: [{ queue: "full", body }] });
  const index = store.lastIndex();
  for (const text of texts) await client.queue("later").publish(text);
  const isCovered = () => store.coveredSegments.some(({ firstIndex }) => firstIndex > index);
  await cluster.advanceUntil("a snapshot covers the entry", isCovered);
  const { path, offset } = readShardRecords(cluster.disk(1), directory)
    .find(({ entry }) => new TextDecoder().decode(entry.data).includes(body))!;
  store.setApplied(store.lastIndex(), 0);
  cluster.disk(1).flipBit(path, offset + 200, 0);
  await cluster.advance(6_000);
  assertEquals((await rig.status(1)).transit!.blocked.map(({ queue }) => queue), ["full"]);
});
