import { assertEquals, assertThrows } from "@std/assert";
import { array, assert, nat, property, tuple, uint8Array } from "fast-check";
import { COMMANDS } from "../../../format/command_table.ts";
import { type Command, type PublishCommand, SettleOperation } from "../../../format/commands.ts";
import { queueSettings } from "../../../format/settings.ts";
import { MalformedFrameError } from "../format/errors.ts";
import { encodeArriveMessages, encodeArriveResults, encodeArriveState } from "./arrival_codec.ts";
import { decodeCommand, type EncodableCommand, encodeCommand } from "./command_codec.ts";
import { commandPartitionId, commandTimestampMs, stampCommand } from "./command_header.ts";
import { encodePart } from "./part_codec.ts";
import { PublishArena, PublishBatch } from "./publish_batch.ts";
import { encodePublishCommand } from "./_publish_command.ts";
import { encodeFireSchedule } from "./schedule_codec.ts";
import { encodeSettleGroup } from "./settle_codec.ts";
import { encodeSettleAndPublish, encodeTransfer } from "./transfer_codec.ts";
import { encodeCreateBatch } from "./job_batch_codec.ts";

const big = Number.MAX_SAFE_INTEGER;
const token = { hash: "ab".repeat(32), label: "laptop", createdAtMs: 5, endsAtMs: 9 };

