import { assert, assertEquals, assertThrows } from "@std/assert";
import type { Command, MessageDetails } from "../../../format/commands.ts";
import { InvariantError } from "../structures/invariant.ts";
import { ShardMachine } from "./machine.ts";
import { taskCommand } from "../catalog/partition_task.ts";
import type { Reply } from "../../../format/replies.ts";
import { queueSettings } from "../../../format/settings.ts";
import { hashAll } from "./state_hash.ts";
import { JobsShard, LEASE_MS } from "../_model/jobs_shard.ts";
import { TestShard } from "../_model/test_shard.ts";

Deno.test("ShardMachine delivers round-robin across sessions, with each message's log location", () => {
  const shard = new JobsShard();
  shard.partition(1);
  const [one, two] = [shard.session(), shard.session()];
  shard.attach(one);
  shard.attach(two);
  shard.publish(one, 0, 2);
  const published = shard.index;
  assertEquals(shard.delivered(), `${one}:0 ${two}:1`);
  const { deliveries } = shard.machine.effects;
  assertEquals(deliveries.entryIndex.slice(0, 2), [published, published]);
  assertEquals(deliveries.position.slice(0, 2), [0, 1]);
  assertEquals(deliveries.consumerId.slice(0, 2), [1, 1]);
  assertEquals(deliveries.partitionId.slice(0, 2), [1, 1]);
});

Deno.test("ShardMachine.apply() returns the original receipt for a retried publish", () => {
  const shard = new JobsShard();
  shard.partition(1);
  const session = shard.session();
  const first = shard.publish(session, 0, 3);
  shard.publish(session, 3, 1);
  shard.nowMs += 500;
  assertEquals(shard.publish(session, 0, 3), { ...first, duplicate: true } as Reply);
  assertEquals(shard.machine.partition(1)?.stats().published, 4);
});

Deno.test("ShardMachine.apply() rejects a sequence gap, and a retry older than the window", () => {
  const shard = new JobsShard({ windowBatches: 2 });
  shard.partition(1);
  const session = shard.session();
  const reason = (base: number, count: number) => {
    const reply = shard.publish(session, base, count);
    return reply.kind === "refused" ? reply.reason : reply.kind;
  };
  assertEquals(reason(1, 1), "sequenceGap");
  for (let base = 0; base < 4; base++) assertEquals(reason(base, 1), "published");
  assertEquals(reason(1, 1), "sequenceTooOld");
  assertEquals(reason(2, 2), "invalidArgument");
  assertEquals(reason(5, 1), "sequenceGap");
  assertEquals(reason(4, 1), "published");
});

Deno.test("ShardMachine.apply() consumes the sequence numbers of a rejected batch", () => {
  const shard = new JobsShard();
  const session = shard.session();
  const publish = (base: number) => {
    const reply = shard.publish(session, base, 1);
    return reply.kind === "refused" ? reply.reason : reply.kind;
  };
  assertEquals(publish(0), "partitionNotFound");
  assertEquals(publish(1), "partitionNotFound");
  shard.partition(1);
  assertEquals(publish(1), "partitionNotFound", "the original response");
  assertEquals(publish(2), "published");
});

Deno.test("ShardMachine.apply() releases expired leases before it executes the command", () => {
  const shard = new JobsShard();
  shard.partition(1);
  const session = shard.session();
  shard.attach(session);
  shard.publish(session, 0, 1);
  assertEquals(shard.machine.nextDeadlineMs(), 10_000 + LEASE_MS);
  assertEquals(shard.machine.nextDeadlineMs(10_000 + LEASE_MS), 10_000 + LEASE_MS);
  assertEquals(shard.machine.nextDeadlineMs(9_999 + LEASE_MS), undefined);
  shard.nowMs += LEASE_MS;
  const late = shard.settle(session, [0]);
  assertEquals(late, { kind: "settled", statuses: new Uint8Array([1]) });
  assertEquals(shard.delivered(), `${session}:0x2`);
});

