/**
 * Lists and closes client connections. Each node knows only its own, and any node forwards a
 * request to it, so neither needs a quorum or a route to the other nodes.
 *
 * @module
 */

import { omitUndefined } from "../../lib/runtime/omit_undefined.ts";
import { messageOf } from "../../lib/runtime/thrown.ts";
import {
  CONNECTION_PROTOCOLS,
  type ConnectionInfo,
  connectionPageMax,
  parseConnectionId,
} from "../../lib/wire/messages/connection_messages.ts";
import {
  argumentTypeError,
  type ClientRequest,
  ErrorCode,
  type ReplyTo,
  type RequestOf,
  type TypedRequest,
} from "../../lib/wire/mod.ts";
import type { ClientCore } from "../cluster/core.ts";
import { checkRequest } from "../common/check_request.ts";
import { FlowMQError, hasCode } from "../common/errors.ts";
import type { OptionNames } from "../common/option_names.ts";
import { checkOptions, waitOf, type WaitOptions } from "../common/options.ts";
import { clusterMetadata, queryNode } from "./nodes.ts";

/** Options for `client.cluster.connections()`. */
export interface ListConnectionsOptions extends WaitOptions {
  /** Lists only the connections of this user. */
  readonly user?: string | undefined;
  /** Lists only the connections to this node. */
  readonly nodeId?: number | undefined;
  /** Lists only the connections with this protocol. */
  readonly protocol?: "native" | "websocket" | "http" | "sqs" | "amqp" | undefined;
  /**
   * Text that the user, address, client name, virtual host or protocol must contain, in any case.
   */
  readonly search?: string | undefined;
  /** The most connections to return. @default {all} */
  readonly limit?: number | undefined;
  /** The `next` of the previous result. */
  readonly after?: string | undefined;
}

const listOptionNames: OptionNames<ListConnectionsOptions> = [
  "user",
  "nodeId",
  "protocol",
  "search",
  "limit",
  "after",
];

/** A node whose connections could not be listed. */
export interface MissingNode {
  /** The node id. */
  readonly nodeId: number;
  /** Why, such as that it is unreachable. */
  readonly reason: string;
}

/** The result of `client.cluster.connections()`. */
export interface ConnectionList {
  /** The connections, sorted by node. */
  readonly connections: readonly ConnectionInfo[];
  /** The nodes whose connections are not in the list. */
  readonly missingNodes: readonly MissingNode[];
  /** Set if `limit` has cut the list. Pass it as `after` to continue. */
  readonly next?: string;
}

/** A node that takes longer for one page is reported as missing, in milliseconds. */
const PAGE_TIMEOUT_MS = 5_000;

type Query = Omit<RequestOf<"listConnections">, "kind">;

export async function listConnections(
  core: ClientCore,
  options: ListConnectionsOptions,
): Promise<ConnectionList> {
  const { nodeId, after, limit, ...filter } = checkedQuery(options);
  const wait = waitOf(options);
  const ids = (await clusterMetadata(core, wait)).nodes.map(({ id }) => id).sort((a, b) => a - b);
  if (options.nodeId !== undefined && !ids.includes(nodeId)) {
    const message = `Node ${nodeId} not found. The cluster has nodes ${ids.join(", ")}`;
    throw new FlowMQError(message, { code: ErrorCode.invalidArgument });
  }
  const firstId = parseConnectionId(after ?? "")?.nodeId ?? 0;
  const wanted = ids.filter((id) => id >= firstId && id === (options.nodeId ?? id));
  const missingNodes: MissingNode[] = [];
  const lists = await Promise.all(wanted.map(async (id) => {
    // One more than the limit shows whether the list continues.
    const query = { ...filter, nodeId: id, limit: limit + 1, ...(id === firstId && { after }) };
    try {
      return await listNode(core, query as Query, wait);
    } catch (error) {
      if (!isNodeProblem(error) || wait.signal?.aborted) throw error;
      missingNodes.push({ nodeId: id, reason: messageOf(error) });
      return [];
    }
  }));
  const all = lists.flat();
  return {
    connections: all.slice(0, limit),
    missingNodes: missingNodes.sort((a, b) => a.nodeId - b.nodeId),
    ...(all.length > limit && { next: all[limit - 1]!.id }),
  };
}

