/**
 * A partition that moves between shards takes all its state along. `model_test.ts` checks against
 * the reference model that it is identical afterward.
 */

import { assertEquals } from "@std/assert";
import type { Command, MessageDetails } from "../../../format/commands.ts";
import { copyMessages, movePartition } from "../_model/partition_mover.ts";
import { translateId } from "../../../format/rules/foreign_ids.ts";
import { FEATURE_LEVEL } from "../../../format/feature_level.ts";
import { type QueueSettings, queueSettings } from "../../../format/settings.ts";
import { TestShard } from "../_model/test_shard.ts";

const P = 7;
const [OLD, NEW] = [1, 2];

/** A shard with a client. */
class Shard extends TestShard {
  constructor(shard: number) {
    super({}, shard);
    // The shards have unrelated logs and times.
    this.nowMs = 10_000 + 5_000 * shard;
    for (let i = 0; i < 5 * shard; i++) this.apply({ kind: "tick" });
    this.apply({ kind: "raiseLevel", level: FEATURE_LEVEL });
  }

  create(settings: Partial<QueueSettings> = {}): void {
    this.apply({
      kind: "createPartition",
      partitionId: P,
      queueId: 1,
      queueName: "jobs",
      partitionNumber: 0,
      settings: queueSettings(settings),
    });
  }

  /** Marks the partition as moving. */
  send(shard: number): void {
    this.tell({ movingTo: shard });
  }

  /** Updates the partition. */
  tell(change: { settings?: QueueSettings; movingTo?: number }): void {
    const { settings, paused, revision } = this.machine.identity(P)!;
    const told = { settings, paused, revision: revision + 1, ...change };
    this.apply({ kind: "updatePartition", partitionId: P, ...told });
  }

  open(producer?: string): number {
    const named = producer === undefined ? {} : { producer };
    this.apply({ kind: "openSession", timeoutMs: 1_000, clientName: "ann", ...named });
    return this.index;
  }

  publish(sessionId: number, baseSequence: number, asked: MessageDetails = {}): string {
    return this.outcome(publishing(sessionId, baseSequence, asked));
  }

  attach(sessionId: number, prefetch = 10): void {
    const consumer = { sessionId, consumerId: 1, partitionId: P, prefetch, drain: false };
    this.apply({ kind: "attachConsumer", ...consumer });
  }

  held(sessionId: number): number[] {
    return this.machine.partition(P)!.leases(sessionId, 1).map(({ offset }) => offset);
  }

  settle(sessionId: number, operation: 0 | 1, offset: number, deliveryCount = 1): number[] {
    const which = { offsets: [offset], deliveryCounts: [deliveryCount] };
    const names = { sessionId, consumerId: 1, partitionId: P };
    const reply = this.apply({ kind: "settle", ...names, operation, ...which });
    return reply.kind === "settled" ? [...reply.statuses] : [];
  }
}

function publishing(sessionId: number, baseSequence: number, asked: MessageDetails = {}): Command {
  const details = { hasOptions: Object.keys(asked).length > 0, at: () => asked };
  return {
    kind: "publish",
    sessionId,
    partitionId: P,
    baseSequence,
    count: 1,
    bytes: 10,
    details,
  };
}

function twoShards(settings?: Partial<QueueSettings>): [Shard, Shard] {
  const shards: [Shard, Shard] = [new Shard(OLD), new Shard(NEW)];
  shards[0].create(settings);
  return shards;
}

Deno.test("a moved partition keeps its messages and leases", () => {
  const [old, other] = twoShards();
  const session = old.open();
  for (let i = 0; i < 5; i++) old.publish(session, i);
  old.attach(session, 3);
  old.settle(session, 0, 1);
  const before = old.machine.stats(P);
  old.send(NEW);
  movePartition(old, other, P);
  assertEquals(old.machine.partition(P), undefined);
  assertEquals(old.machine.locationOf(P), NEW);
  assertEquals(other.machine.stats(P), before);
  // The session has another id in the new shard, because both shards assign the same ids.
  const there = translateId(NEW, session, OLD);
  assertEquals(other.held(there), [0, 2, 3]);
  other.restart();
  // The client attaches in the new shard.
  assertEquals(other.outcome({ kind: "attachSession", sessionId: there }), "ok");
  assertEquals(other.settle(there, 0, 2), [0]);
  other.attach(there, 3);
  assertEquals(other.held(there), [0, 3, 4]);
});

