/**
 * A simulated operator who changes the membership during a run: adds, removes and drains nodes, and
 * replaces dead ones. Some joins fail: the node gets its id and never starts. Only some seeds have
 * an operator.
 *
 * The operator acts at any time, but stays within what a cluster can survive: only a minority of
 * the remaining nodes may have unreliable disks or wrong clocks.
 *
 * @module
 */

import type { MemberList } from "../../server/queue/mod.ts";
import { nodeOf } from "../../server/broker/mod.ts";
import { mayLead } from "../../server/broker/replication/successor.ts";
import { formatAddress } from "../../lib/runtime/address.ts";
import type { Shard } from "../../server/broker/shard/shard.ts";
import type { EncodableCommand } from "../../lib/wire/mod.ts";
import type { SimulatedCluster, SimulatedNode } from "./cluster.ts";
import type { Random } from "./world/random.ts";

/** Maximum number of nodes at a time. */
const NODES_MAX = 7;

/**
 * Maximum number of failed joins. They count toward `NODES_MAX`, and must leave room for real ones.
 */
const FAILED_JOINS_MAX = 2;

/** The fault plan that the operator must respect. */
interface Dangers {
  /** The nodes whose disks may lose synced data. */
  readonly unreliable: readonly SimulatedNode[];
  /** The nodes whose clocks may be wrong. */
  readonly badClocks: readonly SimulatedNode[];
}

function voterCount(nodeCount: number): number {
  return nodeCount > 2 && nodeCount % 2 === 0 ? nodeCount - 1 : nodeCount;
}

export class Operator {
  readonly #cluster: SimulatedCluster;
  readonly #dangers: Dangers;
  readonly #random: Random;
  readonly #pauseMs: number;
  #isActive = true;
  /** Nodes that simulate a failed join: they request a node id and never start. */
  readonly #failedJoins: SimulatedNode[] = [];

  constructor(cluster: SimulatedCluster, dangers: Dangers, random: Random) {
    this.#cluster = cluster;
    this.#dangers = dangers;
    this.#random = random;
    this.#pauseMs = random.magnitude(100, 5_000);
  }