function checkedQuery(options: ListConnectionsOptions): Query {
  checkOptions("list connections", options, listOptionNames);
  const { user, nodeId = 0, protocol, search, after, limit = Number.MAX_SAFE_INTEGER } = options;
  const query = { nodeId, limit, ...omitUndefined({ user, protocol, search, after }) };
  checkRequest("list connections", { kind: "listConnections", ...query });
  if (limit === 0) throw argumentTypeError("Cannot list connections: limit must be at least 1");
  if (protocol !== undefined && !CONNECTION_PROTOCOLS.includes(protocol)) {
    throw argumentTypeError(
      `Cannot list connections: protocol is ${JSON.stringify(protocol)}, and must be one of ` +
        CONNECTION_PROTOCOLS.join(", "),
    );
  }
  if (after !== undefined && parseConnectionId(after) === undefined) {
    throw argumentTypeError(
      `Cannot list connections: after is ${JSON.stringify(after)}, and must be a connection id`,
    );
  }
  return query;
}

async function listNode(
  core: ClientCore,
  { limit, after, ...query }: Query,
  { timeoutMs = core.settings.requestTimeoutMs, signal }: WaitOptions,
): Promise<ConnectionInfo[]> {
  const what = `list the connections of node ${query.nodeId}`;
  const wait = { timeoutMs: Math.min(timeoutMs, PAGE_TIMEOUT_MS), signal };
  const connections: ConnectionInfo[] = [];
  do {
    const request = {
      kind: "listConnections",
      ...query,
      limit: Math.min(limit - connections.length, connectionPageMax),
      ...(after !== undefined && { after }),
    } as const;
    const send = () => requestNode(core, what, query.nodeId, request, wait);
    // When a node fails, the forwarding node disconnects this client, which also ends its requests
    // to the healthy nodes.
    const page = await send().catch((error) =>
      hasCode(error, ErrorCode.connectionLost) ? send() : Promise.reject(error)
    );
    connections.push(...page.connections);
    after = page.next;
  } while (after !== undefined && connections.length < limit);
  return connections;
}

/** Whether an error concerns one node, and not the whole list. */
function isNodeProblem(error: unknown): boolean {
  const { connectionLost, noLeader, overloaded, requestTimeout } = ErrorCode;
  return hasCode(error, connectionLost, noLeader, overloaded, requestTimeout);
}

/** Never retries, because a second attempt would report a closed connection as not found. */
export async function closeConnection(
  core: ClientCore,
  id: string,
  options: WaitOptions,
): Promise<ConnectionInfo> {
  const request = { kind: "closeConnection", id } as const;
  checkRequest("close a connection", request);
  const what = `close connection ${JSON.stringify(id)}`;
  const nodeId = parseConnectionId(id)?.nodeId;
  return (await requestNode(core, what, nodeId, request, options)).connection;
}

/** Sends a request about a node to that node if it is connected, or else through another. */
function requestNode<K extends "listConnections" | "closeConnection">(
  core: ClientCore,
  what: string,
  nodeId: number | undefined,
  request: TypedRequest<K>,
  options: WaitOptions,
): Promise<ReplyTo<K>> {
  const query = async (signal: AbortSignal): Promise<ReplyTo<K>> => {
    const connection = core.cluster.connections.find(({ welcome }) => welcome.nodeId === nodeId) ??
      await core.cluster.acquireAny(signal);
    return await connection.request(request, 0);
  };
  const { kind } = request as ClientRequest;
  return queryNode(core, what, options, query, { isChange: kind === "closeConnection" });
}