Deno.test("ShardMachine.apply() never lets time go backward", () => {
  const shard = new JobsShard();
  shard.partition(1);
  const session = shard.session();
  shard.attach(session);
  shard.publish(session, 0, 1);
  shard.nowMs -= 5_000;
  shard.publish(session, 1, 1);
  assertEquals(shard.machine.timestampMs, 10_000);
  assertEquals(shard.machine.nextDeadlineMs(), 10_000 + LEASE_MS);
});

Deno.test("ShardMachine keeps leases across a lost connection, and delivers nothing meanwhile", () => {
  const shard = new JobsShard();
  shard.partition(1);
  const session = shard.session();
  shard.attach(session, { prefetch: 2 });
  shard.publish(session, 0, 1);
  shard.apply({ kind: "detachSession", sessionId: session, attachIndex: session });
  shard.publish(session, 1, 1);
  assertEquals(shard.delivered(), "");
  shard.apply({ kind: "attachSession", sessionId: session });
  assertEquals(shard.delivered(), "", "not before the client has reported its leases");
  assertEquals(shard.attach(session, { prefetch: 2 }), "ok");
  assertEquals(shard.delivered(), `${session}:1`);
  assertEquals(shard.machine.partition(1)!.leases(session, 1).map(({ offset }) => offset), [0, 1]);
});

Deno.test("ShardMachine ends a session that times out, and retains its producer window", () => {
  const shard = new JobsShard({ producerRetentionMs: 20_000 });
  shard.partition(1, 60_000);
  const [gone, other] = [shard.session(1_000), shard.session()];
  shard.attach(gone);
  shard.publish(gone, 0, 1);
  shard.attach(other);
  shard.apply({ kind: "detachSession", sessionId: gone, attachIndex: gone });
  shard.pass(999);
  assertEquals(shard.delivered(), "");
  shard.pass(1);
  assertEquals(shard.machine.effects.sessionsEnded, [{ sessionId: gone }]);
  assertEquals(shard.delivered(), `${other}:0x2`);
  assertEquals(shard.machine.session(gone)?.state, "ended");
  const repeat = shard.publish(gone, 0, 1);
  assertEquals(repeat.kind === "published" && repeat.duplicate, true);
  shard.pass(10_000);
  assertEquals(shard.outcome({ kind: "attachSession", sessionId: gone }), "ok");
  shard.pass(100_000);
  assertEquals(shard.machine.session(gone)?.state, "attached");
});

Deno.test("ShardMachine deletes an ended session after its retention period", () => {
  const shard = new JobsShard({ producerRetentionMs: 20_000 });
  shard.partition(1);
  const session = shard.session(1_000);
  shard.publish(session, 0, 1);
  shard.apply({ kind: "detachSession", sessionId: session, attachIndex: session });
  shard.pass(1_000);
  shard.attach(session);
  assertEquals(shard.delivered(), "", "attached to a session that is not");
  shard.pass(19_999);
  assertEquals(shard.machine.sessions().length, 1);
  shard.pass(1);
  assertEquals(shard.machine.sessions(), []);
  assertEquals(shard.machine.partition(1)!.consumers(), []);
  assertEquals(shard.outcome({ kind: "attachSession", sessionId: session }), "sessionNotFound");
});

Deno.test("ShardMachine restarts session timeouts and leases under a new leader", () => {
  const shard = new JobsShard();
  shard.partition(1);
  const [away, present] = [shard.session(1_000), shard.session()];
  shard.attach(present);
  shard.publish(present, 0, 1);
  shard.apply({ kind: "detachSession", sessionId: away, attachIndex: away });
  shard.nowMs += 30_000;
  shard.apply({ kind: "beginTerm" });
  assertEquals(shard.machine.effects.sessionsEnded, []);
  assertEquals(shard.machine.session(away)?.deadlineMs, shard.nowMs + 1_000);
  assertEquals(shard.machine.session(present)?.state, "detached");
  assertEquals(shard.delivered(), "");
  shard.apply({ kind: "attachSession", sessionId: present });
  shard.attach(present);
  const ack = shard.settle(present, [0]);
  assertEquals(ack, { kind: "settled", statuses: new Uint8Array([0]) });
});

