/**
 * Enforces a request's declaration on the leader of its shard, in this order: the permission, the
 * quarantine, and the precheck. Then its handler runs.
 *
 * @module
 */

import { topicTarget } from "../../../format/topic.ts";
import { quarantinedQueueReply } from "../../queue/tables/quarantine.ts";
import type { ClientRequest, Frame } from "../../../lib/wire/mod.ts";
import { partitionOf } from "../clients/moved_partitions.ts";
import type { Denial } from "../clients/permissions.ts";
import { ResponseBudget } from "../clients/response_budget.ts";
import {
  closeOnError,
  rejectNotLeader,
  rejectOverloaded,
  rejectRequest,
  rejectWithReply,
} from "../clients/responses.ts";
import type { ClientLink } from "../cluster/client_link.ts";
import { type ServingHost, ShardCall } from "../requests/shard_call.ts";
import { serveUnchangedTopic } from "../requests/topic_requests.ts";
import { isForQueue, serveUnchangedQueue } from "../requests/unchanged_queue.ts";
import type { Shard } from "../shard/shard.ts";
import { REQUESTS } from "./request_table.ts";

export class RequestDispatcher {
  readonly #host: ServingHost;
  readonly #responses: ResponseBudget;
  /** The size of the requests that are waiting for a user change to apply. */
  #waitingBytes = 0;

  constructor(host: ServingHost) {
    this.#host = host;
    this.#responses = new ResponseBudget(host.clock, host.whenCollected);
  }

  /**
   * Authorizes and serves a request. Exactly one response goes to `link`, possibly asynchronously.
   */
  serve(link: ClientLink, frame: Frame, shard: Shard, request: ClientRequest): void {
    shard.pollGuard.polled();
    if (shard.access.isOpen) this.#serveNow(link, frame, shard, request);
    else this.#serveLater(link, frame, shard, request);
  }

  #serveNow(link: ClientLink, frame: Frame, shard: Shard, request: ClientRequest): void {
    shard.clients.silent.noteRequest(link);
    if (shard.clients.moved.tryForward(link, frame, request)) return;
    const { permission, serveFrame } = REQUESTS[request.kind];
    const denial = shard.authorizer.denial(link, request, permission);
    if (denial !== undefined) return this.#serveDenied(link, frame, shard, request, denial);
    if (!shard.machine.quarantine.isEmpty && rejectQuarantined(link, frame, shard, request)) return;
    if (serveFrame !== undefined) return serveFrame(link, frame, shard, this.#host);
    const call = this.#admit(link, frame, shard, request);
    if (call !== undefined) REQUESTS[request.kind].serve!(call, request);
  }

  /**
   * Runs the checks that follow the permission. Returns `undefined` if one rejected the request.
   */
  #admit(
    link: ClientLink,
    frame: Frame,
    shard: Shard,
    request: ClientRequest,
  ): ShardCall | undefined {
    const { permission, changes, precheck } = REQUESTS[request.kind];
    const call = new ShardCall(
      link,
      frame,
      shard,
      this.#host,
      request,
      permission,
      this.#responses,
    );
    const frozen = changes?.(request, shard.machine).find((name) =>
      this.#host.outages?.isQuarantined(shard.machine.catalog?.find(name)?.partitions ?? [])
    );
    if (frozen !== undefined) return void call.rejectWithReply(quarantinedQueueReply(frozen));
    return precheck?.(call, request) ? undefined : call;
  }

  /**
   * Denies a request, unless it declares a visible queue or topic. That is served as a lookup, and
   * succeeds if nothing has to change.
   */
  #serveDenied(
    link: ClientLink,
    frame: Frame,
    shard: Shard,
    request: ClientRequest,
    denial: Denial,
  ): void {
    const { authorizer, counters } = shard;
    if (request.kind === "publish") counters.publishRejected(denial.name);
    if (request.kind === "createTopic" && authorizer.canSee(link, topicTarget(request.topic))) {
      const call = this.#admit(link, frame, shard, { kind: "findTopic", topic: request.topic });
      return call && serveUnchangedTopic(call, request, denial);
    }
    if (isForQueue(request) && authorizer.canSee(link, request.name)) {
      const call = this.#admit(link, frame, shard, { kind: "findQueue", name: request.name });
      return call && serveUnchangedQueue(call, request, denial);
    }
    // Confirm leadership first, because a new leader may have newer permissions.
    shard.read((current) => {
      if (current) rejectRequest(link, frame, denial.name, denial.message);
      else rejectNotLeader(link, frame, shard.leader);
    });
  }

  /** Serves a request once pending user changes have been applied. */
  #serveLater(link: ClientLink, frame: Frame, shard: Shard, request: ClientRequest): void {
    const { length } = frame.bytes;
    // Limit the backlog: backpressure pauses direct clients meanwhile, but not relayed ones.
    if (this.#waitingBytes > shard.proposalBytesMax) return rejectOverloaded(link, frame);
    this.#waitingBytes += length;
    shard.access.whenOpen(() => {
      this.#waitingBytes -= length;
      if (link.closed) return;
      try {
        this.#serveNow(link, frame, shard, request);
      } catch (error) {
        // This runs in the shard's loop, where an exception would be fatal.
        closeOnError(link, error, this.#host.log);
      }
    });
  }
}

/** Rejects a request for a quarantined partition before any handler reads its state. */
function rejectQuarantined(
  link: ClientLink,
  frame: Frame,
  { machine, hasBegunTerm }: Shard,
  request: ClientRequest,
): boolean {
  if (!hasBegunTerm || REQUESTS[request.kind].readsQuarantined) return false;
  const rejection = machine.quarantine.rejectionFor(partitionOf(request) ?? 0);
  if (rejection !== undefined) rejectWithReply(link, frame, rejection);
  return rejection !== undefined;
}