Deno.test("a moving partition drops nothing, even above its size limit", () => {
  const from = new Shard(OLD);
  from.create();
  const ann = from.open();
  from.attach(ann, 4);
  for (let i = 0; i < 4; i++) from.publish(ann, i);
  // The partition stays above the new limit while its messages are leased. Detaching the consumer
  // then makes them ready.
  from.tell({ settings: queueSettings({ maxMessages: 2, overflow: "dropOldest" }) });
  from.apply({ kind: "detachConsumer", sessionId: ann, consumerId: 1, partitionId: P });
  const ready = () => from.machine.partition(P)!.stats().ready;
  assertEquals(ready(), 4);
  from.send(NEW);
  assertEquals(ready(), 4);
  from.publish(ann, 4);
  assertEquals(ready(), 2);
});

Deno.test("a publish retried after a move gets the original response", () => {
  const [old, other] = twoShards();
  const session = old.open();
  const first = old.apply(publishing(session, 0));
  old.send(NEW);
  movePartition(old, other, P);
  const there = translateId(NEW, session, OLD);
  const again = other.apply(publishing(there, 0));
  const later = other.nowMs - old.nowMs;
  const { publishedAtMs } = first as { publishedAtMs: number };
  assertEquals(again, { ...first, duplicate: true, publishedAtMs: publishedAtMs + later } as never);
  assertEquals(other.publish(there, 1), "published");
});

Deno.test("a named producer continues its sequence in the new shard", () => {
  const [old, other] = twoShards();
  const session = old.open("importer");
  for (let i = 0; i < 3; i++) old.publish(session, i);
  old.send(NEW);
  movePartition(old, other, P);
  const reply = other.apply({
    kind: "openSession",
    timeoutMs: 1_000,
    clientName: "bob",
    producer: "importer",
  });
  const producers = [{ partitionId: P, nextSequence: 3 }];
  assertEquals(reply, { kind: "sessionOpened", sessionId: other.index, producers });
});

Deno.test("a foreign session takes a producer name only if the name is free or the session is new", () => {
  const shard = new Shard(NEW);
  const owner = shard.open("importer");
  const [late, fresh] = [5, 6].map((id) => translateId(NEW, id, OLD)) as [number, number];
  const opening = { kind: "openSession", timeoutMs: 1_000, clientName: "ann" } as const;
  const open = (sessionId: number, isNew: boolean) =>
    shard.outcome({ ...opening, producer: "importer", sessionId, isNew });
  open(late, false);
  assertEquals([owner, late].map((id) => shard.machine.session(id)?.state), [
    "attached",
    undefined,
  ]);
  open(fresh, true);
  assertEquals([owner, fresh].map((id) => shard.machine.session(id)?.state), [
    undefined,
    "detached",
  ]);
  // A repeated open succeeds, because the session now exists in this shard.
  assertEquals(open(fresh, false), "sessionOpened");
});

Deno.test("a closed partition accepts no commands, and its deadlines do not fire", () => {
  const [old, other] = twoShards();
  const session = old.open();
  old.publish(session, 0, { delayMs: 100 });
  old.publish(session, 1);
  old.attach(session, 1);
  old.send(NEW);
  assertEquals(old.publish(session, 2), "published");
  old.apply({ kind: "closePartition", partitionId: P });
  assertEquals(old.publish(session, 3), "overloaded");
  assertEquals(old.settle(session, 0, 1), []);
  assertEquals(old.machine.stats(P), undefined);
  const closed = () => old.machine.departure(P)!.partition.stats();
  const state = closed();
  old.pass(3_600_000);
  old.restart();
  assertEquals(closed(), state);
  movePartition(old, other, P);
  assertEquals(other.machine.stats(P), state);
  other.pass(99);
  assertEquals(other.machine.stats(P)?.delayed, 1);
  other.pass(1);
  assertEquals(other.machine.stats(P)?.delayed, 0);
});

Deno.test("messages with a delivery date follow the wall clock of the new shard", () => {
  const [old, other] = twoShards();
  old.apply({ kind: "setCalendar", aheadMs: 50_000 });
  other.apply({ kind: "setCalendar", aheadMs: 50_000 + old.nowMs - other.nowMs });
  const session = old.open();
  old.publish(session, 0, { atMs: old.nowMs + 50_000 + 700 });
  old.send(NEW);
  old.pass(300);
  movePartition(old, other, P);
  // The new shard was idle, so its log time has not advanced.
  other.pass(699);
  assertEquals(other.machine.stats(P)?.delayed, 1);
  other.pass(1);
  assertEquals(other.machine.stats(P)?.delayed, 0);
});

