import { assertEquals, assertThrows } from "@std/assert";
import { queueSettings, ShardMachine } from "../../queue/mod.ts";
import { ForeignStateError } from "../../../storage/mod.ts";
import { concatBytes } from "../../../lib/wire/mod.ts";
import {
  decodeMachine,
  encodeMachine,
  MachineDecoder,
  MalformedStateError,
  openMachine,
} from "./machine_codec.ts";
import { remedyFor } from "../replication/damage.ts";

/** A state machine with a sample of every kind of state. */
function busyMachine(): ShardMachine {
  const machine = new ShardMachine({ shard: 0 });
  let index = 0;
  const apply = (command: Parameters<ShardMachine["apply"]>[1]) =>
    machine.apply({ index: ++index, term: 2, timestampMs: 1_700_000_000_000 + index }, command);
  const settings = queueSettings({ partitions: 2, leaseMs: 5_000 });
  apply({ kind: "createQueue", name: "jobs é", settings, shardCount: 1, acceptExisting: false });
  for (const { partitionId, queueId, queueName, partitionNumber } of machine.catalog!.tasks()) {
    const names = { partitionId, queueId, queueName, partitionNumber, settings };
    apply({ kind: "createPartition", ...names });
    apply({ kind: "partitionDone", partitionId, action: "create" });
  }
  const sessionId = index + 1;
  apply({ kind: "openSession", timeoutMs: 10_000, clientName: "a client" });
  const consumer = { sessionId, consumerId: 7, partitionId: 1 };
  apply({ kind: "attachConsumer", ...consumer, prefetch: 5, drain: false });
  for (let i = 0; i < 20; i++) {
    apply({ kind: "publish", sessionId, partitionId: 1, baseSequence: 3 * i, count: 3, bytes: 99 });
  }
  apply({ kind: "publish", sessionId, partitionId: 2, baseSequence: 0, count: 1, bytes: 9 });
  apply({ kind: "settle", ...consumer, operation: 0, offsets: [0, 2], deliveryCounts: [1, 1] });
  apply({ kind: "settle", ...consumer, operation: 1, offsets: [3], deliveryCounts: [1] });
  apply({ kind: "openSession", timeoutMs: 10_000, clientName: "another" });
  apply({ kind: "detachSession", sessionId: index, attachIndex: index });
  const message = { key: "é", headers: { a: "b" }, body: new Uint8Array([1, 0, 255]) };
  const cron = { cron: "0 6 * * *", timeZone: "Europe/Berlin" };
  const schedule = { kind: "addSchedule", partitionId: 1, nextMs: 1_800_000_000_000 } as const;
  apply({ ...schedule, id: "daily", timing: cron, message });
  apply({
    ...schedule,
    id: "often",
    timing: { everyMs: 5_000 },
    message: { ...message, headers: {}, delayMs: 5, unique: "u", uniqueUntil: "delivery" },
  });
  apply({ kind: "pauseSchedule", partitionId: 1, id: "often" });
  return machine;
}

function encoded(machine: ShardMachine): Uint8Array {
  return concatBytes([...encodeMachine(machine.capture().parts())]);
}

/** Decodes bytes that come in pieces of a size. */
function decoded(shard: number, bytes: Uint8Array, pieceBytes = bytes.length): ShardMachine {
  const decoder = new MachineDecoder(shard);
  for (let at = 0; at < bytes.length; at += pieceBytes) {
    decoder.push(bytes.slice(at, at + pieceBytes));
    while (decoder.step());
  }
  return decoder.finish();
}

Deno.test("default settings are omitted above feature level 0", () => {
  const machine = new ShardMachine({ shard: 0 });
  const meta = (index: number) => ({ index, term: 1, timestampMs: index });
  const partition = { partitionId: 1, queueId: 1, queueName: "jobs", partitionNumber: 0 };
  machine.apply(meta(1), { kind: "createPartition", ...partition, settings: queueSettings() });
  const names = () => {
    const text = new TextDecoder().decode(encoded(machine));
    return ["leaseMs", "removeUnusedMs"].filter((name) => text.includes(name));
  };
  assertEquals(names(), ["leaseMs"], "and it does not know later ones");
  machine.apply(meta(2), { kind: "raiseLevel", level: 1 });
  assertEquals(names(), []);
  assertEquals(decoded(0, encoded(machine)).stateHash(), machine.stateHash());
});

