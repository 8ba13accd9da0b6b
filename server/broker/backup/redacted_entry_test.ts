import { assertEquals } from "@std/assert";
import { SettleOperation } from "../../../format/commands.ts";
import {
  commandPartitionId,
  commandTimestampMs,
  decodeMessage,
  decodeUtf8,
  encodeArriveMessages,
  encodeSettle,
  encodeSettleGroup,
  encodeUtf8,
  messageBoundsIn,
  movedPublishTime,
  partitionIdsOf,
  PublishArena,
  PublishBatch,
  stampCommand,
  trimEntry,
} from "../../../lib/wire/mod.ts";
import { redactedEntry, type References } from "./redacted_entry.ts";

function redacted(data: Uint8Array, needed: Partial<References>): Uint8Array {
  const none = { messages: new Set<number>(), copies: new Set<number>(), results: [] };
  return redactedEntry(data, { isComplete: false, ...none, ...needed }, { dateOf: (ms) => ms });
}

function textOf(data: Uint8Array): string {
  return new TextDecoder("latin1").decode(data);
}

Deno.test("a redacted group of settles has only the referenced results, in their places", () => {
  const lease = { kind: "settle", sessionId: 1, consumerId: 1 } as const;
  const ack = (partitionId: number, ...texts: string[]): Uint8Array =>
    encodeSettle({
      ...lease,
      partitionId,
      operation: SettleOperation.ack,
      offsets: [...texts.keys()],
      deliveryCounts: texts.map(() => 1),
      results: texts.map((text) => encodeUtf8(text)),
    });
  const failure = { operation: SettleOperation.nack, offsets: [0], deliveryCounts: [1] };
  const nack = encodeSettle({ ...lease, ...failure, partitionId: 9, reason: "secret" });
  const group = encodeSettleGroup(
    [ack(1, "own-a"), ack(2, "own-b", "secret", "own-c"), nack, ack(1, "own-d"), ack(9, "secret")],
  );
  const results = [...textOf(group).matchAll(/own-./g)].map(({ index: position }, at) => (
    { partitionId: [1, 2, 2, 1][at]!, position, end: position + 5 }
  ));

  const entry = redacted(group, { results });
  assertEquals(textOf(entry).includes("secret"), false);
  assertEquals(partitionIdsOf(entry), [1, 2, 1]);
  assertEquals(
    results.map(({ position, end }) => textOf(entry.subarray(position, end))),
    ["own-a", "own-b", "own-c", "own-d"],
  );
});

Deno.test("a redacted batch keeps the positions, partition and dates of its messages", () => {
  const batch = new PublishBatch(new PublishArena());
  for (const body of ["secret", "own", "secret", "secret".repeat(9)]) batch.add(encodeUtf8(body));
  const head = { partitionId: 7, revision: 0, after: 0, firstOffset: 0 };
  const moved = encodeArriveMessages(head, batch, [10, 11, 12, 13]);
  const published = batch.encodeCommand({ ...head, shard: 0, sessionId: 1, baseSequence: 0 });
  for (const data of [moved, published]) stampCommand(data, 99);

  for (const data of [moved, published, trimEntry(published, [1, 2], 5)!]) {
    const entry = redacted(data, { messages: new Set([1]) });
    const bounds = { start: 0, end: 0 };
    messageBoundsIn(entry, 1, bounds);
    assertEquals(decodeUtf8(decodeMessage(entry, bounds.start, bounds.end).body), "own");
    assertEquals(textOf(entry).includes("secret"), false);
    assertEquals([commandPartitionId(entry), commandTimestampMs(entry)], [7, 99]);
    assertEquals(movedPublishTime(entry, 1), movedPublishTime(data, 1));
  }
});
