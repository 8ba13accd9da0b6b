/**
 * Damages every kind of file in every way, on running and on stopped nodes. A cluster heals by
 * itself. A single node starts after at most one command, and accounts for every message.
 */

import { assert, assertEquals, assertRejects } from "@std/assert";
import { recoverNode } from "../../server/broker/recovery/recover_node.ts";
import { planRecovery } from "../../server/broker/recovery/recovery_plan.ts";
import { inspectSurvivor, RecoveryError } from "../../server/broker/recovery/survivor.ts";
import { LogReplay } from "../../server/broker/snapshots/log_replay.ts";
import { coreOf, peekQueue } from "../../client/internal.ts";
import { healthOf } from "../../lib/health/cluster_health.ts";
import { writeAll } from "../../lib/runtime/file_system.ts";
import type { SimulatedDisk } from "../../lib/runtime/memory/disk.ts";
import { inspectShard, ReadOnlyView, readShardRecords } from "../../storage/mod.ts";
import { sampledTests } from "../search_size.ts";
import { VirtualWorld } from "../virtual/virtual_world.ts";
import { TestCluster } from "./test_cluster.ts";

const SHARD = "/data/shard-0";
const SCRUB_MS = 1_000;
const QUEUES = ["a", "b"];

/** A node that has no journal after this many publishes rarely gets one later. */
const JOURNAL_PUBLISHES_MAX = 5;

function segments(disk: SimulatedDisk): string[] {
  return filesIn(disk, SHARD).filter((path) => path.endsWith(".seg"));
}

function filesIn(disk: SimulatedDisk, directory: string): string[] {
  return disk.list(directory).filter(({ isDirectory }) => !isDirectory)
    .map(({ name }) => `${directory}/${name}`);
}

/** The file to damage. A test below checks that no kind of file is missing here. */
const FILES = {
  "snapshot": (disk) => filesIn(disk, SHARD).find((path) => path.endsWith(".snap"))!,
  "snapshot copy": (disk) => filesIn(disk, SHARD).find((path) => path.endsWith(".snap.copy"))!,
  "first segment": (disk) => segments(disk)[0]!,
  "covered segment": (disk) => segments(disk)[2]!,
  "recent segment": (disk) => segments(disk).at(-2)!,
  "active segment": (disk) => segments(disk).at(-1)!,
  "index": (disk) => filesIn(disk, SHARD).find((path) => path.endsWith(".idx"))!,
  "hard state": () => `${SHARD}/hard-state-a`,
  "configuration": () => `${SHARD}/configuration`,
  "configuration copy": () => `${SHARD}/configuration.copy`,
  "meta": () => "/data/meta",
  "meta copy": () => "/data/meta.copy",
  "journal": () => "/data/journal-0",
} satisfies Record<string, (disk: SimulatedDisk) => string>;

type Kind = keyof typeof FILES;

const WAYS: Record<string, (disk: SimulatedDisk, path: string, offset: number) => void> = {
  "flipped bit": (disk, path, offset) => disk.flipBit(path, offset, 2),
  "truncation"(disk, path, offset) {
    const file = disk.open(path, { write: true });
    file.truncateSync(offset);
    file.close();
  },
  "deletion": (disk, path) => disk.remove(path),
  "read error": (disk, path, offset) => disk.breakSector(path, offset),
};

/** A byte that matters: in the first message of a segment, or else in the header. */
function offsetIn(disk: SimulatedDisk, path: string, way: string): number {
  if (path.includes("journal") && way === "truncation") return 100;
  if (!path.endsWith(".seg")) return 20;
  const located = readShardRecords(disk, SHARD).find((one) =>
    one.path === path && one.entry.data.length > 500
  );
  return located === undefined ? 20 : located.offset + 200;
}

class Rig implements AsyncDisposable {
  cluster!: TestCluster;
  readonly published: string[] = [];
  /** The queue in shard 0, whose files are damaged. */
  queue = "";
  /** The nodes that have asked for a restart, which `flowmq serve` makes by itself. */
  readonly #failed = new Set<number>();

