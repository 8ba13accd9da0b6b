import { assertEquals, assertThrows } from "@std/assert";
import type { Entry } from "../../../raft/mod.ts";
import {
  type Command,
  type Effects,
  type QueueSettings,
  queueSettings,
  type Reply,
  ShardMachine,
} from "../../../server/queue/mod.ts";
import {
  decodeCommand,
  type EncodableCommand,
  encodeCommand,
  type MessageOptions,
  stampCommand,
} from "../../../lib/wire/mod.ts";
import { encodePublishCommand } from "../../../lib/wire/commands/_publish_command.ts";
import { KeyOrderChecker } from "../checkers/key_order_checker.ts";
import { newClusterModel, ShardModel } from "./queue_model.ts";
import { Violation, World } from "../world/world.ts";

const partitionId = 1;
const leaseMs = 1_000;

/**
 * The production queue machine paired with the model. Tests tamper with the machine's output to
 * check that the model detects it.
 */
class Pair {
  readonly model = new ShardModel(0, new World(1), newClusterModel(new KeyOrderChecker()));
  readonly machine = new ShardMachine({ shard: 0 });
  #index = 0;
  #sentId = 0;

  /** Applies a command to both, after `falsify` has changed the machine's output. */
  apply(
    data: Uint8Array,
    timestampMs: number,
    falsify: (reply: Reply, effects: Effects) => [Reply, Effects] = (...all) => all,
  ): Reply {
    stampCommand(data, timestampMs);
    const index = ++this.#index;
    const entry: Entry = { index, term: 1, kind: 0, data };
    const reply = this.machine.apply({ index, term: 1, timestampMs }, decodeCommand(data));
    const transfers = [...this.machine.outbox.lanes]
      .flatMap((lane) => [...lane.transfers.values()])
      .filter(({ id }) => id > this.#sentId);
    this.#sentId = this.machine.outbox.newestId;
    this.model.apply(entry, ...falsify(reply, this.machine.effects), transfers);
    return reply;
  }

  command(
    command: EncodableCommand,
    timestampMs = 0,
    falsify?: (reply: Reply, effects: Effects) => [Reply, Effects],
  ): Reply {
    return this.apply(encodeCommand(command), timestampMs, falsify);
  }

  publish(sessionId: number, baseSequence: number, ...ids: string[]): Uint8Array {
    return this.publishWith(sessionId, baseSequence, {}, ...ids);
  }

  publishWith(
    sessionId: number,
    baseSequence: number,
    options: MessageOptions,
    ...ids: string[]
  ): Uint8Array {
    return encodePublishCommand(
      { sessionId, partitionId, baseSequence },
      ids.map((id) => ({ body: new TextEncoder().encode(`${id} padding`), options })),
    );
  }
}

/** A partition with a publisher and two consumers, each with a prefetch of one. */
function setUp(changes: Partial<QueueSettings> = {}) {
  const pair = new Pair();
  const settings = queueSettings({ leaseMs, backoffFirstMs: 0, ...changes });
  pair.command({
    kind: "createPartition",
    partitionId,
    queueId: 1,
    queueName: "queue",
    partitionNumber: 0,
    settings,
  });
  const session = () => {
    const reply = pair.command({ kind: "openSession", timeoutMs: 5_000, clientName: "test" });
    return (reply as Reply & { kind: "sessionOpened" }).sessionId;
  };
  const publisher = session();
  const consumers = [session(), session()] as const;
  for (const sessionId of consumers) {
    const prefetch = 1;
    pair.command(
      {
        kind: "attachConsumer",
        sessionId,
        consumerId: 1,
        partitionId,
        prefetch,
        drain: false,
      } as Command & EncodableCommand,
    );
  }
  return { pair, publisher, consumers };
}

function settle(sessionId: number, offset: number, deliveryCount: number): EncodableCommand {
  return {
    kind: "settle",
    sessionId,
    consumerId: 1,
    partitionId,
    operation: 0,
    offsets: [offset],
    deliveryCounts: [deliveryCount],
  };
}

function assertViolation(run: () => void, invariant: string): void {
  const error = assertThrows(run, Violation) as Violation;
  assertEquals(error.invariant, invariant);
}

/** Returns the effects with a forged delivery added. */
function withDelivery(
  effects: Effects,
  sessionId: number,
  offset: number,
  deliveryCount: number,
  entryIndex: number,
): Effects {
  return {
    ...effects,
    drained: effects.drained,
    sessionsEnded: effects.sessionsEnded,
    deliveries: {
      count: 1,
      sessionId: [sessionId],
      consumerId: [1],
      partitionId: [partitionId],
      offset: [offset],
      deliveryCount: [deliveryCount],
      entryIndex: [entryIndex],
      position: [0],
    },
  };
}

Deno.test("ShardModel agrees with the machine on a message that is delivered, lost and acked", () => {
  const { pair, publisher, consumers } = setUp();
  pair.apply(pair.publish(publisher, 0, "a"), 10);
  const [message] = pair.model.partitions.get(partitionId)!.messages;
  assertEquals(message!.lease?.consumer.sessionId, consumers[0]);
  pair.command({ kind: "tick" }, 10 + leaseMs);
  assertEquals(message!.deliveryCount, 2);
  assertEquals(message!.lease?.consumer.sessionId, consumers[1]);
  pair.command(settle(consumers[0], 0, 1), 20 + leaseMs);
  assertEquals(message!.state, "leased");
  pair.command(settle(consumers[1], 0, 2), 20 + leaseMs);
  assertEquals(message!.state, "acked");
  assertEquals(pair.model.waiting(), 0);
});

Deno.test("ShardModel detects a message that is stored twice", () => {
  const { pair, publisher } = setUp();
  pair.apply(pair.publish(publisher, 0, "a"), 10);
  assertViolation(() => pair.apply(pair.publish(publisher, 1, "a"), 10), "exactly-once publish");
});

Deno.test("ShardModel detects a retried publish with a different receipt", () => {
  const { pair, publisher } = setUp();
  pair.apply(pair.publish(publisher, 0, "a"), 10);
  pair.apply(pair.publish(publisher, 1, "b"), 10);
  assertViolation(
    () =>
      pair.apply(pair.publish(publisher, 0, "a"), 10, (reply, effects) => [
        { ...reply, firstOffset: 1 } as Reply,
        effects,
      ]),
    "a repeated publish gets the first receipt",
  );
});

Deno.test("ShardModel detects a message that is delivered to a second consumer", () => {
  const { pair, publisher, consumers } = setUp();
  pair.apply(pair.publish(publisher, 0, "a"), 10);
  assertViolation(
    () =>
      pair.command({ kind: "tick" }, 20, (reply, effects) => [
        reply,
        withDelivery(effects, consumers[1], 0, 2, 6),
      ]),
    "a message has one lease holder",
  );
});

Deno.test("ShardModel detects a delivery after an ack", () => {
  const { pair, publisher, consumers } = setUp();
  pair.apply(pair.publish(publisher, 0, "a"), 10);
  pair.command(settle(consumers[0], 0, 1), 20);
  assertViolation(
    () =>
      pair.command({ kind: "tick" }, 30, (reply, effects) => [
        reply,
        withDelivery(effects, consumers[1], 0, 2, 6),
      ]),
    "no delivery after an ack",
  );
});

Deno.test("ShardModel detects a delivery count that does not increase by one", () => {
  const { pair, publisher } = setUp();
  assertViolation(
    () =>
      pair.apply(pair.publish(publisher, 0, "a"), 10, (reply, effects) => [reply, {
        ...effects,
        sessionsEnded: effects.sessionsEnded,
        drained: effects.drained,
        deliveries: { ...effects.deliveries, count: 1, deliveryCount: [2] },
      }]),
    "delivery counts increase by one",
  );
});

Deno.test("ShardModel detects a consumer that gets more than its credit", () => {
  const { pair, publisher, consumers } = setUp();
  pair.apply(pair.publish(publisher, 0, "a", "b"), 10);
  pair.apply(pair.publish(publisher, 2, "c"), 10);
  assertViolation(
    () =>
      pair.command({ kind: "tick" }, 20, (reply, effects) => [
        reply,
        withDelivery(effects, consumers[0], 2, 1, 8),
      ]),
    "the prefetch limit is respected",
  );
});

Deno.test("ShardModel detects a delivery to a detached consumer", () => {
  const { pair, publisher, consumers } = setUp();
  pair.apply(pair.publish(publisher, 0, "a", "b"), 10);
  pair.apply(pair.publish(publisher, 2, "c"), 10);
  pair.command({ kind: "detachSession", sessionId: consumers[1], attachIndex: consumers[1] }, 20);
  pair.command(settle(consumers[1], 1, 1), 20);
  assertViolation(
    () =>
      pair.command({ kind: "tick" }, 20, (reply, effects) => [
        reply,
        withDelivery(effects, consumers[1], 2, 1, 8),
      ]),
    "only attached consumers are served",
  );
});

Deno.test("ShardModel detects an ack accepted from a consumer without a lease", () => {
  const { pair, publisher, consumers } = setUp();
  pair.apply(pair.publish(publisher, 0, "a"), 10);
  assertViolation(
    () =>
      pair.command(settle(consumers[1], 0, 1), 20, (_, effects) => [
        { kind: "settled", statuses: new Uint8Array(1) },
        effects,
      ]),
    "only the lease holder can settle",
  );
  assertViolation(
    () =>
      pair.command(settle(consumers[0], 0, 1), 20, (_, effects) => [
        { kind: "settled", statuses: new Uint8Array([1]) },
        effects,
      ]),
    "the lease holder can settle",
  );
});

Deno.test("ShardModel detects a session that ends before its timeout", () => {
  const { pair, consumers } = setUp();
  pair.command({ kind: "detachSession", sessionId: consumers[0], attachIndex: consumers[0] }, 100);
  assertViolation(
    () =>
      pair.command({ kind: "tick" }, 200, (reply, effects) => [reply, {
        ...effects,
        deliveries: effects.deliveries,
        drained: effects.drained,
        sessionsEnded: [{ sessionId: consumers[0] }],
      }]),
    "sessions do not expire early",
  );
});

/** A message's state and delivery count in the model. */
function stateOf({ model }: Pair, offset: number): string {
  const { state, deliveryCount } = model.partitions.get(partitionId)!.messages[offset]!;
  return `${state} ${deliveryCount}`;
}

Deno.test("ShardModel agrees with the machine on delayed, expired and dead-lettered messages", () => {
  const { pair, publisher, consumers } = setUp({ maxDeliveries: 2 });
  const [one, two] = consumers;
  pair.apply(pair.publishWith(publisher, 0, { delayMs: 500 }, "late"), 0);
  pair.apply(pair.publishWith(publisher, 1, { ttlMs: 300 }, "short"), 0);
  pair.apply(pair.publish(publisher, 2, "held"), 0);
  pair.apply(pair.publishWith(publisher, 3, { ttlMs: 300 }, "unseen"), 0);
  const states = () => [0, 1, 2, 3].map((offset) => stateOf(pair, offset));
  assertEquals(states(), ["delayed 0", "leased 1", "leased 1", "ready 0"]);
  pair.command({ kind: "tick" }, 300);
  assertEquals(states(), ["delayed 0", "leased 1", "leased 1", "expired 0"]);
  const nack = { ...settle(one, 1, 1), operation: 1 } as EncodableCommand;
  pair.command(nack, 400);
  pair.command({ kind: "tick" }, 500);
  assertEquals(states(), ["leased 1", "expired 1", "leased 1", "expired 0"]);
  pair.command(settle(one, 0, 1), 600);
  pair.command({ kind: "tick" }, leaseMs);
  pair.command({ kind: "tick" }, 2 * leaseMs);
  assertEquals(states(), ["acked 1", "expired 1", "dead 2", "expired 0"]);
  assertEquals(pair.model.outbox.size, 1);
  assertEquals(pair.model.waiting(), 1);
  assertEquals(pair.machine.partition(partitionId)!.stats().dead, 1);
  pair.command(settle(two, 2, 2), 2 * leaseMs);
});

Deno.test("ShardModel detects a delivery ahead of a higher-priority message", () => {
  const { pair, publisher, consumers } = setUp();
  pair.command({ kind: "detachSession", sessionId: consumers[1], attachIndex: consumers[1] }, 0);
  pair.apply(pair.publish(publisher, 0, "a", "b"), 10);
  pair.apply(pair.publishWith(publisher, 2, { priority: 5 }, "c"), 10);
  assertViolation(
    () =>
      pair.command(settle(consumers[0], 0, 1), 20, (reply, effects) => [
        reply,
        withDelivery(effects, consumers[0], 1, 1, 8),
      ]),
    "in order of priority, then first in, first out",
  );
});

Deno.test("ShardModel detects a delivery before the message is due", () => {
  const { pair, publisher, consumers } = setUp();
  pair.apply(pair.publishWith(publisher, 0, { delayMs: 500 }, "a"), 10);
  assertViolation(
    () =>
      pair.command({ kind: "tick" }, 509, (reply, effects) => [
        reply,
        withDelivery(effects, consumers[0], 0, 1, 7),
      ]),
    "no delivery before the delay ends",
  );
});

Deno.test("ShardModel detects a duplicate that is stored despite its deduplication key", () => {
  const { pair, publisher } = setUp();
  pair.apply(pair.publishWith(publisher, 0, { unique: "u" }, "a"), 10);
  assertViolation(
    () =>
      pair.apply(
        pair.publishWith(publisher, 1, { unique: "u" }, "b"),
        10,
        (reply, effects) => [{ ...reply, repeats: undefined } as unknown as Reply, effects],
      ),
    "a unique message is stored once",
  );
});

Deno.test("ShardModel follows a consumer that attaches again with another lease duration", () => {
  const { pair, publisher, consumers: [sessionId] } = setUp();
  const consumer = { sessionId, consumerId: 1, partitionId, prefetch: 1, drain: false };
  pair.command({ kind: "attachConsumer", ...consumer, leaseMs: 30 * leaseMs });
  pair.apply(pair.publish(publisher, 0, "a"), 0);
  const [message] = pair.model.partitions.get(partitionId)!.messages;
  assertEquals(message!.lease?.deadlineMs, 30 * leaseMs);
  pair.command({ kind: "attachConsumer", ...consumer, leaseMs: 0 }, 10);
  pair.command({ kind: "tick" }, 9 + leaseMs);
  assertEquals(message!.deliveryCount, 1);
  pair.command({ kind: "tick" }, 10 + leaseMs);
  assertEquals(message!.deliveryCount, 2);
});
