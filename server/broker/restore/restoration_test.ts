import { assertEquals, assertRejects } from "@std/assert";
import { DEFAULT_LIMITS } from "../../../format/limits.ts";
import { FEATURE_LEVEL, type QueueSettings, SettleOperation } from "../../queue/mod.ts";
import { backupOf, createQueue, ShardOfOne } from "../backup/_testing.ts";
import { BackupFileError, BackupReader } from "../backup/backup_reader.ts";
import { Restorer } from "./restoration.ts";
import { ScratchCluster } from "./scratch_cluster.ts";

/** A cluster of one shard without reconcilers, so that messages in transit stay there. */
class Source extends ShardOfOne {
  readonly #sessionId: number;

  constructor() {
    super(0);
    this.apply({ kind: "raiseLevel", level: FEATURE_LEVEL });
    this.#sessionId = this.openSession();
  }

  create(name: string, settings: Partial<QueueSettings> = {}): void {
    createQueue([this], name, settings);
  }

  idOf(queue: string): number {
    return this.machine.catalog!.find(queue)!.partitions[0]!.id;
  }

  add(queue: string, ...texts: string[]): void {
    this.publish(this.#sessionId, this.idOf(queue), ...texts);
  }

  /** Attaches a consumer in a new session, and returns a function that settles first deliveries. */
  consume(queue: string): (operation: SettleOperation, offsets: number[]) => void {
    const to = { sessionId: this.openSession(), consumerId: 1, partitionId: this.idOf(queue) };
    this.apply({ kind: "attachConsumer", ...to, prefetch: 65_536, drain: false });
    return (operation, offsets) =>
      this.apply({
        kind: "settle",
        ...to,
        operation,
        offsets,
        deliveryCounts: offsets.map(() => 1),
      });
  }

  async open(): Promise<Restorer> {
    const backup = await BackupReader.open([await backupOf([this])], "a backup");
    return new Restorer(
      {
        machines: backup.machines,
        transfers: () => backup.transfers(),
        async *entries() {
          yield* backup.entries();
          // As in a large file, a later block replaces those entries in memory.
          yield { shard: 0, entries: [] };
        },
      },
      {},
    );
  }

  /** Restores a backup of it, and returns the first partition of a queue. */
  async restored(queue: string) {
    const target = new ScratchCluster(1, this.nowMs);
    await (await this.open()).run(target, "r1");
    const { machine } = target.shards[0]!;
    return machine.partition(machine.catalog!.find(queue)!.partitions[0]!.id)!;
  }
}

Deno.test("a full queue is restored with the messages in transit to it, whatever its limit", async () => {
  const limits = [{ maxMessages: 1 }, { maxBytes: 1 }, { maxReady: 1 }, { maxReadyBytes: 1 }];
  for (const limit of limits) {
    const source = new Source();
    source.create("full", limit);
    source.create("hub", { feeds: [{ queue: "full" }] });
    source.add("full", "first");
    source.add("hub", "second", "third");
    assertEquals((await source.restored("full")).stats().ready, 3, JSON.stringify(limit));
  }
});

Deno.test("a message in transit to a full dropOldest queue dead-letters the oldest after the restore", async () => {
  for (const limit of [{ maxMessages: 1 }, { maxReady: 1 }]) {
    const source = new Source();
    source.create("full", { ...limit, overflow: "dropOldest", deadLetterOverflow: true });
    source.create("hub", { feeds: [{ queue: "full" }] });
    source.add("full", "oldest");
    source.add("hub", "newest");
    const { ready, dead, dropped } = (await source.restored("full")).stats();
    assertEquals([ready, dead, dropped], [1, 1, 0]);
  }
});

Deno.test("a queue is restored if an edit had not reached its partition", async () => {
  const edits: [Partial<QueueSettings>, Partial<QueueSettings>][] = [
    [{}, { maxBytes: 1_000 }],
    [{ maxBytes: 1_000 }, { maxBytes: 0 }],
    [{ historyMs: 60_000 }, { historyMs: 0 }],
    [{}, { partitions: 2 }],
  ];
  for (const [before, settings] of edits) {
    const source = new Source();
    source.create("jobs", before);
    source.add("jobs", "one", "two");
    source.apply({ kind: "editQueue", name: "jobs", settings, shardCount: 1 });
    assertEquals((await source.restored("jobs")).stats().ready, 2, JSON.stringify(settings));
  }
});

Deno.test("a dead letter is restored if its dead-letter queue was being deleted", async () => {
  const source = new Source();
  source.create("jobs");
  source.create("jobs.dead");
  source.add("jobs", "one");
  source.apply({ kind: "deleteQueue", name: "jobs.dead" });
  source.consume("jobs")(SettleOperation.reject, [0]);
  assertEquals((await source.restored("jobs.dead")).stats().ready, 1);
});

Deno.test("a message in transit to a full topic is restored", async () => {
  const source = new Source();
  const subscribers = 250;
  source.create("jobs", { deadLetterTopic: "events" });
  source.apply({ kind: "createTopic", topic: "events", options: {}, ifExists: "accept" });
  for (let at = 0; at < subscribers; at++) {
    source.create(`s${at}`);
    source.apply({ kind: "subscribe", subscription: { topic: "events", target: `s${at}` } });
  }
  const texts = Array.from({ length: 1_000 }, () => "");
  const pending = () => source.machine.pendingCopies().reduce((sum, { count }) => sum + count, 0);
  while (pending() < DEFAULT_LIMITS.topicCopies) source.add("topic:events", ...texts);
  source.add("jobs", "one");
  source.consume("jobs")(SettleOperation.reject, [0]);
  const backup = await BackupReader.open([await backupOf([source])], "a backup");
  // Skip the copies in the outbox, to save time.
  const restorer = new Restorer(
    {
      machines: backup.machines,
      transfers: () => backup.transfers().filter(({ transfer }) => transfer.death !== undefined),
      entries: () => backup.entries(),
    },
    {},
  );
  await restorer.verify();
  assertEquals(restorer.messages, pending() + subscribers);
});

Deno.test("a leased message keeps its delivery count, even if other consumers had credit", async () => {
  const source = new Source();
  source.create("jobs");
  source.add("jobs", "one");
  for (let left = 3; left > 0; left--) source.consume("jobs");
  assertEquals((await source.restored("jobs")).find(0)!.deliveryCount, 1);
});

Deno.test("a backlog with many small gaps is restored", async () => {
  const source = new Source();
  source.create("jobs");
  const settle = source.consume("jobs");
  const positions = Array.from({ length: 6_000 }, (_, at) => at);
  for (let round = 0; round < 25; round++) {
    source.add("jobs", ...positions.map(() => ""));
    settle(SettleOperation.ack, positions.filter((at) => at % 60).map((at) => 6_000 * round + at));
  }
  assertEquals((await source.restored("jobs")).stats().ready, 2_500);
});

Deno.test("a dry run fails if a cluster would reject the state", async () => {
  const source = new Source();
  source.create("jobs");
  source.add("jobs", "one");
  // No catalog task explains why the partition differs from its queue.
  const { id: partitionId, settings } = source.machine.identity(source.idOf("jobs"))!;
  const limited = { ...settings, maxBytes: 1_000 };
  source.apply({
    kind: "updatePartition",
    partitionId,
    revision: 1,
    settings: limited,
    paused: false,
  });
  const restorer = await source.open();
  await assertRejects(
    () => restorer.verify(),
    BackupFileError,
    'Cannot restore queue "jobs" of the backup',
  );
});

Deno.test("a deadLetterForward template is not reported as a queue outside the restore", async () => {
  const source = new Source();
  source.create("jobs", { deadLetterForward: "to/{routingKey}" });
  assertEquals((await source.open()).plan.warnings, []);
});
