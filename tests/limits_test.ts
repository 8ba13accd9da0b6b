/**
 * Checks that limits are consistent across folders: whatever one component accepts, the next can
 * hold.
 *
 * @module
 */

import { assert, assertEquals } from "@std/assert";
import {
  DEFAULT_LIMITS,
  MESSAGE_BYTES_MAX,
  type NodeConfig,
  peerBytesMax,
  shardLimits,
  SHARDS_MAX,
  WAITING_BYTES_MAX,
} from "../server/broker/common/config.ts";
import { clientLimits } from "../client/common/options.ts";
import { HOMES_MAX, translateId } from "../format/rules/foreign_ids.ts";
import { COMMAND_BOUNDS, DEFAULT_LIMITS as MACHINE_LIMITS } from "../format/limits.ts";
import { QUEUE_SETTINGS } from "../format/settings.ts";
import { DEATH_HISTORY_BOUNDS } from "../format/transfer.ts";
import { recordBytes, recordDataBytesMax } from "../storage/files/record.ts";
import {
  type ClientRequest,
  encodeRaftMessage,
  encodeReply,
  encodeRequest,
  encodeSettleFrame,
  frameBytesMax,
  frameHeaderBytes,
  helloBytesMax,
  messageTimeMsMax,
  peerFrameBytesMax,
  reasonBytesMax,
  requestLimits,
  SettleOperation,
  uniqueBytesMax,
} from "../lib/wire/mod.ts";
import { encodePublishCommand } from "../lib/wire/commands/_publish_command.ts";

const { u32Max } = COMMAND_BOUNDS;
const big = Number.MAX_SAFE_INTEGER;
const consumer = { sessionId: big, consumerId: u32Max, partitionId: u32Max };

function requestBytes(request: ClientRequest): number {
  return encodeRequest(request, 0, 1).length;
}

Deno.test("a frame holds the largest message with all its metadata", () => {
  const options = {
    delayMs: messageTimeMsMax,
    ttlMs: messageTimeMsMax,
    priority: COMMAND_BOUNDS.priorityMax,
    unique: "u".repeat(uniqueBytesMax),
  };
  const message = { key: "k", headers: { a: "b" }, body: "", options };
  const head = encodePublishCommand({ ...consumer, baseSequence: big }, [message]);
  // A response to `receive` has up to 4 MiB before its last message, and other batches 1 MiB.
  const othersBytes = 4 << 20;
  const deathBytes = 3 * DEATH_HISTORY_BOUNDS.lengthMax + 8 * 1024;
  assert(
    frameHeaderBytes + head.length + othersBytes + deathBytes + MESSAGE_BYTES_MAX <= frameBytesMax,
  );
});

Deno.test("a frame holds the largest batch of a client, and an ack that publishes as much", () => {
  const { batchCountMax, settleCountMax, settlePublishCountMax, queueNameBytesMax } =
    COMMAND_BOUNDS;
  const { batchBytesMax, batchCountSoft, settleCountSoft } = clientLimits;
  assert(batchCountSoft <= batchCountMax && settleCountSoft <= settleCountMax);
  assert(1_024 + 4 * batchCountMax + batchBytesMax <= frameBytesMax);
  const targetBytes = queueNameBytesMax + 10;
  const ackBytes = 12 * settleCountMax + settlePublishCountMax * (4 + targetBytes);
  assert(1_024 + ackBytes + batchBytesMax <= frameBytesMax);
});

Deno.test("a frame holds the longest settle command", () => {
  const frame = encodeSettleFrame(21, 0, 1, {
    kind: "settle",
    ...consumer,
    operation: SettleOperation.nack,
    offsets: new Array(COMMAND_BOUNDS.settleCountMax).fill(big),
    deliveryCounts: new Array(COMMAND_BOUNDS.settleCountMax).fill(u32Max),
    delayMs: messageTimeMsMax,
    reason: "r".repeat(reasonBytesMax),
  });
  assert(frame.length <= frameBytesMax);
});

Deno.test("a command that fits in a frame also fits in a log entry and in a peer frame", () => {
  assert(frameBytesMax <= recordDataBytesMax);
  const append = { kind: "appendRequest", from: 1, to: 2, term: 3 } as const;
  const place = { previousIndex: 4, previousTerm: 3, commit: 4, entries: [] };
  const head = encodeRaftMessage(0, { ...append, ...place });
  assert(head.length + recordBytes(frameBytesMax) <= peerFrameBytesMax);
});

