/** End-to-end tests of the disk space of acked messages, and of a few delayed ones among them. */

import { assert, assertEquals } from "@std/assert";
import { flowmq, withDirectory } from "../../cli/_testing.ts";
import { LoggedMessages } from "../../cli/node/logged_messages.ts";
import { isTrimmed, trimmedAtIndex, trimmedPositions } from "../../lib/wire/mod.ts";
import type { Client } from "../../mod.ts";
import type { NodeConfig } from "../../server/broker/common/config.ts";
import type { Shard } from "../../server/broker/shard/shard.ts";
import { liveSetOf } from "../../server/broker/snapshots/live_set.ts";
import { CorruptRecordError, estimateLiveBytes, readShardRecords } from "../../storage/mod.ts";
import { until } from "../waiting.ts";
import { TestCluster } from "./test_cluster.ts";

const SHARD = "/data/shard-0";
const BATCHES = 6;
const BATCH_COUNT = 50;
const BODY_BYTES = 500;
const BATCH_BYTES = BATCH_COUNT * BODY_BYTES;

interface Job {
  readonly id: string;
  readonly text: string;
}

class Rig implements AsyncDisposable {
  cluster!: TestCluster;
  readonly #shards: Shard[] = [];
  hasInstalledSnapshot = false;
  snapshots = 0;

  static async start(nodes: number, settings: Partial<NodeConfig> = {}): Promise<Rig> {
    const rig = new Rig();
    rig.cluster = await TestCluster.start(nodes, {
      shards: 1,
      limits: { snapshotBytes: 20_000 },
      storage: { segmentBytesMax: 32_768 },
      observer: {
        opened: (shard) => void rig.#shards.push(shard as Shard),
        ready() {},
        durable() {},
        applied() {},
        snapshotTaken: () => void rig.snapshots++,
        restored: () => void (rig.hasInstalledSnapshot = true),
      },
      ...settings,
    });
    return rig;
  }

  /** The running replicas of shard 0. */
  get shards(): Shard[] {
    return this.#shards.filter(({ id, isClosed }) => id === 0 && !isClosed);
  }

  /** Publishes batches, and acks all of their messages but the delayed ones, which it returns. */
  async leaveDelayed(client: Client, delayedPerBatch = 1): Promise<Job[]> {
    const queue = client.queue("jobs");
    const delayed: Job[] = [];
    for (let batch = 0; batch < BATCHES; batch++) {
      const messages = Array.from({ length: BATCH_COUNT }, (_, at) => ({
        body: `${batch}/${at}`.padEnd(BODY_BYTES, "."),
        ...((at + 7 * batch) % BATCH_COUNT < delayedPerBatch && { delayMs: 86_400_000 }),
      }));
      const receipts = await queue.publishBatch(messages);
      for (const [at, { body, delayMs }] of messages.entries()) {
        if (delayMs) delayed.push({ id: receipts[at]!.id, text: body });
      }
      await drain(client);
    }
    return delayed;
  }

