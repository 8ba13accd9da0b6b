/**
 * Reconciles a shard's Raft configuration with the member list in shard 0
 * (`server/queue/tables/member_table.ts`).
 *
 * The reconciler takes one step at a time (`server/broker/replication/member_plan.ts`). It reports
 * to shard 0 when the shard matches the newest revision, and which joining nodes it still lacks.
 *
 * Before it moves votes between nodes, it checks with shard 0 that its list is no older than the
 * last one the shard followed. A leader with an older list could return a vote to a node that is
 * about to stop, and so cost the shard its quorum.
 *
 * A drained node transfers any leadership that it acquires. The leader of shard 0 also creates the
 * list, and removes a joining node that stays unreachable.
 *
 * @module
 */

import type { MemberList } from "../../queue/mod.ts";
import { type Configuration, members, type NodeId } from "../../../raft/mod.ts";
import { sleep } from "../../../lib/runtime/waiting.ts";
import type { ShardHost } from "../cluster/shard_host.ts";
import { JOIN_TIMEOUT_MS, pickVoters } from "../common/member_rules.ts";
import { nodeOf, type ReplicaId } from "../common/replica_id.ts";
import type { RunningShard } from "../common/running_shard.ts";
import {
  type Group,
  type MemberStep,
  nextMemberStep,
  unreachableNodes,
} from "../replication/member_plan.ts";
import { mayLead } from "../replication/successor.ts";
import { Reconciler } from "./reconciler.ts";
import { listedNode } from "../cluster/members.ts";

/** The interval between the steps of a change. */
const STEP_MS = 100;

/** The poll interval while waiting for a replica that is to become a voter. */
const AWAITED_MS = 250;

/** The time allowed for a leadership transfer. */
const HAND_OVER_MS = 1_000;

/**
 * A voter that is unreachable for this long lends its vote to a standby (a non-voter). This is
 * longer than a normal restart takes.
 */
const ABSENT_MS = 30_000;

/** How often outages are checked while the cluster has a standby or a joining node. */
const OUTAGE_CHECK_MS = 5_000;

/** Has a single task: to plan the next step and take it. */
export class MemberReconciler extends Reconciler<"look"> {
  protected override readonly failureMessage = "Failed to update shard membership; retrying";
  protected override readonly retries = { msMin: 50, msMax: 1_000, factor: 2 };
  /** By node: the new replica that has requested to join. */
  readonly #joinRequests = new Map<NodeId, ReplicaId>();
  /** The list and configuration that were last fully reconciled. */
  #doneList: MemberList | undefined;
  #doneConfiguration: Configuration | undefined;
  /** When the next outage check is due, in monotonic time. */
  #doneUntilMs = Infinity;
  /** When each node became unreachable, as seen in this term. */
  #unreachableSinceMs = new Map<NodeId, number>();

  constructor(shard: RunningShard, host: ShardHost) {
    super(shard, host);
    host.members.watch(() => this.check());
  }

  protected override reset(): void {
    this.#joinRequests.clear();
    this.#doneConfiguration = undefined;
    this.#unreachableSinceMs.clear();
  }

  /** Handles a join request from another node's replica, which repeats it until admitted. */
  onJoinRequest(replica: ReplicaId): void {
    if (!this.leading) return;
    this.#joinRequests.set(nodeOf(replica), replica);
    this.check();
  }

  protected override tasks(): readonly "look"[] {
    const isDone = this.#joinRequests.size === 0 && !this.#lacksList &&
      this.#doneConfiguration === this.shard.configuration &&
      this.#doneList === this.host.members.list;
    if (!isDone) return ["look"];
    if (this.#doneUntilMs === Infinity) return [];
    const leftMs = this.#doneUntilMs - this.host.clock.monotonic();
    if (leftMs <= 0) return ["look"];
    if (!this.isCheckScheduled) this.checkIn(leftMs);
    return [];
  }

  protected override async execute(_task: "look", term: AbortSignal): Promise<void> {
    const pauseMs = this.#lacksList ? this.#createList() : await this.#takeStep(term);
    if (pauseMs > 0) await sleep(this.host.clock, pauseMs, term);
  }

  get #lacksList(): boolean {
    const { id, machine } = this.shard;
    return id === 0 && machine.members === undefined;
  }

