/**
 * Has the replicas of a shard follow the list of nodes that shard 0 keeps (`queue/tables/member_table.ts`).
 *
 * The keeper beside the leader takes one step after the other (`broker/replication/member_plan.ts`), and tells shard 0
 * when the shard is in line with the newest revision, and which joining nodes it still lacks.
 *
 * Before votes move from node to node, it asks shard 0 whether the list is still the one that the shard went by last. A
 * leader with an older one could give a vote back to a node that is about to end, and so cost the shard its majority.
 *
 * A drained node hands over whatever it leads, however it came to that. The leader of shard 0 begins the list, and
 * removes a joining node that stays unreachable.
 *
 * @module
 */

import type { MemberList } from "../../queue/mod.ts";
import { type Configuration, members, type NodeId } from "../../raft/mod.ts";
import { formatAddress } from "../../runtime/address.ts";
import { sleep } from "../../runtime/waiting.ts";
import type { ShardHost } from "../cluster/shard_host.ts";
import { JOIN_TIMEOUT_MS, withVotes } from "../common/member_rules.ts";
import { nodeOf, type ReplicaId } from "../common/replica_id.ts";
import type { RunningShard } from "../common/running_shard.ts";
import {
  type Group,
  type MemberStep,
  nextMemberStep,
  unreachableNodes,
} from "../replication/member_plan.ts";
import { mayLead } from "../replication/successor.ts";
import { Keeper } from "./keeper.ts";
import { hasFeature } from "../../queue/mod.ts";

/** From one step of a change to the next, in milliseconds. */
const STEP_MS = 100;

/** From one look to the next while a replica is awaited that is to get a vote, in milliseconds. */
const AWAITED_MS = 250;

/** How long a node that is to lead may take for that, in milliseconds. */
const HAND_OVER_MS = 1_000;

/** A voter that is unreachable for this long lends its vote to a standby. Restarts take less. */
const ABSENT_MS = 30_000;

/** How often outages are checked while the cluster has a standby or a joining node. */
const OUTAGE_CHECK_MS = 5_000;

/** The keeper of one shard. It has one task: to look what the next step is, and to take it. */
export class MemberKeeper extends Keeper<"look"> {
  protected override readonly failure = "The replicas of a shard could not follow the nodes yet";
  protected override readonly retries = { msMin: 50, msMax: 1_000, factor: 2 };
  /** By node: the new replica that has asked to be taken in. */
  readonly #asking = new Map<NodeId, ReplicaId>();
  /** For what there is nothing more to do. */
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

  override lead(leading: boolean): void {
    this.#asking.clear();
    this.#doneConfiguration = undefined;
    this.#unreachableSinceMs.clear();
    super.lead(leading);
  }

  /** A replica of another node has no place in the group yet. It asks again and again. */
  asked(replica: ReplicaId): void {
    if (!this.leading) return;
    this.#asking.set(nodeOf(replica), replica);
    this.check();
  }

  protected override tasks(): readonly "look"[] {
    const isDone = this.#asking.size === 0 && !this.#lacksList &&
      this.#doneConfiguration === this.shard.configuration &&
      this.#doneList === this.host.members.list;
    if (!isDone) return ["look"];
    if (this.#doneUntilMs === Infinity) return [];
    const leftMs = this.#doneUntilMs - this.host.clock.monotonic();
    if (leftMs <= 0) return ["look"];
    if (!this.willLook) this.lookIn(leftMs);
    return [];
  }

  protected override async carryOut(_task: "look", term: AbortSignal): Promise<void> {
    const pauseMs = this.#lacksList ? this.#beginList() : await this.#takeStep(term);
    if (pauseMs > 0) await sleep(this.host.clock, pauseMs, term);
  }

  get #lacksList(): boolean {
    const { id, machine } = this.shard;
    return id === 0 && hasFeature(machine.level, "members") && machine.members === undefined;
  }