Deno.test("ShardMachine immediately releases the messages of a closed session or detached consumer", () => {
  const shard = new JobsShard();
  shard.partition(1);
  const [one, two] = [shard.session(), shard.session()];
  shard.attach(one, { prefetch: 1 });
  shard.publish(one, 0, 1);
  shard.attach(two, { prefetch: 1 });
  shard.apply({ kind: "closeSession", sessionId: one });
  assertEquals(shard.delivered(), `${two}:0x2`);
  assertEquals(shard.machine.session(one), undefined);
  assertEquals(shard.machine.effects.sessionsEnded, [], "its client needs no notice");
  const three = shard.session();
  shard.attach(three);
  shard.apply({ kind: "detachConsumer", sessionId: two, consumerId: 1, partitionId: 1 });
  assertEquals(shard.delivered(), `${three}:0x3`);
});

Deno.test("ShardMachine updates a consumer that is reattached", () => {
  const shard = new JobsShard();
  shard.partition(1);
  const session = shard.session();
  shard.attach(session, { prefetch: 1 });
  shard.publish(session, 0, 4);
  assertEquals(shard.delivered(), `${session}:0`);
  shard.attach(session, { prefetch: 3 });
  assertEquals(shard.delivered(), `${session}:1 ${session}:2`);
  shard.attach(session, { prefetch: 1 });
  shard.settle(session, [0, 1]);
  assertEquals(shard.delivered(), "");
  shard.settle(session, [2]);
  assertEquals(shard.delivered(), `${session}:3`);
  assertEquals(shard.machine.partition(1)!.consumers(), [{
    sessionId: session,
    clientName: "test",
    consumerId: 1,
    prefetch: 1,
    held: 1,
    heldSinceMs: shard.nowMs,
    receiving: true,
  }]);
});

Deno.test("ShardMachine serves a consumer of several partitions in each of them", () => {
  const shard = new JobsShard();
  shard.partition(1);
  shard.partition(2);
  const session = shard.session();
  shard.attach(session, { prefetch: 1 });
  shard.attach(session, { prefetch: 1, partitionId: 2 });
  shard.publish(session, 0, 2, 1);
  assertEquals(shard.delivered(), `${session}:0`);
  shard.publish(session, 0, 2, 2);
  assertEquals(shard.delivered(), `${session}:0`);
  assertEquals(shard.machine.session(session)?.consumers, 2);
  assertEquals(shard.machine.session(session)?.producers, 2);
});

Deno.test("ShardMachine reports drained immediately if empty, or after the last message", () => {
  const shard = new JobsShard();
  shard.partition(1);
  const session = shard.session();
  shard.attach(session, { drain: true });
  const drained = [{ sessionId: session, consumerId: 1, partitionId: 1 }];
  assertEquals(shard.machine.effects.drained, drained);
  shard.publish(session, 0, 1);
  assertEquals(shard.machine.effects.drained, [], "once");
  shard.attach(session, { drain: true, prefetch: 1 });
  assertEquals(shard.machine.effects.drained, drained);
  shard.publish(session, 1, 1);
  shard.attach(session, { drain: true, prefetch: 1 });
  assertEquals(shard.machine.effects.drained, []);
  shard.settle(session, [0]);
  assertEquals(shard.machine.effects.drained, drained);
});

Deno.test("ShardMachine deletes a partition that has leases, consumers and producer windows", () => {
  const shard = new JobsShard();
  shard.partition(1);
  const session = shard.session();
  shard.attach(session);
  shard.publish(session, 0, 3);
  assertEquals(shard.outcome({ kind: "deletePartition", partitionId: 1 }), "ok");
  assertEquals(shard.machine.effects.consumersEnded, [
    { sessionId: session, consumerId: 1, partitionId: 1 },
  ]);
  assertEquals(shard.machine.session(session)?.consumers, 0);
  assertEquals(shard.machine.nextDeadlineMs(), undefined);
  assertEquals(shard.machine.partition(1)?.stats(), undefined);
  assertEquals(shard.publish(session, 3, 1).kind, "refused");
  assertEquals(shard.settle(session, [0]).kind, "refused");
  assertEquals(shard.attach(session), "partitionNotFound");
  assertEquals(shard.outcome({ kind: "deletePartition", partitionId: 1 }), "ok");
});