  /** Writes and purges messages until the entries that exist now have been compacted. */
  async compact(client: Client, isDone = (_: Shard) => true): Promise<void> {
    const index = Math.max(...this.shards.map(({ machine }) => machine.appliedIndex));
    const filler = client.queue("filler");
    const isPending = (shard: Shard) => shard.store.firstIndex() <= index || !isDone(shard);
    for (let round = 0; this.shards.some(isPending); round++) {
      assert(round < 100, "The log was not compacted");
      await filler.publish(new Uint8Array(20_000));
      await filler.purge();
      await this.cluster.advance(100);
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.cluster[Symbol.asyncDispose]();
  }
}

/** The indexes of the entries that hold the messages of `jobs`. */
function indexesOf({ machine }: Shard): number[] {
  const jobs = machine.partitions().find(({ identity }) => identity.queueName === "jobs")!;
  return [...new Set(jobs.needed(0, Infinity).map(({ entryIndex }) => entryIndex))];
}

function storedBytes(shard: Shard): number {
  return indexesOf(shard).reduce((sum, index) => sum + shard.store.entry(index).data.length, 0);
}

/** Whether a replica stores about the size of that many messages. */
function keepsOnly(count: number): (shard: Shard) => boolean {
  return (shard) => storedBytes(shard) < 1.2 * count * BODY_BYTES;
}

async function drain(client: Client, queue = "jobs"): Promise<Job[]> {
  const jobs: Job[] = [];
  const acks: Promise<unknown>[] = [];
  for await (const delivery of client.queue(queue).consume({ drain: true, prefetch: 100 })) {
    jobs.push({ id: delivery.id, text: delivery.text() });
    acks.push(delivery.ack());
  }
  await Promise.all(acks);
  return jobs;
}

async function assertDelivers(client: Client, jobs: readonly Job[]): Promise<void> {
  for (const { id } of jobs) await client.promoteMessage(id);
  assertEquals(await drain(client), jobs);
}

Deno.test("delayed messages keep only their own size, through restarts, a snapshot transfer and a failover", async () => {
  await using rig = await Rig.start(3);
  const { cluster } = rig;
  const leader = await cluster.leader();
  const [other, late] = [1, 2, 3].filter((id) => id !== leader) as [number, number];
  await using client = await cluster.connect(leader);
  await cluster.stopNode(late);
  const jobs = await rig.leaveDelayed(client);
  await rig.compact(client, keepsOnly(jobs.length));
  const [storage] = await client.queue("jobs").storage();
  assert(storage!.bytes < BATCH_BYTES, `The queue is charged ${storage!.bytes} bytes`);

  await cluster.stopNode(other);
  await cluster.startNode(other);
  await cluster.startNode(late);
  await cluster.advanceUntil("the snapshot is installed", () => rig.hasInstalledSnapshot);
  assertEquals(rig.shards.map(keepsOnly(jobs.length)), [true, true, true]);

  // Only the node that caught up by snapshot can win the election: the other lacks this message.
  await cluster.stopNode(other);
  await client.queue("filler").publish("last");
  await client.close();
  await cluster.stopNode(leader);
  await cluster.startNode(other);
  assertEquals(await cluster.leader(), late);
  await using after = await cluster.connect(late);
  await assertDelivers(after, jobs);
});

Deno.test("an entry is trimmed again as its messages end, but not for a restart", async () => {
  await using rig = await Rig.start(1);
  const { cluster } = rig;
  await using client = await cluster.connect();
  const jobs = await rig.leaveDelayed(client, 10);
  await rig.compact(client, keepsOnly(jobs.length));
  await client.close();

  await cluster.stopNode(1);
  await cluster.startNode(1);
  const { store, machine } = rig.shards[0]!;
  const live = liveSetOf(machine);
  const trimmed = store.segments.filter(({ firstIndex, lastIndex }) =>
    live.countIn(firstIndex, lastIndex + 1) > 0 && lastIndex < store.firstIndex()
  );
  assert(trimmed.length > 0);
  for (const segment of trimmed) assert(estimateLiveBytes(segment, live) > segment.bytes / 2);

  await using after = await cluster.connect();
  await assertDelivers(after, jobs.filter((_, at) => at % 10 !== 4));
  const left = jobs.filter((_, at) => at % 10 === 4);
  await rig.compact(after, keepsOnly(left.length));
  await assertDelivers(after, left);
});

Deno.test("log dump, a backup and a move have the messages of trimmed entries", async () => {
  await using rig = await Rig.start(1, { shards: 2 });
  await using client = await rig.cluster.connect();
  for (const name of ["jobs", "filler"]) {
    await client.createQueue(name);
    await client.queue(name).move({ shards: [0] });
  }
  const jobs = await rig.leaveDelayed(client, 2);
  await rig.compact(client, keepsOnly(jobs.length));

  const logged = new LoggedMessages(rig.cluster.disk(1), SHARD, 0).read("jobs")
    .map(({ offset, fate, body }) => [`jobs/0/${offset}`, fate, new TextDecoder().decode(body)]);
  assertEquals([...logged], jobs.map(({ id, text }) => [id, "delayed", text]));

  await using restored = await TestCluster.start(1);
  await withDirectory(async (directory) => {
    const path = `${directory}/jobs.backup`;
    for (
      const command of [
        ["backup", path, "--server", rig.cluster.server()],
        ["backup", "check", path],
        ["restore", path, "--server", restored.server()],
      ]
    ) {
      const { code, stderr } = await flowmq(command);
      assertEquals(code, 0, stderr.join("\n"));
    }
  });
  await using other = await restored.connect();
  await assertDelivers(other, jobs);

  await client.queue("jobs").move({ shards: [1] });
  await assertDelivers(client, jobs);
});

Deno.test("messages of trimmed entries are dead-lettered, redriven and replayed", async () => {
  await using rig = await Rig.start(1);
  await using client = await rig.cluster.connect();
  const jobs = await rig.leaveDelayed(client, 10);
  const textsOf = (some: readonly Job[]) => some.map(({ text }) => text);
  await rig.compact(client, keepsOnly(jobs.length));
  const queue = client.queue("jobs");
  await client.editQueue("jobs", { historyMs: 86_400_000 });

  for (const { id } of jobs) await client.promoteMessage(id);
  let at = 0;
  for await (const delivery of queue.consume({ drain: true })) {
    await (at++ % 10 !== 4 ? delivery.reject("broken") : delivery.ack());
  }
  const rejected = jobs.filter((_, at) => at % 10 !== 4);
  const acked = jobs.filter((_, at) => at % 10 === 4);
  await client.createQueue("again");
  const { cluster } = rig;
  const arrival = (name: string, { length }: readonly Job[]) =>
    cluster.advanceUntil(
      `the messages are in ${name}`,
      () =>
        rig.shards[0]!.machine.partitions().some((one) =>
          one.identity.queueName === name && one.stats().ready === length
        ),
    );
  await arrival("jobs.dead", rejected);
  assertEquals(
    (await queue.redriveDeadLetters({ to: "again" })).moved,
    rejected.length,
  );
  await arrival("again", rejected);
  assertEquals(textsOf(await drain(client, "again")), textsOf(rejected));

  // Only the history keeps the acked messages while the others are removed.
  await rig.compact(client, keepsOnly(acked.length));
  assertEquals((await queue.replay({ since: 0 })).count, acked.length);
  await arrival("jobs", acked);
  assertEquals(textsOf(await drain(client)), textsOf(acked));
});

Deno.test("a pinned state keeps its messages while newer snapshots are taken", async () => {
  await using rig = await Rig.start(1);
  await using client = await rig.cluster.connect();
  const jobs = await rig.leaveDelayed(client, 10);
  await rig.compact(client, keepsOnly(jobs.length));
  const shard = rig.shards[0]!;
  const pin = shard.store.pinSnapshot()!;
  const bytes = storedBytes(shard);
  await assertDelivers(client, jobs.filter((_, at) => at % 10 !== 4));
  const filler = client.queue("filler");
  for (const end = rig.snapshots + 3; rig.snapshots < end; await rig.cluster.advance(100)) {
    await filler.publish(new Uint8Array(20_000));
    await filler.purge();
  }
  assertEquals(storedBytes(shard), bytes);
  pin.release();
  await rig.compact(client, keepsOnly(BATCHES));
});

Deno.test("no entry is trimmed below feature level 6", async () => {
  await using rig = await Rig.start(1, { holdsUpgrade: true, heldLevel: 5 });
  await using client = await rig.cluster.connect();
  await rig.leaveDelayed(client);
  await rig.compact(client);
  assert(storedBytes(rig.shards[0]!) > BATCHES * BATCH_BYTES);
});

Deno.test("a repair takes a peer's trimmed entry only once its own snapshot is as new", async () => {
  await using rig = await Rig.start(3);
  const { cluster } = rig;
  const leader = await cluster.leader();
  const damaged = leader % 3 + 1;
  await using client = await cluster.connect(leader);
  const jobs = await rig.leaveDelayed(client, 10);
  await rig.compact(client, keepsOnly(jobs.length));
  await cluster.stopNode(damaged);
  // Its snapshot stays older than those of its peers.
  await cluster.startNode(damaged, { limits: { snapshotBytes: 1 << 30 } });
  const replica = rig.shards.at(-1)!;
  await assertDelivers(client, jobs.filter((_, at) => at % 10 !== 4));
  const left = jobs.filter((_, at) => at % 10 === 4);
  const filler = client.queue("filler");
  while (!rig.shards.every((shard) => shard === replica || keepsOnly(left.length)(shard))) {
    await filler.publish(new Uint8Array(20_000));
    await filler.purge();
    await cluster.advance(100);
  }

  const disk = cluster.disk(damaged);
  const index = indexesOf(replica)[0]!;
  const { path, offset } = readShardRecords(disk, SHARD).find(({ entry }) =>
    entry.index === index
  )!;
  disk.flipBit(path, offset + 200, 2);
  replica.reportDamage(new CorruptRecordError(path, offset, index, "a bit is flipped"));
  await cluster.advanceUntil("the segment is repaired", () => {
    assertEquals(replica.repair.corruptData, undefined);
    return replica.repair.repaired > 0;
  });
  const { data } = replica.store.entry(index);
  assert(isTrimmed(data) && trimmedAtIndex(data) <= replica.store.storedSnapshot!.index);
  assertEquals(trimmedPositions(data), [4]);
});

/**
 * Publishes 15 snapshot intervals. The first `delayedPerBatch` messages of each batch are delayed.
 */
async function publishBacklog(client: Client, delayedPerBatch: number): Promise<Job[]> {
  const delayed: Job[] = [];
  for (let batch = 0; batch < 30; batch++) {
    const messages = Array.from({ length: 10 }, (_, at) => ({
      body: `${batch}/${at}`.padEnd(at < delayedPerBatch ? 10 : 5_000, "."),
      ...(at < delayedPerBatch && { delayMs: 86_400_000 }),
    }));
    const receipts = await client.queue("jobs").publishBatch(messages);
    for (const [at, { body, delayMs }] of messages.entries()) {
      if (delayMs) delayed.push({ id: receipts[at]!.id, text: body });
    }
  }
  return delayed;
}

const BACKLOG_LIMITS = { limits: { snapshotBytes: 100_000 } };

for (const delayedPerBatch of [0, 1]) {
  Deno.test(`idle nodes free a drained backlog within a minute (${delayedPerBatch} delayed per batch)`, async () => {
    await using rig = await Rig.start(3, BACKLOG_LIMITS);
    await using client = await rig.cluster.connect(await rig.cluster.leader());
    const jobs = await publishBacklog(client, delayedPerBatch);
    await drain(client);
    await client.close();
    await rig.cluster.advance(60_000);
    const logBytes = () => rig.shards.map(({ store }) => store.logBytes);
    await until("the space is freed", () => logBytes().every((bytes) => bytes < 200_000));
    await using after = await rig.cluster.connect(await rig.cluster.leader());
    await assertDelivers(after, jobs);
  });
}

Deno.test("a steady backlog causes no extra snapshot, and a purge frees it even across a restart", async () => {
  await using rig = await Rig.start(1, BACKLOG_LIMITS);
  const { cluster } = rig;
  const change = async (work: (client: Client) => Promise<unknown>): Promise<void> => {
    await using client = await cluster.connect();
    await work(client);
  };
  await change((client) => publishBacklog(client, 0));
  await change((client) => client.queue("jobs").publish(new Uint8Array(100_000)));
  await cluster.advance(1_000);
  const { snapshots } = rig;
  for (let round = 0; round < 3; round++) {
    await change((client) => client.queue("jobs").publish("one more"));
    await cluster.advance(31_000);
  }
  assertEquals(rig.snapshots, snapshots);

  await change((client) => client.queue("jobs").purge());
  await cluster.stopNode(1);
  await cluster.startNode(1);
  await cluster.advance(60_000);
  await until("the space is freed", () => rig.shards[0]!.store.logBytes < 200_000);
  assertEquals(rig.snapshots, snapshots + 1);
});
