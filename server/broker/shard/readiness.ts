/**
 * Waits until a started node can serve requests, which requires applying all entries after its
 * snapshot.
 *
 * @module
 */

import type { NodeId } from "../../../raft/mod.ts";
import type { Clock } from "../../../lib/runtime/runtime.ts";
import { sleep } from "../../../lib/runtime/waiting.ts";

const CHECK_MS = 10;

/**
 * After this long without progress, a node reports ready even without a quorum, because its peers
 * may not be started until it does.
 */
const STALL_TIMEOUT_MS = 2_000;

/**
 * A follower counts as caught up with fewer committed but unapplied entries than this. Under load
 * there are always some.
 */
const LAG_MAX = 4_096;

interface StartedShard {
  readonly leading: boolean;
  readonly isServing: boolean;
  readonly hasBegunTerm: boolean;
  readonly leader: NodeId;
  /** Set if the replica is halted. */
  readonly failedEntry?: object | undefined;
  status(): { readonly commitIndex: number; readonly appliedIndex: number };
}

export interface StartedNode {
  readonly clock: Clock;
  readonly shards: readonly StartedShard[];
  /** Whether the node depends on peers to serve requests. */
  readonly hasPeers: boolean;
  readonly isStopping: () => boolean;
}

/**
 * Waits until each shard is halted, or served by this node or another one. Returns early if the
 * node is stopping, or if it has peers and makes no progress for {@linkcode STALL_TIMEOUT_MS}.
 */
export async function whenServing(
  { clock, shards, hasPeers, isStopping }: StartedNode,
): Promise<void> {
  let before = "";
  let changedMs = clock.monotonic();
  while (!isStopping() && !shards.every((shard) => shard.failedEntry || isServed(shard))) {
    const nowMs = clock.monotonic();
    const progress = shards.map((shard) => `${shard.leader} ${shard.status().appliedIndex}`).join();
    if (progress !== before) changedMs = nowMs;
    before = progress;
    if (hasPeers && nowMs - changedMs >= STALL_TIMEOUT_MS) return;
    await sleep(clock, CHECK_MS);
  }
}

/** Whether a shard has a leader, and the local replica serves and has caught up. */
export function isServed(shard: StartedShard): boolean {
  if (shard.failedEntry !== undefined || !shard.isServing) return false;
  if (shard.leading) return shard.hasBegunTerm;
  const { commitIndex, appliedIndex } = shard.status();
  return shard.leader !== 0 && commitIndex - appliedIndex < LAG_MAX;
}