const commands: EncodableCommand[] = [
  {
    kind: "settle",
    sessionId: big,
    consumerId: 0xffff_ffff,
    partitionId: 0xffff_fffe,
    operation: SettleOperation.extend,
    offsets: [0, 5, big],
    deliveryCounts: [1, 2, 0xffff_ffff],
  },
  {
    kind: "settle",
    sessionId: 1,
    consumerId: 2,
    partitionId: 3,
    operation: SettleOperation.nack,
    offsets: [7, 8],
    deliveryCounts: [1, 2],
    delayMs: 0,
    reason: "später",
  },
  {
    kind: "settle",
    sessionId: 1,
    consumerId: 2,
    partitionId: 3,
    operation: SettleOperation.reject,
    offsets: [7],
    deliveryCounts: [1],
    reason: "no such address",
  },
  { kind: "openSession", timeoutMs: 30_000, clientName: "naïve client" },
  { kind: "openSession", timeoutMs: 30_000, clientName: "one", producer: "importer" },
  { kind: "openSession", timeoutMs: 30_000, clientName: "one", user: "ann" },
  { kind: "setUser", name: "ann", create: true, allow: ["admin"], addToken: token },
  { kind: "setUser", name: "ann", create: false, removeToken: "ab" },
  { kind: "removeUser", name: "ann" },
  {
    kind: "copyUsers",
    since: 3,
    revision: 5,
    users: [{ name: "ann", allow: ["admin"], tokens: [token] }],
  },
  { kind: "attachSession", sessionId: big },
  { kind: "detachSession", sessionId: 4, attachIndex: 9 },
  { kind: "closeSession", sessionId: 4 },
  {
    kind: "attachConsumer",
    sessionId: 4,
    consumerId: 5,
    partitionId: 6,
    prefetch: 100,
    drain: true,
  },
  {
    kind: "attachConsumer",
    sessionId: 4,
    consumerId: 5,
    partitionId: 6,
    prefetch: 100,
    drain: false,
    leaseMs: 5_000,
  },
  { kind: "detachConsumer", sessionId: 4, consumerId: 5, partitionId: 6 },
  {
    kind: "controlConsumer",
    sessionId: 4,
    consumerId: 5,
    partitionId: 6,
    prefetch: 0,
    drain: false,
    exclusive: true,
    unseen: [7, 1],
  },
  { kind: "beginTerm" },
  { kind: "tick" },
  { kind: "tick", mark: 77 },
  { kind: "raiseLevel", level: 1 },
  { kind: "setCalendar", aheadMs: -172_800_000 },
  {
    kind: "createPartition",
    partitionId: 6,
    queueId: 7,
    queueName: "orders",
    partitionNumber: 3,
    settings: queueSettings({ partitions: 4, leaseMs: 1_000 }),
    paused: true,
    revision: 3,
  },
  {
    kind: "createPartition",
    partitionId: 6,
    queueId: 7,
    queueName: "orders",
    partitionNumber: 3,
    settings: queueSettings({ partitions: 4 }),
    paused: false,
    revision: 4,
    growingFrom: 2,
  },
  { kind: "deletePartition", partitionId: 6 },
  { kind: "retirePartition", partitionId: 6, ifEmpty: true, ifUnused: false },
  {
    kind: "createQueue",
    name: "orders",
    settings: queueSettings({ partitions: 4, leaseMs: 1_000 }),
    shardCount: 8,
    acceptExisting: false,
  },
  { kind: "editQueue", name: "orders", settings: { leaseMs: 500 }, paused: true },
  { kind: "editQueue", name: "orders", settings: {} },
  { kind: "editQueue", name: "orders", settings: { partitions: 9 }, shardCount: 3 },
  {
    kind: "updatePartition",
    partitionId: 9,
    revision: big,
    settings: queueSettings({ partitions: 4 }),
    paused: true,
  },
  {
    kind: "updatePartition",
    partitionId: 9,
    revision: 1,
    settings: queueSettings({ partitions: 4 }),
    paused: false,
    growingFrom: 3,
  },
  { kind: "purgePartition", partitionId: 9 },
  { kind: "deleteQueue", name: "orders" },
  { kind: "partitionDone", partitionId: 6, action: "create", revision: 3 },
  { kind: "partitionDone", partitionId: 6, action: "delete", revision: 0 },
  { kind: "partitionDone", partitionId: 6, action: "drain", revision: 5 },
  {
    kind: "addSchedule",
    partitionId: 6,
    id: "daily",
    timing: { cron: "0 6 * * *", timeZone: "Europe/Berlin" },
    message: { key: "k", headers: { a: "b" }, body: new Uint8Array([1, 2]) },
    nextMs: 1_800_000_000_000,
  },
  {
    kind: "addSchedule",
    partitionId: 6,
    id: "often",
    timing: { everyMs: 5_000 },
    message: { headers: {}, body: new Uint8Array(0) },
    nextMs: 1_800_000_000_000,
  },
  { kind: "removeSchedule", partitionId: 6, id: "daily" },
  { kind: "pauseSchedule", partitionId: 6, id: "daily" },
  { kind: "resumeSchedule", partitionId: 6, id: "daily", number: 12, nextMs: 0 },
  { kind: "planSchedule", partitionId: 6, number: 12, fromMs: 5, aheadMs: -5, nextMs: 10 },
  { kind: "removeMessage", partitionId: 6, offset: 7 },
  { kind: "promoteMessage", partitionId: 6, offset: 7 },
  { kind: "shortenWindows", partitionId: 6, keys: ["a"], forMs: 7 },
  { kind: "throttlePartition", partitionId: 6, isThrottled: true, deliveries: 7 },
  {
    kind: "saveCheckpoint",
    partitionId: 6,
    sessionId: 5,
    consumerId: 1,
    offset: 7,
    deliveryCount: 2,
    sequence: 9,
    value: Uint8Array.of(0x31),
  },
  { kind: "arriveCheckpoint", partitionId: 6, revision: 2, offset: 7, value: Uint8Array.of(0x31) },
  { kind: "setCooldown", partitionId: 6, key: "acme", forMs: 500, offset: 7 },
  { kind: "liftCooldowns", partitionId: 6, key: "acme" },
  { kind: "unblockKeys", partitionId: 6, tokens: ["a"] },
  {
    kind: "indexKeys",
    partitionId: 6,
    fromOffset: 0,
    nextOffset: 2,
    offsets: [1],
    hashes: [2 ** 52],
  },
  {
    kind: "reportProgress",
    partitionId: 6,
    sessionId: 5,
    consumerId: 1,
    offsets: [7],
    deliveryCounts: [2],
    values: ["50"],
  },
  { kind: "cancelJob", partitionId: 6, offset: 7, token: 8 },
  { kind: "replay", partitionId: 6, sinceMs: 1_800_000_000_000, untilIndex: 9 },
  { kind: "transferDone", ids: [1, 2 ** 40] },
  { kind: "answerRequest", id: 7, queue: "answers" },
  { kind: "purgeIncoming", queue: "mail" },
  { kind: "divertDeadLetters", ids: [7, 9], queues: ["mail", ""] },
  { kind: "rerouteTransfers", queue: "mail", from: 0, to: 2, ids: [7, 9], takenId: 3 },
  { kind: "closePartition", partitionId: 6 },
  { kind: "leavePartition", partitionId: 6, revision: 3, shard: 2 },
  {
    kind: "arriveRecords",
    partitionId: 6,
    revision: 3,
    after: 9,
    firstOffset: 2,
    resultsEnd: 40,
    storedBytes: 0,
    records: Uint8Array.of(1, 2),
  },
  { kind: "moveQueue", name: "orders", shardCount: 3 },
  { kind: "moveQueue", name: "orders", shards: [2, 0], shardCount: 3 },
  { kind: "cancelMove", name: "orders" },
  { kind: "partitionMoved", queueName: "orders", partitionId: 6, revision: 3, shard: 2 },
  { kind: "addShards", from: 2, to: 4 },
  { kind: "foundShards", count: 4, node: 1, incarnation: "a1", hasReplicas: true },
  { kind: "shardsAdded", count: 4 },
  {
    kind: "beginMembers",
    uid: "c1",
    nodes: [
      { id: 1, peerAddress: "a:7500" },
      {
        id: 3,
        peerAddress: "c:7500",
        incarnation: "i3",
        change: "leaving",
        since: 4,
        isDrained: true,
      },
    ],
    shardCount: 2,
  },
  { kind: "addNode", peerAddress: "d:7500", incarnation: "i4", user: "u" },
  { kind: "removeNode", node: 3 },
  { kind: "moveNode", node: 3, peerAddress: "e:7500" },
  { kind: "drainNode", node: 3, isDrained: true },
  { kind: "followMembers", shard: 1, revision: 7 },
  {
    kind: "restoreQueue",
    name: "orders",
    settings: { ...queueSettings(), leaseMs: 5_000 },
    paused: true,
    growingFrom: 1,
    restoration: "r1",
    shardCount: 3,
  },
  { kind: "endRestoration", restoration: "r1", shardCount: 3 },
  {
    kind: "stageQueue",
    name: "orders",
    settings: queueSettings(),
    paused: false,
    restoration: "r1",
    replace: true,
    shardCount: 3,
  },
  { kind: "commitRestoration", restoration: "r1", queues: 2, lastQueueId: 9, shardCount: 3 },
  { kind: "abortRestoration", restoration: "r1" },
  { kind: "recordBackup", isPartial: true },
  { kind: "restoreUsers", users: [{ name: "ann", allow: ["admin"], tokens: [] }] },
  { kind: "setUser", name: "ann", create: false, addToken: { ...token, secret: "fmq_s" } },
  {
    kind: "restoreUsers",
    users: [{
      name: "ann",
      allow: ["admin"],
      tokens: [{ ...token, secret: "fmq_s", accessKeyId: "FMQABABABABABABABABA" }],
    }],
  },
  { kind: "sealBatch", partitionId: 6, offset: 7, token: "ab", count: 8 },
  { kind: "createTopic", topic: "t", options: { fallback: "q" }, ifExists: "accept" },
  {
    kind: "setPolicy",
    policy: {
      name: "shop",
      pattern: "shop.*",
      defaults: { leaseMs: 500 },
      limits: { maxMessages: 10 },
      maxQueues: 3,
    },
  },
  { kind: "deletePolicy", name: "shop" },
  { kind: "removeProducers", user: "shop" },
  { kind: "liftQuarantine", drop: 7 },
  { kind: "deleteTopic", topic: "t", ifUnused: true, force: false },
  {
    kind: "subscribe",
    subscription: {
      topic: "t",
      target: "q",
      pattern: "a.#",
      headers: { x: null },
      match: "any",
      name: "n",
    },
  },
  { kind: "unsubscribe", subscription: { topic: "t", target: "q", routingKey: "k" } },
  { kind: "cancelBatch", partitionId: 6, offset: 7 },
  {
    kind: "reportBatch",
    partitionId: 6,
    offset: 7,
    token: "ab",
    source: "1.2",
    queue: "a",
    partition: 3,
    counts: [2, 1, 0, 0, 0, 0, 1, 0],
  },
  { kind: "finishMembers", partitionId: 6, ticket: "ab:a/0/7", cancels: true },
  { kind: "batchAnnounced", partitionId: 6, offset: 7 },
  { kind: "dropFinishedBatches", partitionId: 6, records: 7 },
  { kind: "dropJobRecords", partitionId: 6, records: 7 },
  {
    kind: "reportUniqueKeys",
    queueName: "jobs",
    partitionId: 6,
    revision: 7,
    hashes: [0, 2 ** 32 - 1],
  },
  { kind: "startRedrive", partitionId: 6, id: "a1" },
  {
    kind: "startRedrive",
    partitionId: 6,
    id: "a1",
    to: "attic",
    diedIn: "mail",
    ratePerSecond: 500,
    user: "ann",
  },
  { kind: "cancelRedrive", partitionId: 6, id: "a1" },
  {
    kind: "moveDeadLetters",
    partitionId: 6,
    id: "a1",
    fromOffset: 3,
    nextOffset: 9,
    left: 1,
    letters: [{ queue: "mail", offsets: [4, 2 ** 40], partitions: [0, 3] }],
  },
  { kind: "failRedrive", partitionId: 6, id: "a1", reason: "gone" },
  {
    kind: "inheritTexts",
    partitionId: 6,
    from: 1,
    atMs: 1_700_000_000_000,
    isLast: true,
    texts: {
      texts: ["a"],
      digests: [""],
      endsMs: [1_700_000_060_000],
      placeHash: [2 ** 32 - 1],
      partition: [0],
      offset: [2 ** 40],
      index: [7],
      term: [2],
    },
  },
  { kind: "receive", partitionId: 6, countMax: 10, leaseMs: 60_000 },
  { kind: "receive", partitionId: 6, countMax: 1, leaseMs: 0, shared: true, keyRuns: true },
  {
    kind: "settle",
    sessionId: 0,
    consumerId: 0,
    partitionId: 6,
    operation: 2,
    offsets: [7],
    deliveryCounts: [1],
    leaseMs: 5_000,
  },
];

