/**
 * Tries out the state of a partition that a client brings back from a backup, before it gets into the log of a shard: what
 * a replica stumbles over there, all of them would, again after each start.
 *
 * The stage is a machine of its own that has nothing but this partition. It takes the same commands in the same order.
 *
 * @module
 */

import type { ArriveStateCommand } from "../format/commands.ts";
import { SNAPSHOT_VERSION, type SnapshotPart } from "../format/machine_snapshot.ts";
import { queueSettings } from "../format/settings.ts";
import { restoredId } from "../tables/foreign_ids.ts";
import { ShardMachine } from "./machine.ts";

/** What a shard may do with a command: `behind` is to come again later. */
export type RehearsalResult = "fits" | "behind" | { readonly problem: string };

/** The rehearsal of one partition. */
export class Rehearsal {
  readonly #shard: ShardMachine;
  readonly #partitionId: number;
  #stage: ShardMachine | undefined;

  /** @param shard The machine of the shard that the partition is to live in. Its messages are there already. */
  constructor(shard: ShardMachine, partitionId: number) {
    this.#shard = shard;
    this.#partitionId = partitionId;
  }

  /** Tries out the next command. */
  try(command: ArriveStateCommand): RehearsalResult {
    try {
      if (command.after === 0) this.#stage = undefined;
      const result = this.#apply(command, this.#stage ??= this.#setUp());
      if (result !== "behind") return result;
      // Another node has led meanwhile.
      return this.#apply(command, this.#stage = this.#setUp());
    } catch (error) {
      return { problem: error instanceof Error ? error.message : String(error) };
    }
  }

  #apply(command: ArriveStateCommand, stage: ShardMachine): RehearsalResult {
    const { timestampMs } = this.#shard;
    const reply = stage.apply({ index: stage.appliedIndex + 1, term: 1, timestampMs }, command);
    if (reply.kind === "refused") return { problem: reply.message };
    if (reply.kind !== "arriving") return { problem: `The answer was ${reply.kind}` };
    if (reply.isThere) return this.#checkAll(stage);
    return reply.parts < command.after + command.parts.length ? "behind" : "fits";
  }

  /** Checks what has come as a whole: it may touch nothing else in the shard. */
  #checkAll(stage: ShardMachine): RehearsalResult {
    const id = this.#partitionId;
    // Activates the partition as the commit will. Revision 0 changes nothing else.
    stage.apply(
      { index: stage.appliedIndex + 1, term: 1, timestampMs: stage.timestampMs },
      {
        kind: "updatePartition",
        partitionId: id,
        revision: 0,
        settings: queueSettings(),
        paused: false,
      },
    );
    stage.checkInvariants();
    const isOwn = (one: number) => one >= restoredId(id, 0) && one < restoredId(id + 1, 0);
    const fits = stage.partitions().every(({ identity }) => identity.id === id) &&
      stage.sessions().every(({ sessionId }) => isOwn(sessionId)) &&
      stage.schedules.list(id).every(({ number }) => isOwn(number)) &&
      stage.outbox.size === 0;
    return fits ? "fits" : { problem: "What it has does not belong to the partition" };
  }

  /** Makes a stage with what the shard has of the partition by now. */
  #setUp(): ShardMachine {
    const { shard, level, appliedIndex, timestampMs } = this.#shard;
    const tombstones = new Uint32Array();
    const head = { version: SNAPSHOT_VERSION, shard, level, appliedIndex, timestampMs, tombstones };
    const parts: SnapshotPart[] = [
      { kind: "shard", ...head },
      ...this.#shard.arrived(this.#partitionId),
    ];
    return ShardMachine.restore({ shard }, [...parts, { kind: "end", parts: parts.length }]);
  }
}
