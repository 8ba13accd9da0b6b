/**
 * Serves the requests that come to a thread of a node: those that a shard there leads. All others go on.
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
} from "../../wire/mod.ts";
import { answer, refuse } from "../clients/answers.ts";
import type { ClientLink } from "../cluster/client_link.ts";
import { InternalFrameType, isInternal } from "../cluster/internal_client.ts";
import type { Shard } from "../shard/shard.ts";
import type { ShardRunner } from "../shard/shard_runner.ts";
import { answerLastUses, proposeForNode } from "./node_commands.ts";
import type { ServingHost } from "./shard_call.ts";
import { NODE_REQUESTS, type ShardRequest, ShardRequests } from "./shard_requests.ts";

/** The thread, as the handler sees it. */
export interface RequestHost extends ServingHost {
  /** The shards of this thread. */
  readonly shards: ShardRunner;
  /**
   * Answers, relays or refuses a request that no shard of this thread serves.
   *
   * @param shard The shard that it is about, if this thread runs that.
   */
  passOn(link: ClientLink, frame: Frame, shard: Shard | undefined): void;
}

const NODE_TYPES: ReadonlySet<number> = new Set(NODE_REQUESTS.map((kind) => RequestType[kind]));

/** Whether a node answers a request by itself, whoever leads the shard in its frame. */
export function isForNode({ type }: Frame): boolean {
  return NODE_TYPES.has(type);
}

/** Whether a client may use a shard: a new one does not have the users yet, and only nodes may go there. */
export function isOpenTo(link: ClientLink, shard: number, shardCount: number): boolean {
  // Whoever relays a request knows that.
  return shard < shardCount || link.relayed || link.isNode === true;
}

/** See the module comment. */
export class RequestHandler {
  readonly #host: RequestHost;
  readonly #shardRequests: ShardRequests;

  constructor(host: RequestHost) {
    this.#host = host;
    this.#shardRequests = new ShardRequests(host);
  }

  /**
   * Serves, relays or refuses one request. Exactly one reply goes to `link`, now or later.
   *
   * @throws {MalformedFrameError} If the payload is not what the type asks for: the connection of the client has to be
   *   closed.
   */
  handle(link: ClientLink, frame: Frame): void {
    const isFromNode = isInternal(frame);
    if (isFromNode && !link.relayed && link.isNode !== true) return refuseType(link, frame);
    if (frame.type === RequestType.ping) {
      if (readRequest(link, frame) !== undefined) answer(link, frame, { kind: "pong" });
      return;
    }
    const { shards, shardCount, passOn } = this.#host;
    const shard = shards.get(frame.shard);
    if (shard?.leading !== true || isForNode(frame) || !isOpenTo(link, frame.shard, shardCount())) {
      return passOn(link, frame, shard);
    }
    if (frame.type === InternalFrameType.command) return proposeForNode(link, frame, shard);
    if (isFromNode) return answerLastUses(link, frame, shard);
    const request = readRequest(link, frame);
    if (request !== undefined) {
      this.#shardRequests.serve(link, frame, shard, request as ShardRequest);
    }
  }
}

/**
 * Reads a request of a client; `undefined` where it was refused.
 *
 * @throws {MalformedFrameError} If the payload is not what the type asks for: the connection of the client has to be
 *   closed.
 */
export function readRequest(link: ClientLink, frame: Frame): ClientRequest | undefined {
  let request: ClientRequest | undefined;
  try {
    request = decodeRequest(frame.type, frame.payload);
  } catch (error) {
    // A request that is too large costs its client the answer, and not the connection.
    if (!(error instanceof MalformedFrameError) || endsConnection(error.code)) throw error;
    refuse(link, frame, "invalidArgument", error.message);
    return undefined;
  }
  // The hello came before: see `client_connection.ts`.
  if (request !== undefined && request.kind !== "hello") return request;
  refuseType(link, frame);
  return undefined;
}

function refuseType(link: ClientLink, frame: Frame): void {
  refuse(link, frame, "unknownRequest", `Type ${frame.type} is no request here`);
}
