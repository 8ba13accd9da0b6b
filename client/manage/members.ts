/**
 * Cluster membership and the number of shards.
 *
 * @module
 */

import type { ListedNode, MemberList } from "../../queue/format/member_list.ts";
import { ErrorCode } from "../../wire/mod.ts";
import type { ClientCore } from "../cluster/core.ts";
import { hasCode } from "../common/errors.ts";
import { checkOptionNames, type OptionNames } from "../common/option_names.ts";
import { waitOf, waitOptionNames, type WaitOptions } from "../common/options.ts";

/** A node of the cluster. */
export interface ClusterNode {
  /** The node id. Ids are never reused. */
  readonly nodeId: number;
  /** The address that other nodes connect to, as `host:port`. */
  readonly peerAddress: string;
  /**
   * `joining` until every shard has added the node. `leaving` until every shard has removed it,
   * after which it is no longer listed.
   */
  readonly state: "member" | "joining" | "leaving";
  /** While the node is joining or leaving: the shards that have not completed the change. */
  readonly shardsLeft: readonly number[];
  /** Whether the node is drained, which keeps it from leading shards. */
  readonly isDrained: boolean;
}

/** Options for `Client.drainNode()`. */
export interface DrainOptions extends WaitOptions {
  /** Ends the drain, so that the node can lead again. @default {false} */
  readonly end?: boolean | undefined;
}

const drainOptionNames: OptionNames<DrainOptions> = ["end", ...waitOptionNames];

/** Options for `Client.editCluster()`. */
export interface EditClusterOptions extends WaitOptions {
  /** The target number of shards. It cannot decrease. */
  readonly shards: number;
}

const editClusterOptionNames: OptionNames<EditClusterOptions> = ["shards", ...waitOptionNames];

/** Adds shards. */
export async function editCluster(core: ClientCore, options: EditClusterOptions): Promise<void> {
  checkOptionNames("change the cluster", options, editClusterOptionNames);
  const { shards } = options;
  const request = { kind: "editCluster", shards } as const;
  await core.shards.request(`grow the cluster to ${shards} shards`, request, waitOf(options));
}

/**
 * Lists the nodes. Empty until all nodes run 0.3.0 or later, because the cluster stores no member
 * list before that.
 */
export async function clusterNodes(core: ClientCore, options: WaitOptions): Promise<ClusterNode[]> {
  checkOptionNames("list the nodes", options, waitOptionNames);
  const members = await memberList(core, options).catch((error) => {
    if (hasCode(error, ErrorCode.unknownRequest)) return undefined;
    throw error;
  });
  return members?.nodes.map((node) => clusterNode(node, members)) ?? [];
}

/** Fetches the member list as shard 0 stores it; `undefined` if the cluster has none yet. */
export async function memberList(
  core: ClientCore,
  options: WaitOptions,
): Promise<MemberList | undefined> {
  return (await core.shards.request("list the nodes", { kind: "listMembers" }, options)).members;
}

/** Converts an entry of the member list to its public form. */
export function clusterNode(
  { id: nodeId, peerAddress, change, since = 0, missingFrom, isDrained = false }: ListedNode,
  { followed }: MemberList,
): ClusterNode {
  const shardsLeft = followed.flatMap((revision, shard) =>
    revision < since || missingFrom?.includes(shard) ? [shard] : []
  );
  return { nodeId, peerAddress, state: change ?? "member", shardsLeft, isDrained };
}

export async function removeNode(
  core: ClientCore,
  node: number,
  options: WaitOptions,
): Promise<void> {
  checkOptionNames("remove a node", options, waitOptionNames);
  await core.shards.request(`remove node ${node}`, { kind: "removeNode", node }, options);
}

/** Starts or ends the drain of a node. */
export async function drainNode(
  core: ClientCore,
  node: number,
  options: DrainOptions,
): Promise<void> {
  checkOptionNames("drain a node", options, drainOptionNames);
  const { end = false } = options;
  const request = { kind: "drainNode", node, isDrained: !end } as const;
  const what = end ? `end the drain of node ${node}` : `drain node ${node}`;
  await core.shards.request(what, request, waitOf(options));
}