Deno.test("structured requests fit the longest name, schedule and partition list", () => {
  const { clientNameLengthMax, scheduledBytesMax, scheduleTimingLengthMax } = COMMAND_BOUNDS;
  const clientName = "\uffff".repeat(clientNameLengthMax);
  assert(requestBytes({ kind: "hello", protocol: 1, clientName }) <= helloBytesMax);
  const schedule = requestBytes({
    kind: "addSchedule",
    partitionId: u32Max,
    id: "\uffff".repeat(scheduleTimingLengthMax),
    timing: { cron: "\uffff".repeat(scheduleTimingLengthMax), timeZone: "Europe/Berlin" },
    message: { headers: {}, body: new Uint8Array(scheduledBytesMax) },
  });
  assert(schedule <= requestLimits.bytesMax);
  const partitionIds = new Array(QUEUE_SETTINGS.partitions.max).fill(u32Max);
  assert(requestBytes({ kind: "queueStats", partitionIds }) <= requestLimits.bytesMax);
  assert(partitionIds.length < requestLimits.itemsMax);
});

Deno.test("a frame holds all users, as they are listed and copied", () => {
  const { permissionsMax, tokensMax, labelLengthMax, queueNameBytesMax } = COMMAND_BOUNDS;
  const allow = new Array(permissionsMax).fill(`consume=${"q".repeat(queueNameBytesMax)}`);
  const label = "\uffff".repeat(labelLengthMax);
  const token = { hash: "a".repeat(64), label, createdAtMs: big, endsAtMs: big };
  const user = { name: "\uffff".repeat(100), allow, tokens: new Array(tokensMax).fill(token) };
  const users = new Array(MACHINE_LIMITS.users).fill(user);
  const frame = encodeReply({ kind: "userList", users }, 0, 1);
  assert(frame.length + 1_024 <= frameBytesMax);
});

Deno.test("the client's limits are within those of the queue machine", () => {
  const { producerNameLengthMax, messageTimeMsMax, commandTimeMsMax } = COMMAND_BOUNDS;
  assert(`${u32Max}/`.length + clientLimits.producerNameLengthMax <= producerNameLengthMax);
  assert(2 * clientLimits.batchesInFlightMax <= MACHINE_LIMITS.windowBatchesKept);
  assert(MACHINE_LIMITS.windowBatchesKept < MACHINE_LIMITS.windowBatches);
  assert(messageTimeMsMax <= commandTimeMsMax);
  assertEquals(QUEUE_SETTINGS.ttlMs.max, commandTimeMsMax);
});

Deno.test("a slow client still gets its responses, and a slow node its Raft messages", () => {
  assert(WAITING_BYTES_MAX.deliveries < WAITING_BYTES_MAX.client);
  assert(DEFAULT_LIMITS.inflightBytesMax + WAITING_BYTES_MAX.relayed < WAITING_BYTES_MAX.peer);
  assert(DEFAULT_LIMITS.appendBytesMax <= DEFAULT_LIMITS.inflightBytesMax);
});

Deno.test("the Raft backlogs of a node with 512 MiB fit into the runtime's memory", () => {
  const limitBytes = 512 << 20;
  for (const shards of [1, 4, 8]) {
    const limits = shardLimits({} as NodeConfig, shards, limitBytes);
    const { uncommittedBytesMax, proposalBytesMax, inflightBytesMax } = limits;
    assertEquals(shards * (uncommittedBytesMax + proposalBytesMax), 24 << 20);
    assert(shards * inflightBytesMax + WAITING_BYTES_MAX.relayed < peerBytesMax(limitBytes));
  }
  assertEquals(peerBytesMax(limitBytes), 32 << 20);
  assertEquals(shardLimits({} as NodeConfig, 1, 2 ** 31), DEFAULT_LIMITS);
});

Deno.test("session IDs from any shard are safe integers", () => {
  assert(SHARDS_MAX <= HOMES_MAX);
  const id = translateId(0, 2 ** 43 - 1, HOMES_MAX - 1);
  assert(Number.isSafeInteger(id));
  assertEquals(translateId(HOMES_MAX - 1, id, 0), 2 ** 43 - 1);
});
