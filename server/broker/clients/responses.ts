/**
 * Helpers that send responses and errors to clients.
 *
 * @module
 */

import type { NodeId } from "../../../raft/mod.ts";
import type { Reply } from "../../queue/mod.ts";
import {
  encodeError,
  encodeReply,
  ErrorCode,
  type ErrorName,
  type Frame,
  frameBytesMax,
  MalformedFrameError,
  type ReplyOf,
  type ServerReply,
  type WireLimits,
} from "../../../lib/wire/mod.ts";
import type { ClientLink } from "../cluster/client_link.ts";
import { asError } from "../../../lib/runtime/thrown.ts";
import type { Logger } from "../common/logger.ts";
import type { Outcome } from "../common/running_shard.ts";
import { type Refusal, refusalMessage } from "../common/demand.ts";

/** The outcome of an applied command. */
export type Applied = Outcome & { readonly kind: "applied" };

/** The maximum number of partitions per request. */
export const STATS_COUNT_MAX = 10_000;

export function respond(link: ClientLink, frame: Frame, reply: ServerReply): void {
  link.send(encodeResponse(frame, reply));
}

/** Encodes a reply, or an error if the reply is too large for a frame. */
export function encodeResponse(frame: Frame, reply: ServerReply): Uint8Array {
  const bytes = encodeReply(reply, frame.shard, frame.correlationId);
  if (bytes.length <= frameBytesMax) return bytes;
  const message = `The response is ${bytes.length} bytes, which exceeds the maximum frame size`;
  const error = { code: ErrorCode.limitReached, message, maybeApplied: false };
  return encodeError(error, frame.shard, frame.correlationId);
}

export function rejectRequest(
  link: ClientLink,
  frame: Frame,
  name: ErrorName,
  message: string,
  details?: Partial<Omit<ReplyOf<"error">, "kind" | "name" | "code" | "message">>,
): void {
  const error = { code: ErrorCode[name], message, maybeApplied: false, ...details };
  link.send(encodeError(error, frame.shard, frame.correlationId));
}

/** Closes a client's link after a malformed request or an internal error. */
export function closeOnError(link: ClientLink, error: unknown, log: Pick<Logger, "error">): void {
  if (error instanceof MalformedFrameError) {
    const { code, message } = error;
    link.send(encodeError({ code, message, maybeApplied: false }, 0, 0));
  } else {
    const fields = { client: link.name, error: String(error), stack: asError(error).stack };
    log.error("Internal error while serving a client", fields);
  }
  link.close();
}

/**
 * Rejects a request for a shard that this node does not have. The error is retryable, because the
 * shard may just have been added.
 */
export function rejectNoShard(link: ClientLink, frame: Frame, nodeId: NodeId): void {
  rejectRequest(
    link,
    frame,
    "noLeader",
    `Shard ${frame.shard} is not available on node ${nodeId} yet`,
  );
}

/**
 * Rejects a request because the node is still starting, or waiting for the other initial members.
 */
export function rejectStarting(
  link: ClientLink,
  frame: Frame,
  nodeId: NodeId,
  waitsFor: readonly NodeId[],
): void {
  const message = waitsFor.length === 0
    ? `Node ${nodeId} is starting`
    : `Node ${nodeId} is waiting for node ${waitsFor.join(", ")}: ` +
      "a new cluster needs all of its initial members to bootstrap";
  rejectRequest(link, frame, "noLeader", message);
}

/** Rejects a request to a leader whose level gate is closed. Clients retry it. */
export function rejectNotServing(link: ClientLink, frame: Frame): void {
  const message = `Shard ${frame.shard} is starting: it is raising its feature level`;
  rejectRequest(link, frame, "noLeader", message);
}

export function rejectHalted(link: ClientLink, frame: Frame): void {
  const message = `Shard ${frame.shard} is halted by a bug in FlowMQ, and needs a repair. ` +
    "See: flowmq cluster status";
  rejectRequest(link, frame, "shardHalted", message);
}

/** Rejects a batch with an oversized message. The client can resend the others. */
export function rejectTooLarge(
  link: ClientLink,
  frame: Frame,
  position: number,
  { messageBytesMax: bytesMax }: Pick<WireLimits, "messageBytesMax">,
): void {
  const message = `Message ${position} of the batch is over the limit of ${bytesMax} bytes`;
  rejectRequest(link, frame, "messageTooLarge", message, { bytesMax });
}

/** Rejects a request because the shard's proposal backlog is full. */
export function rejectOverloaded(link: ClientLink, frame: Frame): void {
  rejectRequest(
    link,
    frame,
    "overloaded",
    `Shard ${frame.shard} is overloaded: its write backlog is full`,
  );
}

/** Rejects a request that admission has refused. */
export function rejectRefused(link: ClientLink, frame: Frame, refusal: Refusal): void {
  const { code, resource } = refusal;
  rejectRequest(link, frame, code, refusalMessage(refusal), { resource });
}

/** Rejects a request whose session is not attached over this connection. */
export function rejectConflict(link: ClientLink, frame: Frame, sessionId: number): void {
  const message = `Session ${sessionId} is not attached over this connection`;
  rejectRequest(link, frame, "sessionConflict", message);
}

export function rejectNotLeader(link: ClientLink, frame: Frame, leader: NodeId): void {
  if (leader === 0) {
    return rejectRequest(link, frame, "noLeader", `Shard ${frame.shard} currently has no leader`);
  }
  const message = `Shard ${frame.shard} is led by node ${leader}`;
  rejectRequest(link, frame, "notLeader", message, { leader });
}

/** Reports a command that was not applied, or whose outcome is unknown. */
export function rejectOutcome(
  link: ClientLink,
  frame: Frame,
  outcome: Exclude<Outcome, { kind: "applied" }>,
): void {
  if (outcome.kind === "notLeader") return rejectNotLeader(link, frame, outcome.leader);
  if (outcome.kind === "diskFull") return rejectRefused(link, frame, outcome.refusal);
  const message = `Shard ${frame.shard} lost its leader during the request`;
  rejectRequest(link, frame, "leadershipLost", message, { maybeApplied: true });
}

/** Reports a command that the state machine rejected. */
export function rejectWithReply(link: ClientLink, frame: Frame, reply: Reply): void {
  if (reply.kind !== "refused") {
    throw new Error(`Unexpected reply ${reply.kind} to a request of type ${frame.type}`);
  }
  rejectRequest(link, frame, reply.reason, reply.message);
}
