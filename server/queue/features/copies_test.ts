import { assertEquals } from "@std/assert";
import { movePartition } from "../_model/partition_mover.ts";
import { FEATURE_LEVEL } from "../../../format/feature_level.ts";
import { LiveEntries } from "../partition/live_entries.ts";
import { ShardMachine } from "../machine/machine.ts";
import type { MachineLimits } from "../../../format/limits.ts";
import { type QueueSettings, queueSettings } from "../../../format/settings.ts";
import { TestShard } from "../_model/test_shard.ts";

const P = 1;

/** A shard with a partition that fans out to `mails` (one partition) and `bills` (two). */
class Shard extends TestShard {
  #sequence = 0;
  #sessionId = 0;

  constructor(limits: Partial<MachineLimits> = {}, shard = 0) {
    super(limits, shard);
    this.apply({ kind: "raiseLevel", level: FEATURE_LEVEL });
  }

  create(settings: Partial<QueueSettings>): this {
    this.apply({
      kind: "createPartition",
      partitionId: P,
      queueId: 1,
      queueName: "orders",
      partitionNumber: 0,
      settings: queueSettings(settings),
      feedPartitions: settings.feeds!.map(({ queue }) => ({ mails: 1, bills: 2 }[queue] ?? 0)),
    });
    this.apply({ kind: "openSession", timeoutMs: 60_000, clientName: "shop" });
    this.#sessionId = this.index;
    return this;
  }

  /** Publishes a message for each key, in one batch. */
  publish(...keys: (string | undefined)[]): void {
    const keyOf = (position: number) => keys[position];
    this.apply({
      kind: "publish",
      sessionId: this.#sessionId,
      partitionId: P,
      baseSequence: this.#sequence,
      count: keys.length,
      bytes: keys.length,
      labels: {
        keyOf,
        headersOf: (position) => ({ key: keys[position] ?? "" }),
        partitionOf: (position, partitions) =>
          keyOf(position) === undefined ? undefined : partitions - 1,
      },
    });
    this.#sequence += keys.length;
  }

  /** The copies in the outbox, each with its target, entry and position. */
  get sent(): string[] {
    return [...this.machine.outbox.lanes].flatMap(({ target: { queue, partition }, transfers }) =>
      Array.from(
        transfers.values(),
        ({ entryIndex, position }) => `${queue}/${partition} ${entryIndex}/${position}`,
      )
    );
  }

  /** Completes the first `count` transfers to each target partition. */
  arrive(count = Infinity): void {
    const ids = [...this.machine.outbox.lanes]
      .flatMap(({ transfers }) => [...transfers.keys()].slice(0, count));
    this.apply({ kind: "transferDone", ids });
  }

  /** The indexes of the log entries that are still needed. */
  get live(): number[] {
    const found = new Set<number>();
    const entries = new LiveEntries((index) => found.add(index));
    for (const part of this.machine.capture().parts()) entries.take(part);
    while (entries.step());
    return [...found].sort((a, b) => a - b);
  }
}

Deno.test("a message is copied once to each matching queue, and never to a missing one", () => {
  const shard = new Shard().create({
    feeds: [
      { queue: "mails", key: "eu-*" },
      { queue: "missing" },
      { queue: "bills", headers: { key: "*1" } },
      { queue: "mails", headers: { key: "eu-1" } },
    ],
  });
  shard.publish("eu-1", "us-1", "eu-2", undefined);
  const { index } = shard;
  assertEquals(shard.sent, [
    `mails/0 ${index}/0`,
    `mails/0 ${index}/2`,
    `bills/1 ${index}/0`,
    `bills/1 ${index}/1`,
  ]);
  assertEquals(shard.machine.stats(P)!.ready, 4, "the queue keeps its own");
});

Deno.test("unkeyed messages are distributed round-robin over the target's partitions", () => {
  const shard = new Shard().create({ feeds: [{ queue: "bills" }] });
  shard.publish(undefined, undefined, undefined);
  const partitions = shard.sent.map((one) => one.slice(0, 7));
  assertEquals(partitions, ["bills/0", "bills/0", "bills/1"]);
});

Deno.test("with feedsOnly, fanned-out messages end immediately, and the others stay", () => {
  const feeds = [{ queue: "mails", key: "eu" }, { queue: "missing" }];
  const shard = new Shard().create({ feeds, feedsOnly: true, historyMs: 60_000 });
  shard.publish("eu", "us", "eu");
  const { published, ready, acked } = shard.machine.stats(P)!;
  assertEquals([published, ready, acked], [3, 1, 2]);
  shard.arrive();
  assertEquals(shard.live, [shard.index - 1], "that of the message that has stayed");
  const replay = { kind: "replay", partitionId: P, sinceMs: 0, untilIndex: shard.index } as const;
  assertEquals(shard.apply(replay), { kind: "replayed", count: 0 });
  const { happenings } = shard.machine.partition(P)!.historyOf(0)!;
  assertEquals(happenings.map(({ what }) => what), ["published", "acked"]);
});

