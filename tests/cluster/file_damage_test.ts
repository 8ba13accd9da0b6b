/**
 * Damages every kind of file in every way, on running and on stopped nodes. A cluster heals by
 * itself. A single node starts after at most one command, and accounts for every message.
 */

import { assert, assertEquals } from "@std/assert";
import { recoverNode } from "../../broker/recovery/recover_node.ts";
import { planRecovery } from "../../broker/recovery/recovery_plan.ts";
import { inspectSurvivor } from "../../broker/recovery/survivor.ts";
import { coreOf, peekQueue } from "../../client/internal.ts";
import { healthOf } from "../../health/cluster_health.ts";
import { writeAll } from "../../runtime/file_system.ts";
import type { SimulatedDisk } from "../../runtime/memory/disk.ts";
import { ReadOnlyView, readShardRecords } from "../../storage/mod.ts";
import { TestCluster } from "./test_cluster.ts";

const SHARD = "/data/shard-0";
const SCRUB_MS = 1_000;
const QUEUES = ["a", "b"];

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
  "first segment": (disk) => segments(disk)[0]!,
  "covered segment": (disk) => segments(disk)[2]!,
  "recent segment": (disk) => segments(disk).at(-2)!,
  "active segment": (disk) => segments(disk).at(-1)!,
  "index": (disk) => filesIn(disk, SHARD).find((path) => path.endsWith(".idx"))!,
  "hard state": () => `${SHARD}/hard-state-a`,
  "configuration": () => `${SHARD}/configuration`,
  "meta": () => "/data/meta",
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
function offsetIn(disk: SimulatedDisk, path: string): number {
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

  static async start(nodes: number): Promise<Rig> {
    const rig = new Rig();
    const cluster = rig.cluster = await TestCluster.start(nodes, {
      shards: 2,
      limits: { snapshotBytes: 24_000, scrubIntervalMs: SCRUB_MS },
      storage: { segmentBytesMax: 4_000 },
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
        Object.values(FILES).every((pick) => {
          const disk = cluster.disk(id);
          return disk.exists(pick(disk) ?? "/none");
        })
      );
    while (!isComplete()) {
      if (rig.published.length > 100) {
        // With two leaders, the writes of the shards may never coincide.
        await client.close();
        await cluster[Symbol.asyncDispose]();
        return Rig.start(nodes);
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
    await this.cluster.advanceDuring(this.cluster.startNode(id));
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
    WAYS[way]!(disk, path, offsetIn(disk, path));
  }

  /** Runs the recovery of a single node, and returns what it found. */
  async salvage() {
    const disk = this.cluster.disk(1);
    const survivor = (() => {
      using view = new ReadOnlyView(disk, "/data");
      return inspectSurvivor(view, "/data");
    })();
    const runtime = { files: disk, random: Math.random, processId: 1, clock: this.cluster };
    await recoverNode(runtime, "/data", survivor, planRecovery([survivor]));
    return survivor;
  }

  async replaceDisk(id: number): Promise<void> {
    await this.cluster.advanceDuring(this.cluster.recreateNode(id));
    this.#watch(id);
  }

  healthy(): Promise<void> {
    return this.cluster.advanceUntil("the cluster is healthy", async () => {
      for (const id of [...this.#failed]) {
        await this.stop(id);
        await this.start(id);
      }
      const reach = { isConnected: true, isReachable: true, refusal: undefined, address: null };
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
    const found = await this.cluster.advanceDuring(Array.fromAsync(messages));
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

/** A stopped node needs a leader to rebuild its replica after this damage. */
const NEEDS_A_QUORUM: readonly Kind[] = [
  "snapshot",
  "recent segment",
  "active segment",
  "configuration",
  "meta",
  "journal",
];

/** A stopped single node has no way to start after this damage. */
const NEEDS_A_BACKUP: readonly Kind[] = ["snapshot", "configuration", "meta"];

for (const kind of Object.keys(FILES) as Kind[]) {
  for (const way of Object.keys(WAYS)) {
    for (const replaces of [false, true]) {
      const also = replaces ? ", and another disk is replaced" : "";

      Deno.test(`a running leader keeps its replica: ${way} in the ${kind}${also}`, async () => {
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

      if (replaces && NEEDS_A_QUORUM.includes(kind)) continue;
      Deno.test(`a stopped node heals at its start: ${way} in the ${kind}${also}`, async () => {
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

    Deno.test(`a running single node can restart: ${way} in the ${kind}`, async () => {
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

    if (NEEDS_A_BACKUP.includes(kind)) continue;
    Deno.test(`a stopped single node starts after one command: ${way} in the ${kind}`, async () => {
      await using rig = await Rig.start(1);
      const disk = rig.cluster.disk(1);
      await rig.stop(1, kind === "journal");
      const indexes = readShardRecords(disk, SHARD)
        .flatMap(({ entry }) => entry.data.length > 500 ? [entry.index] : []).toArray();
      rig.damage(1, kind, way);
      const survivor = await rig.salvage();
      await rig.start(1);
      await rig.cluster.advance(3 * SCRUB_MS);

      const { texts, corrupt } = await rig.read();
      const { first = Infinity, last = 0 } = survivor.shards[0]!.corruption?.discarded ?? {};
      const discarded = indexes.filter((index) => first <= index && index <= last).length;
      assertEquals(texts.length + corrupt + discarded, rig.published.length);
      if (!kind.endsWith("segment")) assertEquals(texts, rig.published);
    });
  }
}

Deno.test("a node whose directory was emptied confirms no more messages", async () => {
  await using rig = await Rig.start(1);
  const { cluster } = rig;
  const disk = cluster.disk(1);
  await using client = await cluster.connect(1, "publisher", { requestTimeoutMs: 500 });
  await client.queue(rig.queue).publish("before");
  await cluster.advance(20);
  for (const path of [...filesIn(disk, "/data"), ...filesIn(disk, SHARD)]) disk.remove(path);
  const outcome = client.queue(rig.queue).publish("lost").then(() => "confirmed", () => "failed");
  assertEquals(await cluster.advanceDuring(outcome), "failed");
  assert(rig.hasFailed);
  await client.close({ timeoutMs: 0 });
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
  assertEquals((await rig.salvage()).brokenQueues, ["late"]);
});
