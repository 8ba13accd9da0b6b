/**
 * Operations on the cluster, its nodes and their client connections.
 *
 * @module
 */

import type { Client, NodeInfo, WaitOptions } from "../../../../client/mod.ts";
import { coreOf, hasCode, memberList } from "../../../../client/internal.ts";
import { CONNECTION_PROTOCOLS } from "../../../../lib/wire/messages/connection_messages.ts";
import { ErrorCode } from "../../../../lib/wire/mod.ts";
import { messageOf } from "../../../../lib/runtime/thrown.ts";
import { connection, connectionList } from "../common/connection_shapes.ts";
import { RequestError } from "../common/problem.ts";
import { json, jsonBody, jsonResponseSpec, noContent, operation } from "./operation.ts";
import { booleanParameter, choice, integerParameter, text } from "./parameters.ts";
import { boolean, positive, uint, withTimestamps } from "../common/json_schema.ts";
import * as shapes from "../common/shapes.ts";

const tag = "Cluster";

/** The timeout for a node's status, in milliseconds. A slower node is shown without details. */
const STATUS_TIMEOUT_MS = 2_000;

/** The most connections in a response. */
const CONNECTIONS_MAX = 1_000;

/** The status of all nodes or one node, with its membership state if known. */
async function nodesJson(
  client: Client,
  nodes: readonly NodeInfo[],
  { timeoutMs = STATUS_TIMEOUT_MS, signal }: WaitOptions,
): Promise<shapes.Node[]> {
  const wait = { timeoutMs: Math.min(timeoutMs, STATUS_TIMEOUT_MS), signal };
  // Membership is omitted if it cannot be fetched, as when there is no quorum.
  const members = client.cluster.nodes(wait).catch(() => []);
  return await Promise.all(nodes.map(async (node) => {
    const object = await nodeJson(client, node, wait);
    const member = (await members).find(({ nodeId }) => nodeId === node.id);
    if (member === undefined) return object;
    const { state, shardsLeft, isDrained } = member;
    return { ...object, state, shardsLeft, isDrained };
  }));
}

/** The status of a node, or the reason why it is unavailable. */
async function nodeJson(
  client: Client,
  { id: nodeId, address }: NodeInfo,
  wait: WaitOptions,
): Promise<shapes.Node> {
  try {
    return withTimestamps(await client.cluster.nodeStatus(undefined, { nodeId, ...wait }));
  } catch (error) {
    return { nodeId, address, obstacle: messageOf(error) };
  }
}