function messages(): PublishBatch {
  const batch = new PublishBatch(new PublishArena());
  batch.add("one", "k", undefined, undefined);
  return batch;
}

const settles = commands.filter((command) => command.kind === "settle");

/**
 * Encoded commands that carry messages or other commands, and so have a binary layout instead of
 * CBOR.
 */
const packed: Uint8Array[] = [
  encodePublishCommand({ sessionId: 1, partitionId: 2, baseSequence: 3 }, [{
    body: "abc",
    key: "k",
  }]),
  encodePublishCommand({ sessionId: 1, partitionId: 2, baseSequence: 3 }, [{
    body: "abc",
    options: { unique: "u" },
    time: { uniqueForMs: 300_000, uniqueDigest: "d" },
  }]),
  encodeSettleAndPublish({
    partitionId: 9,
    sessionId: 2 ** 40,
    consumerId: 7,
    offsets: [3],
    deliveryCounts: [1],
    sequence: 12,
    answeredBelow: 4,
    targets: [{ queue: "a", partition: 5 }],
  }, messages()),
  encodeTransfer({ partitionId: 9, sourceShard: 4, firstId: 5, lastId: 2 ** 34 }, messages()),
  encodeFireSchedule(
    {
      partitionId: 6,
      id: "daily",
      number: 2 ** 50,
      timing: { everyMs: 1_000 },
      message: { key: "k", headers: { a: "b" }, body: new Uint8Array([1, 2]), priority: 3 },
      paused: false,
      nextMs: 0,
      lastMs: 0,
      fired: 0,
    },
    1_800_000_001_000,
    1_800_000_002_000,
  ),
  encodeCreateBatch(
    { partitionId: 6, token: "ab".repeat(16), onFailure: "cancel", expiresInMs: 9, priority: 3 },
    new Uint8Array([1, 2]),
    { a: "b" },
  ),
  encodeArriveMessages(
    { partitionId: 7, revision: 2 ** 40, after: 5, firstOffset: 6 },
    messages(),
    [1_700_000_000_000],
  ),
  encodeArriveState(
    {
      partitionId: 7,
      revision: 3,
      after: 1,
      isLast: true,
      from: 2,
      closedMs: 1_700_000_000_000,
      calendarAheadMs: -4,
    },
    [encodePart({ kind: "keyTurns", hash: Float64Array.of(5, 0) }, true)],
  ),
  encodeSettleGroup(settles.slice(0, 2).map(encodeCommand)),
  encodeArriveResults({ partitionId: 7, revision: 3, after: 5, end: 9 }, [Uint8Array.of(1, 2)]),
];

