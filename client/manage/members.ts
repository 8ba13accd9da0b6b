/**
 * The cluster as it is written down: who belongs to it, who joins and who leaves, and how many shards there are.
 *
 * @module
 */

import type { ListedNode, MemberList } from "../../queue/format/member_list.ts";
import type { ClientCore } from "../cluster/core.ts";
import { checkOptionNames, type OptionNames } from "../common/option_names.ts";
import { waitOf, waitOptionNames, type WaitOptions } from "../common/options.ts";

/** A node of the cluster. */
export interface ClusterNode {
  /** Its number. No other node ever gets it. */
  readonly nodeId: number;
  /** Where the other nodes reach it, as `host:port`. */
  readonly peerAddress: string;
  /** `joining` until all shards have it, `leaving` until all shards have let it go. Then it is not listed any more. */
  readonly state: "member" | "joining" | "leaving";
  /** While it joins or leaves: the shards that are not done with it. */
  readonly shardsLeft: readonly number[];
  /** Whether it is to lead no shard. */
  readonly isDrained: boolean;
}

/** Settings of `Client.drainNode()`. */
export interface DrainOptions extends WaitOptions {
  /** Lets the node lead again. @default {false} */
  readonly end?: boolean | undefined;
}

const drainOptionNames: OptionNames<DrainOptions> = ["end", ...waitOptionNames];

/** What `Client.editCluster()` changes, and how long to wait. */
export interface EditClusterOptions extends WaitOptions {
  /** How many shards there are to be. There cannot be fewer than before. */
  readonly shards: number;
}

const editClusterOptionNames: OptionNames<EditClusterOptions> = ["shards", ...waitOptionNames];

/** Has more shards. */
export async function editCluster(core: ClientCore, options: EditClusterOptions): Promise<void> {
  checkOptionNames("change the cluster", options, editClusterOptionNames);
  const { shards } = options;
  const request = { kind: "editCluster", shards } as const;
  await core.shards.ask(`have ${shards} shards`, request, waitOf(options));
}

/** Lists the nodes; none while the cluster has no list. */
export async function clusterNodes(core: ClientCore, options: WaitOptions): Promise<ClusterNode[]> {
  checkOptionNames("list the nodes", options, waitOptionNames);
  const members = await memberList(core, options);
  return members?.nodes.map((node) => clusterNode(node, members)) ?? [];
}

/** The list as shard 0 stores it; `undefined` while the cluster has none. */
export async function memberList(
  core: ClientCore,
  options: WaitOptions,
): Promise<MemberList | undefined> {
  return (await core.shards.ask("list the nodes", { kind: "listMembers" }, options)).members;
}

/** A listed node in its public form. */
export function clusterNode(
  { id: nodeId, peerAddress, change, since = 0, missingFrom, isDrained = false }: ListedNode,
  { followed }: MemberList,
): ClusterNode {
  const shardsLeft = followed.flatMap((revision, shard) =>
    revision < since || missingFrom?.includes(shard) ? [shard] : []
  );
  return { nodeId, peerAddress, state: change ?? "member", shardsLeft, isDrained };
}

/** Lets a node go. */
export async function removeNode(
  core: ClientCore,
  node: number,
  options: WaitOptions,
): Promise<void> {
  checkOptionNames("remove a node", options, waitOptionNames);
  await core.shards.ask(`remove node ${node}`, { kind: "removeNode", node }, options);
}

/** Has a node lead no shard, or ends that. */
export async function drainNode(
  core: ClientCore,
  node: number,
  options: DrainOptions,
): Promise<void> {
  checkOptionNames("drain a node", options, drainOptionNames);
  const { end = false } = options;
  const request = { kind: "drainNode", node, isDrained: !end } as const;
  const what = end ? `end the drain of node ${node}` : `drain node ${node}`;
  await core.shards.ask(what, request, waitOf(options));
}
