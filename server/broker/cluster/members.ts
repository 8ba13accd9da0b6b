/**
 * This node's current view of the cluster membership.
 *
 * The members come from `--cluster` until shard 0 has a member list
 * (`server/queue/tables/member_table.ts`). Each node follows that list as its replica of shard 0
 * applies the log, and persists the newest one, so that it can find its peers after a restart.
 *
 * Older lists that appear while the log is replayed at startup are ignored.
 *
 * @module
 */

import type { ListedNode, MemberList } from "../../queue/mod.ts";
import type { NodeId } from "../../../raft/mod.ts";
import { formatAddress, parseAddress } from "../../../lib/runtime/address.ts";
import type { ClusterMember } from "../common/config.ts";
import { sumOf } from "../../queue/structures/counts.ts";

/** A read-only view of the membership. */
export type KnownMembers = Pick<
  Members,
  "list" | "nodes" | "others" | "hasCopies" | "isRemoved" | "watch"
>;

export class Members {
  readonly #nodeId: NodeId;
  #nodes: readonly ClusterMember[];
  #list: MemberList | undefined;
  /** The list in the local replica of shard 0. */
  #followed: MemberList | undefined;
  readonly #watchers: (() => void)[] = [];

  /**
   * @param nodes The nodes of `--cluster`, used until there is a list.
   * @param list The newest list that this node knows.
   */
  constructor(nodeId: NodeId, nodes: readonly ClusterMember[], list?: MemberList) {
    this.#nodeId = nodeId;
    this.#nodes = nodes;
    if (list !== undefined) this.#adopt(list);
  }

  /** The list of shard 0; `undefined` until there is one. */
  get list(): MemberList | undefined {
    return this.#list;
  }

  /** All nodes with their peer addresses, including those that are joining or leaving. */
  get nodes(): readonly ClusterMember[] {
    return this.#nodes;
  }

  get ids(): readonly NodeId[] {
    return this.#nodes.map(({ id }) => id);
  }

  /** The IDs of all nodes but this one. */
  get others(): readonly NodeId[] {
    return this.ids.filter((id) => id !== this.#nodeId);
  }

  /** The number of nodes, excluding those that are still joining. Majorities are based on this. */
  get settledCount(): number {
    return this.#settled.length;
  }

  /** Whether other nodes replicate this node's data. If not, no replica may be discarded. */
  get hasCopies(): boolean {
    return this.#settled.some((id) => id !== this.#nodeId);
  }

  get #settled(): readonly NodeId[] {
    const joining = this.#list?.nodes.filter(({ change }) => change === "joining") ?? [];
    return this.ids.filter((id) => !joining.some((node) => node.id === id));
  }

  /** Whether a node was removed. Node IDs are never reused. */
  isRemoved(node: NodeId): boolean {
    return this.#list !== undefined && node <= this.#list.lastId && !this.ids.includes(node);
  }

  /** Adopts a changed list from the local replica of shard 0, unless a newer one is known. */
  follow(list: MemberList | undefined): void {
    if (list === this.#followed) return;
    this.#followed = list;
    this.adoptUnlessOlder(list);
  }

  /** Adopts a list from another replica of shard 0, unless a newer one is known. */
  adoptUnlessOlder(list: MemberList | undefined): void {
    if (list !== undefined && list !== this.#list && compareLists(list, this.#list) >= 0) {
      this.#adopt(list);
    }
  }

  /**
   * Adopts a peer's list if it is newer. A node with an empty disk or after a long outage needs
   * this, because it may not know the leader of shard 0.
   */
  adoptIfNewer(list: MemberList | undefined): void {
    if (list !== undefined && compareLists(list, this.#list) > 0) this.#adopt(list);
  }

  /** Calls back after each change. */
  watch(changed: () => void): void {
    this.#watchers.push(changed);
  }

  #adopt(list: MemberList): void {
    this.#list = list;
    this.#nodes = list.nodes.map(({ id, peerAddress }) => {
      return { id, peerAddress: parseAddress(peerAddress) };
    });
    for (const changed of this.#watchers) changed();
  }
}

/**
 * Positive if `list` is newer than `known`, negative if older. Within one revision, the list that
 * more shards have followed or admitted joining nodes in is newer, because that progress never goes
 * back. Lists that compare equal may still differ in addresses and drains.
 */
function compareLists(list: MemberList, known: MemberList | undefined): number {
  if (known === undefined) return 1;
  return list.revision - known.revision || sumOf(list.followed) - sumOf(known.followed) ||
    missingReplicas(known) - missingReplicas(list);
}

function missingReplicas({ nodes }: MemberList): number {
  return sumOf(nodes.map(({ missingFrom = [] }) => missingFrom.length));
}

/** A member in the form of the member list, which has addresses as strings. */
export function listedNode({ id, peerAddress }: ClusterMember): ListedNode {
  return { id, peerAddress: formatAddress(peerAddress) };
}
