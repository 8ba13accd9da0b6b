/**
 * The nodes of the cluster, as this node knows them right now.
 *
 * Until shard 0 has a list (`queue/tables/member_table.ts`), they are those of `--cluster`. From then on they are those
 * of the list. Each node follows it as its replica of shard 0 applies the log, and keeps the newest one in its data
 * directory, so that it finds the others after a start.
 *
 * A replica that starts goes through its log again, and has older lists on the way: these do not count.
 *
 * @module
 */

import type { MemberList } from "../../queue/mod.ts";
import type { NodeId } from "../../raft/mod.ts";
import { parseAddress } from "../../runtime/address.ts";
import type { ClusterMember } from "../common/config.ts";

/** The nodes of the cluster, for those who change nothing of the list. */
export interface KnownMembers {
  /** The list of shard 0; `undefined` until there is one. */
  readonly list: MemberList | undefined;
  /** All nodes, also those that are joining or leaving, each with the address where the others reach it. */
  readonly nodes: readonly ClusterMember[];
  /** The numbers of all nodes but this one. */
  readonly others: readonly NodeId[];
  /** Whether other nodes have all that this one has. Before that, nothing here may be given up. */
  readonly hasCopies: boolean;
  /** Whether a node was removed: it had a number, and nobody else gets that. */
  isGone(node: NodeId): boolean;
  /** Calls back after each change. */
  watch(changed: () => void): void;
}

/** See the module comment. */
export class Members implements KnownMembers {
  readonly #nodeId: NodeId;
  #nodes: readonly ClusterMember[];
  #list: MemberList | undefined;
  /** What shard 0 has here. */
  #followed: MemberList | undefined;
  readonly #watchers: (() => void)[] = [];

  /**
   * @param nodes Those of `--cluster`, which count while there is no list.
   * @param list The newest one that this node knows.
   */
  constructor(nodeId: NodeId, nodes: readonly ClusterMember[], list?: MemberList) {
    this.#nodeId = nodeId;
    this.#nodes = nodes;
    if (list !== undefined) this.#take(list);
  }

  get list(): MemberList | undefined {
    return this.#list;
  }

  get nodes(): readonly ClusterMember[] {
    return this.#nodes;
  }

  /** The numbers of all nodes. */
  get ids(): readonly NodeId[] {
    return this.#nodes.map(({ id }) => id);
  }

  get others(): readonly NodeId[] {
    return this.ids.filter((id) => id !== this.#nodeId);
  }

  /** How many nodes there are, without those that have yet to join: a majority is one of these. */
  get settledCount(): number {
    return this.#settled.length;
  }

  get hasCopies(): boolean {
    return this.#settled.some((id) => id !== this.#nodeId);
  }

  get #settled(): readonly NodeId[] {
    const joining = this.#list?.nodes.filter(({ change }) => change === "joining") ?? [];
    return this.ids.filter((id) => !joining.some((node) => node.id === id));
  }

  isGone(node: NodeId): boolean {
    return this.#list !== undefined && node <= this.#list.lastId && !this.ids.includes(node);
  }

  /** Takes over the list that shard 0 has here when it has changed, unless a newer one is known. */
  follow(list: MemberList | undefined): void {
    if (list === this.#followed) return;
    this.#followed = list;
    this.find(list);
  }

  /** Takes over the list that shard 0 has elsewhere, unless a newer one is known. */
  find(list: MemberList | undefined): void {
    if (list !== undefined && list !== this.#list && ageOf(list, this.#list) >= 0) this.#take(list);
  }

  /**
   * Takes over the list of another node if it is newer. A node whose disk is empty, or that was away for long, cannot do
   * without: the leader of shard 0 may be one that it does not know.
   */
  hear(list: MemberList | undefined): void {
    if (list !== undefined && ageOf(list, this.#list) > 0) this.#take(list);
  }

  watch(changed: () => void): void {
    this.#watchers.push(changed);
  }

  #take(list: MemberList): void {
    this.#list = list;
    this.#nodes = list.nodes.map(({ id, peerAddress }) => {
      return { id, peerAddress: parseAddress(peerAddress) };
    });
    for (const changed of this.#watchers) changed();
  }
}

/**
 * How much newer a list is than the one that is known; negative if it is older. Shards follow a revision one by one, and
 * never go back. Addresses and drains may differ all the same.
 */
function ageOf(list: MemberList, known: MemberList | undefined): number {
  if (known === undefined) return 1;
  return list.revision - known.revision || sumOf(list.followed) - sumOf(known.followed) ||
    missingReplicas(known) - missingReplicas(list);
}

function missingReplicas({ nodes }: MemberList): number {
  return sumOf(nodes.map(({ missingFrom = [] }) => missingFrom.length));
}

function sumOf(revisions: readonly number[]): number {
  return revisions.reduce((sum, revision) => sum + revision, 0);
}