export const clusterOperations = [
  operation({
    id: "getCluster",
    method: "GET",
    path: "/v1/cluster",
    tag,
    summary: "Get the cluster's nodes, shards and shard leaders",
    answers: {
      200: jsonResponseSpec("The cluster, as seen by the responding node", shapes.cluster),
    },
    async handle({ client, wait }) {
      return json(await client.cluster.metadata(wait));
    },
  }),
  operation({
    id: "editCluster",
    method: "PATCH",
    path: "/v1/cluster",
    tag,
    summary: "Add shards to the cluster",
    json: jsonBody({ shards: positive }),
    answers: {
      200: jsonResponseSpec("The cluster, once the new shards are available", shapes.cluster),
    },
    async handle({ client, body: { shards }, wait }) {
      await client.cluster.edit({ shards, ...wait });
      return json(await client.cluster.metadata(wait));
    },
  }),
  operation({
    id: "spreadQueues",
    method: "POST",
    path: "/v1/cluster:spread",
    tag,
    summary: "Rebalance all queues across the shards",
    description: "Responds when the moves are complete. They continue if the client disconnects.",
    answers: { 200: jsonResponseSpec("The moved partitions", shapes.moves) },
    async handle({ client, wait }) {
      return json({ moved: await client.cluster.spreadQueues(wait) });
    },
  }),
  operation({
    id: "listNodes",
    method: "GET",
    path: "/v1/nodes",
    tag,
    summary: "List nodes with their status: memory, disk and replicas",
    answers: { 200: jsonResponseSpec("The nodes", { nodes: [shapes.node] }) },
    async handle({ client, wait }) {
      const { nodes } = await client.cluster.metadata(wait);
      return json({ nodes: await nodesJson(client, nodes, wait) });
    },
  }),
  operation({
    id: "getNode",
    method: "GET",
    path: "/v1/nodes/{node}",
    tag,
    summary: "Get the status of a node",
    answers: { 200: jsonResponseSpec("The node", shapes.node) },
    async handle({ client, path, wait }) {
      return json(await oneNode(client, path.node, wait));
    },
  }),
  operation({
    id: "drainNode",
    method: "PATCH",
    path: "/v1/nodes/{node}",
    tag,
    summary: "Drain a node (move leadership off it), or end the drain",
    json: jsonBody({ isDrained: boolean }),
    answers: { 200: jsonResponseSpec("The node, once the change is committed", shapes.node) },
    async handle({ client, path, body: { isDrained }, wait }) {
      const node = parseNodeId(path.node);
      await client.cluster.drainNode(node, { end: !isDrained, ...wait })
        .catch((error) => rethrowForNode(client, node, error, wait));
      return json(await oneNode(client, path.node, wait));
    },
  }),
  operation({
    id: "removeNode",
    method: "DELETE",
    path: "/v1/nodes/{node}",
    tag,
    summary: "Remove a node permanently",
    description:
      "Responds once the removal is committed. The node is listed until it has left all shards.",
    answers: { 204: { description: "The node is leaving, or has left" } },
    async handle({ client, path, wait }) {
      const node = parseNodeId(path.node);
      await client.cluster.removeNode(node, wait).catch((error) =>
        rethrowForNode(client, node, error, wait)
      );
      return noContent();
    },
  }),
  operation({
    id: "listConnections",
    method: "GET",
    path: "/v1/connections",
    tag,
    summary: "List the client connections of all nodes and ports",
    description: "A user who may monitor only some queues gets only its own connections.",
    query: {
      user: text("Only the connections of this user."),
      node: integerParameter("Only the connections to this node.", { minimum: 1 }),
      protocol: choice("Only the connections with this protocol.", CONNECTION_PROTOCOLS),
      text: text("Text that the user, address, client name, virtual host or protocol contains."),
      max: integerParameter(`The most connections to return. Default: ${CONNECTIONS_MAX}.`, {
        minimum: 1,
        maximum: CONNECTIONS_MAX,
      }),
      after: text("The next of the previous response."),
    },
    answers: { 200: jsonResponseSpec("The connections, sorted by node", connectionList) },
    async handle({ client, query, wait }) {
      const { user, node: nodeId, protocol, text: search, max: limit = CONNECTIONS_MAX, after } =
        query;
      const options = { user, nodeId, protocol, search, limit, after, ...wait };
      return json(withTimestamps(await client.cluster.connections(options)));
    },
  }),
  operation({
    id: "closeConnection",
    method: "DELETE",
    path: "/v1/connections/{connection}",
    tag,
    summary: "Close a client connection",
    description: "Most clients reconnect. To keep one out, revoke its token.",
    answers: { 200: jsonResponseSpec("The connection that was closed", connection) },
    async handle({ client, path, wait }) {
      return json(withTimestamps(await client.cluster.closeConnection(path.connection, wait)));
    },
  }),
  operation({
    id: "removeProducers",
    method: "DELETE",
    path: "/v1/producers",
    tag,
    summary: "Remove named producers that are not connected",
    description: "Ends their deduplication. Set either user or all.",
    query: {
      user: text("The producers of this user, even a removed one."),
      all: booleanParameter("The producers of all users, and those without a user."),
    },
    answers: { 200: jsonResponseSpec("The number of removed producers", { removed: uint }) },
    async handle({ client, query: { user, all }, wait }) {
      return json({ removed: await client.cluster.removeProducers({ user, all, ...wait }) });
    },
  }),
];

async function oneNode(client: Client, number: string, wait: WaitOptions): Promise<shapes.Node> {
  const { nodes } = await client.cluster.metadata(wait);
  const node = nodes.find(({ id }) => String(id) === number);
  if (node === undefined) {
    const known = nodes.map(({ id }) => id).join(", ");
    const message = `Node ${number} not found. The cluster has nodes ${known}`;
    throw new RequestError(message, "invalidArgument", 404);
  }
  const [object] = await nodesJson(client, [node], wait);
  return object!;
}

/**
 * Rethrows the rejection of a membership change, with status 404 if the node is not a member. The
 * member list decides, because the error code for that case is `invalidArgument`.
 */
async function rethrowForNode(
  client: Client,
  node: number,
  error: unknown,
  wait: WaitOptions,
): Promise<never> {
  if (!hasCode(error, ErrorCode.invalidArgument)) throw error;
  const members = await memberList(coreOf(client), wait).catch(() => undefined);
  if (members === undefined || members.nodes.some(({ id }) => id === node)) throw error;
  throw new RequestError(error.message, "invalidArgument", 404);
}

function parseNodeId(node: string): number {
  if (/^\d{1,9}$/.test(node)) return Number(node);
  throw new RequestError(`Invalid node id "${node}": expected a number`);
}