Deno.test("copies for a full queue wait in order and retain their entries, even after a restore", () => {
  const shard = new Shard({ outboxTransfers: 200 }).create({
    feeds: [{ queue: "mails", key: "m" }, { queue: "bills", key: "b" }],
    feedsOnly: true,
  });
  const entries = Array.from({ length: 6 }, () => {
    shard.publish("m");
    return shard.index;
  });
  assertEquals(shard.sent, entries.slice(0, 2).map((index) => `mails/0 ${index}/0`));
  assertEquals(shard.machine.copiesTo("mails"), 4);
  // The full target queue does not block copies for the other targets.
  shard.publish("b");
  assertEquals(shard.sent.at(-1), `bills/1 ${shard.index}/0`);
  assertEquals(shard.live, [...entries, shard.index]);
  const seen: string[] = [];
  while (shard.sent.length > 0) {
    shard.restart();
    seen.push(...shard.sent.slice(0, 1));
    shard.arrive(1);
  }
  assertEquals(seen, entries.map((index) => `mails/0 ${index}/0`));
  assertEquals(shard.live, []);
  assertEquals(shard.machine.copiesTo("mails"), 0);
});

Deno.test("pending copies move with their partition, and are sent from there", () => {
  const [old, other] = [new Shard({ outboxTransfers: 100 }, 1), new Shard({}, 2)];
  old.create({ feeds: [{ queue: "mails" }], feedsOnly: true });
  for (let i = 0; i < 5; i++) old.publish(undefined);
  assertEquals([old.sent.length, old.machine.copiesTo("mails")], [1, 4]);
  const { settings, feedPartitions } = old.machine.identity(P)!;
  const state = { settings, paused: false, revision: 1, feedPartitions: feedPartitions! };
  old.apply({ kind: "updatePartition", partitionId: P, ...state, movingTo: 2 });
  movePartition(old, other, P);
  assertEquals([old.sent.length, old.machine.copiesTo("mails")], [1, 0]);
  assertEquals([other.sent.length, other.machine.copiesTo("mails")], [4, 0]);
  old.arrive();
  assertEquals(old.live, []);
  assertEquals(other.live.length > 0, true);
  other.arrive();
  assertEquals(other.live, []);
});

Deno.test("pending copies are sent after fan-out is disabled, and are deleted with their queue", () => {
  const shard = new Shard({ outboxTransfers: 100 }).create({ feeds: [{ queue: "mails" }] });
  shard.publish("a", "b", "c");
  const settings = queueSettings();
  shard.apply({ kind: "updatePartition", partitionId: P, revision: 1, settings, paused: false });
  shard.publish("d");
  shard.arrive();
  assertEquals(shard.sent, [`mails/0 ${shard.index - 3}/1`]);
  shard.apply({ kind: "deletePartition", partitionId: P });
  assertEquals(shard.machine.copiesTo("mails"), 0);
  shard.arrive();
  assertEquals(shard.sent, []);
});

Deno.test("a transfer is marked as a returning dead letter only when all nodes support that", () => {
  for (const level of [1, 2]) {
    const shard = new TestShard();
    shard.apply({ kind: "raiseLevel", level });
    shard.apply({
      kind: "createPartition",
      partitionId: P,
      queueId: 1,
      queueName: "mail.dead",
      partitionNumber: 0,
      settings: queueSettings(),
    });
    shard.apply({ kind: "openSession", timeoutMs: 60_000, clientName: "redriver" });
    const ids = { sessionId: shard.index, partitionId: P };
    shard.apply({ kind: "publish", ...ids, baseSequence: 0, count: 1, bytes: 1 });
    const consumer = { ...ids, consumerId: 1 };
    shard.apply({ kind: "attachConsumer", ...consumer, prefetch: 1, drain: false });
    const target = { queue: "mail", partition: 0 };
    shard.apply({
      kind: "settleAndPublish",
      ...consumer,
      offsets: [0],
      deliveryCounts: [1],
      sequence: 0,
      answeredBelow: 0,
      targets: [target],
    });
    const [transfer] = shard.machine.outbox.lane(target)!.transfers.values();
    assertEquals(transfer!.as, level < 2 ? undefined : "return");
  }
});

Deno.test("copies for a new partition wait for the earlier ones of older partitions, also after a restart", () => {
  const settings = { feeds: [{ queue: "mails" }] };
  // The outbox accepts two copies per partition.
  const shard = new Shard({ outboxTransfers: 200 }).create(settings);
  shard.publish("a", "a", "a", "a", "a", "a");
  const update = { partitionId: P, revision: 1, settings: queueSettings(settings), paused: false };
  shard.apply({ kind: "updatePartition", ...update, feedPartitions: [2] });
  shard.publish("a");
  const partitions = () => shard.sent.map((copy) => copy.split(" ")[0]);
  assertEquals(partitions(), ["mails/0", "mails/0"]);
  shard.machine = ShardMachine.restore(
    { shard: 0, limits: { outboxTransfers: 200 } },
    shard.machine.capture().parts(),
  );
  shard.arrive();
  assertEquals(partitions(), ["mails/0", "mails/0"]);
  shard.arrive();
  assertEquals(partitions(), ["mails/0", "mails/0", "mails/1"]);
});
