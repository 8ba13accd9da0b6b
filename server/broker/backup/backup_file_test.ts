import { assert, assertEquals, assertRejects, assertStringIncludes } from "@std/assert";
import * as fc from "fast-check";
import { zstdCompressSync, zstdDecompressSync } from "node:zlib";
import { crc32c } from "../../../storage/mod.ts";
import { LEVEL_VERSIONS } from "../../../format/feature_level.ts";
import { type PartitionInfo, SettleOperation } from "../../queue/mod.ts";
import {
  concatBytes,
  decodeMessage,
  decodeUtf8,
  encodeTransfer,
  messageEnd,
  messageStart,
  PublishArena,
  PublishBatch,
  publishCount,
} from "../../../lib/wire/mod.ts";
import { backupOf, createQueue, sampleBackup, sampleShards, ShardOfOne } from "./_testing.ts";
import {
  type BackupHeader,
  blockHeaderBytes,
  BlockKind,
  decodeBlockHeader,
  encodeBackupHeader,
  encodeBlockHeader,
} from "./backup_format.ts";
import { BackupFileError, BackupReader } from "./backup_reader.ts";

/** Cuts bytes into pieces, as a pipe would. */
function* inPieces(bytes: Uint8Array, length: number): Generator<Uint8Array> {
  for (let at = 0; at < bytes.length; at += length) yield bytes.slice(at, at + length);
}

/** Reads a backup to its end. Returns the messages in its entries. */
async function textsIn(source: Iterable<Uint8Array>): Promise<string[]> {
  const texts: string[] = [];
  const backup = await BackupReader.open(source, "shop.backup");
  for await (const { entries } of backup.entries()) {
    for (const { data } of entries) {
      for (let i = 0; i < publishCount(data); i++) {
        const { body } = decodeMessage(data, messageStart(data, i), messageEnd(data, i));
        texts.push(decodeUtf8(body));
      }
    }
  }
  return texts;
}

async function readError(bytes: Uint8Array): Promise<string> {
  const error = await assertRejects(() => textsIn([bytes]), BackupFileError);
  assertStringIncludes(error.message, "Cannot read shop.backup: ");
  return error.message;
}

Deno.test("a backup round-trips its states and messages, however the input is chunked", async () => {
  const shards = sampleShards();
  const bytes = await backupOf(shards);
  for (const length of [1, 7, 1_000, Infinity]) {
    const backup = await BackupReader.open(inPieces(bytes, length), "shop.backup");
    assertEquals(backup.head.shards, 2);
    assertEquals(
      backup.machines.map((machine) => machine.stateHash()),
      shards.map(({ machine }) => machine.stateHash()),
    );
    assertEquals(await textsIn(inPieces(bytes, length)), ["one", "two", "three", "four"]);
  }
});

Deno.test("a state that spans several blocks is read completely", async () => {
  const shard = new ShardOfOne(0);
  for (let i = 0; i < 4_000; i++) createQueue([shard], `${"q".repeat(150)}-${i}`);
  const backup = await BackupReader.open([await backupOf([shard])], "shop.backup");
  assertEquals(backup.machines[0]!.stateHash(), shard.machine.stateHash());
});

Deno.test("a backup that is truncated anywhere is rejected", async () => {
  const bytes = await sampleBackup();
  for (let length = 0; length < bytes.length; length++) {
    const message = await readError(bytes.slice(0, length));
    assert(/is truncated|is corrupt|not a FlowMQ backup/.test(message), message);
  }
  assertStringIncludes(await readError(bytes.slice(0, -1)), "is truncated. Copy it again");
});

Deno.test("a backup with one flipped bit is rejected", async () => {
  const bytes = await sampleBackup();
  for (let at = 0; at < bytes.length; at++) {
    const damaged = bytes.slice();
    damaged[at]! ^= 1 << at % 8;
    await readError(damaged);
  }
});

Deno.test("sizes are checked before they are allocated, even if their checksum is right", async () => {
  const head = headOf(await sampleBackup());
  const { bytes: lines, crc } = encodeBackupHeader(head);
  const packed = zstdCompressSync(new Uint8Array(1 << 20));
  const claiming = (bytes: number): Uint8Array => {
    const block = { kind: BlockKind.state, shard: 0, packedBytes: packed.length, bytes };
    const header = encodeBlockHeader({ ...block, crc: crc32c(packed) }, crc);
    return concatBytes([lines, header.bytes, packed]);
  };
  assertStringIncludes(await readError(claiming(2 ** 31)), "larger than the limit");
  assertStringIncludes(await readError(claiming(10)), "is corrupt");
  const manyShards = encodeBackupHeader({ ...head, shards: 2 ** 31 }).bytes;
  assertStringIncludes(await readError(manyShards), "invalid number of shards");
});

