import { assertEquals, assertThrows } from "@std/assert";
import type { SnapshotPart } from "../../../format/machine_snapshot.ts";
import {
  type QueueSettings,
  queueSettings,
  withoutNewerDefaults,
} from "../../../format/settings.ts";
import {
  decodeArriveMessages,
  decodeArriveState,
  encodeArriveMessages,
  encodeArriveState,
  endedRecord,
  movedPublishTime,
} from "./arrival_codec.ts";
import { decodeCommand } from "./command_codec.ts";
import { MalformedFrameError } from "../format/errors.ts";
import { decodeMessage } from "./message_record.ts";
import { decodePart, encodePart, partBytesAt } from "./part_codec.ts";
import { messageEnd, messageStart, PublishArena, PublishBatch } from "./publish_batch.ts";
import { encodePublishCommand } from "./_publish_command.ts";

const TIME = 1_700_000_000_000;

/** The snapshot part of a partition with the given queue settings. */
function partitionPart(settings: Partial<QueueSettings>): SnapshotPart {
  const part = { kind: "partition", id: 7, queueId: 1, queueName: "jobs", number: 0, settings };
  return part as unknown as SnapshotPart;
}

const SETTINGS = queueSettings({ leaseMs: 5 });

const PARTS: readonly SnapshotPart[] = [
  {
    kind: "moved",
    partitionId: Uint32Array.of(7, 0xffff_ffff),
    shard: Uint32Array.of(1, 255),
    revision: Float64Array.of(3, 2 ** 53 - 1),
  },
  partitionPart(SETTINGS),
  { kind: "end", parts: 3 },
];

Deno.test("moved messages keep their offsets, content and publish times", () => {
  const messages = new PublishBatch(new PublishArena());
  messages.add("first", "a key", undefined, undefined);
  messages.addRecord(endedRecord);
  messages.add("third", undefined, undefined, undefined);
  const head = { partitionId: 7, revision: 2 ** 40, after: 2 ** 41, firstOffset: 2 ** 42 };
  const bytes = encodeArriveMessages(head, messages, [TIME, 0, TIME + 2]);
  const command = { kind: "arriveMessages", ...head, count: 3 } as const;
  assertEquals(decodeArriveMessages(bytes), command);
  assertEquals(decodeCommand(bytes), command);
  const found = [0, 1, 2].map((at) => {
    const { key, body } = decodeMessage(bytes, messageStart(bytes, at), messageEnd(bytes, at));
    return [key, new TextDecoder().decode(body), movedPublishTime(bytes, at)];
  });
  assertEquals(found, [
    ["a key", "first", TIME],
    [undefined, "", 0],
    [undefined, "third", TIME + 2],
  ]);
});

Deno.test("movedPublishTime() returns undefined for messages that were not moved", () => {
  const target = { partitionId: 7, sessionId: 1, baseSequence: 0 };
  assertEquals(movedPublishTime(encodePublishCommand(target, [{ body: "a" }]), 0), undefined);
});

Deno.test("the state of a moving partition is encoded in parts, without default settings", () => {
  const head = {
    revision: 9,
    after: 4,
    isLast: true,
    from: 3,
    closedMs: TIME,
    calendarAheadMs: -5,
  };
  const encoded = PARTS.map((part) => encodePart(part, true));
  const bytes = encodeArriveState({ partitionId: 7, ...head }, encoded);
  const parts = PARTS.with(1, partitionPart({ leaseMs: 5 }));
  const command = { kind: "arriveState", partitionId: 7, parts, ...head } as const;
  assertEquals(decodeArriveState(bytes), command);
  assertEquals(decodeCommand(bytes), command);
});

Deno.test("a part carries its length and is decoded only if complete", () => {
  const read = PARTS.with(1, partitionPart(withoutNewerDefaults(SETTINGS)));
  for (const [at, part] of PARTS.entries()) {
    const bytes = encodePart(part, false);
    assertEquals(partBytesAt(bytes, 0), bytes.length);
    assertEquals(decodePart(bytes), read[at]);
  }
  const [bytes] = PARTS.map((part) => encodePart(part, false));
  assertThrows(() => decodePart(bytes!.subarray(0, bytes!.length - 1)), MalformedFrameError);
  assertThrows(() => decodePart(Uint8Array.of(...bytes!, 0)), MalformedFrameError);
});

Deno.test("truncated arrival commands are rejected", () => {
  const messages = new PublishBatch(new PublishArena());
  messages.add("body", undefined, undefined, undefined);
  const head = { partitionId: 7, revision: 1, after: 0 };
  const brought = encodeArriveMessages({ ...head, firstOffset: 0 }, messages, [TIME]);
  for (const length of [16, 35, 47]) {
    assertThrows(() => decodeArriveMessages(brought.subarray(0, length)), MalformedFrameError);
  }
  const state = encodeArriveState(
    { ...head, isLast: false, from: 3, closedMs: 0, calendarAheadMs: 0 },
    PARTS.map((part) => encodePart(part, true)),
  );
  for (const length of [16, 30, state.length - 30, state.length - 1]) {
    assertThrows(() => decodeArriveState(state.subarray(0, length)), MalformedFrameError);
  }
});
