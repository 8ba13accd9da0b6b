/**
 * Summarizes the contents of a backup file, for text and JSON output.
 *
 * @module
 */

import { BackupReader } from "../../server/broker/backup/backup_reader.ts";
import { Restorer } from "../../server/broker/restore/restoration.ts";
import { topicNameOf } from "../../format/topic.ts";
import type { QueueInfo } from "../../server/queue/mod.ts";

export interface QueueContents {
  readonly name: string;
  readonly partitions: number;
  readonly ready: number;
  readonly leased: number;
  readonly delayed: number;
  readonly schedules: number;
}

export interface BackupContents {
  readonly program: string;
  readonly takenAt: string;
  readonly clusterId: string;
  readonly shards: number;
  /** Sorted by name. */
  readonly queues: readonly QueueContents[];
  /** The names of the topics, sorted. Absent if there are none. */
  readonly topics?: readonly string[];
  /** Messages in transit, including the copies that wait in a queue or topic. */
  readonly onTheirWay: number;
  readonly users: number;
  /** The names of the policies, sorted. Absent if there are none. */
  readonly policies?: readonly string[];
}

/**
 * Reads a backup to the end, and restores it into an empty cluster in memory.
 *
 * @param name The name of the backup in error messages.
 * @throws {CommandError} If the input is damaged, truncated, not a backup, or cannot be restored.
 */
export async function readContents(
  source: AsyncIterable<Uint8Array>,
  name: string,
  read: (entries: number) => void,
): Promise<BackupContents> {
  const backup = await BackupReader.open(source, name);
  // Before the restore changes the states.
  const contents = contentsOf(backup);
  const saved = {
    machines: backup.machines,
    transfers: () => backup.transfers(),
    async *entries() {
      let count = 0;
      for await (const block of backup.entries()) {
        read(count += block.entries.length);
        yield block;
      }
    },
  };
  await new Restorer(saved, {}).verify();
  return contents;
}

function contentsOf(backup: BackupReader): BackupContents {
  const { head: { program, takenMs, clusterId, shards }, machines } = backup;
  const [first] = machines;
  const entries = first!.catalog!.list();
  const topics = entries.filter(({ topic }) => topic).map(({ name }) => topicNameOf(name)!);
  const policies = first!.catalog!.policies.list().map(({ name }) => name);
  return {
    program,
    takenAt: new Date(takenMs).toISOString(),
    clusterId,
    shards,
    queues: entries.filter(({ topic }) => !topic).map((queue) => queueOf(backup, queue)),
    ...(topics.length > 0 && { topics }),
    onTheirWay: machines.flatMap((machine) => machine.pendingCopies())
      .reduce((sum, { count }) => sum + count, [...backup.transfers()].length),
    users: first!.access.list().length,
    ...(policies.length > 0 && { policies }),
  };
}

function queueOf({ machines }: BackupReader, { name, partitions }: QueueInfo): QueueContents {
  const sum = { ready: 0, leased: 0, delayed: 0, schedules: 0 };
  for (const { id, shard } of partitions) {
    const machine = machines[shard]!;
    const stats = machine.stats(id);
    sum.ready += stats?.ready ?? 0;
    sum.leased += stats?.leased ?? 0;
    sum.delayed += stats?.delayed ?? 0;
    sum.schedules += machine.schedules.list(id).length;
  }
  return { name, partitions: partitions.length, ...sum };
}