Deno.test("ShardMachine does not let a late createPartition revive a deleted partition", () => {
  const shard = new JobsShard();
  shard.partition(1);
  shard.apply({ kind: "deletePartition", partitionId: 1 });
  shard.apply({ kind: "deletePartition", partitionId: 2 });
  shard.partition(1);
  shard.partition(2);
  assertEquals(shard.partitionIds, []);
  shard.restart();
  shard.partition(1);
  assertEquals(shard.partitionIds, []);
});

Deno.test("ShardMachine deletes a partition that just became due", () => {
  const shard = new JobsShard();
  shard.partition(1);
  const session = shard.session();
  shard.attach(session);
  shard.publish(session, 0, 1);
  shard.nowMs += LEASE_MS;
  shard.apply({ kind: "deletePartition", partitionId: 1 });
  assertEquals(shard.delivered(), "");
});

Deno.test("ShardMachine.apply() responds to every command about a missing object", () => {
  const shard = new JobsShard();
  shard.partition(1);
  const session = shard.session();
  const sessionId = 999;
  assertEquals(shard.outcome({ kind: "attachSession", sessionId }), "sessionNotFound");
  assertEquals(shard.outcome({ kind: "detachSession", sessionId, attachIndex: 1 }), "ok");
  assertEquals(shard.outcome({ kind: "closeSession", sessionId }), "ok");
  assertEquals(shard.attach(sessionId), "sessionNotFound");
  assertEquals(shard.attach(session, { partitionId: 9 }), "partitionNotFound");
  const detach = { kind: "detachConsumer", consumerId: 1, partitionId: 1 } as const;
  assertEquals(shard.outcome({ ...detach, sessionId }), "ok");
  assertEquals(shard.outcome({ ...detach, sessionId: session }), "ok");
  assertEquals(shard.publish(sessionId, 0, 1), {
    kind: "refused",
    reason: "sessionNotFound",
    message: "Session 999 not found",
  });
  assertEquals(shard.settle(sessionId, [0]).kind, "refused");
  assertEquals(shard.settle(session, [0]), { kind: "settled", statuses: new Uint8Array([1]) });
  assertEquals(shard.machine.partition(1)!.leases(session, 1), []);
  assertEquals(shard.machine.partition(1)!.leases(sessionId, 1), []);
  assertEquals(shard.machine.partition(9), undefined);
});

Deno.test("ShardMachine.apply() rejects numbers out of range", () => {
  const shard = new JobsShard();
  shard.partition(1);
  const session = shard.session();
  const refused = (reply: Reply) => reply.kind === "refused" && reply.reason;
  for (const [base, count] of [[-1, 1], [0, 0], [0, 65_537], [0, 1.5], [2 ** 53 - 1, 1]] as const) {
    assertEquals(refused(shard.publish(session, base, count)), "invalidArgument");
  }
  assertEquals(shard.publish(session, 0, 65_536).kind, "published");
  for (const prefetch of [0, -1, 65_537, 0.5, NaN]) {
    assertEquals(shard.attach(session, { prefetch }), "invalidArgument");
  }
  assertEquals(shard.attach(session, { consumerId: 2 ** 32 }), "invalidArgument");
  assertEquals(
    refused(shard.settle(session, [0, 1], { deliveryCounts: [1] })),
    "invalidArgument",
  );
  assertEquals(refused(shard.settle(session, [], { operation: 4 as 0 })), "invalidArgument");
  assertEquals(refused(shard.settle(session, [], { delayMs: -1 })), "invalidArgument");
  assertEquals(shard.attach(session, { consumerId: 3, leaseMs: 99 }), "invalidArgument");
  for (const timeoutMs of [99, 24 * 60 * 60 * 1_000 + 1, NaN]) {
    const open: Command = { kind: "openSession", timeoutMs, clientName: "" };
    assertEquals(shard.outcome(open), "invalidArgument");
  }
  const clientName = "x".repeat(256);
  assertEquals(
    shard.outcome({ kind: "openSession", timeoutMs: 100, clientName }),
    "invalidArgument",
  );
  for (const partitionId of [0, 2 ** 32, 1.5]) {
    assertEquals(shard.outcome({ kind: "deletePartition", partitionId }), "invalidArgument");
  }
  assertEquals(shard.machine.partition(1)!.consumers(), []);
});

