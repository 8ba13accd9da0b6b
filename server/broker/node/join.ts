/**
 * Joins a node with an empty directory to an existing cluster. The node requests its ID from any
 * member and persists the response. From then on it starts like a node whose disk was replaced, and
 * never bootstraps a cluster.
 *
 * The cluster identifies the node by the incarnation of its directory, so the request can be
 * retried after a crash at any point.
 *
 * @module
 */

import type { MemberList } from "../../queue/mod.ts";
import { DataDirectory } from "../../../storage/mod.ts";
import {
  clientProtocolVersion,
  type ClientRequest,
  decodeReply,
  encodeRequest,
  ErrorCode,
  FrameWriter,
  helloBytesMax,
  readFrames,
  type ReplyOf,
  type ServerReply,
} from "../../../lib/wire/mod.ts";
import { formatAddress } from "../../../lib/runtime/address.ts";
import type { Address, NodeRuntime } from "../../../lib/runtime/runtime.ts";
import { messageOf } from "../../../lib/runtime/thrown.ts";
import { sleep, untilAborted } from "../../../lib/runtime/waiting.ts";
import type { NodeConfig } from "../common/config.ts";
import { LogThrottle } from "../common/log_throttle.ts";
import { silentLogger } from "../common/logger.ts";
import { peerToken } from "../common/peer_login.ts";
import { lockRetry } from "./lock_retry.ts";

/** The timeout of a request to a member. */
const REQUEST_TIMEOUT_MS = 5_000;

/**
 * How long a rejected join is retried. After a disk replacement, the cluster may not have noticed
 * yet that the node was down.
 */
const REJECTED_RETRY_MS = 5_000;

/** The delay before all members are tried again. */
const PAUSE_MS = 500;

export interface JoinOptions
  extends Pick<NodeConfig, "dataDirectory" | "tls" | "peerTls" | "peerSecret" | "log"> {
  /** The client addresses of some members. */
  readonly members: readonly Address[];
  /** The address at which peers will reach this node. */
  readonly peerAddress: Address;
  /**
   * A join token's login or an admin token, where the cluster has users. The peer login is the
   * fallback.
   */
  readonly login?: string | undefined;
}

/** The cluster has rejected the join permanently. */
export class JoinRefusedError extends Error {
  override readonly name = "JoinRefusedError";
}

/** Transient errors of a cluster that is starting, upgrading, or electing a leader. */
const TRANSIENT_ERRORS: ReadonlySet<number> = new Set([
  ErrorCode.notLeader,
  ErrorCode.noLeader,
  ErrorCode.leadershipLost,
  ErrorCode.overloaded,
  ErrorCode.shuttingDown,
]);

/** Errors that other credentials might avoid. */
const AUTH_ERRORS: ReadonlySet<number> = new Set([
  ErrorCode.loginRequired,
  ErrorCode.loginFailed,
  ErrorCode.permissionDenied,
]);

/**
 * Replaces the server's authentication error, which names flags that `flowmq serve` does not have.
 */
const NO_LOGIN =
  "The cluster requires a login, and this node has no valid one. Create a join token with " +
  "flowmq secure join-token, and pass it with --join-token-file";

/**
 * Obtains a node ID for the data directory, unless it has one.
 *
 * @throws {JoinRefusedError} If the cluster rejects the node.
 * @throws The signal's reason when it is aborted.
 */
export async function joinCluster(
  options: JoinOptions,
  runtime: NodeRuntime,
  signal?: AbortSignal,
): Promise<void> {
  const { clock, random, processId: pid } = runtime;
  const whenLocked = lockRetry(clock, signal);
  using directory = await DataDirectory.open(runtime.files, options.dataDirectory, {
    nodeId: 0,
    pid,
    random,
    whenLocked,
  });
  const peerAddress = formatAddress(options.peerAddress);
  const { incarnation } = directory.meta;
  const { node, clusterId, firstShards, members } = await requestFromAny(
    options,
    runtime,
    { kind: "joinCluster", peerAddress, incarnation },
    signal,
  );
  await directory.join({ nodeId: node, clusterId, firstShards, members });
  options.log?.info("The cluster assigned this node its ID", { node });
}

/**
 * Fetches the member list from the `lookAt` addresses.
 *
 * @throws {Error} If the request fails at every address.
 */
