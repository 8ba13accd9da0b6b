/**
 * Serves requests about client sessions and their consumers.
 *
 * @module
 */

import type { RequestOf } from "../../wire/mod.ts";
import { messageOf } from "../../runtime/thrown.ts";
import { type Applied, rejectConflict } from "../clients/responses.ts";
import type { ShardCall } from "./shard_call.ts";

export function openSession(call: ShardCall, request: RequestOf<"openSession">): void {
  const { link, shard: { clients, authorizer: permits } } = call;
  // `undefined` if the cluster has no users.
  const user = permits.userOf(link);
  const owner = user === undefined ? {} : { user };
  call.propose({ ...request, ...owner }, (done) => {
    const { reply, term, index } = done;
    if (reply.kind !== "sessionOpened") return call.rejectWithReply(reply);
    if (clients.moved.hasProducerMoved(request)) {
      return void openInNewShard(call, request.producer!, reply.sessionId, done);
    }
    clients.bind(reply.sessionId, link, index);
    call.respond({ ...reply, term, index });
  });
}

/** Fetches a named producer's position from the shard that its partition has moved to. */
async function openInNewShard(
  call: ShardCall,
  producer: string,
  sessionId: number,
  { term, index }: Applied,
): Promise<void> {
  const { link, shard } = call;
  const { clients } = shard;
  try {
    const producers = await clients.moved.registerProducer(sessionId, producer);
    if (!shard.leading || shard.term !== term) {
      return call.reject("leadershipLost", `Shard ${shard.id} lost its leader during the request`);
    }
    clients.bind(sessionId, link, index);
    call.respond({ kind: "sessionOpened", sessionId, producers, term, index });
  } catch (error) {
    // Close the unused session, because the client retries with a new one.
    shard.proposeCommand({ kind: "closeSession", sessionId });
    call.reject("overloaded", messageOf(error));
  }
}

export function attachSession(call: ShardCall, request: RequestOf<"attachSession">): void {
  const { link, shard: { clients } } = call;
  const { sessionId } = request;
  clients.bindings.attaching(sessionId, link);
  call.propose(request, (done) => {
    clients.bind(sessionId, link, done.index);
    call.respondDone(done);
  }, () => clients.bindings.attachingEnded(sessionId, link));
}

export function closeSession(call: ShardCall, request: RequestOf<"closeSession">): void {
  const { link, shard: { clients } } = call;
  const { sessionId } = request;
  clients.moved.closeSession(sessionId, link, () => {
    call.propose(request, (done) => {
      clients.bindings.release(sessionId);
      call.respondDone(done);
    });
  });
}

export function attachConsumer(call: ShardCall, request: RequestOf<"attachConsumer">): void {
  const { link, frame, shard: { clients } } = call;
  const { held, partitionCount, jobSettings, ...command } = request;
  const { sessionId, consumerId, partitionId } = command;
  // Another connection may be attaching the session. This command would then lease new messages to
  // the consumer before the client has reported its leases over that connection.
  if (!clients.bindings.isServedBy(sessionId, link)) {
    return rejectConflict(link, frame, sessionId);
  }
  call.propose(command, (done) => {
    if (clients.bindings.link(sessionId) !== link) return rejectConflict(link, frame, sessionId);
    call.respondDone(done);
    clients.uses.record(partitionId);
    clients.notifyIfGrown(sessionId, consumerId, partitionId, partitionCount);
    if (jobSettings !== undefined) clients.jobNotices.sendSettings(command, jobSettings);
    clients.deliverMissing(sessionId, consumerId, partitionId, held);
  });
}
