import { assertEquals, assertThrows } from "@std/assert";
import type { TransferCommand } from "../../../format/commands.ts";
import { replyQueueOf } from "./request_headers.ts";
import { decodeCommand } from "./command_codec.ts";
import {
  parseDeadLetterHeaders,
  withDeadLetterHeaders,
  withoutDeadLetterHeaders,
} from "./dead_letter.ts";
import { MalformedFrameError } from "../format/errors.ts";
import { decodeMessage, encodeHeaders } from "./message_record.ts";
import { partitionOfKey } from "./partition_of_key.ts";
import { type MessageBounds, PublishArena, PublishBatch } from "./publish_batch.ts";
import {
  checkSettleAndPublish,
  decodeSettleAndPublish,
  encodeSettleAndPublish,
  encodeTransfer,
  messageBoundsIn,
} from "./transfer_codec.ts";

const limits = { messageBytesMax: 100, batchCountMax: 10 };

function batchOf(...bodies: string[]): PublishBatch {
  const batch = new PublishBatch(new PublishArena());
  for (const body of bodies) batch.add(body, "k", encodeHeaders({ a: "b" }));
  return batch;
}

function textsIn(command: Uint8Array, count: number): string[] {
  const bounds: MessageBounds = { start: 0, end: 0 };
  return Array.from({ length: count }, (_, position) => {
    messageBoundsIn(command, position, bounds);
    const { key, headers, body } = decodeMessage(command, bounds.start, bounds.end);
    assertEquals([key, headers], ["k", { a: "b" }]);
    return new TextDecoder().decode(body);
  });
}

const head = {
  partitionId: 9,
  sessionId: 2 ** 40,
  consumerId: 7,
  offsets: [3, 2 ** 33],
  deliveryCounts: [1, 2],
  sequence: 12,
  answeredBelow: 4,
  targets: [{ queue: "a", partition: 0 }, { queue: "b/ü", partition: 5 }],
};

Deno.test("a settleAndPublish command round-trips with its messages", () => {
  const command = encodeSettleAndPublish(head, batchOf("one", "two"));
  assertEquals(checkSettleAndPublish(command, limits), -1);
  assertEquals(decodeCommand(command), {
    kind: "settleAndPublish",
    ...head,
    bytes: command.length,
  });
  assertEquals(textsIn(command, 2), ["one", "two"]);
});

Deno.test("a settleAndPublish command has replies only if all are plain and for one reply queue", () => {
  const [own, other] = ["0", "1"].map((digit) => replyQueueOf(digit.repeat(32)));
  const replyBytes = (second: string, key?: string) => {
    const messages = new PublishBatch(new PublishArena());
    messages.add("one");
    messages.add("two", key);
    const targets = [own!, second].map((queue) => ({ queue, partition: 0 }));
    const command = encodeSettleAndPublish({ ...head, targets }, messages);
    return decodeSettleAndPublish(command).replies?.bytes;
  };
  assertEquals(replyBytes(own!), 8);
  assertEquals(replyBytes(other!), undefined);
  assertEquals(replyBytes(own!, "key"), undefined);
});

Deno.test("checkSettleAndPublish() reports an oversized message", () => {
  const command = encodeSettleAndPublish(head, batchOf("one", "x".repeat(101)));
  assertEquals(checkSettleAndPublish(command, limits), 1);
});

Deno.test("checkSettleAndPublish() rejects truncated or inconsistent input", () => {
  const command = encodeSettleAndPublish(head, batchOf("one", "two"));
  for (let length = 0; length < command.length; length++) {
    assertThrows(
      () => checkSettleAndPublish(command.slice(0, length), limits),
      MalformedFrameError,
    );
  }
  const oneTarget = encodeSettleAndPublish(
    { ...head, targets: head.targets.slice(1) },
    batchOf("one", "two"),
  );
  assertThrows(() => checkSettleAndPublish(oneTarget, limits), MalformedFrameError, "1 targets");
});

Deno.test("a transfer round-trips and stores its messages in the publish layout", () => {
  const batch = batchOf("one");
  batch.addRecord(batchOf("two").area);
  const transfer = { partitionId: 9, sourceShard: 65_535, firstId: 2 ** 34, lastId: 2 ** 34 + 8 };
  const command = encodeTransfer(transfer, batch);
  const { details, labels, keys, ...decoded } = decodeCommand(command) as TransferCommand;
  assertEquals(keys?.partitionOf(1, 7), partitionOfKey("k", 7));
  assertEquals(decoded, { kind: "transfer", ...transfer, count: 2, bytes: batch.bytes });
  assertEquals([details?.at(0), details?.at(1)], [{ key: "k" }, { key: "k" }]);
  assertEquals(textsIn(command, 2), ["one", "two"]);
  assertEquals([labels?.keyOf(1), labels?.headersOf(1)], ["k", { a: "b" }]);
  assertEquals(labels?.partitionOf(1, 7), partitionOfKey("k", 7));
});

Deno.test("messages that return to a queue have no labels for fan-out", () => {
  const head = { partitionId: 9, sourceShard: 1, firstId: 3, lastId: 3, comesBack: true };
  const { details, labels } = decodeCommand(
    encodeTransfer(head, batchOf("one")),
  ) as TransferCommand;
  assertEquals([details?.at(0), labels], [{ key: "k" }, undefined]);
});

Deno.test("dead-letter headers can be added, parsed and removed", () => {
  const death = {
    queue: "mail",
    partition: 2,
    offset: 17,
    deliveryCount: 3,
    reason: "rejected" as const,
    detail: "no such address",
    atMs: 1_700_000_000_123,
  };
  const headers = withDeadLetterHeaders({ a: "b", "flowmq-dead-detail": "older" }, death);
  assertEquals(parseDeadLetterHeaders(headers), death);
  assertEquals(withoutDeadLetterHeaders(headers), { a: "b" });
  const was = { ttlMs: 5_000, publishedAtMs: 1_700_000_000_001, unique: "u", partitionId: 7 };
  assertEquals(parseDeadLetterHeaders(withDeadLetterHeaders(headers, death, was)), {
    ...death,
    ...was,
  });
  assertEquals(withoutDeadLetterHeaders(withDeadLetterHeaders(headers, death, was)), { a: "b" });
  for (const nonsense of ["", "0", "-1", "1.5", "x", "1e99"]) {
    for (const name of ["ttl-ms", "published-at", "partition-id"]) {
      if (name === "published-at" && /^-?[01]/.test(nonsense)) continue;
      assertEquals(
        parseDeadLetterHeaders({ ...headers, [`flowmq-dead-${name}`]: nonsense }),
        death,
        name,
      );
    }
  }
  const { detail: _, ...silent } = death;
  assertEquals(parseDeadLetterHeaders(withDeadLetterHeaders(headers, silent)), silent);
  assertEquals(parseDeadLetterHeaders({ a: "b" }), undefined);
});
