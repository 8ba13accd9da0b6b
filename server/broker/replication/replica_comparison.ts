/**
 * Compares the replicas of a shard in the background.
 *
 * The leader requests each follower's state hash at a mark, appends the mark, and compares the
 * responses with its own hash. All hashes are of the same log index, so lag causes no false alarm.
 * A shard is compared again only after its log has grown or a follower has reconnected.
 *
 * @module
 */

import { members, type NodeId } from "../../../raft/mod.ts";
import type { ReplicaNotice } from "../../../lib/wire/mod.ts";
import type { ShardHost } from "../cluster/shard_host.ts";
import { nodeOf } from "../common/replica_id.ts";
import type { RunningShard } from "../common/running_shard.ts";
import { version } from "../../../format/release/version.ts";
import type { MarkedHash, StateHashes } from "../snapshots/state_hashes.ts";
import type { Incidents } from "./incidents.ts";

/** The default time between two comparisons. */
const COMPARE_MS = 120_000;

/** A large state is compared less often, so that hashing takes at most 1/50 of the time. */
const PAUSE_FACTOR = 50;

/** The limit of that longer pause, in intervals. */
const INTERVALS_MAX = 5;

/** The shards of a node take turns in this many groups, so that they do not all hash at once. */
const TURNS = 8;

const MARK_MAX = 2 ** 52;

/** The comparison that this node has started last. */
interface Round {
  readonly mark: number;
  own?: MarkedHash | undefined;
  /** The responses that have not been compared yet, by node. */
  readonly responses: Map<NodeId, ReplicaNotice<"hash">>;
}

type ComparedShard = RunningShard & {
  readonly replica: number;
  readonly hashes: StateHashes;
  readonly incidents: Incidents;
};

export class ReplicaComparison {
  readonly #shard: ComparedShard;
  readonly #host: ShardHost;
  readonly #notify: (to: NodeId, notice: ReplicaNotice) => void;
  readonly #intervalMs: number;
  #dueMs: number;
  #round: Round | undefined;
  /** The index of the last mark, or 0 if a comparison is needed even without new entries. */
  #comparedIndex = 0;

  constructor(
    shard: ComparedShard,
    host: ShardHost,
    notify: (to: NodeId, notice: ReplicaNotice) => void,
    intervalMs: number = COMPARE_MS,
  ) {
    this.#shard = shard;
    this.#host = host;
    this.#notify = notify;
    this.#intervalMs = intervalMs;
    this.#dueMs = host.clock.monotonic() + intervalMs * (1 + shard.id % TURNS / TURNS);
  }

  /** Starts a comparison if one is due. Call periodically. */
  check(): void {
    const shard = this.#shard;
    const { clock, disk, nodeId, random } = this.#host;
    if (!shard.hasBegunTerm || clock.monotonic() < this.#dueMs || disk.isLow) return;
    if (shard.store.lastIndex() === this.#comparedIndex) return;
    const others = members(shard.configuration).map(nodeOf).filter((node) => node !== nodeId);
    if (others.length === 0) return;
    const mark = Math.floor(random() * MARK_MAX);
    const round: Round = this.#round = { mark, responses: new Map() };
    for (const node of new Set(others)) this.#notify(node, { kind: "compare", mark });
    this.#comparedIndex = shard.store.lastIndex() + 1;
    this.#hashAt(mark, (hash) => {
      round.own = hash;
      if (hash === undefined) this.#comparedIndex = 0;
      this.#compare(round);
    });
    shard.proposeOwn({ kind: "tick", mark });
  }

  /** Call when a follower's connection breaks, because it may return with another state. */
  invalidate(): void {
    this.#comparedIndex = 0;
  }

  onRequest(from: NodeId, { mark }: ReplicaNotice<"compare">): void {
    const { replica } = this.#shard;
    this.#hashAt(mark, (marked) => {
      if (marked === undefined) return;
      this.#notify(from, { kind: "hash", mark, replica, hash: marked.hash, version });
    });
  }

  onResponse(from: NodeId, response: ReplicaNotice<"hash">): void {
    const round = this.#round;
    if (round?.mark !== response.mark || response.version !== version) return;
    round.responses.set(from, response);
    this.#compare(round);
  }

  /** Also postpones the next comparison, so that a failover does not repeat it. */
  #hashAt(mark: number, done: (hash: MarkedHash | undefined) => void): void {
    const { clock } = this.#host;
    const startMs = clock.monotonic();
    this.#dueMs = startMs + this.#intervalMs;
    this.#shard.hashes.request(mark, (hash) => {
      const pauseMs = hash === undefined ? 0 : PAUSE_FACTOR * (clock.monotonic() - startMs);
      const dueMs = startMs + Math.min(pauseMs, INTERVALS_MAX * this.#intervalMs);
      this.#dueMs = Math.max(this.#dueMs, dueMs);
      done(hash);
    });
  }

  #compare({ own, responses }: Round): void {
    if (own === undefined) return;
    for (const { replica, hash } of responses.values()) {
      if (hash !== own.hash) this.#shard.incidents.record("stateDiffers", replica, own.index);
    }
    responses.clear();
  }
}