export async function findMembers(
  { lookAt = [], peerSecret, ...options }: Pick<
    NodeConfig,
    "lookAt" | "tls" | "peerTls" | "peerSecret"
  >,
  runtime: NodeRuntime,
): Promise<MemberList | undefined> {
  const reasons: string[] = [];
  const login = peerSecret && peerToken(peerSecret);
  for (const member of lookAt) {
    try {
      const reply = await sendRequest(member, { ...options, login }, runtime, {
        kind: "listMembers",
      });
      if (reply.kind === "memberListReply") return reply.members;
      if (reply.kind === "error") reasons.push(reply.message);
    } catch (error) {
      reasons.push(`${formatAddress(member)}: ${messageOf(error)}`);
    }
  }
  if (reasons.length > 0) throw new Error(reasons.join("; "));
  return undefined;
}

/** Tries the members in turn until one accepts the request. */
async function requestFromAny(
  { members, login, peerSecret, log = silentLogger, ...options }: JoinOptions,
  runtime: NodeRuntime,
  request: ClientRequest,
  signal: AbortSignal | undefined,
): Promise<ReplyOf<"joinReply">> {
  const { clock } = runtime;
  const throttle = new LogThrottle(clock);
  const startMs = clock.monotonic();
  const logins = [login, peerSecret && peerToken(peerSecret)].filter((one) => one !== undefined);
  /** The error of the first login that was valid but lacked permission. */
  let denial: string | undefined;
  for (;;) {
    for (const member of members) {
      signal?.throwIfAborted();
      const address = formatAddress(member);
      let reason: string;
      try {
        const reply = await sendRequest(
          member,
          { ...options, login: logins[0] },
          runtime,
          request,
          signal,
        );
        if (reply.kind === "joinReply") return reply;
        if (reply.kind !== "error") throw new Error(`unexpected response ${reply.kind}`);
        if (AUTH_ERRORS.has(reply.code)) {
          if (reply.code === ErrorCode.permissionDenied) denial ??= reply.message;
          logins.shift();
          if (logins.length === 0) throw new JoinRefusedError(denial ?? NO_LOGIN);
          continue;
        }
        const isTransient = TRANSIENT_ERRORS.has(reply.code) ||
          reply.code === ErrorCode.invalidArgument &&
            clock.monotonic() - startMs < REJECTED_RETRY_MS;
        if (!isTransient) throw new JoinRefusedError(reply.message);
        reason = reply.message;
      } catch (error) {
        if (signal?.aborted || error instanceof JoinRefusedError) throw error;
        reason = messageOf(error);
      }
      if (throttle.allows(`${address} ${reason}`)) {
        log.warn("Failed to join the cluster; retrying", { address, reason });
      }
    }
    await sleep(clock, PAUSE_MS, signal);
  }
}

/** Sends a request to one member over the client protocol. The member relays it if necessary. */
async function sendRequest(
  address: Address,
  { login, tls, peerTls }: Pick<JoinOptions, "login" | "tls" | "peerTls">,
  { clock, dialer, tlsDialer }: NodeRuntime,
  request: ClientRequest,
  signal?: AbortSignal,
): Promise<ServerReply> {
  const timeout = new AbortController();
  const timer = clock.setTimeout(
    () => timeout.abort(new Error(`timed out after ${REQUEST_TIMEOUT_MS / 1_000} s`)),
    REQUEST_TIMEOUT_MS,
  );
  const ended = AbortSignal.any([signal, timeout.signal].filter((one) => one !== undefined));
  const isSecured = tls !== undefined || peerTls !== undefined;
  const chosenDialer = isSecured ? tlsDialer!({ caCerts: peerTls?.current.caCerts ?? [] }) : dialer;
  try {
    const stream = await chosenDialer.connect(address, ended);
    try {
      const writer = new FrameWriter(stream);
      const hello = {
        kind: "hello",
        protocol: clientProtocolVersion,
        clientName: "joining node",
        ...(login === undefined ? {} : { token: login }),
      } as const;
      writer.send(encodeRequest(hello, 0, 1));
      const response = new Promise<ServerReply>((resolve, reject) => {
        readFrames(stream, ({ type, payload, correlationId }) => {
          if (correlationId > 2) return;
          const reply = decodeReply(type, payload);
          if (reply.kind === "welcome") writer.send(encodeRequest(request, 0, 2));
          // A request that arrives in parts may get a keepalive before its reply.
          else if (reply.kind !== "pong") resolve(reply);
        }, { firstFrameBytesMax: helloBytesMax }).then(
          () => reject(new Error("connection closed by the remote node")),
          reject,
        );
      });
      return await untilAborted(response, ended);
    } finally {
      stream.close();
    }
  } finally {
    clock.clearTimeout(timer);
  }
}
