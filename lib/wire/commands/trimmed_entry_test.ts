import { assert, assertEquals, assertThrows } from "@std/assert";
import { COMMANDS, TRIMMED_ENTRY_CODE } from "../../../format/command_table.ts";
import { MalformedFrameError } from "../format/errors.ts";
import { encodeArriveMessages } from "./arrival_codec.ts";
import { decodeCommand } from "./command_codec.ts";
import { commandPartitionId, commandTimestampMs, stampCommand } from "./command_header.ts";
import { PublishArena, PublishBatch } from "./publish_batch.ts";
import { encodeTransfer, messageBoundsIn } from "./transfer_codec.ts";
import { trimEntry, trimmedAtIndex, trimmedPositions } from "./trimmed_entry.ts";

function batch(): PublishBatch {
  const messages = new PublishBatch(new PublishArena());
  for (let i = 0; i < 20; i++) messages.add(`${i}`.repeat(i));
  return messages;
}

function publish(): Uint8Array {
  return batch().encodeCommand({ shard: 0, partitionId: 7, sessionId: 1, baseSequence: 0 }).slice();
}

function recordAt(data: Uint8Array, position: number): Uint8Array {
  const bounds = { start: 0, end: 0 };
  messageBoundsIn(data, position, bounds);
  return data.subarray(bounds.start, bounds.end);
}

Deno.test("a trimmed entry keeps the positions, partition and time of its messages, and has no others", () => {
  const head = { partitionId: 7, sourceShard: 1, firstId: 1, lastId: 20 };
  for (const original of [publish(), encodeTransfer(head, batch()).slice()]) {
    stampCommand(original, 12_345);
    assertEquals(trimmedAtIndex(original), 0);
    let data = original;
    for (const [at, positions] of [[0, 3, 4, 11, 19], [3, 19], [19]].entries()) {
      data = trimEntry(data, positions, 100 + at)!;
      assertEquals([trimmedPositions(data), trimmedAtIndex(data)], [positions, 100 + at]);
      assertEquals([commandPartitionId(data), commandTimestampMs(data)], [7, 12_345]);
      for (let position = 0; position <= 20; position++) {
        if (!positions.includes(position)) {
          assertThrows(() => recordAt(data, position), Error, "removed");
        } else assertEquals(recordAt(data, position), recordAt(original, position));
      }
    }
  }
});

Deno.test("a trimmed entry is not a command", () => {
  assertThrows(() => decodeCommand(trimEntry(publish(), [1], 9)!), MalformedFrameError);
  assert(
    Object.values<{ code: number }>(COMMANDS).every(({ code }) => code !== TRIMMED_ENTRY_CODE),
  );
});

Deno.test("an entry is not trimmed if that frees nothing, it lacks a message, or it holds more than messages", () => {
  assertEquals(trimEntry(trimEntry(publish(), [1, 2], 9)!, [1, 2], 10), undefined);
  assertEquals(trimEntry(trimEntry(publish(), [1, 2], 9)!, [3], 10), undefined);
  assertEquals(trimEntry(publish(), [20], 9), undefined);
  const head = { partitionId: 1, revision: 1, after: 0, firstOffset: 0 };
  const moved = encodeArriveMessages(head, batch(), Array(20).fill(5));
  assertEquals(trimEntry(moved, [1], 9), undefined);
});