  /** Writes down the nodes that there are, now that all of them understand such a list. */
  #beginList(): number {
    const { members, random } = this.host;
    const nodes = members.nodes.map(({ id, peerAddress }) => {
      return { id, peerAddress: formatAddress(peerAddress) };
    });
    const uid = Array.from({ length: 4 }, () => {
      return Math.floor(random() * 2 ** 32).toString(16).padStart(8, "0");
    }).join("");
    const shardCount = this.host.shardCount();
    this.shard.proposeOwn({ kind: "beginMembers", uid, nodes, shardCount });
    return STEP_MS;
  }

  /** Takes the next step. Returns how long to wait before the one after it, in milliseconds. */
  async #takeStep(term: AbortSignal): Promise<number> {
    const { configuration } = this.shard;
    const { list } = this.host.members;
    const known = members(configuration);
    const asking = [...this.#asking.values()].filter((replica) => !known.includes(replica));
    this.#asking.clear();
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
    const isWatched = withVotes(nodes).length < nodes.length ||
      nodes.some(({ change }) => change === "joining");
    this.#doneUntilMs = isWatched ? this.host.clock.monotonic() + OUTAGE_CHECK_MS : Infinity;
    this.#doneList = list;
    this.#doneConfiguration = configuration;
    // Nothing is observed until the list changes, so an outage seen now says nothing then.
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

  /** Reports this shard's progress to shard 0, unless the list already shows it. Returns whether it did. */
  async #report(list: MemberList, missing: readonly NodeId[]): Promise<boolean> {
    const { id: shard, machine } = this.shard;
    // Below level 3, following a revision implies that the shard has every node.
    const reportsMissing = hasFeature(machine.level, "failedJoins");
    if (missing.length > 0 && !reportsMissing) return false;
    const hasArrival = list.nodes.some(({ id, missingFrom }) =>
      missingFrom?.includes(shard) === true && !missing.includes(id)
    );
    if (!hasArrival && (list.followed[shard] ?? 0) >= list.revision) return false;
    await this.#follow(list.revision, reportsMissing ? missing : undefined);
    return true;
  }

  #change({ steps }: Extract<MemberStep, { kind: "change" }>): void {
    if (!this.shard.changeMembers(steps)) return;
    const changes = steps.map(({ kind, node }) => `${kind} ${node}`).join(", ");
    this.host.log.info("The replicas of a shard change", { shard: this.shard.id, changes });
  }

  /** Tells shard 0 which revision this shard follows. It refuses an older one than it knows. */
  #follow(revision: number, missing?: readonly NodeId[]): Promise<void> {
    const { id: shard } = this.shard;
    return this.host.client.submit(0, {
      kind: "followMembers",
      shard,
      revision,
      ...(missing && { missing }),
    });
  }

  /** Hands over if this node is not to lead. */
  #handOver(list: MemberList, configuration: Configuration): boolean {
    const { nodeId, room } = this.host;
    const able = configuration.voters.map(nodeOf).filter((node) => mayLead(list, node));
    if (able.length === 0) return false;
    // A node whose disk is nearly full would hand over at once.
    const roomy = able.filter((node) => room.hasRoom(node));
    const nodes = roomy.length > 0 ? roomy : able;
    if (nodes.includes(nodeId)) return false;
    this.#handOverTo(nodes);
    return true;
  }

  /** Hands over to one of some nodes, if possible to the one whose turn it is. */
  #handOverTo(nodes: readonly NodeId[]): void {
    const next = this.#turnOf(nodes);
    if (this.shard.handOver((node) => node === next)) return;
    this.shard.handOver((node) => nodes.includes(node));
  }

  /** Of the nodes that may lead this shard, the one whose turn it is. */
  #turnOf(nodes: readonly NodeId[]): NodeId {
    return nodes.toSorted((a, b) => a - b)[this.shard.id % nodes.length]!;
  }
}
