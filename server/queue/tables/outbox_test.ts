import { assert, assertEquals } from "@std/assert";
import { type Command, SettleStatus } from "../../../format/commands.ts";
import { FEATURES } from "../../../format/feature_level.ts";
import { LiveEntries } from "../partition/live_entries.ts";
import { ShardMachine } from "../machine/machine.ts";
import { Outbox } from "./outbox.ts";
import { deadLetterQueueOf, isDeadLetterQueue } from "../../../format/queue_name.ts";
import type { Reply } from "../../../format/replies.ts";
import { replyQueueOf } from "../../../format/reply_queue.ts";
import { queueSettings } from "../../../format/settings.ts";
import type { DeadLetterRecord } from "../../../format/transfer.ts";

const death: DeadLetterRecord = {
  queue: "mail",
  partition: 0,
  offset: 17,
  entryIndex: 230,
  position: 1,
  deliveryCount: 10,
  reason: "maxDeliveries",
  atMs: 1_000,
};

Deno.test("Outbox.deadLetter() sends a message to its dead-letter queue, with the failure details", () => {
  const outbox = new Outbox(10);
  assert(outbox.deadLetter({ ...death, detail: "no such address" }, "mail.dead"));
  assertEquals(
    [...outbox.values()],
    [{
      id: 1,
      target: { queue: "mail.dead", partition: 0 },
      entryIndex: 230,
      position: 1,
      death: {
        queue: "mail",
        partition: 0,
        offset: 17,
        deliveryCount: 10,
        reason: "maxDeliveries",
        detail: "no such address",
        atMs: 1_000,
      },
    }],
  );
  outbox.checkInvariants();
});

Deno.test("Outbox.deadLetter() fails when the outbox is full, and succeeds once capacity is freed", () => {
  const outbox = new Outbox(2);
  assert(outbox.deadLetter(death, "mail.dead"));
  assert(outbox.deadLetter({ ...death, queue: "other" }, "other.dead"));
  assertEquals(outbox.deadLetter(death, "mail.dead"), false);
  assertEquals(outbox.freeCapacity, 0);
  outbox.done(1);
  outbox.done(1);
  assert(outbox.deadLetter({ ...death, entryIndex: 7 }, "mail.dead"));
  assertEquals([...outbox.values()].map(({ id }) => id), [2, 3]);
  assertEquals(outbox.firstEntryIndex, 7);
  assertEquals([...outbox.lanes].map(({ target }) => target.queue), ["other.dead", "mail.dead"]);
  outbox.checkInvariants();
});

Deno.test("deadLetterQueueOf() truncates a long name at a character boundary", () => {
  const name = deadLetterQueueOf("é".repeat(127));
  assertEquals(name, `${"é".repeat(125)}.dead`);
  assertEquals(deadLetterQueueOf("x".repeat(250)).length, 255);
  assert(isDeadLetterQueue(name));
});

/** A machine with partition 5, whose messages are all leased to consumer 1 of session 2. */
class Rig {
  machine: ShardMachine;
  #index = 0;

  constructor(messages: number, outboxTransfers = 100) {
    const limits = { outboxTransfers };
    this.machine = new ShardMachine({ shard: 0, limits });
    this.createPartition(5);
    this.apply({ kind: "openSession", timeoutMs: 10_000, clientName: "test" });
    this.apply({
      kind: "attachConsumer",
      sessionId: 2,
      consumerId: 1,
      partitionId: 5,
      prefetch: 100,
      drain: false,
    });
    this.apply({
      kind: "publish",
      sessionId: 2,
      partitionId: 5,
      baseSequence: 0,
      count: messages,
      bytes: 10,
    });
  }

  get index(): number {
    return this.#index;
  }

  createPartition(partitionId: number): void {
    this.apply({
      kind: "createPartition",
      partitionId,
      queueId: partitionId,
      queueName: `queue-${partitionId}`,
      partitionNumber: 0,
      settings: queueSettings({ leaseMs: 5_000 }),
    } as Command);
  }