  static async start(nodes: number, storage = { segmentBytesMax: 4_000 }): Promise<Rig> {
    // A retry stays in this world, because a new one would repeat the same election.
    await using _ = VirtualWorld.enter();
    const rig = new Rig();
    const cluster = rig.cluster = await TestCluster.start(nodes, {
      shards: 2,
      limits: { snapshotBytes: 24_000, scrubIntervalMs: SCRUB_MS },
      storage,
    });
    for (const id of cluster.nodes.keys()) rig.#watch(id);
    await using client = await cluster.connect();
    for (const name of QUEUES) {
      await client.createQueue(name);
      if ((await client.queue(name).info()).partitions[0]!.shard === 0) rig.queue = name;
    }
    // Concurrent writes of both shards go through the journal.
    const publish = async () => {
      const text = `message ${rig.published.length};`.padEnd(600);
      await Promise.all(QUEUES.map((name) => client.queue(name).publish(text)));
      rig.published.push(text);
    };
    const isComplete = () =>
      cluster.nodes.keys().every((id) =>
        storage.segmentBytesMax > 4_000 || Object.values(FILES).every((pick) => {
          const disk = cluster.disk(id);
          return disk.exists(pick(disk) ?? "/none");
        })
      );
    const hasJournals = () =>
      cluster.nodes.keys().every((id) => cluster.disk(id).exists(FILES.journal()));
    while (!isComplete()) {
      if (rig.published.length > (hasJournals() ? 100 : JOURNAL_PUBLISHES_MAX)) {
        // With two leaders, the writes of the shards may never coincide.
        await client.close();
        await cluster[Symbol.asyncDispose]();
        return await Rig.start(nodes);
      }
      await publish();
      await cluster.advance(50);
    }
    for (let i = 0; i < 14; i++) await publish();
    await rig.healthy();
    return rig;
  }

  #watch(id: number): void {
    void this.cluster.nodes.get(id)!.failed.then(() => this.#failed.add(id));
  }

  get hasFailed(): boolean {
    return this.#failed.size > 0;
  }

  async start(id: number): Promise<void> {
    this.#failed.delete(id);
    await this.cluster.startNode(id);
    this.#watch(id);
  }

  /** Stops a node, and leaves its journal behind as a crash would. */
  async stop(id: number, keepsJournal = false): Promise<void> {
    const disk = this.cluster.disk(id);
    const journal = keepsJournal && disk.readFile(FILES.journal());
    await this.cluster.stopNode(id);
    if (!journal) return;
    const file = disk.open(FILES.journal(), { write: true, create: true });
    writeAll(file, journal, 0);
    file.close();
  }

  damage(id: number, kind: Kind, way: string): void {
    const disk = this.cluster.disk(id);
    const path = FILES[kind](disk);
    WAYS[way]!(disk, path, offsetIn(disk, path, way));
  }

  /** Runs the recovery on stopped nodes, and returns what it found on the first. */
  async salvage(ids = [1]) {
    const survivors = ids.map((id) => {
      using view = new ReadOnlyView(this.cluster.disk(id), "/data");
      return inspectSurvivor(view, "/data");
    });
    const plan = planRecovery(survivors);
    for (const survivor of survivors) {
      const files = this.cluster.disk(survivor.node);
      const runtime = { files, random: Math.random, processId: 1, clock: this.cluster };
      await recoverNode(runtime, "/data", survivor, plan);
    }
    return survivors[0]!;
  }

  async replaceDisk(id: number): Promise<void> {
    await this.cluster.recreateNode(id);
    this.#watch(id);
  }

