/**
 * Edge cases of the rules in `docs/internals/design/repartitioning.md`, on a shard with one old and
 * one new partition. The general behavior is compared with the reference model.
 */

import { assertEquals } from "@std/assert";
import type { MessageDetails, PublishCommand } from "../../../format/commands.ts";
import { FEATURE_LEVEL } from "../../../format/feature_level.ts";
import { type QueueSettings, queueSettings } from "../../../format/settings.ts";
import { TestShard } from "../_model/test_shard.ts";

const [OLD, NEW] = [1, 2];

class Bench extends TestShard {
  readonly session: number;
  readonly #next = new Map<number, number>();
  readonly #settings: QueueSettings;

  constructor(settings: Partial<QueueSettings> = {}) {
    super();
    this.#settings = queueSettings(settings);
    this.apply({ kind: "openSession", timeoutMs: 100_000, clientName: "test" });
    this.session = this.index;
    this.#create(OLD, 0, 1);
  }

  #create(partitionId: number, partitionNumber: number, partitions: number): void {
    this.apply({
      kind: "createPartition",
      partitionId,
      queueId: 1,
      queueName: "jobs",
      partitionNumber,
      settings: { ...this.#settings, partitions },
      ...(partitionNumber === 0 ? {} : { growingFrom: 1 }),
    });
  }

  grow(): void {
    this.#create(NEW, 1, 2);
    this.#update(OLD, 1, 1);
  }

  end(): void {
    this.#update(NEW, 2);
    this.#update(OLD, 2);
  }

  #update(partitionId: number, revision: number, growingFrom?: number): void {
    this.apply({
      kind: "updatePartition",
      partitionId,
      revision,
      paused: false,
      settings: { ...this.#settings, partitions: 2 },
      ...(growingFrom === undefined ? {} : { growingFrom }),
    });
  }

  publish(partitionId: number, asked: MessageDetails, partitionCount = 2): string {
    const command = this.#publishing(partitionId, asked, partitionCount);
    const outcome = this.outcome(command);
    if (outcome === "published") this.#next.set(partitionId, command.baseSequence + 1);
    return outcome;
  }

  /** The reason why a publish would be rejected before it enters the log. */
  rejection(partitionId: number, asked: MessageDetails, partitionCount = 2): string | undefined {
    const command = this.#publishing(partitionId, asked, partitionCount);
    const reply = this.machine.earlyRejection(command);
    return reply?.kind === "refused" ? reply.reason : undefined;
  }

  #publishing(partitionId: number, asked: MessageDetails, partitionCount: number): PublishCommand {
    return {
      kind: "publish",
      sessionId: this.session,
      partitionId,
      baseSequence: this.#next.get(partitionId) ?? 0,
      count: 1,
      bytes: 10,
      partitionCount,
      details: { hasOptions: Object.keys(asked).some((name) => name !== "key"), at: () => asked },
    };
  }

  /** Attaches a consumer to a partition, and returns the offsets that it holds. */
  consume(partitionId: number): number[] {
    this.apply({
      kind: "attachConsumer",
      sessionId: this.session,
      consumerId: partitionId,
      partitionId,
      prefetch: 100,
      drain: false,
    });
    return this.machine.partition(partitionId)!.leases(this.session, partitionId).map((
      { offset },
    ) => offset);
  }

  settle(partitionId: number, operation: 0 | 1, ...offsets: number[]): void {
    this.apply({
      kind: "settle",
      sessionId: this.session,
      consumerId: partitionId,
      partitionId,
      operation,
      offsets,
      deliveryCounts: offsets.map(() => 1),
    });
  }

  get drained(): number[] {
    return this.machine.drained().map(({ partitionId }) => partitionId);
  }
}

Deno.test("a publish with an outdated partition count is rejected without consuming its sequence number", () => {
  const bench = new Bench();
  assertEquals(bench.publish(OLD, { key: "a" }, 1), "published");
  bench.grow();
  assertEquals(bench.publish(OLD, { key: "a" }, 1), "queueGrown");
  assertEquals(bench.publish(OLD, { key: "b" }, 2), "published");
  // A publish that is not routed by key, such as that of a named producer, is still accepted.
  assertEquals(bench.publish(OLD, { key: "a" }, 0), "published");
  assertEquals(bench.consume(OLD), [0, 1, 2]);
});

Deno.test("a publish stored before the queue grew is recognized when it is retried", () => {
  const bench = new Bench();
  const again = {
    kind: "publish",
    sessionId: bench.session,
    partitionId: OLD,
    baseSequence: 0,
    count: 1,
    bytes: 10,
    partitionCount: 1,
  } as const;
  bench.apply(again);
  bench.grow();
  const reply = bench.apply(again);
  assertEquals(reply.kind === "published" && reply.duplicate, true);
});