  apply(command: Command, ms = 0): Reply {
    const index = ++this.#index;
    const timestampMs = this.machine.timestampMs + ms;
    const reply = this.machine.apply({ index, term: 1, timestampMs }, command);
    this.machine.checkInvariants();
    return reply;
  }

  ack(
    offsets: number[],
    sequence: number,
    { answeredBelow = 0, publish = 1 } = {},
  ): Reply {
    return this.apply({
      kind: "settleAndPublish",
      sessionId: 2,
      consumerId: 1,
      partitionId: 5,
      offsets,
      deliveryCounts: offsets.map(() => 1),
      sequence,
      answeredBelow,
      targets: Array.from({ length: publish }, () => ({ queue: "next", partition: 3 })),
    });
  }

  transfer(firstId: number, lastId: number, count = lastId - firstId + 1): Reply {
    return this.apply({
      kind: "transfer",
      partitionId: 5,
      sourceShard: 4,
      firstId,
      lastId,
      count,
      bytes: 1,
    });
  }

  /** Restores the machine from its own snapshot. */
  restart(outboxTransfers = 100): void {
    const hash = this.machine.stateHash();
    const parts = structuredClone([...this.machine.capture().parts()]);
    this.machine = ShardMachine.restore({ shard: 0, limits: { outboxTransfers } }, parts);
    this.machine.checkInvariants();
    assertEquals(this.machine.stateHash(), hash);
  }

  live(): number[] {
    const found = new Set<number>();
    const live = new LiveEntries((index) => found.add(index));
    for (const part of this.machine.capture().parts()) live.take(part);
    while (live.step());
    return [...found].sort((a, b) => a - b);
  }
}

function statusesOf(reply: Reply): number[] | string {
  if (reply.kind === "settled") return [...reply.statuses];
  return reply.kind === "refused" ? reply.reason : reply.kind;
}

Deno.test("settleAndPublish stores replies directly, unless the outbox is needed", () => {
  const rig = new Rig(5);
  const queue = replyQueueOf("0".repeat(32));
  const settings = queueSettings({ maxMessages: 2 });
  const labels = { keyOf: () => undefined, headersOf: () => ({}), partitionOf: () => 0 };
  /** Returns the number of stored replies and of transfers. */
  const reply = (offset: number) => {
    rig.apply({
      kind: "settleAndPublish",
      sessionId: 2,
      consumerId: 1,
      partitionId: 5,
      offsets: [offset],
      deliveryCounts: [1],
      sequence: offset,
      answeredBelow: 0,
      targets: [{ queue, partition: 0 }],
      replies: { bytes: 10, labels },
    });
    return [rig.machine.partition(1)!.stats().ready, rig.machine.outbox.size];
  };
  rig.apply({ kind: "createQueue", name: queue, settings, shardCount: 1, acceptExisting: false });
  const identity = { partitionId: 1, queueId: 1, queueName: queue, partitionNumber: 0 };
  rig.apply({ kind: "createPartition", ...identity, settings });
  assertEquals(reply(0), [0, 1], "below the feature level");
  rig.apply({ kind: "raiseLevel", level: FEATURES.directReplies });
  assertEquals(reply(1), [0, 2], "behind a transfer");
  rig.apply({ kind: "transferDone", ids: [1, 2] });
  assertEquals(reply(2), [1, 0]);
  assert(rig.live().includes(rig.index));
  assertEquals(reply(2), [1, 0], "a retry");
  rig.restart();
  assertEquals(reply(3), [2, 0]);
  assertEquals(reply(4), [2, 1], "a full queue");
});