  healthy(): Promise<void> {
    return this.cluster.advanceUntil("the cluster is healthy", async () => {
      for (const id of [...this.#failed]) {
        await this.stop(id);
        await this.start(id);
      }
      const reach = { isReachable: true, refusal: undefined, address: null };
      const views = Array.from(this.cluster.nodes, ([id, node]) => {
        return { id, status: node.status(), ...reach };
      });
      const indexes = views.map(({ status }) => status.shards[0]!.appliedIndex);
      return healthOf(views).isHealthy && new Set(indexes).size === 1;
    });
  }

  /** The readable messages, and the number of those that are reported as corrupt. */
  async read(): Promise<{ texts: string[]; corrupt: number }> {
    await using client = await this.cluster.connect();
    let corrupt = 0;
    const messages = peekQueue(coreOf(client), this.queue, { onCorrupt: () => corrupt++ });
    const found = await Array.fromAsync(messages);
    return { texts: found.map((message) => message.text()), corrupt };
  }

  /** The messages in a node's own files. */
  stored(id: number): string[] {
    const decoder = new TextDecoder();
    const all = readShardRecords(this.cluster.disk(id), SHARD)
      .map(({ entry }) => decoder.decode(entry.data)).toArray().join();
    return this.published.filter((text) => all.includes(text));
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.cluster[Symbol.asyncDispose]();
  }
}

Deno.test("every kind of file in a data directory is damaged by these tests", async () => {
  await using rig = await Rig.start(1);
  const disk = rig.cluster.disk(1);
  const kindOf = (path: string) => path.replace(/\d+|-[ab]$/g, "");
  const damaged = new Set(Object.values(FILES).map((pick) => kindOf(pick(disk))));
  const all = new Set([...filesIn(disk, "/data"), ...filesIn(disk, SHARD)].map(kindOf));
  // The lock has no data.
  assertEquals([...all.difference(damaged)], ["/data/lock"]);
});

/**
 * A stopped node may have lost confirmed entries with these. If a second node of three loses its
 * disk at the same time, the third cannot know that it has them all, so an operator must decide.
 */
const HAS_RECENT_ENTRIES: readonly Kind[] = ["recent segment", "active segment", "journal"];

/** The stride is a prime, so that a sample has every scenario. */
const sampledTest = sampledTests(11);

for (const kind of Object.keys(FILES) as Kind[]) {
  for (const way of Object.keys(WAYS)) {
    for (const replaces of [false, true]) {
      const also = replaces ? ", and another disk is replaced" : "";

      sampledTest(`a running leader keeps its replica: ${way} in the ${kind}${also}`, async () => {
        await using rig = await Rig.start(3);
        const { cluster } = rig;
        const id = cluster.nodes.get(1)!.status().shards[0]!.leader;
        const replica = cluster.nodes.get(id);
        rig.damage(id, kind, way);
        if (replaces) await rig.replaceDisk(id % 3 + 1);
        await cluster.advance(2 * SCRUB_MS);
        await rig.healthy();
        assert(cluster.nodes.get(id) === replica, "the node has restarted");
        await rig.stop(id);
        await rig.start(id);
        assert(!cluster.disk(id).exists("/data/lost-shard-0"));
        assertEquals(rig.stored(id), rig.published);
        await rig.healthy();
        assertEquals((await rig.read()).texts, rig.published);
      });

      if (replaces && HAS_RECENT_ENTRIES.includes(kind)) {
        sampledTest(
          `the intact node recovers a cluster: ${way} in the ${kind}${also}`,
          async () => {
            await using rig = await Rig.start(3);
            await rig.stop(1, kind === "journal");
            rig.damage(1, kind, way);
            await Promise.all([2, 3].map((id) => rig.stop(id)));
            await rig.salvage([1, 3]);
            await Promise.all([1, 3].map((id) => rig.start(id)));
            await rig.healthy();
            assertEquals((await rig.read()).texts, rig.published);
          },
        );
        continue;
      }
      sampledTest(`a stopped node heals at its start: ${way} in the ${kind}${also}`, async () => {
        await using rig = await Rig.start(3);
        await rig.stop(1, kind === "journal");
        rig.damage(1, kind, way);
        await Promise.all([rig.start(1), replaces && rig.replaceDisk(2)]);
        await rig.healthy();
        await rig.cluster.advance(2 * SCRUB_MS);
        await rig.healthy();
        assertEquals((await rig.read()).texts, rig.published);
      });
    }

    sampledTest(`a running single node can restart: ${way} in the ${kind}`, async () => {
      await using rig = await Rig.start(1);
      rig.damage(1, kind, way);
      await rig.cluster.advance(3 * SCRUB_MS);
      assert(!rig.hasFailed);
      await rig.stop(1, kind === "journal" && rig.cluster.disk(1).exists(FILES.journal()));
      await rig.start(1);
      await rig.cluster.advance(3 * SCRUB_MS);
      const { texts, corrupt } = await rig.read();
      assertEquals(texts.length + corrupt, rig.published.length);
      if (!kind.endsWith("segment")) assertEquals(texts, rig.published);
    });

    sampledTest(
      `a stopped single node starts after one command: ${way} in the ${kind}`,
      async () => {
        await using rig = await Rig.start(1);
        const disk = rig.cluster.disk(1);
        await rig.stop(1, kind === "journal");
        const indexes = readShardRecords(disk, SHARD)
          .flatMap(({ entry }) => entry.data.length > 500 ? [entry.index] : []).toArray();
        rig.damage(1, kind, way);
        const readable = new Set(
          readShardRecords(disk, SHARD, 0, () => {}).map(({ entry }) => entry.index),
        );
        const survivor = await rig.salvage();
        await rig.start(1);
        await rig.cluster.advance(3 * SCRUB_MS);

        const { texts, corrupt } = await rig.read();
        const { discarded: range, unreadableEntries = 0 } = survivor.shards[0]!.corruption ?? {};
        const { first = Infinity, last = 0 } = range ?? {};
        const discarded = indexes.filter((index) => first <= index && index <= last);
        assertEquals(texts.length + corrupt + discarded.length, rig.published.length);
        const { unapplied, unreadable } = survivor.losses!;
        const listed = (messages: number) =>
          messages > 0 ? [{ shard: 0, queue: rig.queue, messages }] : [];
        assertEquals(unreadable, listed(corrupt));
        assertEquals(unapplied, listed(discarded.filter((index) => readable.has(index)).length));
        assert(discarded.filter((index) => !readable.has(index)).length <= unreadableEntries);
        if (!kind.endsWith("segment")) assertEquals(texts, rig.published);
        if (kind === "journal") {
          assertEquals(survivor.losses!.damagedFiles.length, +(way !== "deletion"));
        }
      },
    );
  }
}

Deno.test("a node whose directory was emptied confirms no more messages", async () => {
  await using rig = await Rig.start(1);
  const { cluster } = rig;
  const disk = cluster.disk(1);
  await using client = await cluster.connect(1, "publisher", { requestTimeoutMs: 500 });
  await client.queue(rig.queue).publish("before");
  for (const path of [...filesIn(disk, "/data"), ...filesIn(disk, SHARD)]) disk.remove(path);
  // A shard looks for its file at most every 10 ms, and a write of its own may just have done so.
  await cluster.advance(10);
  const outcome = client.queue(rig.queue).publish("lost").then(() => "confirmed", () => "failed");
  assertEquals(await outcome, "failed");
  assert(rig.hasFailed);
  await client.close({ timeoutMs: 0 });
});

Deno.test("a scrub that finds the directory emptied repairs nothing", async () => {
  await using rig = await Rig.start(1);
  const disk = rig.cluster.disk(1);
  // The directory is emptied in the middle of a pass, just before a segment is read.
  const open = disk.open.bind(disk);
  disk.open = (path, options) => {
    if (path === segments(disk)[0]) {
      for (const file of filesIn(disk, SHARD)) disk.remove(file);
    }
    return open(path, options);
  };
  await rig.cluster.advanceUntil("the node has failed", () => rig.hasFailed);
  assertEquals(filesIn(disk, SHARD), []);
});

for (const way of Object.keys(WAYS)) {
  Deno.test(`a stopped single node loses nothing: ${way} in both hard states`, async () => {
    await using rig = await Rig.start(1);
    const disk = rig.cluster.disk(1);
    await rig.stop(1);
    for (const path of ["a", "b"].map((copy) => `${SHARD}/hard-state-${copy}`)) {
      if (way === "flipped bit") disk.flipBit(path, 4_096 + 20, 2);
      WAYS[way]!(disk, path, 20);
    }
    await rig.salvage();
    await rig.start(1);
    assertEquals((await rig.read()).texts, rig.published);
  });
}

Deno.test("a recovery names the queues whose creation it discards", async () => {
  await using rig = await Rig.start(1);
  const disk = rig.cluster.disk(1);
  const newest = () => filesIn(disk, "/data/shard-1").findLast((path) => path.endsWith(".seg"))!;
  const before = newest();
  {
    await using client = await rig.cluster.connect();
    const other = client.queue(QUEUES.find((name) => name !== rig.queue)!);
    while (newest() === before) await other.publish("x".repeat(500));
    await client.createQueue("late", { partitions: 2 });
  }
  await rig.stop(1);
  disk.remove(newest());
  assertEquals((await rig.salvage()).losses!.misplaced.map(({ name }) => name), ["late"]);
  await rig.start(1);
  await using client = await rig.cluster.connect();
  for (const key of "abcdefgh") await client.queue("late").publish("again", { key });
  assertEquals((await client.queue("late").info()).partitions.map(({ ready }) => ready > 0), [
    true,
    true,
  ]);
});

const TOTAL_LOSSES: Record<string, (disk: SimulatedDisk, shard: string) => void> = {
  "directory": (disk, shard) => disk.rename(shard, "/data/moved"),
  "files"(disk, shard) {
    for (const path of filesIn(disk, shard)) disk.remove(path);
  },
  "snapshots and first segment"(disk, shard) {
    const paths = filesIn(disk, shard);
    disk.remove(paths.find((path) => path.endsWith(".seg"))!);
    for (const path of paths.filter((path) => path.includes(".snap"))) disk.flipBit(path, 20, 2);
  },
};

for (const [what, lose] of Object.entries(TOTAL_LOSSES)) {
  Deno.test(`a single node restarts a shard that has lost its ${what}`, async () => {
    await using rig = await Rig.start(1);
    const { cluster, queue } = rig;
    const disk = cluster.disk(1);
    const other = QUEUES.find((name) => name !== queue)!;
    let token: string;
    {
      await using client = await cluster.connect();
      await client.editQueue(other, { feeds: [{ queue }] });
      await client.queue(other).publish("copy before");
      await cluster.advanceUntil(
        "copied",
        async () => (await rig.read()).texts.includes("copy before"),
      );
      ({ token } = await client.users.add("admin", ["admin"]));
    }
    await rig.stop(1);
    lose(disk, "/data/shard-1");
    const { shards, losses } = await rig.salvage();
    assertEquals([shards[1]!.index, losses!.misplaced.map(({ name }) => name)], [0, [other]]);
    assertEquals(losses!.unapplied.length > 0, what.startsWith("snapshots"));
    assertEquals(disk.exists("/data/damaged-shard-1"), what.startsWith("snapshots"));
    assert(!new LogReplay(disk, "/data/shard-1", 1).finish().access.isOpen);

    await rig.start(1);
    await using client = await cluster.connect(1, "after", { token });
    assert((await client.queue(other).publish("copy after")).offset > 1_000_000);
    await cluster.advanceUntil("copied again", async () => {
      return (await client.queue(queue).info()).ready === rig.published.length + 2;
    });
  });

  Deno.test(`a recovery refuses to turn authentication off after shard 0 has lost its ${what}`, async () => {
    await using rig = await Rig.start(1);
    await rig.stop(1);
    lose(rig.cluster.disk(1), SHARD);
    await assertRejects(() => rig.salvage(), RecoveryError, "flowmq log dump");
  });
}

for (const way of ["flipped bit", "read error"]) {
  Deno.test(`the records around a ${way} in a compacted segment are readable`, async () => {
    await using rig = await Rig.start(1, { segmentBytesMax: 64_000 });
    const disk = rig.cluster.disk(1);
    {
      await using client = await rig.cluster.connect();
      const queue = client.queue(rig.queue);
      await rig.cluster.advanceUntil("a large sparse segment exists", async () => {
        await client.removeMessage((await queue.publish("x".repeat(20_000))).id);
        rig.published.push("kept".padEnd(600));
        await queue.publish(rig.published.at(-1)!);
        const [first] = inspectShard(disk, SHARD).segments.filter(({ sparse }) => sparse);
        return (first?.bytes ?? 0) > 12_000;
      });
    }
    await rig.stop(1);
    const { path } = inspectShard(disk, SHARD).segments.find(({ sparse }) => sparse)!;
    const records = () =>
      readShardRecords(disk, SHARD, 0, () => {}).filter((one) => one.path === path);
    const before = records().map(({ offset }) => offset).toArray();
    const at = before.find((offset) => offset > 5_000)! + 200;
    WAYS[way]!(disk, path, at);
    const lost = new Set(before).difference(new Set(records().map(({ offset }) => offset)));
    assert(lost.size > 0 && lost.values().every((offset) => Math.abs(offset - at) < 4_096 + 700));
    assert(!lost.has(before.at(-1)!));
  });
}
