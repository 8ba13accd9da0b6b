/**
 * Test helpers: standalone shards, and backups of them.
 *
 * @module
 */

import {
  LiveEntries,
  type PartitionInfo,
  type QueueSettings,
  queueSettings,
  type Reply,
  ShardMachine,
  taskCommand,
} from "../../queue/mod.ts";
import { encodeRecords, IndexSet } from "../../../storage/mod.ts";
import {
  commandTimestampMs,
  decodeCommand,
  type EncodableCommand,
  encodeCommand,
  encodePart,
  PublishArena,
  PublishBatch,
  stampCommand,
} from "../../../lib/wire/mod.ts";
import type { Entry } from "../../../raft/mod.ts";
import type { BackupHeader } from "./backup_format.ts";
import { BackupWriter } from "./backup_writer.ts";

/** A shard that applies each command immediately. */
export class ShardOfOne {
  readonly machine: ShardMachine;
  readonly log: Entry[] = [];
  /** The time of the next command. */
  nowMs = Date.UTC(2026, 11, 24);
  readonly #sequences = new Map<number, number>();

  constructor(shard: number) {
    this.machine = new ShardMachine({ shard });
  }

  /** Applies a command, and throws if it is rejected. */
  apply(command: EncodableCommand | Uint8Array): Reply {
    const data = command instanceof Uint8Array ? command : encodeCommand(command);
    stampCommand(data, this.nowMs);
    const entry = { index: this.log.length + 1, term: 1, kind: 0, data } as const;
    this.log.push(entry);
    const meta = { index: entry.index, term: 1, timestampMs: commandTimestampMs(data) };
    const reply = this.machine.apply(meta, decodeCommand(data));
    if (reply.kind === "refused") throw new Error(reply.message);
    return reply;
  }

  openSession(): number {
    const reply = this.apply({ kind: "openSession", timeoutMs: 10_000, clientName: "test" });
    return (reply as Extract<Reply, { kind: "sessionOpened" }>).sessionId;
  }

  /** Publishes messages to a partition, all in one command. */
  publish(sessionId: number, partitionId: number, ...texts: readonly string[]): void {
    const batch = new PublishBatch(new PublishArena());
    for (const text of texts) batch.add(text);
    const baseSequence = this.#sequences.get(partitionId) ?? 0;
    this.#sequences.set(partitionId, baseSequence + texts.length);
    const { shard } = this.machine;
    this.apply(batch.encodeCommand({ shard, sessionId, partitionId, baseSequence }).slice());
  }
}

/** Builds a backup file of some shards. The first is shard 0. */
export async function backupOf(
  shards: readonly ShardOfOne[],
  head: Partial<BackupHeader> = {},
): Promise<Uint8Array> {
  const chunks: Uint8Array[] = [];
  const sink = (bytes: Uint8Array) => Promise.resolve(void chunks.push(bytes));
  const writer = await BackupWriter.begin(sink, {
    program: "0.3.0",
    level: Math.max(...shards.map(({ machine }) => machine.level)),
    takenMs: shards[0]!.nowMs,
    clusterId: "c1",
    shards: shards.length,
    ...head,
  });
  const needed = shards.map(() => new IndexSet());
  for (const [shard, { machine }] of shards.entries()) {
    const live = new LiveEntries((index) => needed[shard]!.add(index));
    for (const part of machine.capture().parts()) {
      live.take(part);
      await writer.add("state", shard, encodePart(part, true));
    }
    while (live.step());
  }
  for (const [shard, { log }] of shards.entries()) {
    const entries = log.filter(({ index }) => needed[shard]!.has(index));
    await writer.add("entries", shard, encodeRecords(entries));
  }
  await writer.finish();
  return new Uint8Array(await new Blob(chunks as Uint8Array<ArrayBuffer>[]).arrayBuffer());
}

/** Creates a queue across some shards, the first of which is shard 0. Returns its partitions. */
export function createQueue(
  shards: readonly ShardOfOne[],
  name: string,
  settings: Partial<QueueSettings> = {},
): readonly PartitionInfo[] {
  const [first] = shards as [ShardOfOne];
  first.apply({
    kind: "createQueue",
    name,
    settings: queueSettings(settings),
    shardCount: shards.length,
    acceptExisting: false,
  });
  for (const task of first.machine.catalog!.tasks()) {
    const { partitionId, action, revision } = task;
    shards[task.shard]!.apply(taskCommand(task));
    first.apply({ kind: "partitionDone", partitionId, action, revision });
  }
  return first.machine.catalog!.find(name)!.partitions;
}

/** Two shards. The queue `jobs` has `one`, `two` and `three` in shard 0, and `four` in shard 1. */
export function sampleShards(): ShardOfOne[] {
  const shards = [new ShardOfOne(0), new ShardOfOne(1)];
  const partitions = createQueue(shards, "jobs", { partitions: 2 });
  for (const [shard, ...batches] of [[0, ["one", "two"], ["three"]], [1, ["four"]]] as const) {
    const { id } = partitions.find((partition) => partition.shard === shard)!;
    const sessionId = shards[shard]!.openSession();
    for (const texts of batches) shards[shard]!.publish(sessionId, id, ...texts);
  }
  return shards;
}

/** Starts moving a queue to another shard, without copying anything yet. */
export function beginMove(shards: readonly ShardOfOne[], name: string, to: number): void {
  const [first] = shards as [ShardOfOne];
  first.apply({ kind: "moveQueue", name, shards: [to], shardCount: shards.length });
  for (const task of first.machine.catalog!.tasks()) {
    shards[task.shard]!.apply(taskCommand(task));
  }
}

/** A backup of {@linkcode sampleShards}. */
export function sampleBackup(): Promise<Uint8Array> {
  return backupOf(sampleShards());
}