Deno.test("settleAndPublish acks, puts the messages into the outbox, and retains its entry", () => {
  const rig = new Rig(2);
  assertEquals(statusesOf(rig.ack([0, 1], 0, { publish: 2 })), [0, 0]);
  assertEquals(rig.machine.partition(5)?.stats().acked, 2);
  const { transfers } = rig.machine.outbox.lane({ queue: "next", partition: 3 })!;
  assertEquals(
    [...transfers.values()].map(({ id, entryIndex, position }) => [
      id,
      entryIndex,
      position,
    ]),
    [[1, 5, 0], [2, 5, 1]],
  );
  assertEquals(rig.live(), [5]);
  assertEquals(rig.machine.lowestLiveEntryIndex(), 5);
  rig.apply({ kind: "transferDone", ids: [1, 2, 2] });
  assertEquals(rig.machine.outbox.size, 0);
  assertEquals(rig.live(), []);
  assertEquals(rig.machine.lowestLiveEntryIndex(), undefined);
});

Deno.test("settleAndPublish does nothing if any lease is lost", () => {
  const rig = new Rig(3);
  rig.ack([1], 0);
  const { leaseLost, notDone } = SettleStatus;
  assertEquals(statusesOf(rig.ack([0, 1, 2], 1)), [notDone, leaseLost, notDone]);
  assertEquals(rig.machine.outbox.size, 1);
  assertEquals(rig.machine.partition(5)?.stats().leased, 2);
});

Deno.test("settleAndPublish does not mistake another ack of the message for its own", () => {
  const rig = new Rig(1);
  rig.apply({
    kind: "settle",
    sessionId: 2,
    consumerId: 1,
    partitionId: 5,
    operation: 0,
    offsets: [0],
    deliveryCounts: [1],
  });
  assertEquals(statusesOf(rig.ack([0], 0)), [SettleStatus.leaseLost]);
  assertEquals(rig.machine.outbox.size, 0);
});

Deno.test("settleAndPublish is idempotent, even after a restart", () => {
  const rig = new Rig(2);
  assertEquals(statusesOf(rig.ack([0], 0)), [0]);
  assertEquals(statusesOf(rig.ack([0], 0)), [0]);
  rig.restart();
  assertEquals(statusesOf(rig.ack([0], 0)), [0]);
  assertEquals(rig.machine.outbox.size, 1);
  // Once the client has the response, it does not retry, and the record is dropped.
  assertEquals(statusesOf(rig.ack([1], 1, { answeredBelow: 1 })), [0]);
  assertEquals(statusesOf(rig.ack([0], 0)), [SettleStatus.leaseLost]);
  assertEquals(rig.machine.outbox.size, 2);
});

Deno.test("the acks that a session may retry are charged to its user", () => {
  const rig = new Rig(3);
  const charged = () => rig.machine.memory.sessions.bytesOf(undefined, false);
  const before = charged();
  rig.ack([0], 0);
  const withOne = charged();
  rig.ack([1], 1);
  assertEquals([withOne > before, charged() > withOne], [true, true]);
  rig.ack([2], 2, { answeredBelow: 2 });
  assertEquals(charged(), withOne);
});

Deno.test("settleAndPublish waits while the outbox is full, and the message stays leased", () => {
  const rig = new Rig(2, 1);
  assertEquals(statusesOf(rig.ack([0], 0, { publish: 2 })), "overloaded");
  assertEquals(statusesOf(rig.ack([0], 0)), [0]);
  assertEquals(statusesOf(rig.ack([1], 1)), "overloaded");
  assertEquals(rig.machine.partition(5)?.stats().leased, 1);
  rig.restart(1);
  rig.apply({ kind: "transferDone", ids: [1] });
  assertEquals(statusesOf(rig.ack([1], 1)), [0]);
});

Deno.test("settleAndPublish rejects malformed commands", () => {
  const rig = new Rig(3);
  assertEquals(statusesOf(rig.ack([1, 0], 0)), "invalidArgument");
  assertEquals(statusesOf(rig.ack([1, 1], 0)), "invalidArgument");
  assertEquals(statusesOf(rig.ack([], 0)), "invalidArgument");
  assertEquals(statusesOf(rig.ack([0], 0, { publish: 0 })), "invalidArgument");
  assertEquals(statusesOf(rig.ack([0], 0, { publish: 1_025 })), "invalidArgument");
  assertEquals(statusesOf(rig.ack([0], 0, { answeredBelow: 1 })), "invalidArgument");
  assertEquals(statusesOf(rig.ack([0], 65_536)), "invalidArgument");
  assertEquals(rig.machine.partition(5)?.stats().leased, 3);
});