Deno.test("MachineDecoder restores the state machine, however its bytes are chunked", () => {
  const machine = busyMachine();
  const bytes = encoded(machine);
  for (const pieceBytes of [1, 3, 100, bytes.length]) {
    const again = decoded(0, bytes, pieceBytes);
    assertEquals(again.stateHash(), machine.stateHash());
    assertEquals([...again.capture().parts()], [...machine.capture().parts()]);
    assertEquals(again.lowestLiveEntryIndex(), machine.lowestLiveEntryIndex());
  }
});

Deno.test("MachineDecoder throws on truncated, oversized or foreign bytes", () => {
  const bytes = encoded(busyMachine());
  for (let length = 0; length < bytes.length; length += 7) {
    assertThrows(() => decoded(0, bytes.slice(0, length), 1_000), MalformedStateError);
  }
  assertThrows(() => decoded(0, concatBytes([bytes, new Uint8Array(1)])), MalformedStateError);
  assertThrows(() => decoded(1, bytes), MalformedStateError, "shard 1");
  const newer = bytes.slice();
  newer[0] = 3;
  assertThrows(() => decoded(0, newer), MalformedStateError, "format");
  const huge = bytes.slice();
  huge.fill(0xff, 4, 8);
  assertThrows(() => decoded(0, huge), MalformedStateError, "of 4294967");
});

Deno.test("MachineDecoder accepts the largest possible schedules, sessions and histories", () => {
  const machine = new ShardMachine({ shard: 0 });
  let index = 0;
  const apply = (command: Parameters<ShardMachine["apply"]>[1]) =>
    machine.apply({ index: ++index, term: 1, timestampMs: 1_700_000_000_000 }, command);
  const partitionId = 1;
  const settings = queueSettings({ historyMs: 60_000 });
  const queue = { queueId: 1, queueName: "jobs", partitionNumber: 0, settings };
  apply({ kind: "createPartition", partitionId, ...queue });
  // Schedules store their messages in the state itself, not in the log.
  const message = { headers: { a: "x".repeat(65_534) }, body: new Uint8Array(0) };
  const schedule = { timing: { everyMs: 5_000 }, message, nextMs: 1_800_000_000_000 };
  for (let id = 0; id < 260; id++) {
    const { kind } = apply({ kind: "addSchedule", partitionId, id: `${id}`, ...schedule });
    assertEquals(kind, "schedule");
  }
  // Very many clients were active within the window.
  for (let client = 0; client < 25_000; client++) {
    const sessionId = index + 1;
    apply({ kind: "openSession", timeoutMs: 10_000, clientName: "€".repeat(255) });
    apply({ kind: "publish", sessionId, partitionId, baseSequence: 0, count: 1, bytes: 9 });
    if (client >= 40) apply({ kind: "closeSession", sessionId });
  }
  // Many `settleAndPublish` commands have completed after one that is still unanswered.
  const settles = { floor: 0, done: Float64Array.from({ length: 65_536 }, (_, at) => at) };
  const restorer = ShardMachine.restorer({ shard: 0 });
  for (const part of machine.capture().parts()) {
    const sessions = part.kind !== "sessions" ? [] : part.sessions;
    const busy = sessions.map((session) => ({ ...session, settles }));
    restorer.take(part.kind !== "sessions" ? part : { kind: "sessions", sessions: busy });
  }
  const busy = restorer.finish();
  const again = decoded(0, encoded(busy));
  assertEquals(again.schedules.list(partitionId).length, 260);
  assertEquals(again.sessions(), busy.sessions());
  assertEquals(again.partition(partitionId)?.history, busy.partition(partitionId)?.history);
});

Deno.test("openMachine() rejects the state of another version without treating it as corruption", () => {
  const state = encoded(busyMachine());
  state[0] = 3;
  const error = assertThrows(() => openMachine(0, [state]), ForeignStateError);
  // Otherwise every node that is downgraded would discard its replica.
  assertEquals(remedyFor(error), undefined);
});

Deno.test("a header named settings survives a snapshot", () => {
  const machine = new ShardMachine({ shard: 0 });
  const subscription = { topic: "t", target: "topic:t", headers: { settings: "on" } };
  const commands = [
    { kind: "raiseLevel", level: 3 },
    { kind: "createTopic", topic: "t", options: {}, ifExists: "reject" },
    { kind: "subscribe", subscription },
  ] as const;
  for (const [at, command] of commands.entries()) {
    machine.apply({ index: at + 1, term: 1, timestampMs: 1_000 }, command);
  }
  const { catalog } = decodeMachine(0, encodeMachine(machine.capture().parts()));
  assertEquals([...catalog!.topics.subscriptions.all.values()], [subscription]);
});
