/**
 * The client protocol, assembled from the message tables of each topic.
 *
 * A request gets exactly one reply with its correlation id; a push (a message that the server sends
 * unrequested) has no such id. Most messages are CBOR maps, and adding one takes a line in the
 * table of its topic. Publishing, settling and delivering have binary layouts, because they are on
 * the hot path: see `publish_batch.ts`, `command_codec.ts`, `transfer_codec.ts`,
 * `packed_replies.ts` and `deliver_frame.ts`.
 *
 * The table entry of a request is all that the client's `Shards.ask()` needs. ARCHITECTURE.md lists
 * the other steps, under "Adding an operation".
 *
 * @module
 */

import { accessReplies, accessRequests } from "./access_messages.ts";
import { backupReplies, backupRequests } from "./backup_messages.ts";
import { clusterReplies, clusterRequests, type ErrorReply } from "./cluster_messages.ts";
import { connectionReplies, connectionRequests } from "./connection_messages.ts";
import { errorName } from "../format/error_codes.ts";
import { MalformedFrameError } from "../format/errors.ts";
import { encodeFrame } from "../format/frame.ts";
import { incomingReplies, incomingRequests } from "./incoming_messages.ts";
import {
  attachLimits,
  errorMessageLengthMax,
  frameBytesMax,
  type PayloadLimits,
  requestLimits,
} from "../format/limits.ts";
import { inspectReplies, inspectRequests } from "./inspect_messages.ts";
import { memberReplies, memberRequests } from "./member_messages.ts";
import { type Declarations, type MessageOf, MessageTable } from "./message_table.ts";
import {
  decodePublished,
  decodeSettled,
  encodePublished,
  encodeSettled,
  PackedReplyType,
  type Published,
  type Settled,
} from "./packed_replies.ts";
import { policyReplies, policyRequests } from "./policy_messages.ts";
import { queueReplies, queueRequests } from "./queue_messages.ts";
import type { TypeOf } from "../format/readers.ts";
import { receiveReplies, receiveRequests } from "./receive_messages.ts";
import { redriveReplies, redriveRequests } from "./redrive_messages.ts";
import { restoreReplies, restoreRequests } from "./restore_messages.ts";
import { scheduleReplies, scheduleRequests } from "./schedule_messages.ts";
import { sessionPushes, sessionReplies, sessionRequests } from "./session_messages.ts";
import { topicReplies, topicRequests } from "./topic_messages.ts";
import { trendReplies, trendRequests } from "./trend_messages.ts";
import { jobReplies, jobRequests } from "./job_messages.ts";
import { jobBatchReplies, jobBatchRequests } from "./job_batch_messages.ts";

const requests = {
  ...clusterRequests,
  ...sessionRequests,
  ...queueRequests,
  ...scheduleRequests,
  ...inspectRequests,
  ...incomingRequests,
  ...accessRequests,
  ...receiveRequests,
  ...backupRequests,
  ...memberRequests,
  ...trendRequests,
  ...restoreRequests,
  ...redriveRequests,
  ...jobBatchRequests,
  ...jobRequests,
  ...topicRequests,
  ...policyRequests,
  ...connectionRequests,
};

const replies = {
  ...clusterReplies,
  ...sessionReplies,
  ...queueReplies,
  ...scheduleReplies,
  ...inspectReplies,
  ...incomingReplies,
  ...accessReplies,
  ...receiveReplies,
  ...backupReplies,
  ...memberReplies,
  ...trendReplies,
  ...restoreReplies,
  ...redriveReplies,
  ...jobBatchReplies,
  ...jobReplies,
  ...topicReplies,
  ...policyReplies,
  ...connectionReplies,
};

/** The declarations of all CBOR messages, for the generated reference. */
export const messageDeclarations = { requests, replies, pushes: sessionPushes } as const;

const requestTable = new MessageTable(requests);
const replyTable = new MessageTable(replies);
const pushTable = new MessageTable(sessionPushes);

/** Frame types from client to broker. */
export const RequestType = {
  publish: 20,
  settle: 21,
  settleAndPublish: 25,
  ...requestTable.types,
} as const;

/**
 * Further frame types of the packed requests, which deployed clients choose by the command's
 * contents. The broker treats each like the plain type.
 */
export const RequestAlias = {
  publishUniqueFor: { type: 29, kind: "publish" },
  publishDebounced: { type: 107, kind: "publish" },
  publishExtended: { type: 66, kind: "publish" },
  settleAndPublishExtended: { type: 67, kind: "settleAndPublish" },
  settleByReturn: { type: 24, kind: "settle" },
} as const;

const ALIASED_KINDS: ReadonlyMap<number, "publish" | SettleRequest["kind"]> = new Map(
  Object.values(RequestAlias).map(({ type, kind }) => [type, kind]),
);

/** Payload limits for requests that may exceed the default. */
const LIMITS: ReadonlyMap<number, PayloadLimits> = new Map([
  [RequestType.attachConsumer, attachLimits],
  [RequestType.controlConsumer, attachLimits],
  [RequestType.restorePartition, { ...requestLimits, bytesMax: frameBytesMax }],
  [RequestType.restoreUsers, { ...requestLimits, bytesMax: frameBytesMax }],
]);

/** Frame types of replies. */
export const ReplyType = { ...PackedReplyType, ...replyTable.types } as const;

