import { assertEquals } from "@std/assert";
import { type MessageDetails, SettleOperation } from "../../../format/commands.ts";
import { FEATURE_LEVEL, FEATURES } from "../../../format/feature_level.ts";
import { type GivenSettings, queueSettings } from "../../../format/settings.ts";
import { JobsShard } from "../_model/jobs_shard.ts";
import { movePartition } from "../_model/partition_mover.ts";
import { hashKey } from "../structures/key_hash.ts";

/** A queue with key order and one attempt, whose messages are received one at a time. */
class OrderedShard extends JobsShard {
  #transferId = 0;

  create(given: GivenSettings = {}, level = FEATURE_LEVEL, queueName = "jobs"): this {
    this.apply({ kind: "raiseLevel", level });
    const settings = queueSettings({ order: "key", maxDeliveries: 1, ...given });
    const queue = { queueId: 1, queueName, partitionNumber: 0, settings };
    this.apply({ kind: "createPartition", partitionId: 1, ...queue });
    return this;
  }

  add(...messages: MessageDetails[]): this {
    const [firstId, count] = [this.#transferId + 1, messages.length];
    const ids = { sourceShard: 3, firstId, lastId: this.#transferId += count };
    const details = { hasOptions: true, at: (position: number) => messages[position]! };
    this.apply({ kind: "transfer", partitionId: 1, ...ids, count, bytes: count, details });
    return this;
  }

  /** Settles up to `countMax` deliverable messages in turn, and returns their offsets. */
  work(operation: SettleOperation = SettleOperation.ack, countMax = Infinity): number[] {
    const offsets: number[] = [];
    while (offsets.length < countMax) {
      const reply = this.apply({ kind: "receive", partitionId: 1, countMax: 1, leaseMs: 1_000 });
      const [message] = reply.kind === "received" ? reply.messages : [];
      if (message === undefined) break;
      const { offset, deliveryCount } = message;
      this.settle(0, [offset], { consumerId: 0, operation, deliveryCounts: [deliveryCount] });
      offsets.push(offset);
    }
    return offsets;
  }

  update(given: GivenSettings, change: { growingFrom?: number; movingTo?: number } = {}): void {
    const { settings: before, revision } = this.machine.identity(1)!;
    const state = { settings: queueSettings({ ...before, ...given }), paused: false, ...change };
    this.apply({ kind: "updatePartition", partitionId: 1, revision: revision + 1, ...state });
  }

  get tokens(): string[] {
    return Array.from(this.machine.partition(1)!.keyBlockers(), ({ token }) => token);
  }
}

const [A, B] = [{ key: "a" }, { key: "b" }];

/** Message 0 has run out of attempts, and message 1 has the same key. */
function blockedShard(shard = new OrderedShard().create()): OrderedShard {
  shard.add(A, A).work(SettleOperation.nack, 1);
  return shard;
}

Deno.test("a message that runs out of attempts blocks its key, and its redrive runs first", () => {
  const shard = blockedShard().add(B, { ...A, priority: 9 });
  shard.restart();
  assertEquals(shard.work(), [2]);
  const [token] = shard.tokens;
  // This one could be a rejected message of the key, which blocks nothing.
  assertEquals(shard.add(A).work(), []);
  assertEquals(shard.add({ ...A, unique: token! }).work(), [5, 3, 1, 4]);
  assertEquals(shard.machine.withBlockedKeys.size, 0);
});

Deno.test("a redriven message has all its attempts, and then blocks its key again", () => {
  const shard = new OrderedShard().create({ maxDeliveries: 2, backoffFirstMs: 0 }).add(A, A);
  assertEquals(shard.work(SettleOperation.nack), [0, 0]);
  const [token] = shard.tokens;
  assertEquals(shard.add({ ...A, unique: token! }).work(SettleOperation.nack), [2, 2]);
  shard.apply({ kind: "unblockKeys", partitionId: 1, tokens: [token!] });
  assertEquals(shard.work(), []);
  shard.apply({ kind: "unblockKeys", partitionId: 1, tokens: shard.tokens });
  assertEquals(shard.work(), [1]);
});

Deno.test("a debounced message with a copied token frees no key", () => {
  const shard = blockedShard();
  shard.add({ ...B, unique: shard.tokens[0]!, debounceMs: 10 });
  assertEquals([shard.work(), shard.tokens.length], [[], 1]);
});

Deno.test("a full table of blocked keys prevents only the dead letters that would block one", () => {
  const shard = new OrderedShard({ partitionRows: 4 }).create();
  for (const message of [A, B, { key: "c" }, {}]) shard.add(message).work(SettleOperation.nack, 1);
  const { dead, delayed } = shard.machine.partition(1)!.stats();
  assertEquals([shard.tokens.length, dead, delayed], [2, 3, 1]);
});

Deno.test("a key is free after a reject, without a dead-letter queue, and in an SQS FIFO queue", () => {
  assertEquals(new OrderedShard().create().add(A, A).work(SettleOperation.reject), [0, 1]);
  for (
    const shard of [
      new OrderedShard().create({ discardDeadLetters: true }),
      new OrderedShard().create({ deadLetterTopic: "failures" }),
      new OrderedShard().create({ order: "fifo", fairKeys: true }),
      new OrderedShard().create({}, FEATURE_LEVEL, "jobs.fifo"),
      new OrderedShard().create({}, FEATURES.blockedKeys - 1),
    ]
  ) assertEquals(blockedShard(shard).work(), [1]);
});

Deno.test("a reject with blocksKey blocks its key, and is a nack while the table is full", () => {
  const reject = (shard: OrderedShard, offset: number): OrderedShard => {
    shard.apply({ kind: "receive", partitionId: 1, countMax: 1, leaseMs: 1_000 });
    const lease = { consumerId: 0, deliveryCounts: [1], operation: SettleOperation.reject };
    shard.settle(0, [offset], { ...lease, reason: "invalid", blocksKey: true });
    return shard;
  };
  const older = new OrderedShard().create({}, FEATURES.blockedKeys - 1);
  assertEquals(reject(older.add(A, A), 0).work(), [1]);
  assertEquals(reject(new OrderedShard().create().add(A, A), 0).work(), []);

  const shard = new OrderedShard({ partitionRows: 4 }).create().add(A, B, { key: "c" });
  for (const offset of [0, 1, 2]) reject(shard, offset);
  shard.restart();
  const { dead, delayed } = shard.machine.partition(1)!.stats();
  assertEquals([shard.tokens.length, dead, delayed], [2, 2, 1]);
});

Deno.test("a key stays blocked through a purge and a move, and ends with key order", () => {
  const [from, to] = [blockedShard(), new OrderedShard({}, 1)];
  from.apply({ kind: "purgePartition", partitionId: 1 });
  to.apply({ kind: "raiseLevel", level: FEATURE_LEVEL });
  from.add(A).update({}, { movingTo: 1 });
  movePartition(from, to, 1);
  assertEquals([to.work(), [...to.machine.withBlockedKeys]], [[], [1]]);
  to.update({ order: "fifo" });
  assertEquals(to.work(), [2]);
});

Deno.test("a growing queue waits for a blocked key and its redrive, and for no other key", () => {
  const shard = new OrderedShard().create().add(A);
  shard.work(SettleOperation.nack);
  shard.update({ partitions: 2 }, { growingFrom: 1 });
  const state = () => {
    const partition = shard.machine.partition(1)!;
    return [shard.machine.drained().length, partition.undrainedKeys(), partition.stalledHashes];
  };
  assertEquals(state(), [0, [], [hashKey("a")]]);
  shard.add({ ...A, unique: shard.tokens[0]! });
  assertEquals(state(), [0, [], [hashKey("a")]]);
  shard.work();
  assertEquals(state(), [1, [], []]);
});

Deno.test("keyed and unkeyed messages compete by priority and age, unless keys are fair", () => {
  const messages = [A, {}, {}, B, { key: "c", priority: 1 }, { priority: 2 }, {}];
  assertEquals(new OrderedShard().create().add(...messages).work(), [5, 4, 0, 1, 2, 3, 6]);
  const starving = new OrderedShard().create({ starvationLimit: 1 });
  assertEquals(starving.add({}, { ...A, priority: 1 }, { ...B, priority: 1 }).work(), [1, 0, 2]);
  const fair = new OrderedShard().create({ fairKeys: true });
  assertEquals(fair.add(...messages).work(), [0, 3, 4, 5, 1, 2, 6]);
});

Deno.test("key order costs a partition nothing until it has a key", () => {
  const [ordered, plain] = (["key", "fifo"] as const).map((order) => {
    const shard = new OrderedShard().create({ order });
    shard.publish(shard.session(), 0, 1_000);
    return shard.machine.partition(1)!;
  });
  assertEquals([ordered!.keyCounts(), ordered!.stats()], [undefined, plain!.stats()]);
});

Deno.test("two bursts of one debounced value never run at once, even without a key", () => {
  const burst = { unique: "doc", debounceMs: 10 };
  const shard = new OrderedShard().create().add(burst);
  shard.pass(10);
  shard.apply({ kind: "receive", partitionId: 1, countMax: 1, leaseMs: 1_000 });
  shard.add(burst).pass(10);
  assertEquals(shard.work(), []);
  shard.settle(0, [0], { consumerId: 0 });
  assertEquals(shard.work(), [1]);
});

Deno.test("a key that equals the value of a keyless debounce does not end its burst", () => {
  const shard = new OrderedShard().create().add({ unique: "a", delayMs: 50 });
  assertEquals(shard.add({ unique: "a", debounceMs: 100 }).add(A).work(), [2]);
  shard.pass(100);
  assertEquals(shard.work(), [1]);
});

Deno.test("a debounce keeps its key's order, unless it only moves a due time", () => {
  const update = { ...A, unique: "doc", debounceMs: 100 };
  assertEquals(new OrderedShard().create().add(update, A).work(), [0, 1]);
  const shard = new OrderedShard().create().add({ ...A, unique: "doc", delayMs: 50 });
  assertEquals(shard.add(update).add(A).add(update).add(A).work(), [2, 4]);
  shard.pass(100);
  assertEquals(shard.work(), [3]);
});

Deno.test("the cooldown of a key is refused in a queue that ignores keys, and pauses nothing", () => {
  const shard = new OrderedShard().create({ order: "fifo" }).add(B);
  const { kind } = shard.apply({ kind: "setCooldown", partitionId: 1, key: "a", forMs: 100 });
  assertEquals([kind, shard.work()], ["refused", [0]]);
});

Deno.test("after an edit to key order, nothing is delivered until the backlog has its keys", () => {
  const shard = new OrderedShard().create({ order: "fifo" }).add(A, A, B);
  shard.update({ order: "key" });
  const index = (fromOffset: number, ...keys: string[]): void => {
    const step = { fromOffset, nextOffset: fromOffset + keys.length, hashes: keys.map(hashKey) };
    const offsets = keys.map((_, at) => fromOffset + at);
    shard.apply({ kind: "indexKeys", partitionId: 1, offsets, ...step });
  };
  shard.add(A);
  index(0, "a", "a");
  shard.restart();
  assertEquals([shard.work(), [...shard.machine.unindexed]], [[], [[1, { from: 2, end: 3 }]]]);
  index(2, "b");
  assertEquals(shard.work(SettleOperation.nack), [0, 2]);
});

Deno.test("a partition that moves while it indexes its keys continues in its new shard", () => {
  const [from, to] = [new OrderedShard().create({ order: "fifo" }), new OrderedShard({}, 1)];
  const index = (shard: OrderedShard, offset: number): void => {
    const step = { fromOffset: offset, nextOffset: offset + 1, hashes: [hashKey("a")] };
    shard.apply({ kind: "indexKeys", partitionId: 1, offsets: [offset], ...step });
  };
  to.apply({ kind: "raiseLevel", level: FEATURE_LEVEL });
  from.add(A, A).update({ order: "key" });
  index(from, 0);
  from.update({}, { movingTo: 1 });
  movePartition(from, to, 1);
  assertEquals([...to.machine.unindexed], [[1, { from: 1, end: 2 }]]);
  assertEquals([from.machine.unindexed.size, to.work()], [0, []]);
  index(to, 1);
  assertEquals(to.work(SettleOperation.nack), [0]);
});
