/**
 * Starts an election as soon as the leader is known to be lost, without waiting for the election
 * timeout.
 *
 * @module
 */

import type { NodeId, Raft } from "../../../raft/mod.ts";
import type { TimerId } from "../../../lib/runtime/runtime.ts";
import { nodeOf } from "../common/replica_id.ts";
import type { RunningShard } from "../common/running_shard.ts";
import type { ShardHost } from "../cluster/shard_host.ts";

/** The maximum number of election attempts in one search for a leader. */
const CAMPAIGNS_MAX = 8;

/** The stagger between the nodes' first campaigns after a leader is lost. */
const STAGGER_MS = 20;

/** The longest pause between two campaigns while no node has passed the pre-vote. */
const CAMPAIGN_PAUSE_MS_MAX = 40;

/**
 * The pause between two campaigns once a real vote is under way, so that it can finish. Jitter
 * makes it up to twice as long.
 */
const VOTE_PAUSE_MS = 80;

export class LeaderSearch {
  readonly #shard: RunningShard;
  readonly #raft: Raft;
  readonly #host: ShardHost;
  /** The timers of the scheduled campaigns, one per search. */
  readonly #scheduled = new Set<TimerId>();

  constructor(
    shard: RunningShard,
    raft: Raft,
    host: ShardHost,
  ) {
    this.#shard = shard;
    this.#raft = raft;
    this.#host = host;
  }

  /** Call when the shard starts. */
  start(): void {
    const { voters } = this.#raft.configuration;
    // A sole voter need not wait for a timeout.
    if (voters.length === 1 && voters[0] === this.#raft.id) this.#campaignNow();
    this.connected();
  }

  /** Call when the shard closes. */
  stop(): void {
    for (const timer of this.#scheduled) this.#host.clock.clearTimeout(timer);
    this.#scheduled.clear();
  }

  /**
   * Call on startup and when a peer connects. Campaigning lets a restarted cluster elect a leader
   * without a timeout. If there already is a leader, the peers reject the pre-vote.
   */
  connected(): void {
    if (this.#shard.leader === 0 && this.#scheduled.size === 0) this.#campaignStaggered(0);
  }

  /** Starts an election if the disconnected node was the leader. */
  disconnected(node: NodeId): void {
    if (this.#shard.leader !== node || node === this.#host.nodeId) return;
    this.#shard.enter(() => this.#raft.forgetLeader());
    this.#campaignStaggered(node);
  }

  /**
   * Schedules more campaigns after the election timeout has started the first. The first may fail,
   * because peers that received the leader's last message slightly later still consider it alive.
   *
   * @param term The Raft term before the first campaign.
   */
  leaderSilent(term: number): void {
    this.#campaign(CAMPAIGNS_MAX, term, this.#host.random() * CAMPAIGN_PAUSE_MS_MAX);
  }

  /**
   * Campaigns after a delay based on the node ID, to avoid split votes.
   *
   * @param lost The leader that was lost, or 0.
   */
  #campaignStaggered(lost: NodeId): void {
    const { nodeId, random } = this.#host;
    const nodes = this.#raft.configuration.voters.map(nodeOf);
    const before = nodes.filter((id) => id !== lost && id < nodeId).length;
    this.#campaign(CAMPAIGNS_MAX, this.#raft.term, before * STAGGER_MS + random() * STAGGER_MS / 4);
  }

  /**
   * Campaigns repeatedly until there is a leader. Pauses are short during the pre-vote, which peers
   * reject until they notice the loss. A higher term means that a node has passed the pre-vote. The
   * real vote takes two syncs and two hops, and campaigning again too soon would depose its winner.
   */
  #campaign(attempts: number, term: number, pauseMs: number): void {
    if (this.#shard.isClosed) return;
    const { clock, random } = this.#host;
    const votingSeen = this.#raft.term > term;
    const timer = clock.setTimeout(() => {
      this.#scheduled.delete(timer);
      if (this.#shard.isClosed || this.#raft.leader !== 0) return;
      // Do not interrupt a vote that began during a short pause, or one that is waiting for a slow
      // disk.
      if (!this.#shard.isVoting && (votingSeen || this.#raft.term === term)) this.#campaignNow();
      if (attempts <= 1) return;
      const nextPauseMs = this.#raft.term > term
        ? VOTE_PAUSE_MS * (1 + random())
        : random() * CAMPAIGN_PAUSE_MS_MAX;
      this.#campaign(attempts - 1, votingSeen ? this.#raft.term : term, nextPauseMs);
    }, pauseMs);
    this.#scheduled.add(timer);
  }

  #campaignNow(): void {
    this.#shard.enter(() => this.#raft.campaign());
  }
}