Deno.test("ShardMachine.apply() rejects commands at a limit, and accepts them once capacity is freed", () => {
  const shard = new JobsShard({
    sessions: 2,
    consumersPerPartition: 1,
    partitionsPerShard: 2,
    producersPerSession: 2,
  });
  shard.partition(1);
  shard.partition(2);
  shard.partition(3);
  assertEquals(shard.partitionIds, [1, 2]);
  const [one, two] = [shard.session(), shard.session()];
  const open: Command = { kind: "openSession", timeoutMs: 100, clientName: "" };
  assertEquals(shard.outcome(open), "limitReached");
  assertEquals(shard.attach(one), "ok");
  assertEquals(shard.attach(two), "limitReached");
  assertEquals(shard.attach(one, { prefetch: 3 }), "ok", "it is attached already");
  for (const partitionId of [1, 2]) shard.publish(one, 0, 1, partitionId);
  assertEquals(shard.publish(one, 0, 1, 7), {
    kind: "refused",
    reason: "limitReached",
    message: "The number of partitions a session publishes to has reached its limit of 2",
  });
  shard.apply({ kind: "closeSession", sessionId: one });
  assertEquals(shard.attach(two), "ok");
  assertEquals(shard.outcome(open), "sessionOpened");
});

Deno.test("ShardMachine takes a queue through its lifecycle with a reconciler", () => {
  const shard = new JobsShard();
  const create = (acceptExisting: boolean): Command => ({
    kind: "createQueue",
    name: "jobs",
    settings: queueSettings({ partitions: 2, leaseMs: LEASE_MS }),
    shardCount: 1,
    acceptExisting,
  });
  const keep = () => {
    for (const item of shard.machine.catalog!.tasks()) {
      const { action, partitionId, revision } = item;
      shard.apply(taskCommand(item));
      shard.apply({ kind: "partitionDone", partitionId, action, revision });
    }
  };
  const created = shard.apply(create(false));
  assertEquals(created.kind === "queue" && created.created, true);
  assertEquals(shard.machine.catalog!.find("jobs")?.state, "creating");
  keep();
  assertEquals(shard.machine.catalog!.find("jobs")?.state, "ready");
  assertEquals(shard.machine.partition(2)?.identity, {
    id: 2,
    queueId: 1,
    queueName: "jobs",
    number: 1,
    settings: queueSettings({ partitions: 2, leaseMs: LEASE_MS }),
    paused: false,
    revision: 0,
  });
  const edit = {
    kind: "editQueue",
    name: "jobs",
    settings: { leaseMs: 700 },
    paused: true,
  } as const;
  shard.apply(edit);
  assertEquals(shard.machine.catalog!.isUpToDate("jobs"), false);
  shard.restart();
  keep();
  assertEquals(shard.machine.catalog!.isUpToDate("jobs"), true);
  shard.restart();
  const { settings, paused } = shard.machine.partition(2)!.identity;
  assertEquals([settings.leaseMs, paused], [700, true]);
  const late = { kind: "updatePartition", partitionId: 2, revision: 0, settings, paused: false };
  shard.apply(late as Command);
  assertEquals(shard.machine.partition(2)!.identity.paused, true, "a late command changes nothing");
  shard.apply({ ...edit, settings: { leaseMs: LEASE_MS }, paused: false });
  keep();
  shard.restart();
  assertEquals(shard.outcome(create(true)), "queue");
  assertEquals(shard.outcome({ kind: "deleteQueue", name: "jobs" }), "ok");
  assertEquals(shard.outcome(create(true)), "queueDeleting");
  keep();
  assertEquals(shard.machine.catalog!.list(), []);
  assertEquals(shard.partitionIds, []);
  assertEquals(shard.outcome(create(false)), "queue");
  assertEquals(shard.machine.catalog!.tasks().map(({ partitionId }) => partitionId), [3, 4]);
});