for (const order of ["fifo", "key"] as const) {
  Deno.test(`with order ${order}, a new partition holds back keyed messages until the old ones are drained`, () => {
    const bench = new Bench({ order, backoffFirstMs: 50 });
    bench.publish(OLD, { key: "a" }, 1);
    bench.publish(OLD, {}, 1);
    bench.grow();
    bench.publish(OLD, { key: "stays" });
    bench.publish(NEW, { key: "a" });
    bench.publish(NEW, {});
    assertEquals(bench.consume(NEW), [1]);
    assertEquals(bench.machine.partition(NEW)?.stats().ready, 1);
    assertEquals(
      bench.machine.partition(NEW)?.scan({ fromOffset: 0, messagesMax: 9, offsetsMax: 9 })
        ?.messages[0]
        ?.block,
      { by: "growing" },
    );
    bench.restart();
    assertEquals(bench.consume(OLD), [0, 1, 2]);
    bench.settle(OLD, 0, 1);
    assertEquals(bench.drained, []);
    // Draining waits for a requeued message.
    bench.settle(OLD, 1, 0);
    assertEquals(bench.drained, []);
    bench.pass(100);
    bench.apply({
      kind: "settle",
      sessionId: bench.session,
      consumerId: OLD,
      partitionId: OLD,
      operation: 0,
      offsets: [0],
      deliveryCounts: [2],
    });
    // Draining does not wait for later messages.
    assertEquals(bench.machine.partition(OLD)?.stats().leased, 1);
    bench.restart();
    assertEquals(bench.drained, [OLD]);
    bench.end();
    assertEquals(bench.consume(NEW), [0, 1]);
    assertEquals([bench.drained, bench.machine.drainingCount], [[], 0]);
  });
}

Deno.test("draining waits for delayed messages only if they have a deduplication key", () => {
  for (
    const [asked, drained] of [
      [{ key: "a", delayMs: 5_000 }, [OLD]],
      [{ key: "a", delayMs: 5_000, unique: "u" }, []],
    ] as const
  ) {
    const bench = new Bench();
    bench.publish(OLD, asked, 1);
    bench.grow();
    assertEquals(bench.drained, [...drained]);
  }
});

Deno.test("a new partition accepts deduplicated messages once the old ones are drained", () => {
  const bench = new Bench();
  bench.publish(OLD, { unique: "u" }, 1);
  bench.grow();
  assertEquals(bench.publish(NEW, { unique: "u" }), "queueGrowing");
  assertEquals(bench.publish(NEW, { key: "k" }), "published");
  bench.consume(OLD);
  bench.settle(OLD, 0, 0);
  assertEquals(bench.drained, [OLD]);
  bench.end();
  assertEquals(bench.publish(NEW, { unique: "u" }), "published");
});

Deno.test("a growing queue rejects messages that it cannot accept yet before they enter the log", () => {
  const bench = new Bench();
  bench.grow();
  assertEquals(bench.rejection(NEW, { unique: "u" }), "queueGrowing");
  assertEquals(bench.rejection(NEW, { key: "k" }), undefined);
  // This rejection must go through the log, which ensures that no later batch is stored.
  assertEquals(bench.rejection(OLD, { key: "k" }, 1), undefined);
  bench.end();
  assertEquals(bench.rejection(NEW, { unique: "u" }), undefined);
});

Deno.test("growth does not cause a queue to drop messages", () => {
  const bench = new Bench({ maxMessages: 4, overflow: "dropOldest" });
  for (let i = 0; i < 4; i++) bench.publish(OLD, {}, 1);
  bench.grow();
  assertEquals(bench.machine.partition(OLD)?.stats().ready, 4);
  // After the growth, each partition has its share of the limit.
  bench.end();
  assertEquals(bench.machine.partition(OLD)?.stats().ready, 2);
});

Deno.test("consumers of the old partitions are notified", () => {
  const bench = new Bench();
  bench.consume(OLD);
  bench.grow();
  assertEquals(bench.machine.effects.queuesGrown, [
    { sessionId: bench.session, consumerId: OLD, partitionId: OLD },
  ]);
  bench.end();
  assertEquals(bench.machine.effects.queuesGrown, []);
});

Deno.test("the catalog lists held keys from the last old partition's report to the end of the growth", () => {
  const shard = new TestShard();
  const queue = { name: "jobs", shardCount: 1 };
  const done = (partitionId: number, action: "create" | "drain") =>
    shard.apply({ kind: "partitionDone", partitionId, action, revision: 1 });
  const held = () => {
    shard.restart();
    return shard.machine.catalog!.find("jobs")!.heldKeyHashes;
  };
  const heldAfter = (partitionId: number, hashes: number[], revision = 1) => {
    shard.apply({ kind: "reportUniqueKeys", queueName: "jobs", partitionId, revision, hashes });
    return held();
  };
  shard.apply({ kind: "raiseLevel", level: FEATURE_LEVEL });
  shard.apply({
    kind: "createQueue",
    ...queue,
    settings: queueSettings({ partitions: 2 }),
    acceptExisting: false,
  });
  for (const id of [1, 2]) done(id, "create");
  shard.apply({ kind: "editQueue", ...queue, settings: { partitions: 3 } });
  done(3, "create");
  done(2, "drain");
  assertEquals(heldAfter(1, [7, 8]), undefined);
  // These are from an earlier growth, and from a new partition.
  assertEquals(heldAfter(2, [], 0), undefined);
  assertEquals(heldAfter(3, []), undefined);
  assertEquals(heldAfter(2, []), [7, 8]);
  assertEquals(heldAfter(1, [7]), [7]);
  assertEquals(heldAfter(1, [7, 8]), [7]);
  done(1, "drain");
  assertEquals(held(), undefined);
  assertEquals(heldAfter(1, []), undefined);
});
