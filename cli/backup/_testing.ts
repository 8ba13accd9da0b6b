/**
 * Test helpers that read the contents of a backup, and intercept the requests of a command.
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

/** Runs a hook before each call of a request method, and optionally on its response. */
export function before<Name extends "ask" | "request">(
  target: { [N in Name]: (...args: never[]) => Promise<unknown> },
  name: Name,
  first: (kind: string) => Promise<void> | undefined,
  change: (kind: string, reply: unknown) => unknown = (_, reply) => reply,
): Disposable {
  const method = target[name];
  target[name] = async function (this: unknown, ...args: never[]) {
    const { kind } = args.find((arg) => typeof arg === "object") as unknown as { kind: string };
    await first(kind);
    return change(kind, await method.apply(this, args));
  } as typeof method;
  return { [Symbol.dispose]: () => void (target[name] = method) };
}
