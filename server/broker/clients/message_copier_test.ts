import { assert, assertEquals } from "@std/assert";
import { LogRig } from "../../../storage/_testing.ts";
import { PagedEntry } from "../../../storage/mod.ts";
import {
  DeliverBuilder,
  encodeArriveMessages,
  isTrimmed,
  PublishArena,
  PublishBatch,
  stampCommand,
  trimEntry,
} from "../../../lib/wire/mod.ts";
import type { RunningShard } from "../common/running_shard.ts";
import { MessageCopier } from "./message_copier.ts";

const COUNT = 700;

/** A command with distinct messages. Every third is one of moved messages. */
function commandAt(index: number): Uint8Array {
  const batch = new PublishBatch(new PublishArena());
  for (let i = 0; i < COUNT; i++) batch.add(`${index}/${i} `.repeat(20));
  const dates = Array.from({ length: COUNT }, (_, i) => 5_000 + i);
  const head = { partitionId: 1, revision: 1, after: 0, firstOffset: 0 };
  const command = index % 3 === 0
    ? encodeArriveMessages(head, batch, dates)
    : batch.encodeCommand({ shard: 0, partitionId: 1, sessionId: 1, baseSequence: 0 }).slice();
  stampCommand(command, 1_000 * index);
  return command;
}

/** Copies messages out of log order into a frame. */
function copyScattered(store: unknown): Uint8Array {
  const machine = { checkpointsOf: () => undefined };
  const shard = { store, machine, dateOf: (ms: number) => ms + 1 } as unknown as RunningShard;
  const frame = new DeliverBuilder({ shard: 0, term: 1, consumerId: 1, partitionId: 1 }, 1);
  const copier = new MessageCopier(shard, 1);
  for (let i = 0; i < 60; i++) copier.add(frame, i, 1, 1 + i % 5, i * 233 % COUNT);
  return frame.finish();
}

Deno.test("messages that are read in pages equal those from whole entries", async () => {
  const entries = [1, 2, 3, 4, 5, 6].map((index) => {
    return { index, term: index, kind: 0, data: commandAt(index) } as const;
  });
  const rig = new LogRig({ recentBytesMax: 0, loadedBytesMax: 20_000, readAheadBytes: 4_096 });
  await rig.append(await rig.open(), entries);
  const log = await rig.open();
  const whole = { borrowEntry: (index: number) => entries[index - 1] };
  assertEquals(copyScattered(log), copyScattered(whole));
  assert(log.borrowEntry(1) instanceof PagedEntry);
});

Deno.test("the messages of trimmed entries are read in pages too", async () => {
  const entries = [1, 2, 3, 4, 5, 6].map((index) => {
    return { index, term: index, kind: 0, data: commandAt(index) } as const;
  });
  // Each entry stays large enough for a block of its own.
  const read = new Set(Array.from({ length: 60 }, (_, i) => i * 233 % COUNT));
  const positions = [...Array(COUNT).keys()].filter((at) => read.has(at) || at % 8 > 0);
  const trimmed = entries.map((one) => ({
    ...one,
    data: trimEntry(one.data, positions, 6) ?? one.data,
  }));
  const rig = new LogRig({ recentBytesMax: 0, loadedBytesMax: 20_000, readAheadBytes: 4_096 });
  await rig.append(await rig.open(), trimmed);
  const log = await rig.open();
  const expected = copyScattered({ borrowEntry: (index: number) => entries[index - 1] });
  assertEquals(copyScattered(log), expected);
  const paged = {
    borrowEntry: (index: number) => log.borrowEntry(index),
    entry(index: number) {
      assert(!isTrimmed(log.entry(index).data), "A trimmed entry was read whole");
      return log.entry(index);
    },
  };
  assertEquals(copyScattered(paged), expected);
  assert(log.borrowEntry(1) instanceof PagedEntry);
});
