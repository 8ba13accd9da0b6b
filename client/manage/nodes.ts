/**
 * Requests that a node handles locally, even while shards have no leader.
 *
 * @module
 */

import type { ClusterMetadata, NodeStatus } from "../../lib/wire/mod.ts";
import { untilAborted } from "../../lib/runtime/waiting.ts";
import type { ClientCore } from "../cluster/core.ts";
import { Deadline } from "../common/deadline.ts";
import { ClientClosedError, RequestTimeoutError } from "../common/errors.ts";
import { checkOptions, type WaitOptions } from "../common/options.ts";
import { parseServer } from "../cluster/servers.ts";

/** Fetches the cluster map from any node. */
export function clusterMetadata(core: ClientCore, options: WaitOptions): Promise<ClusterMetadata> {
  return queryNode(core, "get the cluster metadata", options, async (signal) => {
    await core.cluster.acquireAny(signal);
    return await core.cluster.metadata();
  });
}

/** The identity and permissions of a client. */
export interface WhoAmI {
  /** The authenticated user, or `undefined` for an anonymous client. */
  readonly user: string | undefined;
  /** The client's permissions, such as `publish=orders.*`. */
  readonly allow: readonly string[];
  /** Whether the cluster allows every operation without authentication. */
  readonly isOpen: boolean;
}

export function whoAmI(core: ClientCore, options: WaitOptions): Promise<WhoAmI> {
  return queryNode(core, "get the permissions of this client", options, async (signal) => {
    const connection = await core.cluster.acquireAny(signal);
    const { user, allow, isOpen } = await connection.request({ kind: "whoAmI" }, 0);
    return { user, allow, isOpen };
  });
}

/**
 * Fetches the status of the node at `address`, or of any node. With `nodeId`, that node forwards
 * the request.
 */
export function nodeStatus(
  core: ClientCore,
  address: string | undefined,
  { nodeId, ...options }: WaitOptions & { readonly nodeId?: number | undefined },
): Promise<NodeStatus> {
  return queryNode(core, "get the status of a node", options, async (signal) => {
    const connection = address === undefined
      ? await core.cluster.acquireAny(signal)
      : await core.cluster.connectTo(parseServer(address));
    const request = { kind: "nodeStatus", ...(nodeId === undefined ? {} : { nodeId }) } as const;
    return await connection.request(request, 0);
  });
}

/** Runs a request that is not retried, within the timeout. */
export async function queryNode<T>(
  core: ClientCore,
  what: string,
  options: WaitOptions,
  query: (signal: AbortSignal) => Promise<T>,
  { isChange = false } = {},
): Promise<T> {
  if (core.isClosed) throw new ClientClosedError();
  checkOptions(what, options);
  const timeoutMs = options.timeoutMs ?? core.settings.requestTimeoutMs;
  const timedOut = new RequestTimeoutError(what, timeoutMs, { maybeApplied: isChange });
  const { runtime: { clock }, cluster: { closed } } = core;
  const deadline = new Deadline(clock, timeoutMs, timedOut, closed, options.signal);
  return await deadline.during((signal) =>
    core.keepAlive.during(() => untilAborted(query(signal), signal))
  );
}