Deno.test("duplicated and late commands have no effect", () => {
  const [old, other] = twoShards();
  const session = old.open();
  for (let i = 0; i < 9; i++) old.publish(session, i);
  old.send(NEW);
  const commands: Command[] = [];
  const recorder = {
    get machine() {
      return other.machine;
    },
    apply(command: Command) {
      commands.push(command);
      const reply = other.apply(command);
      // A deposed leader repeats all commands.
      for (const one of commands) other.apply(one);
      return reply;
    },
  };
  copyMessages(old, recorder, P, 2);
  other.restart();
  movePartition(old, recorder, P);
  assertEquals(other.machine.stats(P)?.ready, 9);
  // Move the partition back to the old shard, and then to the new one again.
  other.send(OLD);
  movePartition(other, old, P);
  for (const command of commands) other.apply(command);
  assertEquals([other.machine.partition(P), other.machine.locationOf(P)], [undefined, OLD]);
  old.send(NEW);
  movePartition(old, recorder, P);
  assertEquals(other.machine.stats(P)?.ready, 9);
});

Deno.test("a canceled move leaves the partition in place, and the target discards what arrived", () => {
  const [old, other] = twoShards();
  const session = old.open();
  for (let i = 0; i < 5; i++) old.publish(session, i);
  old.attach(session, 3);
  const before = old.machine.stats(P);
  old.send(NEW);
  const late: Command[] = [];
  const recorder = {
    machine: other.machine,
    apply(command: Command) {
      late.push(command);
      return other.apply(command);
    },
  };
  copyMessages(old, recorder, P, 2);
  assertEquals(other.machine.lowestLiveEntryIndex() !== undefined, true);
  old.tell({});
  assertEquals(old.outcome({ kind: "closePartition", partitionId: P }), "invalidArgument");
  const { revision } = old.machine.identity(P)!;
  const stays: Command = { kind: "leavePartition", partitionId: P, revision, shard: OLD };
  other.apply(stays);
  for (const command of late) other.apply(command);
  assertEquals(other.machine.lowestLiveEntryIndex(), undefined);
  assertEquals([old.machine.stats(P), old.held(session)], [before, [0, 1, 2]]);
  // The next move is independent of late commands from the first.
  old.send(NEW);
  copyMessages(old, other, P);
  for (const command of [stays, ...late]) other.apply(command);
  other.restart();
  movePartition(old, other, P);
  other.apply(stays);
  assertEquals([other.machine.stats(P), other.machine.locationOf(P)], [before, undefined]);
});

Deno.test("a partition returns to a shard that has not yet recorded its departure", () => {
  const [old, other] = twoShards();
  const session = old.open();
  for (let i = 0; i < 3; i++) old.publish(session, i);
  old.send(NEW);
  // The old shard has no leader when the partition arrives.
  const late: Command[] = [];
  const leaderless = {
    get machine() {
      return old.machine;
    },
    apply: (command: Command) => {
      if (command.kind !== "leavePartition") return old.apply(command);
      late.push(command);
      return { kind: "ok" } as const;
    },
  };
  movePartition(leaderless, other, P);
  assertEquals(other.publish(translateId(NEW, session, OLD), 3), "published");
  other.send(OLD);
  movePartition(other, old, P);
  for (const command of late) old.apply(command);
  old.restart();
  assertEquals([old.machine.stats(P)?.ready, other.machine.locationOf(P)], [4, OLD]);
  assertEquals(old.publish(session, 4), "published");
});

Deno.test("a partition deleted during its move is removed from both shards", () => {
  const [old, other] = twoShards();
  const session = old.open();
  old.publish(session, 0);
  old.attach(session);
  old.send(NEW);
  copyMessages(old, other, P);
  old.apply({ kind: "closePartition", partitionId: P });
  old.apply({ kind: "deletePartition", partitionId: P });
  assertEquals(old.machine.effects.consumersEnded.length, 1);
  assertEquals(old.publish(session, 1), "partitionNotFound");
  other.apply({ kind: "deletePartition", partitionId: P });
  const late = { partitionId: P, revision: 9, after: 0, firstOffset: 0, count: 1 };
  assertEquals(other.outcome({ kind: "arriveMessages", ...late }), "partitionNotFound");
  assertEquals(
    [old.machine.lowestLiveEntryIndex(), other.machine.lowestLiveEntryIndex()],
    [undefined, undefined],
  );
});

Deno.test("a partition that arrives without its header part is rejected", () => {
  const shard = new Shard(NEW);
  const times = { closedMs: 0, calendarAheadMs: 0 };
  const command = {
    kind: "arriveState",
    partitionId: P,
    revision: 1,
    from: OLD,
    ...times,
  } as const;
  assertEquals(
    shard.outcome({ ...command, after: 0, parts: [], isLast: true }),
    "invalidArgument",
  );
});