Deno.test("ShardMachine keeps a catalog in shard 0 only", () => {
  const shard = new JobsShard({}, 1);
  const settings = queueSettings({ leaseMs: LEASE_MS });
  for (
    const command of [
      { kind: "createQueue", name: "a", settings, shardCount: 2, acceptExisting: true },
      { kind: "deleteQueue", name: "a" },
      { kind: "partitionDone", partitionId: 1, action: "create" },
    ] as Command[]
  ) assertEquals(shard.outcome(command), "invalidArgument");
  assertEquals(shard.machine.catalog, undefined);
  assertEquals("catalog" in shard.machine.capture().parts().next().value!, false);
});

Deno.test("ShardMachine.nextDeadlineMs() returns the earliest lease or session deadline", () => {
  const shard = new JobsShard();
  assertEquals(shard.machine.nextDeadlineMs(), undefined);
  shard.partition(1, 1_000);
  shard.partition(2, 300);
  const session = shard.session(500);
  shard.attach(session);
  shard.attach(session, { partitionId: 2 });
  shard.publish(session, 0, 1);
  assertEquals(shard.machine.nextDeadlineMs(), 11_000);
  shard.publish(session, 0, 1, 2);
  assertEquals(shard.machine.nextDeadlineMs(), 10_300);
  shard.settle(session, [0], { partitionId: 2 });
  assertEquals(shard.machine.nextDeadlineMs(), 11_000);
  shard.apply({ kind: "detachSession", sessionId: session, attachIndex: session });
  assertEquals(shard.machine.nextDeadlineMs(), 10_500);
  shard.pass(500);
  assertEquals(shard.machine.nextDeadlineMs(), 610_500);
});

Deno.test("ShardMachine.effects is reset by every command, even after very many deliveries", () => {
  const shard = new JobsShard();
  shard.partition(1);
  const session = shard.session();
  shard.publish(session, 0, 65_536);
  shard.publish(session, 65_536, 65_536);
  for (const consumerId of [1, 2]) shard.attach(session, { consumerId, prefetch: 65_536 });
  shard.pass(LEASE_MS);
  assertEquals(shard.machine.effects.deliveries.count, 131_072);
  shard.pass(1);
  assertEquals(shard.machine.effects.deliveries.count, 0);
  shard.settle(session, [0], { operation: 1, deliveryCounts: [2] });
  assertEquals(shard.delivered(), `${session}:0x3`);
});

Deno.test("ShardMachine.apply() fails an invariant when the log goes backward", () => {
  const shard = new JobsShard();
  shard.partition(1);
  shard.index--;
  assertThrows(() => shard.apply({ kind: "tick" }), InvariantError);
});

Deno.test("ShardMachine throws on an invalid shard number", () => {
  for (const shard of [-1, 0.5, 65_536]) {
    assertThrows(() => new ShardMachine({ shard }), RangeError, `current value is ${shard}`);
  }
});

Deno.test("ShardMachine ignores the loss of a connection that the session has replaced", () => {
  const shard = new JobsShard();
  shard.partition(1);
  const session = shard.session();
  shard.attach(session);
  shard.outcome({ kind: "attachSession", sessionId: session });
  shard.apply({ kind: "detachSession", sessionId: session, attachIndex: session });
  assertEquals(shard.machine.session(session)?.state, "attached");
  shard.publish(session, 0, 1);
  assertEquals(shard.delivered(), "", "not before the client has reported its leases");
  shard.attach(session);
  assertEquals(shard.delivered(), `${session}:0`);
  shard.apply({ kind: "detachSession", sessionId: session, attachIndex: shard.index - 3 });
  assertEquals(shard.machine.session(session)?.state, "detached");
});