/** Frame types of server pushes. */
export const PushType = { deliver: 200, ...pushTable.types } as const;

type SettleRequest =
  | { readonly kind: "settle"; readonly command: Uint8Array }
  | { readonly kind: "settleAndPublish"; readonly command: Uint8Array };

/** Any client request. Commands are not validated yet. */
export type ClientRequest =
  | { readonly kind: "publish"; readonly command: Uint8Array }
  | SettleRequest
  | MessageOf<typeof requests>;

/** Any broker reply. */
export type ServerReply =
  | Published & { readonly kind: "published" }
  | Settled & { readonly kind: "settled" }
  | MessageOf<typeof replies>;

/** Any server push except deliveries. */
export type ServerPush = MessageOf<typeof sessionPushes>;

/** The type of the request with this `kind`. */
export type RequestOf<K extends ClientRequest["kind"]> = Extract<ClientRequest, { kind: K }>;

/** The type of the reply with this `kind`. */
export type ReplyOf<K extends ServerReply["kind"]> = Extract<ServerReply, { kind: K }>;

/** The name of a request that is a CBOR map, or of a settle. */
export type RequestKind = keyof typeof requests | SettleRequest["kind"];

/** A request in a form that lets TypeScript infer `K`. */
export type TypedRequest<K extends RequestKind> =
  & Extract<MessageOf<typeof requests> | SettleRequest, { kind: K }>
  & { readonly kind: K };

/** The reply type of a request. */
export type ReplyTo<K extends RequestKind> = K extends keyof typeof requests
  ? TypeOf<(typeof replies)[(typeof requests)[K][2]][1]>
  : Settled;

/** The name of the reply to a request. */
export function replyKindOf(kind: RequestKind): keyof typeof replies | "settled" {
  return kind === "settle" || kind === "settleAndPublish" ? "settled" : requests[kind][2];
}

/** Whether a request is read-only. */
export function isReadOnly(kind: RequestKind): boolean {
  return (requests as Declarations)[kind]?.[3] === "reads";
}

/** The type of the push with this `kind`. */
export type PushOf<K extends ServerPush["kind"]> = Extract<ServerPush, { kind: K }>;

/**
 * Encodes a request frame. For publish and settle frames, prefer `PublishBatch` and
 * `encodeSettleFrame`, which encode in place.
 *
 * @param shard The target shard, or 0 if it does not matter.
 */
export function encodeRequest(
  request: ClientRequest,
  shard: number,
  correlationId: number,
): Uint8Array {
  return "command" in request
    ? encodeFrame(RequestType[request.kind], shard, correlationId, request.command)
    : requestTable.encode(request, shard, correlationId);
}

/**
 * Reads a request.
 *
 * @returns The request, or `undefined` for a type this version does not know.
 * @throws {MalformedFrameError} if the payload does not match the type; with the code
 *   `invalidArgument` if it exceeds a limit.
 */
export function decodeRequest(type: number, payload: Uint8Array): ClientRequest | undefined {
  if (type === RequestType.publish) return { kind: "publish", command: payload };
  if (type === RequestType.settle) return { kind: "settle", command: payload };
  if (type === RequestType.settleAndPublish) return { kind: "settleAndPublish", command: payload };
  const kind = ALIASED_KINDS.get(type);
  if (kind !== undefined) return { kind, command: payload };
  return requestTable.decode(type, payload, LIMITS.get(type) ?? requestLimits);
}

/** Encodes the frame of a reply. */
export function encodeReply(reply: ServerReply, shard: number, correlationId: number): Uint8Array {
  if (reply.kind === "published") return encodePublished(reply, shard, correlationId);
  if (reply.kind === "settled") return encodeSettled(reply, shard, correlationId);
  return replyTable.encode(reply, shard, correlationId);
}

/**
 * Reads any reply.
 *
 * @throws {MalformedFrameError} if the type is not a reply, or the payload does not match it.
 */
export function decodeReply(type: number, payload: Uint8Array): ServerReply {
  if (type === ReplyType.published) return { kind: "published", ...decodePublished(payload) };
  if (type === ReplyType.settled) return { kind: "settled", ...decodeSettled(payload) };
  const reply = replyTable.decode(type, payload);
  if (reply !== undefined) return reply;
  throw new MalformedFrameError(`Cannot read a reply of unknown type: ${type}`);
}

/** Encodes an error frame. The name is derived from the code, and a long message is truncated. */
export function encodeError(
  error: Omit<ErrorReply, "name">,
  shard: number,
  correlationId: number,
): Uint8Array {
  const name = errorName(error.code) ?? "internal";
  // Quoted client input could fill a frame, and an oversized relayed frame would close the
  // connection that all relayed clients share.
  const message = error.message.slice(0, errorMessageLengthMax).toWellFormed();
  return encodeReply({ kind: "error", name, ...error, message }, shard, correlationId);
}

/** Encodes the frame of a push. */
export function encodePush(push: ServerPush, shard: number): Uint8Array {
  return pushTable.encode(push, shard, 0);
}

/**
 * Reads a push that is not a delivery.
 *
 * @returns The push, or `undefined` for a type this version does not know.
 * @throws {MalformedFrameError} if the payload does not match the type.
 */
export function decodePush(type: number, payload: Uint8Array): ServerPush | undefined {
  return pushTable.decode(type, payload);
}