  start(): void {
    this.#cluster.world.timeline.after(this.#random.wait(this.#pauseMs), () => {
      if (!this.#isActive) return;
      this.#act();
      this.start();
    });
  }

  /** Starts no more changes. Changes in progress must still complete. */
  stop(): void {
    this.#isActive = false;
  }

  /**
   * Retries requests that may have been lost, and stops nodes that cannot learn of their removal.
   */
  insist(): void {
    const list = this.#list;
    if (list === undefined) return;
    this.#numberFailedJoin(list);
    for (const node of this.#cluster.nodes) {
      const listed = list.nodes.find(({ id }) => id === node.id);
      if (!node.isLeaving || listed?.change === "leaving") continue;
      if (listed !== undefined) this.#ask("removeNode", { kind: "removeNode", node: node.id });
      else if (!node.hasLeft && node.isForgotten) node.destroy();
    }
  }

  /** Removes the nodes whose join has failed, without waiting for their timeout. */
  removeFailedJoins(): void {
    for (const node of this.#failedJoins) node.isLeaving = true;
  }

  /**
   * Whether all requested changes are complete and the right nodes are voters. A failed join must
   * not delay that.
   */
  get isDone(): boolean {
    const list = this.#list;
    if (list === undefined) return false;
    const { nodes, raftChecker } = this.#cluster;
    if (nodes.length > list.lastId) return false;
    const listed = list.nodes.filter(({ id, change }) =>
      change !== "joining" || !this.#failedJoins.some((node) => node.id === id && !node.isLeaving)
    );
    const ids = listed.map(({ id }) => id);
    const isRight = nodes.every(({ id, isGone, isDead }) =>
      ids.includes(id) !== (isGone || isDead)
    );
    if (!isRight || listed.some(({ change }) => change !== undefined)) return false;
    const voters = ids.slice(0, voterCount(ids.length));
    return Array.from({ length: raftChecker.shardCount }, (_, id) => this.#leaderOf(id)).every(
      (shard) => shard?.configuration.voters.map(nodeOf).sort().join() === voters.sort().join(),
    );
  }

  /** Whether the voters that are not drained lead the same number of shards, give or take one. */
  get isBalanced(): boolean {
    const list = this.#list;
    const leaders = this.#leaders;
    if (list === undefined || leaders.includes(0)) return false;
    const able = this.#leaderOf(0)!.configuration.voters.map(nodeOf).filter((id) =>
      mayLead(list, id)
    );
    if (able.length === 0) return true;
    const counts = able.map((id) => leaders.filter((leader) => leader === id).length);
    return leaders.every((id) => able.includes(id)) &&
      Math.max(...counts) - Math.min(...counts) <= 1;
  }

  /** The leader of each shard, or 0 if it has none. */
  get #leaders(): number[] {
    const { shardCount } = this.#cluster.raftChecker;
    return Array.from({ length: shardCount }, (_, id) => this.#leaderOf(id)?.leader ?? 0);
  }

  /** Describes the pending changes. */
  describe(): string {
    const { raftChecker } = this.#cluster;
    const groups = Array.from({ length: raftChecker.shardCount }, (_, id) => {
      return this.#leaderOf(id)?.configuration;
    });
    const there = this.#cluster.nodes.filter(({ hasLeft }) => !hasLeft).map(({ id }) => id);
    return JSON.stringify([there, this.#list, groups, this.#leaders]);
  }

  #leaderOf(id: number): Shard | undefined {
    const { nodes, raftChecker } = this.#cluster;
    return raftChecker.shards(id)
      .filter((shard, i) => nodes[i]!.running !== undefined && shard?.leading)
      .sort((a, b) => b.term - a.term)[0];
  }

  get #list(): MemberList | undefined {
    return this.#leaderOf(0)?.machine.members;
  }

  #act(): void {
    const list = this.#list;
    if (list === undefined) return;
    this.#numberFailedJoin(list);
    const random = this.#random;
    const staying = this.#cluster.nodes.filter(({ id, isLeaving, isDead }) =>
      !isLeaving && !isDead && list.nodes.some((one) => one.id === id)
    );
    const node = random.pick(staying);
    const kind = random.pick(["join", "join", "remove", "remove", "replace", "drain", "failJoin"]);
    if (kind === "failJoin") return this.#failJoin(list);
    if (kind === "drain") {
      const isDrained = random.chance(0.5);
      return this.#ask("drainNode", { kind: "drainNode", node: node.id, isDrained });
    }
    if (kind === "join") return this.#add(list);
    if (!this.#mayGo(node, staying, list)) return;
    if (kind === "replace") {
      this.#add(list);
      // Only a node that may lose its disk may be destroyed.
      if (this.#dangers.unreliable.includes(node)) node.destroy();
    }
    node.isLeaving = true;
    this.#ask("removeNode", { kind: "removeNode", node: node.id });
  }

  /**
   * Whether a node may be removed: only a minority of the remaining nodes may be unreliable, and no
   * other change may be in progress. That includes the promotion of a standby, and a removal whose
   * request was lost: the cluster still relies on that node.
   */
  #mayGo(node: SimulatedNode, staying: readonly SimulatedNode[], list: MemberList): boolean {
    const isChanging = list.nodes.some(({ id, change }) =>
      (change !== undefined || !staying.some((one) => one.id === id)) &&
      !this.#failedJoins.some((one) => one.id === id)
    );
    if (staying.length === 1 || isChanging || !this.#hasAllVoters(staying)) return false;
    const left = staying.filter((one) => one !== node);
    const minority = Math.floor((left.length - 1) / 2);
    const { unreliable, badClocks } = this.#dangers;
    return [unreliable, badClocks].every((some) => {
      return left.filter((one) => some.includes(one)).length <= minority;
    });
  }

  /** Whether every shard that has a leader has as many voters as these nodes allow. */
  #hasAllVoters(nodes: readonly SimulatedNode[]): boolean {
    const { shardCount } = this.#cluster.raftChecker;
    return Array.from({ length: shardCount }, (_, id) => this.#leaderOf(id)).every((shard) =>
      shard === undefined || shard.configuration.voters.length >= voterCount(nodes.length)
    );
  }

  /** Nodes join one at a time, because ids are assigned in join order. */
  #mayAdd(list: MemberList): boolean {
    return list.nodes.length < NODES_MAX && this.#cluster.nodes.length <= list.lastId;
  }

  #add(list: MemberList): void {
    if (!this.#mayAdd(list)) return;
    this.#note("a new node joins");
    this.#cluster.addNode().start();
  }

  #failJoin(list: MemberList): void {
    if (!this.#mayAdd(list) || this.#failedJoins.length >= FAILED_JOINS_MAX) return;
    this.#note("a join fails");
    this.#cluster.world.counters.add("members: joins failed");
    const node = this.#cluster.addNode();
    node.isDead = true;
    this.#failedJoins.push(node);
    this.#numberFailedJoin(list);
  }

  /** Requests a node id for the failed join that does not have one yet, if any. */
  #numberFailedJoin({ lastId }: MemberList): void {
    const node = this.#failedJoins.find(({ id }) => id > lastId);
    if (node === undefined) return;
    const peerAddress = formatAddress(node.peerAddress);
    this.#ask("addNode", { kind: "addNode", peerAddress, incarnation: `failed-${node.id}` });
  }

  #ask(what: string, command: EncodableCommand): void {
    this.#note(JSON.stringify(command));
    this.#leaderOf(0)?.proposeCommand(command, (outcome) => {
      const result = outcome.kind === "applied" ? outcome.reply.kind : outcome.kind;
      this.#cluster.world.counters.add(`members: ${what}: ${result}`);
    });
  }

  #note(text: string): void {
    this.#cluster.world.note(`OPERATOR ${text}`);
  }
}
