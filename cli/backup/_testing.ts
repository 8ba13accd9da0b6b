/**
 * Test helper that reads the contents of a backup.
 *
 * @module
 */

import { BackupReader } from "../../server/broker/backup/backup_reader.ts";
import { decodeMessage, decodeUtf8, messageBoundsIn } from "../../lib/wire/mod.ts";

/**
 * Returns the bodies of a backup's ready, delayed and leased messages, and of those in an outbox.
 */
export async function bodiesIn(bytes: Uint8Array): Promise<string[]> {
  const backup = await BackupReader.open([bytes], "a backup");
  const positions = backup.machines.map(() => new Map<number, number[]>());
  const note = (
    shard: number,
    { entryIndex, position }: { entryIndex: number; position: number },
  ) => {
    const inEntry = positions[shard]!;
    inEntry.set(entryIndex, [...inEntry.get(entryIndex) ?? [], position]);
  };
  for (const [shard, machine] of backup.machines.entries()) {
    for (const partition of machine.partitions()) {
      for (const place of partition.needed(0, Infinity)) note(shard, place);
    }
  }
  for (const { shard, transfer } of backup.transfers()) note(shard, transfer);
  const texts: string[] = [];
  const bounds = { start: 0, end: 0 };
  for await (const { shard, entries } of backup.entries()) {
    for (const { index, data } of entries) {
      for (const position of positions[shard]!.get(index) ?? []) {
        messageBoundsIn(data, position, bounds);
        texts.push(decodeUtf8(decodeMessage(data, bounds.start, bounds.end).body));
      }
    }
  }
  return texts;
}
