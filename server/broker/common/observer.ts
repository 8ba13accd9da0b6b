/**
 * Lets checkers and traces observe the internals of a node's shards.
 *
 * @module
 */

import type { Entry, Message, Ready } from "../../../raft/mod.ts";
import type { Reply } from "../../queue/mod.ts";
import type { RewriteSummary } from "../../../storage/mod.ts";
import type { RunningShard } from "./running_shard.ts";

/** Observes a node's shards. Calls are synchronous, and an exception stops the node. */
export interface ShardObserver {
  /** A shard was recovered from disk, and has not done anything yet. */
  opened(shard: RunningShard): void;
  /** A peer's message is about to be passed to the Raft core. */
  received?(shard: RunningShard, message: Message): void;
  /** A ready was taken from the core, and is about to be written and sent. */
  ready(shard: RunningShard, ready: Ready): void;
  /** The core is about to be notified that a ready is durable. */
  durable(shard: RunningShard, ready: Ready): void;
  /**
   * A committed entry was applied, and its proposer has not been notified yet. `reply` is
   * `undefined` if the entry was not a command. The state machine's effects are still those of this
   * entry.
   */
  applied(shard: RunningShard, entry: Entry, reply: Reply | undefined): void;
  /** The state machine has thrown, and the replica is about to halt. */
  halted?(shard: RunningShard, error: Error): void;
  /** The state machine, which is still at `index`, is about to be written as a snapshot. */
  snapshotTaken?(shard: RunningShard, index: number): void;
  /** The log was compacted, and now starts at `firstIndex`. */
  compacted?(shard: RunningShard, firstIndex: number): void;
  /** Segments were rewritten, and have only the entries that are still needed. */
  rewritten?(shard: RunningShard, done: RewriteSummary): void;
  /**
   * The state machine was replaced from another node's snapshot. Called while that ready is
   * handled.
   */
  restored?(shard: RunningShard, index: number): void;
}