Deno.test("a full queue rejects a publish without consuming sequence numbers, and still recognizes retries", () => {
  const shard = new JobsShard();
  shard.apply({
    kind: "createPartition",
    partitionId: 1,
    queueId: 1,
    queueName: "jobs",
    partitionNumber: 0,
    settings: queueSettings({ maxMessages: 3 }),
  });
  const sessionId = shard.session();
  const batch = (baseSequence: number, count: number) =>
    ({ kind: "publish", sessionId, partitionId: 1, baseSequence, count, bytes: 9 }) as const;
  const first = shard.apply(batch(0, 2));
  assertEquals(shard.machine.earlyRejection(batch(2, 4)), undefined, "there is capacity for one");
  assertEquals(shard.outcome(batch(2, 4)), "published");
  const rejection = shard.apply(batch(6, 1));
  assertEquals(rejection, {
    kind: "refused",
    reason: "queueFull",
    message: 'Queue "jobs" is full: its limit is 3 messages',
  });
  assertEquals(shard.machine.earlyRejection(batch(6, 1)), rejection);
  assertEquals(shard.outcome(batch(7, 1)), "sequenceGap", "later batches wait for it");
  assertEquals(shard.machine.earlyRejection(batch(0, 2)), undefined);
  assertEquals(shard.apply(batch(0, 2)), { ...first, duplicate: true } as Reply);
  shard.restart();
  shard.apply({ kind: "purgePartition", partitionId: 1 });
  assertEquals(shard.machine.earlyRejection(batch(6, 1)), undefined);
  assertEquals(shard.outcome(batch(6, 1)), "published");
});

Deno.test("ShardMachine compacts gaps at the same entry after any restore, without affecting a capture", () => {
  const settings = queueSettings({ maxBytes: 1_000_000, historyMs: 5_000 });
  const run = (restartEvery: number) => {
    const shard = new JobsShard();
    const partition = { partitionId: 1, queueId: 1, queueName: "jobs", partitionNumber: 0 };
    shard.apply({ kind: "createPartition", ...partition, settings });
    const session = shard.session(60_000);
    shard.attach(session, { prefetch: 100 });
    const hashes: string[] = [];
    for (let round = 0; round < 60; round++) {
      // One message of each batch has a long delay.
      const at = (position: number): MessageDetails =>
        position === 0 ? { delayMs: 1_000_000 } : { ttlMs: 5_000 + position };
      const baseSequence = round * 50;
      const publish = {
        kind: "publish",
        sessionId: session,
        partitionId: 1,
        baseSequence,
      } as const;
      shard.apply({ ...publish, count: 50, bytes: 500 + round, details: { hasOptions: true, at } });
      const capture = shard.machine.capture();
      const before = shard.machine.stateHash();
      shard.settle(session, Array.from({ length: 49 }, (_, at) => baseSequence + 1 + at));
      assertEquals(hashAll(capture.parts()), before);
      if (round % restartEvery === 0) shard.restart();
      shard.pass(1_000);
      hashes.push(shard.machine.stateHash());
    }
    let expiries = 0;
    for (const part of shard.machine.capture().parts()) {
      if (part.kind === "expiries") expiries += part.firstOffset.length;
    }
    return { hashes, expiries };
  };
  const { hashes, expiries } = run(Infinity);
  assertEquals(run(7).hashes, hashes);
  assert(expiries < 2_000, `${expiries} records for 60 messages`);
});

Deno.test("a named producer can return even at the session limit", () => {
  const shard = new TestShard({ sessions: 2 });
  const open = (producer: string) =>
    shard.apply({ kind: "openSession", timeoutMs: 1_000, clientName: "", producer });
  open("a");
  open("b");
  assertEquals(open("c").kind, "refused");
  assertEquals(open("a"), { kind: "sessionOpened", sessionId: 4, producers: [] });
  assertEquals(open("c").kind, "refused");
  assertEquals(shard.machine.sessions().map(({ sessionId }) => sessionId), [2, 4]);
});