Deno.test("the encoding of every command kind is stable", async () => {
  const all = [...commands.map(encodeCommand), ...packed];
  const lines = all.map((bytes) => `${decodeCommand(bytes).kind} ${bytes.toHex()}`);
  const known = await Deno.readTextFile(new URL("testdata/commands.txt", import.meta.url));
  assertEquals(lines, known.trimEnd().split("\n"));
  assertEquals(new Set(lines.map((line) => line.split(" ")[0])), new Set(Object.keys(COMMANDS)));
});

Deno.test("every command kind round-trips through encodeCommand() and decodeCommand()", () => {
  for (const command of commands) {
    const bytes = encodeCommand(command);
    assertEquals(decodeCommand(bytes), command as Command);
    assertEquals(commandTimestampMs(bytes), 0);
    stampCommand(bytes, 1_700_000_000_123);
    assertEquals(commandTimestampMs(bytes), 1_700_000_000_123);
    assertEquals(decodeCommand(bytes), command as Command);
    assertEquals(commandPartitionId(bytes), "partitionId" in command ? command.partitionId : 0);
  }
});

Deno.test("a group of settles round-trips, and is rejected if it is empty or truncated", () => {
  const bytes = encodeSettleGroup(settles.map(encodeCommand));
  assertEquals(decodeCommand(bytes), { kind: "settleGroup", settles });
  assertThrows(() => decodeCommand(bytes.subarray(0, -1)), MalformedFrameError);
  assertThrows(() => decodeCommand(encodeSettleGroup([])), MalformedFrameError);
});

