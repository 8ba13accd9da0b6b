/**
 * The cluster's member list, stored in shard 0.
 *
 * 1. `beginMembers` records the initial list, once all nodes support it.
 * 2. `addNode` assigns an id to a new node, and `removeNode` starts removing one. Each increments
 *    the revision.
 * 3. The leader of each shard reconciles its replicas with the list, and reports that with
 *    `followMembers`. When all shards have, the change is complete: the node is a member, or
 *    removed.
 *
 * From feature level 3 on, a shard may report a revision as applied while joining nodes are still
 * `missing` from it. Only those nodes stay `joining`, so a failed join does not block later
 * changes.
 *
 * Every command is idempotent.
 *
 * @module
 */

import type { CommandOf } from "../../../format/commands.ts";
import { invariant } from "../structures/invariant.ts";
import { COMMAND_BOUNDS } from "../../../format/limits.ts";
import type { ListedNode, MemberList } from "../../../format/member_list.ts";
import { limitReached, OK, refused, type Reply } from "../../../format/replies.ts";

/** The commands that change the list. */
export type MemberCommand = CommandOf<
  "beginMembers" | "addNode" | "removeNode" | "moveNode" | "drainNode" | "followMembers"
>;

export class MemberTable {
  #list: MemberList | undefined;

  /** The list; `undefined` until there is one. */
  get list(): MemberList | undefined {
    return this.#list;
  }

  /**
   * Applies a command. `shardCount` includes shards that are being added, and is 0 if no shard was
   * ever added.
   */
  change(command: MemberCommand, shardCount: number): Reply {
    if (command.kind === "beginMembers") return this.#begin(command);
    const list = this.#list;
    if (list === undefined) return refused("overloaded", "The member list is not initialized yet");
    if (command.kind === "addNode") return this.#add(list, command);
    if (command.kind === "followMembers") return this.#recordProgress(list, command, shardCount);
    const node = list.nodes.find(({ id }) => id === command.node);
    if (command.kind === "removeNode") return this.#remove(list, node);
    if (node === undefined) {
      return refused("invalidArgument", `There is no node ${command.node} in the cluster`);
    }
    if (command.kind === "moveNode") {
      const { peerAddress } = command;
      if (peerAddress !== node.peerAddress) this.#set(list, { ...node, peerAddress });
    } else {
      const { isDrained = false, ...rest } = node;
      if (isDrained === command.isDrained) return OK;
      // Increment the revision, so that the shards apply the change and move their leadership.
      const next = { ...list, revision: list.revision + 1 };
      this.#set(next, command.isDrained ? { ...rest, isDrained: true } : rest);
    }
    return OK;
  }

  restore(list: MemberList): void {
    this.#list = list;
  }

  checkInvariants(): void {
    const { nodes = [], lastId = 0, revision = 0, followed = [] } = this.#list ?? {};
    let before = 0;
    for (const { id, change, since = 0, missingFrom } of nodes) {
      invariant(
        missingFrom === undefined || change === "joining",
        "Only joining nodes are missing",
      );
      invariant(id > before && id <= lastId, "Nodes are sorted by id");
      invariant((change === undefined) === (since === 0), "A change has a revision");
      invariant(since <= revision, "A change's revision is not in the future");
      before = id;
    }
    invariant(followed.every((one) => one <= revision), "No shard is ahead of the member list");
  }

  #begin({ uid, nodes, shardCount }: CommandOf<"beginMembers">): Reply {
    if (this.#list !== undefined) return OK;
    const sorted = nodes.toSorted((a, b) => a.id - b.id);
    const followed = Array.from({ length: shardCount }, () => 1);
    this.#list = { uid, revision: 1, nodes: sorted, lastId: sorted.at(-1)?.id ?? 0, followed };
    return OK;
  }

  /**
   * Assigns an id to a new node. A retry is recognized by the incarnation of its data directory.
   */
  #add(list: MemberList, { peerAddress, incarnation }: CommandOf<"addNode">): Reply {
    const known = list.nodes.find((node) => node.incarnation === incarnation);
    if (known !== undefined) {
      const node = { ...known, peerAddress };
      this.#set(list, node);
      return { kind: "nodeAdded", node };
    }
    const other = list.nodes.find((node) => node.peerAddress === peerAddress);
    if (other !== undefined) {
      return refused(
        "invalidArgument",
        `Address ${peerAddress} belongs to node ${other.id}: ` +
          "if that node no longer exists, remove it first",
      );
    }
    const { nodesMax, nodeIdMax } = COMMAND_BOUNDS;
    if (list.nodes.length >= nodesMax) return limitReached("nodes", nodesMax);
    if (list.lastId >= nodeIdMax) return limitReached("node ids", nodeIdMax);
    const revision = list.revision + 1;
    const id = list.lastId + 1;
    const node = { id, peerAddress, incarnation, change: "joining", since: revision } as const;
    this.#list = { ...list, revision, lastId: id, nodes: [...list.nodes, node] };
    return { kind: "nodeAdded", node };
  }

  /** Starts removing a node. Succeeds if it is already removed. */
  #remove(list: MemberList, node: ListedNode | undefined): Reply {
    if (node === undefined || node.change === "leaving") return OK;
    if (list.nodes.every(({ id, change }) => id === node.id || change === "leaving")) {
      return refused(
        "invalidArgument",
        `Cannot remove node ${node.id}: it is the last node of the cluster`,
      );
    }
    const revision = list.revision + 1;
    const { missingFrom: _, ...rest } = node;
    this.#set({ ...list, revision }, { ...rest, change: "leaving", since: revision });
    return OK;
  }

  /**
   * Records a shard's progress, and completes the changes that all shards have applied. A leader
   * that reports an older revision than the recorded one is using a stale list. It is rejected,
   * because it might make a removed node a voter.
   */
  #recordProgress(
    list: MemberList,
    { shard, revision, missing }: CommandOf<"followMembers">,
    shardCount: number,
  ): Reply {
    const known = list.followed[shard] ?? 0;
    if (revision < known) {
      return refused(
        "overloaded",
        `Shard ${shard} has already applied revision ${known} of the member list`,
      );
    }
    const count = Math.max(list.followed.length, shardCount, shard + 1);
    const followed = Array.from({ length: count }, (_, at) => list.followed[at] ?? 0);
    followed[shard] = Math.min(revision, list.revision);
    const appliedByAll = Math.min(...followed);
    const nodes = list.nodes.flatMap((node): ListedNode[] => {
      const { change, since = Infinity, missingFrom: before = [], ...rest } = node;
      if (change === undefined || since > followed[shard]!) return [node];
      let missingFrom = before;
      if (change === "joining" && missing !== undefined) {
        if (!missing.includes(node.id)) missingFrom = before.filter((one) => one !== shard);
        // Only a shard's first report can list a node as missing, so a delayed duplicate cannot
        // undo progress.
        else if (known < since) missingFrom = [...before, shard].sort((a, b) => a - b);
      }
      if (missingFrom.length > 0) return [{ ...rest, change, since, missingFrom }];
      if (since > appliedByAll) return [{ ...rest, change, since }];
      return change === "leaving" ? [] : [rest];
    });
    this.#list = { ...list, followed, nodes };
    return OK;
  }

  #set(list: MemberList, node: ListedNode): void {
    this.#list = { ...list, nodes: list.nodes.map((one) => one.id === node.id ? node : one) };
  }
}