  /** Creates the member list. */
  #createList(): number {
    const { members, random } = this.host;
    const nodes = members.nodes.map(listedNode);
    const uid = Array.from({ length: 4 }, () => {
      return Math.floor(random() * 2 ** 32).toString(16).padStart(8, "0");
    }).join("");
    const shardCount = this.host.shardCount();
    this.shard.proposeOwn({ kind: "beginMembers", uid, nodes, shardCount });
    return STEP_MS;
  }

  /** Takes the next step. Returns the delay before the one after it, in milliseconds. */
  async #takeStep(term: AbortSignal): Promise<number> {
    const { configuration } = this.shard;
    const { list } = this.host.members;
    const known = members(configuration);
    const asking = [...this.#joinRequests.values()].filter((replica) => !known.includes(replica));
    this.#joinRequests.clear();
    const group = { ...this.shard.status(), list, asking };
    this.#trackOutages(group);
    if (this.shard.id === 0) this.#expireJoins();
    const step = nextMemberStep({ ...group, absent: this.#unreachableFor(ABSENT_MS) });
    if (step.kind === "wait") return STEP_MS;
    if (step.kind === "handOver") {
      this.#handOverTo(step.heirs.map(nodeOf));
      return HAND_OVER_MS;
    }
    if (step.kind === "change") {
      if (step.movesVotes && list !== undefined) {
        await this.#follow(list.followed[this.shard.id] ?? 0);
      }
      if (!term.aborted && this.shard.configuration === configuration) this.#change(step);
      return STEP_MS;
    }
    if (list !== undefined) {
      if (this.#handOver(list, configuration)) return HAND_OVER_MS;
      if (await this.#report(list, step.kind === "awaitJoin" ? step.missing : [])) return STEP_MS;
    }
    if (step.kind === "awaitJoin") return STEP_MS;
    if (!step.isFinal) return AWAITED_MS;
    const { nodes = [] } = list ?? {};
    const isWatched = pickVoters(nodes).length < nodes.length ||
      nodes.some(({ change }) => change === "joining");
    this.#doneUntilMs = isWatched ? this.host.clock.monotonic() + OUTAGE_CHECK_MS : Infinity;
    this.#doneList = list;
    this.#doneConfiguration = configuration;
    // Outage tracking stops until the list changes, and these observations would be stale by then.
    if (!isWatched) this.#unreachableSinceMs.clear();
    return 0;
  }

  #trackOutages(group: Group): void {
    const nowMs = this.host.clock.monotonic();
    const before = this.#unreachableSinceMs;
    this.#unreachableSinceMs = new Map(
      unreachableNodes(group).map((node) => [node, before.get(node) ?? nowMs]),
    );
  }

  #unreachableFor(ms: number): NodeId[] {
    const limitMs = this.host.clock.monotonic() - ms;
    return [...this.#unreachableSinceMs].flatMap(([node, sinceMs]) =>
      sinceMs <= limitMs ? [node] : []
    );
  }

  /** Removes joining nodes that have been unreachable for too long. Shard 0 only. */
  #expireJoins(): void {
    const expired = this.#unreachableFor(JOIN_TIMEOUT_MS);
    for (const { id: node, peerAddress, change } of this.shard.machine.members?.nodes ?? []) {
      if (change !== "joining" || !expired.includes(node)) continue;
      this.#unreachableSinceMs.delete(node);
      this.host.log.warn("Join timed out: removing the unreachable node", { node, peerAddress });
      this.shard.proposeOwn({ kind: "removeNode", node });
    }
  }

  /**
   * Reports this shard's progress to shard 0, unless the list already shows it. Returns whether it
   * did.
   */
  async #report(list: MemberList, missing: readonly NodeId[]): Promise<boolean> {
    const { id: shard } = this.shard;
    const hasArrival = list.nodes.some(({ id, missingFrom }) =>
      missingFrom?.includes(shard) === true && !missing.includes(id)
    );
    if (!hasArrival && (list.followed[shard] ?? 0) >= list.revision) return false;
    await this.#follow(list.revision, missing);
    return true;
  }

  #change({ steps }: Extract<MemberStep, { kind: "change" }>): void {
    if (!this.shard.changeMembers(steps)) return;
    const changes = steps.map(({ kind, node }) => `${kind} ${node}`).join(", ");
    this.host.log.info("Changing shard membership", { shard: this.shard.id, changes });
  }

  /**
   * Reports the revision that this shard follows. Shard 0 rejects one older than the last report.
   */
  #follow(revision: number, missing?: readonly NodeId[]): Promise<void> {
    const { id: shard } = this.shard;
    return this.host.client.submit(0, {
      kind: "followMembers",
      shard,
      revision,
      ...(missing && { missing }),
    });
  }

  /** Transfers leadership if this node should not lead. */
  #handOver(list: MemberList, configuration: Configuration): boolean {
    const { nodeId, capacity } = this.host;
    const eligible = configuration.voters.map(nodeOf).filter((node) => mayLead(list, node));
    if (eligible.length === 0) return false;
    // A node with a nearly full disk would transfer leadership again immediately.
    const withSpace = eligible.filter((node) => capacity.hasSpace(node));
    const nodes = withSpace.length > 0 ? withSpace : eligible;
    if (nodes.includes(nodeId)) return false;
    this.#handOverTo(nodes);
    return true;
  }

  /** Transfers leadership to one of `nodes`, preferring the round-robin choice. */
  #handOverTo(nodes: readonly NodeId[]): void {
    const next = this.#roundRobin(nodes);
    if (this.shard.transferLeadership((node) => node === next)) return;
    this.shard.transferLeadership((node) => nodes.includes(node));
  }

  /** The round-robin choice among `nodes` for this shard. */
  #roundRobin(nodes: readonly NodeId[]): NodeId {
    return nodes.toSorted((a, b) => a - b)[this.shard.id % nodes.length]!;
  }
}
