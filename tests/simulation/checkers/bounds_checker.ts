/**
 * Checks that nothing grows without bound: a leader's uncommitted and in-flight entries, after
 * every Raft step; the work of every command; and the length of the log since the last snapshot, at
 * the end of the run.
 *
 * @module
 */

import {
  type NodeConfig,
  type ShardLimits,
  shardLimits,
} from "../../../server/broker/common/config.ts";
import type { Shard } from "../../../server/broker/shard/shard.ts";
import { RANGE_MAX } from "../../../server/queue/messages/expiry_index.ts";
import { type Command, hasFeature, type ShardMachine } from "../../../server/queue/mod.ts";
import { sliceOf } from "../../../server/queue/structures/work.ts";
import type { Entry, RaftStatus, Ready } from "../../../raft/mod.ts";
import { decodeCommand } from "../../../lib/wire/mod.ts";
import type { World } from "../world/world.ts";

/**
 * A snapshot is due after this many log bytes per byte of state. See
 * `server/broker/snapshots/snapshot_manager.ts`.
 */
const LOG_PER_STATE = 4;

/**
 * A command may do a slice each for due messages, for sessions and for its own change, and may
 * both scan and change each message.
 */
const STEPS_PER_SLICE = 6;

/** Watches all shards of a cluster. */
export class BoundsChecker {
  readonly #world: World;
  readonly #limits: ShardLimits;
  /**
   * The most bytes that one Raft step has appended. This may exceed the limit, because a log with
   * no uncommitted entries accepts an append of any size.
   */
  #largestStep = 0;
  /** By shard: the leases before the next entry. */
  readonly #leased = new Map<number, number>();
  /** Cumulative entry bytes, by shard and index. */
  readonly #bytesTo = new Map<number, number[]>();

  constructor(world: World, config: Pick<NodeConfig, "limits"> & { readonly shards: number }) {
    this.#world = world;
    this.#limits = shardLimits(config as NodeConfig, config.shards);
  }

  /** Checks a replica after a step. */
  ready(node: number, shard: Shard, { entries }: Ready): void {
    let bytes = 0;
    for (const { data } of entries) bytes += data.length;
    this.#largestStep = Math.max(this.#largestStep, bytes);
    const excess = this.excess(shard.status());
    if (excess === undefined) return;
    throw this.#world.violated("windows are bounded", `node ${node}, shard ${shard.id}: ${excess}`);
  }

  /** Describes the limit that a leader exceeds, or returns `undefined`. */
  excess({ uncommittedBytes, progress }: RaftStatus): string | undefined {
    const { uncommittedBytesMax, inflightMessagesMax, inflightBytesMax } = this.#limits;
    if (uncommittedBytes > Math.max(uncommittedBytesMax, this.#largestStep)) {
      return `${uncommittedBytes} bytes are uncommitted`;
    }
    for (const { id, inflightMessages, inflightBytes } of progress) {
      // The last append message may overshoot the limit by its own size, which is at most
      // `appendBytesMax` or the size of one large entry.
      const last = Math.max(this.#limits.appendBytesMax, this.#largestStep);
      if (inflightMessages <= inflightMessagesMax && inflightBytes < inflightBytesMax + last) {
        continue;
      }
      return `${inflightMessages} messages of ${inflightBytes} bytes are in flight to ${id}`;
    }
    return undefined;
  }

  /** Records an entry the first time any node applies it, and checks its work. */
  applied({ id, machine }: Shard, { index, data }: Entry): void {
    // Work in proportion to the entry's own messages is allowed, and a range expires as a whole.
    const stepsMax = STEPS_PER_SLICE * sliceOf(machine) + RANGE_MAX + data.length;
    const leased = this.#leased.get(id) ?? 0;
    this.#leased.set(id, machine.liveCounts().leased);
    if (machine.steps > stepsMax && !isAllowed(decodeCommand(data), machine, stepsMax, leased)) {
      const what = `shard ${id}, entry ${index}: ${machine.steps} steps, of at most ${stepsMax}`;
      throw this.#world.violated("the work of a command is bounded", what);
    }
    let bytesTo = this.#bytesTo.get(id);
    if (bytesTo === undefined) this.#bytesTo.set(id, bytesTo = [0]);
    bytesTo[index] = bytesTo[index - 1]! + data.length;
  }

  /** Whether each of these fully applied replicas has a recent enough snapshot. */
  logsAreShort(shards: readonly Shard[]): boolean {
    return shards.every(({ id, store }) => {
      const bytesTo = this.#bytesTo.get(id) ?? [0];
      const { index, bytes } = store.storedSnapshot ?? { index: 0, bytes: 0 };
      const behind = bytesTo.at(-1)! - bytesTo[index]!;
      return behind < Math.max(this.#limits.snapshotBytes, LOG_PER_STATE * bytes);
    });
  }
}

/** Whether a command may exceed `stepsMax` as it has. */
function isAllowed(
  { kind }: Command,
  { level, steps }: ShardMachine,
  stepsMax: number,
  leased: number,
): boolean {
  // Lower levels define this as one step, and their logs must replay that way.
  if (kind === "purgePartition" && !hasFeature(level, "slicedPurges")) return true;
  // These may visit each lease twice, but no waiting message.
  return (kind === "purgePartition" || kind === "updatePartition") &&
    steps <= stepsMax + 2 * leased;
}
