/**
 * Spreads shard leadership evenly over the nodes after restarts, failovers and membership changes.
 *
 * Every node knows the leader of every shard, computes the same plan, and executes only its own
 * transfers. A transfer pauses a shard briefly, so the plan has as few as possible and waits until
 * the cluster is stable.
 *
 * @module
 */

import type { MemberList } from "../../queue/mod.ts";
import type { NodeId } from "../../../raft/mod.ts";
import type { Clock } from "../../../lib/runtime/runtime.ts";
import type { FollowerStatus } from "../../../lib/wire/mod.ts";
import type { Logger } from "../common/logger.ts";
import { mayLead } from "../replication/successor.ts";

/** How often {@linkcode LeaderBalancer.check} should run. */
export const BALANCE_CHECK_MS = 1_000;

/** Leaders and eligible nodes must be unchanged for this long before any transfer. */
export const STABLE_MS = 30_000;

/**
 * The wait doubles with each attempt, up to this, in case a node cannot keep the shards that it
 * gets.
 */
const STABLE_MS_MAX = 30 * 60_000;

/** The backoff is reset once this node has had nothing to transfer for this long. */
const RESET_MS = 5 * 60_000;

/**
 * For this long after a join, removal or drain, transfers skip the stability wait, because the
 * operator expects leaders to move.
 */
const PROMPT_MS = 10_000;

/** One leadership transfer. */
export interface Transfer {
  readonly shard: number;
  readonly from: NodeId;
  readonly to: NodeId;
}

/**
 * Plans the fewest transfers after which the nodes' leader counts differ by at most one.
 *
 * @param leaders The leader of each shard, by shard.
 * @param nodes The nodes that can lead. If a shard has another leader or none, the plan is empty:
 *   leaders are moving.
 */
export function planTransfers(leaders: readonly NodeId[], nodes: readonly NodeId[]): Transfer[] {
  if (leaders.length === 0 || !leaders.every((leader) => nodes.includes(leader))) return [];
  const loads = nodes.map((node) => ({
    node,
    shards: leaders.flatMap((leader, shard) => leader === node ? [shard] : []),
  }));
  const transfers: Transfer[] = [];
  for (;;) {
    loads.sort((a, b) => a.shards.length - b.shards.length || a.node - b.node);
    const [least, most] = [loads[0]!, loads.at(-1)!];
    if (most.shards.length - least.shards.length <= 1) return transfers;
    // The highest shard goes first, so shard 0 with the catalog never moves.
    const shard = most.shards.pop()!;
    least.shards.unshift(shard);
    transfers.push({ shard, from: most.node, to: least.node });
  }
}

/** The parts of a node that balancing uses. */
export interface BalancerHost {
  readonly nodeId: NodeId;
  readonly members: { readonly list: MemberList | undefined; readonly ids: readonly NodeId[] };
  readonly clock: Clock;
  readonly log: Logger;
  /** The leader of each shard, by shard; 0 where none is known. */
  leaders(): readonly NodeId[];
  /** The followers of a shard that this node leads. */
  followersOf(shard: number): readonly FollowerStatus[];
  hasRoom(node: NodeId): boolean;
  /** Does nothing unless the target has caught up with the log. */
  transfer(shard: number, to: NodeId): void;
}

/** Transfers leadership of the shards that this node leads beyond its fair share. */
export class LeaderBalancer {
  readonly #host: BalancerHost;
  #stableMs = STABLE_MS;
  /**
   * The leaders and eligible nodes at the last check that found work, and since when they have been
   * the same.
   */
  #imbalance: { readonly state: string; readonly sinceMs: number } | undefined;
  #imbalancedAtMs = -Infinity;
  #candidates: string | undefined;
  #promptUntilMs = -Infinity;

  constructor(host: BalancerHost) {
    this.#host = host;
  }

  check(): void {
    const { nodeId, clock, log } = this.#host;
    const nowMs = clock.monotonic();
    const candidates = this.#candidatesAt(nowMs);
    const leaders = this.#host.leaders();
    const nodes = this.#eligible(candidates, leaders);
    const transfers = planTransfers(leaders, nodes).filter(({ from }) => from === nodeId);
    if (transfers.length === 0) {
      this.#imbalance = undefined;
      if (nowMs - this.#imbalancedAtMs >= RESET_MS) this.#stableMs = STABLE_MS;
      return;
    }
    this.#imbalancedAtMs = nowMs;
    const state = `${leaders} of ${nodes}`;
    if (this.#imbalance?.state !== state) {
      this.#imbalance = { state, sinceMs: nowMs };
      return;
    }
    if (nowMs >= this.#promptUntilMs) {
      if (nowMs - this.#imbalance.sinceMs < this.#stableMs) return;
      this.#stableMs = Math.min(2 * this.#stableMs, STABLE_MS_MAX);
    }
    this.#imbalance = undefined;
    for (const { shard, to } of transfers) {
      log.info("Rebalancing: transferring leadership", { shard, to });
      this.#host.transfer(shard, to);
    }
  }

  /**
   * The members that are not joining, leaving or drained. A change of this set starts the
   * {@linkcode PROMPT_MS} period.
   */
  #candidatesAt(nowMs: number): readonly NodeId[] {
    const { list, ids } = this.#host.members;
    const nodes = list?.nodes.filter(({ id, change }) => change === undefined && mayLead(list, id))
      .map(({ id }) => id) ?? ids.toSorted((a, b) => a - b);
    const candidates = nodes.join();
    if (candidates !== (this.#candidates ?? candidates)) this.#promptUntilMs = nowMs + PROMPT_MS;
    this.#candidates = candidates;
    return nodes;
  }

  /**
   * The candidates that have disk space, and are responsive voters in every shard that this node
   * leads.
   */
  #eligible(candidates: readonly NodeId[], leaders: readonly NodeId[]): readonly NodeId[] {
    const { nodeId } = this.#host;
    const led = leaders.flatMap((leader, shard) => leader === nodeId ? [shard] : []);
    // Skip the Raft status lookups in the usual case, in which this node leads no more than its
    // share.
    if (led.length <= 1 || candidates.length <= 1) return [];
    const counts = candidates.map((node) => leaders.filter((leader) => leader === node).length);
    if (led.length - Math.min(...counts) <= 1) return [];
    const groups = led.map((shard) => this.#host.followersOf(shard));
    // A new leader would restart the outage timer after which the standby gets the vote.
    if (groups.some(awaitsStandby)) return [];
    const isVoting = (node: NodeId): boolean =>
      groups.every((followers) =>
        followers.some(({ nodeId, hasVote, state }) =>
          nodeId === node && hasVote && (state === "current" || state === "behind")
        )
      );
    return candidates.filter((node) =>
      this.#host.hasRoom(node) && (node === nodeId || isVoting(node))
    );
  }
}

/** Whether a voter is unreachable, and a non-voter could take its vote. */
function awaitsStandby(followers: readonly FollowerStatus[]): boolean {
  return followers.some(({ hasVote, state }) => hasVote && state === "silent") &&
    followers.some(({ hasVote, state }) => !hasVote && state !== "silent");
}