Deno.test("fuzz: a backup with changed data and right checksums is read or rejected", async () => {
  const sample = await sampleBackup();
  const lines = encodeBackupHeader(headOf(sample));
  const changes = fc.array(fc.tuple(fc.nat(3), fc.noBias(fc.nat()), fc.nat(255)), { maxLength: 3 });
  const property = fc.asyncProperty(changes, async (all) => {
    const pieces = [lines.bytes];
    let [oldCrc, newCrc] = [lines.crc, lines.crc];
    for (let at = lines.bytes.length, number = 0; at < sample.length; number++) {
      const block = decodeBlockHeader(sample.subarray(at), oldCrc)!;
      at += blockHeaderBytes + block.packedBytes;
      const data = zstdDecompressSync(sample.subarray(at - block.packedBytes, at));
      for (const [of, place, byte] of all) if (of === number) data[place % data.length] = byte;
      const packed = zstdCompressSync(data);
      const changed = { ...block, packedBytes: packed.length, crc: crc32c(packed) };
      const header = encodeBlockHeader(changed, newCrc);
      pieces.push(header.bytes, packed);
      [oldCrc, newCrc] = [block.headCrc, header.crc];
    }
    try {
      await Array.fromAsync((await BackupReader.open(pieces, "shop.backup")).entries());
    } catch (error) {
      if (!(error instanceof BackupFileError)) throw error;
    }
  });
  await fc.assert(property);
});

Deno.test("missing and extra blocks are detected", async () => {
  const bytes = await sampleBackup();
  const end = bytes.length - 24;
  const doubled = new Uint8Array([...bytes, ...bytes.slice(end)]);
  assertStringIncludes(await readError(doubled), "unexpected data after the end block");
  const lines = encodeBackupHeader(headOf(bytes)).bytes.length;
  const withoutStates = new Uint8Array([...bytes.slice(0, lines), ...bytes.slice(end)]);
  assertStringIncludes(await readError(withoutStates), "checksum mismatch");
});

Deno.test("a backup that lacks a message is reported", async () => {
  const shards = sampleShards();
  const lost = shards[1]!.log.findLastIndex(({ data }) => data[0] === 1);
  shards[1]!.log.splice(lost, 1);
  assertStringIncludes(await readError(await backupOf(shards)), "shard 1 is missing 1 entries");
});

Deno.test("a backup from a later version names the version that is required", async () => {
  const bytes = await sampleBackup();
  const head = { ...headOf(bytes), program: "7.1.0" };
  const wanted = "it was created by flowmq 7.1.0. Use that version or later";
  assertStringIncludes(await readError(encodeBackupHeader(head, 2).bytes), wanted);
});

Deno.test("a backup of a later cluster names the version of its level, not of the command", async () => {
  const head = { ...headOf(await sampleBackup()), program: "0.6.0", level: 98 };
  assertStringIncludes(
    await readError(encodeBackupHeader(head).bytes),
    "feature level 98. Use flowmq 0.99.0 or later",
  );
  // Released readers derive the version of an unknown level by this rule.
  assertEquals(LEVEL_VERSIONS, LEVEL_VERSIONS.map((_, level) => `0.${level + 1}.0`));
});

Deno.test("a file that is not a backup is reported as such", async () => {
  for (const text of ["", "hello", "flowmq meta 2 5a3c0f12\n{}\n", "\0".repeat(3 << 20)]) {
    assertStringIncludes(await readError(new TextEncoder().encode(text)), "not a FlowMQ backup");
  }
});

Deno.test("a message in transit appears once, even if its target has stored it and its source does not know", async () => {
  const shards = [new ShardOfOne(0), new ShardOfOne(1)] as const;
  const [{ id: partitionId, shard: from }] = createQueue(shards, "jobs") as [PartitionInfo];
  const [{ id: deadId, shard: to }] = createQueue(shards, "jobs.dead") as [PartitionInfo];
  const source = shards[from]!;
  const sessionId = source.openSession();
  const consumer = { sessionId, consumerId: 1, partitionId } as const;
  source.apply({ kind: "attachConsumer", ...consumer, prefetch: 5, drain: false });
  source.publish(sessionId, partitionId, "one");
  const rejected = { operation: SettleOperation.reject, offsets: [0], deliveryCounts: [1] };
  source.apply({ kind: "settle", ...consumer, ...rejected });

  const onTheirWay = async () => {
    const backup = await BackupReader.open([await backupOf(shards)], "shop.backup");
    return [...backup.transfers()].map(({ shard, transfer }) => [shard, transfer.target.queue]);
  };
  assertEquals(await onTheirWay(), [[from, "jobs.dead"]]);
  const letter = new PublishBatch(new PublishArena());
  letter.add("one");
  const ids = { firstId: 1, lastId: 1 };
  shards[to]!.apply(encodeTransfer({ partitionId: deadId, sourceShard: from, ...ids }, letter));
  assertEquals(source.machine.outbox.size, 1);
  assertEquals(await onTheirWay(), []);
});

function headOf(bytes: Uint8Array): BackupHeader {
  return JSON.parse(new TextDecoder().decode(bytes).split("\n")[1]!);
}