Deno.test("decodeCommand() decodes the numeric fields of a publish command", () => {
  const bytes = encodePublishCommand(
    { sessionId: 2 ** 40, partitionId: 3, baseSequence: 2 ** 35 },
    [{ body: "abc" }, { body: "" }],
  );
  const { labels: _, ...command } = decodeCommand(bytes) as PublishCommand;
  assertEquals(command, {
    kind: "publish",
    sessionId: 2 ** 40,
    partitionId: 3,
    baseSequence: 2 ** 35,
    count: 2,
    bytes: 5,
    partitionCount: 0,
  });
});

Deno.test("decodeCommand() throws MalformedFrameError and nothing else on damaged bytes", async () => {
  const all = [...packed, ...commands.map(encodeCommand)];
  const damage = array(tuple(nat({ max: 120 }), nat({ max: 255 })), { maxLength: 3 });
  const check = (bytes: Uint8Array) => {
    try {
      decodeCommand(bytes);
    } catch (error) {
      if (!(error instanceof MalformedFrameError)) throw error;
    }
  };
  await assert(
    property(
      tuple(nat({ max: all.length - 1 }), damage, nat({ max: 10 })),
      ([which, changes, cut]: [number, [number, number][], number]) => {
        const whole = all[which]!;
        const bytes = whole.slice(0, Math.max(0, whole.length - cut));
        for (const [at, value] of changes) if (at < bytes.length) bytes[at] = value;
        check(bytes);
      },
    ),
    { numRuns: 2_000 },
  );
  await assert(property(uint8Array({ maxLength: 80 }), check));
});

Deno.test("decodeCommand() rejects unknown kinds and versions", () => {
  const bytes = encodeCommand({ kind: "tick" });
  bytes[0] = 99;
  assertThrows(() => decodeCommand(bytes), MalformedFrameError, "unknown kind: 99");
  bytes[0] = 10;
  bytes[1] = 2;
  assertThrows(() => decodeCommand(bytes), MalformedFrameError, "layout version 2");
});

Deno.test("decodeCommand() reads commands from before queues could be changed", () => {
  const created = {
    kind: "createPartition",
    partitionId: 6,
    queueId: 7,
    queueName: "orders",
    partitionNumber: 3,
    settings: queueSettings(),
  } as const;
  const settled = { kind: "partitionDone", partitionId: 6, action: "create" } as const;
  // The state machine handles the missing revision and pause fields.
  assertEquals(decodeCommand(encodeCommand(created)), created);
  assertEquals(decodeCommand(encodeCommand(settled)), settled);
});
