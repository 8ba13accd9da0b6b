/**
 * Serves the requests for shards that this thread leads, and forwards all others.
 *
 * @module
 */

import {
  type ClientRequest,
  decodeRequest,
  endsConnection,
  type Frame,
  MalformedFrameError,
  RequestType,
} from "../../../lib/wire/mod.ts";
import { rejectNotServing, rejectRequest, respond } from "../clients/responses.ts";
import type { ClientLink } from "../cluster/client_link.ts";
import { InternalFrameType, isInternal } from "../cluster/internal_client.ts";
import type { ServingHost } from "../requests/shard_call.ts";
import type { Shard } from "../shard/shard.ts";
import type { ShardRunner } from "../shard/shard_runner.ts";
import { proposeForNode, serveBlockers, serveLastUses } from "./node_commands.ts";
import { RequestDispatcher } from "./request_dispatcher.ts";
import { LOCAL_KINDS } from "./request_table.ts";

export interface RequestHost extends ServingHost {
  /** The shards of this thread. */
  readonly shards: ShardRunner;
  /** The other members that this node is connected to. */
  connectedPeers(): readonly number[];
  /** The client address of another node, if this thread knows it. */
  clientAddressOf(node: number): string | undefined;
  /** See `uid` in the welcome. */
  clusterUid(): string;
  /**
   * Answers, relays or rejects a request that no shard of this thread serves.
   *
   * @param shard The request's shard, if this thread runs it.
   */
  passOn(link: ClientLink, frame: Frame, shard: Shard | undefined): void;
}

const NODE_TYPES: ReadonlySet<number> = new Set(LOCAL_KINDS.map((kind) => RequestType[kind]));

/** Whether a request is for the node itself, regardless of the shard in its frame. */
export function isForNode({ type }: Frame): boolean {
  return NODE_TYPES.has(type);
}

/**
 * Whether a client may use a shard. A shard that is being added has no copy of the users yet and
 * cannot authorize clients, so only nodes may use it.
 */
export function isOpenTo(link: ClientLink, shard: number, shardCount: number): boolean {
  // For a relayed client, the relaying node has already made this check.
  return shard < shardCount || link.relayed || link.isNode === true;
}

export class RequestHandler {
  readonly #host: RequestHost;
  readonly #dispatcher: RequestDispatcher;

  constructor(host: RequestHost) {
    this.#host = host;
    this.#dispatcher = new RequestDispatcher(host);
  }

  /**
   * Serves, relays or rejects one request. Exactly one response goes to `link`, possibly
   * asynchronously.
   *
   * @throws {MalformedFrameError} If the payload does not match the type. The caller must close the
   *   connection.
   */
  handle(link: ClientLink, frame: Frame): void {
    const isFromNode = isInternal(frame);
    if (isFromNode && !link.relayed && link.isNode !== true) return rejectUnknownType(link, frame);
    if (frame.type === RequestType.ping) {
      if (readRequest(link, frame) === undefined) return;
      const peers = this.#host.connectedPeers();
      const addresses = peers.flatMap((node) => this.#host.clientAddressOf(node) ?? []);
      return respond(link, frame, { kind: "pong", peers, uid: this.#host.clusterUid(), addresses });
    }
    const { shards, shardCount, passOn } = this.#host;
    const shard = shards.get(frame.shard);
    if (shard?.leading !== true || isForNode(frame) || !isOpenTo(link, frame.shard, shardCount())) {
      return passOn(link, frame, shard);
    }
    if (!shard.isServing) return rejectNotServing(link, frame);
    if (frame.type === InternalFrameType.command) {
      return proposeForNode(link, frame, shard, this.#host);
    }
    if (frame.type === InternalFrameType.findBlockers) return serveBlockers(link, frame, shard);
    if (isFromNode) return serveLastUses(link, frame, shard);
    const request = readRequest(link, frame);
    if (request !== undefined) this.#dispatcher.serve(link, frame, shard, request);
  }
}

/**
 * Decodes a client request; `undefined` if it was rejected.
 *
 * @throws {MalformedFrameError} If the payload does not match the type. The caller must close the
 *   connection.
 */
export function readRequest(link: ClientLink, frame: Frame): ClientRequest | undefined {
  let request: ClientRequest | undefined;
  try {
    request = decodeRequest(frame.type, frame.payload);
  } catch (error) {
    // An oversized request is rejected without closing the connection.
    if (!(error instanceof MalformedFrameError) || endsConnection(error.code)) throw error;
    rejectRequest(link, frame, "invalidArgument", error.message);
    return undefined;
  }
  // A hello is valid only as the first frame, which `client_connection.ts` handles.
  if (request !== undefined && request.kind !== "hello") return request;
  rejectUnknownType(link, frame);
  return undefined;
}

function rejectUnknownType(link: ClientLink, frame: Frame): void {
  rejectRequest(link, frame, "unknownRequest", `Unknown request type ${frame.type}`);
}
