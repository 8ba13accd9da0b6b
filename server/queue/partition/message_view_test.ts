import { assertEquals } from "@std/assert";
import type { MessageDetails } from "../../../format/commands.ts";
import { Consumer } from "../messages/consumer.ts";
import { EffectBuffer } from "../messages/effects.ts";
import { ShardMachine } from "../machine/machine.ts";
import type { MessagePage, ScanOptions } from "../../../format/views/message_view.ts";
import { Partition } from "./partition.ts";
import { queueSettings } from "../../../format/settings.ts";
import { NO_SHARD, TestShard } from "../_model/test_shard.ts";

const LEASE_MS = 1_000;

/** A machine with a partition, a publisher's session (2) and a consumer's (3). */
function setUp() {
  let machine = new ShardMachine({ shard: 0 });
  let index = 0;
  let nowMs = 10_000;
  const apply = (command: Parameters<ShardMachine["apply"]>[1]) => {
    machine.apply({ index: ++index, term: 1, timestampMs: nowMs }, command);
    machine.checkInvariants();
    return index;
  };
  apply({
    kind: "createPartition",
    partitionId: 1,
    queueId: 1,
    queueName: "jobs",
    partitionNumber: 0,
    settings: queueSettings({ leaseMs: LEASE_MS, backoffFirstMs: 0 }),
  });
  const session = { kind: "openSession", timeoutMs: 60_000 } as const;
  apply({ ...session, clientName: "publisher" });
  apply({ ...session, clientName: "consumer" });
  const consumer = { sessionId: 3, consumerId: 7, partitionId: 1 };
  let sequence = 0;
  return {
    apply,
    pass: (ms: number) => nowMs += ms,
    publish(count: number): number {
      const baseSequence = sequence;
      sequence += count;
      const batch = { sessionId: 2, partitionId: 1, baseSequence, count, bytes: count };
      return apply({ kind: "publish", ...batch });
    },
    attach: (prefetch: number) =>
      apply({ kind: "attachConsumer", ...consumer, prefetch, drain: false }),
    settle: (operation: 0 | 1 | 2, offsets: number[], deliveryCount = 1) =>
      apply({
        kind: "settle",
        ...consumer,
        operation,
        offsets,
        deliveryCounts: offsets.map(() => deliveryCount),
      }),
    scan(options: Partial<ScanOptions> = {}) {
      return machine.partition(1)?.scan({
        fromOffset: 0,
        messagesMax: 100,
        offsetsMax: 100,
        ...options,
      })!;
    },
    restart() {
      machine = ShardMachine.restore({ shard: 0 }, structuredClone([...machine.capture().parts()]));
    },
    flow: () => machine.partition(1)?.flow(),
    consumers: () => machine.partition(1)!.consumers(),
    nowMs: () => nowMs,
  };
}

Deno.test("scan() shows the state of each message, and changes nothing", () => {
  const shard = setUp();
  const first = shard.publish(2);
  const second = shard.publish(2);
  shard.attach(2);
  shard.pass(100);
  shard.settle(1, [0]);
  const seen = shard.scan();
  const lease = { sessionId: 3, consumerId: 7 };
  const [now, before] = [shard.nowMs(), shard.nowMs() - 100];
  assertEquals(seen, {
    messages: [
      {
        offset: 0,
        state: "leased",
        deliveryCount: 2,
        entryIndex: first,
        position: 0,
        lease: { ...lease, sinceMs: now, endsAtMs: now + LEASE_MS },
      },
      {
        offset: 1,
        state: "leased",
        deliveryCount: 1,
        entryIndex: first,
        position: 1,
        lease: { ...lease, sinceMs: before, endsAtMs: before + LEASE_MS },
      },
      { offset: 2, state: "ready", deliveryCount: 0, entryIndex: second, position: 0 },
      { offset: 3, state: "ready", deliveryCount: 0, entryIndex: second, position: 1 },
    ],
    nextOffset: undefined,
  });
  shard.restart();
  assertEquals(shard.scan(), seen);
});

Deno.test("scan() skips ended messages, and returns the next offset", () => {
  const shard = setUp();
  shard.publish(10);
  shard.attach(8);
  shard.settle(0, [1, 2, 3, 4, 5, 6]);
  const offsets = (options: Partial<ScanOptions>) => {
    const { messages, nextOffset } = shard.scan(options);
    return [messages.map(({ offset }) => offset), nextOffset];
  };
  assertEquals(offsets({}), [[0, 7, 8, 9], undefined]);
  assertEquals(offsets({ messagesMax: 2 }), [[0, 7], 8]);
  assertEquals(offsets({ offsetsMax: 3 }), [[0], 3]);
  assertEquals(offsets({ fromOffset: 3, offsetsMax: 3 }), [[], 6]);
  assertEquals(offsets({ fromOffset: 8 }), [[8, 9], undefined]);
  assertEquals(offsets({ fromOffset: 99 }), [[], undefined]);
  shard.settle(0, [0]);
  assertEquals(offsets({ offsetsMax: 1 }), [[7], 8]);
});

