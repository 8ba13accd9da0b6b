/**
 * An empty cluster in memory, into which `backup check` and `restore --dry-run` restore a backup.
 *
 * Its state machines apply the same commands and validation as those of a node. It stores no
 * message bodies.
 *
 * @module
 */

import {
  FEATURE_LEVEL,
  type QueueInfo,
  type Reply,
  RestoreDryRun,
  ShardMachine,
} from "../../queue/mod.ts";
import { checkArriveMessages, decodeCommand, encodeCommand } from "../../../lib/wire/mod.ts";
import { BackupFileError } from "../backup/backup_reader.ts";
import type { ArrivalProgress } from "../cluster/internal_client.ts";
import { completeTasks } from "./catalog_tasks.ts";
import { firstIds } from "./first_ids.ts";
import type { RestoringCluster } from "./restoring_cluster.ts";
import { SavedShard } from "./saved_shard.ts";

/** Every method throws a `BackupFileError` where a real cluster would reject the request. */
export class ScratchCluster implements RestoringCluster {
  readonly shards: readonly SavedShard[];
  readonly #nowMs: number;
  /** By partition id. */
  readonly #queueNames = new Map<number, string>();
  readonly #dryRuns = new Map<number, RestoreDryRun>();

  /** @param nowMs The time of the restore. It does not advance. */
  constructor(shardCount: number, nowMs: number) {
    this.#nowMs = nowMs;
    this.shards = Array.from({ length: shardCount }, (_, shard) => {
      const machine = new ShardMachine({ shard });
      const meta = { index: 1, term: 0, timestampMs: nowMs };
      machine.apply(meta, { kind: "raiseLevel", level: FEATURE_LEVEL });
      return new SavedShard(machine);
    });
  }

  now(): number {
    return this.#nowMs;
  }

  // deno-lint-ignore require-await
  async restoreQueue(
    { usedIds, ...staged }: Parameters<RestoringCluster["restoreQueue"]>[0],
  ): Promise<QueueInfo> {
    const shardCount = this.shards.length;
    const ids = firstIds(usedIds, this.#nowMs);
    const command = encodeCommand({
      kind: "stageQueue",
      ...staged,
      ...ids,
      replace: false,
      shardCount,
    });
    const { queue } = expect("queue", this.shards[0]!.apply(decodeCommand(command)), staged.name);
    for (const { id } of queue.partitions) this.#queueNames.set(id, queue.name);
    return queue;
  }

  // deno-lint-ignore require-await
  async restorePartition(shard: number, arrival: Uint8Array): Promise<ArrivalProgress> {
    const target = this.shards[shard]!;
    const command = decodeCommand(arrival);
    if (
      command.kind !== "arriveMessages" && command.kind !== "arriveResults" &&
      command.kind !== "arriveCheckpoint" && command.kind !== "arriveState"
    ) {
      throw new TypeError(`Command ${command.kind} is not valid in a partition restore`);
    }
    const { partitionId } = command;
    const queue = this.#queueNames.get(partitionId);
    if (command.kind === "arriveMessages") checkArriveMessages(arrival);
    else if (command.kind === "arriveState") {
      const result = this.#dryRuns
        .getOrInsertComputed(partitionId, () => new RestoreDryRun(target.machine, partitionId))
        .try(command);
      if (typeof result === "object") throw unrestorableError(result.problem, queue);
      if (command.isLast) this.#dryRuns.delete(partitionId);
    }
    return expect("arriving", target.apply(command), queue);
  }

  // deno-lint-ignore require-await
  async endRestoration(restoration: string): Promise<void> {
    const shardCount = this.shards.length;
    expect("ok", this.shards[0]!.apply({ kind: "endRestoration", restoration, shardCount }));
    completeTasks(this.shards);
    for (const { machine } of this.shards) machine.checkInvariants();
  }
}

/** The error for an intact backup that no cluster accepts. */
export function unrestorableError(problem: string, queue?: string): BackupFileError {
  const what = queue === undefined ? "the backup" : `queue ${JSON.stringify(queue)} of the backup`;
  return new BackupFileError(
    `Cannot restore ${what}: ${problem}. Select the other queues with flowmq restore --queue, ` +
      "or use another backup",
  );
}

function expect<Kind extends Reply["kind"]>(
  kind: Kind,
  reply: Reply,
  queue?: string,
): Extract<Reply, { kind: Kind }> {
  if (reply.kind === kind) return reply as Extract<Reply, { kind: Kind }>;
  const problem = reply.kind === "refused" ? reply.message : `Unexpected response: ${reply.kind}`;
  throw unrestorableError(problem, queue);
}