Deno.test("a transfer is stored once, whichever part of it is resent", () => {
  const rig = new Rig(1);
  const taken = (reply: Reply) => reply.kind === "transferred" ? reply : undefined;
  assertEquals(taken(rig.transfer(3, 5, 2)), { kind: "transferred", takenId: 5, firstOffset: 1 });
  assertEquals(taken(rig.transfer(3, 5, 2)), { kind: "transferred", takenId: 5 });
  assertEquals(taken(rig.transfer(4, 9, 3)), { kind: "transferred", takenId: 5 });
  rig.restart();
  assertEquals(taken(rig.transfer(3, 4)), { kind: "transferred", takenId: 5 });
  assertEquals(taken(rig.transfer(6, 9, 3)), { kind: "transferred", takenId: 9, firstOffset: 3 });
  assertEquals(rig.machine.partition(5)?.stats().published, 6);
});

Deno.test("a transfer to a deleted partition is rejected, and so is one with invalid ids", () => {
  const rig = new Rig(1);
  rig.transfer(1, 1);
  rig.apply({ kind: "deletePartition", partitionId: 5 });
  assertEquals(statusesOf(rig.transfer(2, 2)), "partitionNotFound");
  assertEquals(statusesOf(rig.transfer(3, 2)), "invalidArgument");
});

Deno.test("A dead-lettered request is forwarded to the requester once", () => {
  const outbox = new Outbox(2);
  outbox.deadLetter(death, "mail.dead");
  const answers = { queue: "answers", partition: 0 };
  outbox.forwardToRequester(1, answers);
  outbox.forwardToRequester(1, answers);
  assertEquals(Array.from(outbox.values(), ({ id, target }) => ({ id, target })), [
    { id: 2, target: answers },
  ]);
  outbox.checkInvariants();
});

Deno.test("Outbox.copy() leaves capacity for others, however many partitions are stalled", () => {
  const outbox = new Outbox(10_000);
  const fill = (queue: string) => {
    let count = 0;
    while (outbox.copy({ queue, partition: 0 }, 7, 0)) count++;
    return count;
  };
  assertEquals(fill("first"), 99);
  const later = Array.from({ length: 200 }, (_, at) => fill(`full ${at}`));
  assert(later.every((count, at) => count > 0 && count <= (later[at - 1] ?? 99)));
  assert(outbox.size < 5_000, "half of it is for others");
  // Once its transfers are complete, the first partition has capacity again.
  for (const id of [...outbox.lane({ queue: "first", partition: 0 })!.transfers.keys()]) {
    outbox.done(id);
  }
  assert(fill("first") > 0);
  outbox.checkInvariants();
});

Deno.test("rerouted transfers keep their order, and get new ids rather than count as duplicates", () => {
  const outbox = new Outbox(100);
  const lane = (partition: number) => ({ queue: "mail", partition });
  const entriesIn = (partition: number) =>
    Array.from(outbox.lane(lane(partition))?.transfers.values() ?? [], (one) => one.entryIndex);
  for (const [at, partition] of [0, 2, 0, 0, 2].entries()) outbox.post(lane(partition), at + 1, 0);
  // The second call is a retry.
  for (let i = 0; i < 2; i++) outbox.reroute(lane(0), 2, [3], 0);
  assertEquals([entriesIn(0), entriesIn(2)], [[1, 4], [2, 3, 5]]);
  outbox.reroute(lane(0), 2, [1, 4], 2);
  assertEquals([entriesIn(0), entriesIn(2), outbox.newestId], [[], [2, 3, 4, 5, 1], 6]);
  outbox.checkInvariants();
});