Deno.test("scan() shows messages of one state only", () => {
  const shard = setUp();
  shard.publish(3);
  shard.attach(1);
  const offsets = (state: "ready" | "leased" | "delayed") =>
    shard.scan({ state }).messages.map(({ offset }) => offset);
  assertEquals([offsets("ready"), offsets("leased"), offsets("delayed")], [[1, 2], [0], []]);
});

Deno.test("scan() skips a billion ended messages in large steps", () => {
  const settings = queueSettings();
  const state = { settings, paused: false, revision: 0 };
  const partition = new Partition(
    { id: 1, queueId: 1, queueName: "jobs", number: 0, ...state },
    NO_SHARD,
  );
  const consumer = new Consumer(1, 1, 1, 1);
  consumer.receiving = true;
  partition.attach(consumer, 0);
  const publish = (count: number) =>
    partition.publish({ publisher: 0, count, bytes: 1, entryIndex: ++index, term: 1 }, 0);
  let index = 0;
  publish(1);
  partition.dispatcher.dispatch(0, new EffectBuffer());
  const count = 1_000_000_000;
  publish(count);
  partition.lifecycle.purge();
  publish(1);
  const found: number[] = [];
  let steps = 0;
  for (let next: number | undefined = 0; next !== undefined; steps++) {
    const page = { fromOffset: next, messagesMax: 10, offsetsMax: 1 << 20 };
    const seen: MessagePage = partition.view(0).scan(page);
    found.push(...seen.messages.map(({ offset }) => offset));
    next = seen.nextOffset;
  }
  assertEquals([found, steps], [[0, count + 1], Math.ceil(count / (1 << 20))]);
});

Deno.test("the cost of inspecting one message does not grow with the backlog", () => {
  const shard = new TestShard();
  const count = 30_000;
  const settings = queueSettings({ order: "key" });
  const identity = { queueId: 1, queueName: "jobs", partitionNumber: 0, settings };
  shard.apply({ kind: "createPartition", partitionId: 1, ...identity });
  const open = { kind: "openSession", timeoutMs: 60_000, clientName: "publisher" } as const;
  shard.apply(open);
  const at = (position: number): MessageDetails => {
    const number = (position * 7_919) % count;
    if (position % 3 === 0) return { delayMs: 1 + number };
    return position % 3 === 1 ? { priority: number % 10 } : { key: `key ${number}` };
  };
  const batch = { sessionId: 2, partitionId: 1, baseSequence: 0, count, bytes: count };
  const details = { hasOptions: true, at };
  shard.apply({ kind: "publish", ...batch, details });
  // After a restart, the delayed messages are no longer stored in offset order.
  shard.restart();
  for (let offset = 0; offset < count; offset++) {
    // Scanning all waiting messages for each one would take many minutes.
    const found = shard.machine.partition(1)?.find(offset)!;
    const dueAtMs = offset % 3 === 0 ? shard.nowMs + 1 + (offset * 7_919) % count : undefined;
    if (found.offset !== offset || found.dueAtMs !== dueAtMs) assertEquals(found, undefined);
  }
});

Deno.test("an extension resets a lease's start, and a consumer reports its oldest lease", () => {
  const shard = setUp();
  shard.attach(2);
  assertEquals(shard.consumers()[0]!.heldSinceMs, undefined);
  shard.publish(2);
  const before = shard.nowMs();
  assertEquals(shard.consumers()[0]!.heldSinceMs, before);
  shard.pass(400);
  shard.settle(2, [0]);
  assertEquals(shard.scan().messages.map(({ lease }) => lease?.sinceMs), [before + 400, before]);
  assertEquals(shard.consumers()[0]!.heldSinceMs, before + 400);
});

Deno.test("flow() counts every delivery, even after a restore from a snapshot", () => {
  const shard = setUp();
  shard.attach(2);
  shard.publish(3);
  shard.settle(1, [0]);
  shard.settle(0, [1]);
  shard.publish(5);
  shard.apply({ kind: "purgePartition", partitionId: 1 });
  const flow = {
    published: 8,
    delivered: 4,
    acked: 1,
    dead: 0,
    ready: 0,
    leased: 2,
    delayed: 0,
    consumers: 1,
    failedAttempts: 1,
  };
  assertEquals(shard.flow(), flow);
  shard.restart();
  // A snapshot does not have the failed attempts.
  assertEquals(shard.flow(), { ...flow, failedAttempts: 0 });
});
