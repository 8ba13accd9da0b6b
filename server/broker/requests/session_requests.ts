/**
 * Serves requests about client sessions and their consumers.
 *
 * @module
 */

import type { CommandOf } from "../../queue/mod.ts";
import type { RequestOf } from "../../../lib/wire/mod.ts";
import type { sessionRequests } from "../../../lib/wire/messages/session_messages.ts";
import { messageOf } from "../../../lib/runtime/thrown.ts";
import { type Applied, rejectConflict, rejectRefused } from "../clients/responses.ts";
import { demandOf } from "../admission/commands.ts";
import type { Declarations } from "./declaration.ts";
import type { ShardCall } from "./shard_call.ts";
import { rejectTopicAsQueue } from "./topic_requests.ts";

export const sessionDeclarations: Declarations<keyof typeof sessionRequests> = {
  openSession: { permission: ["login"], isAudited: false, serve: openSession },
  attachSession: { permission: ["login"], isAudited: false, serve: attachSession },
  closeSession: { permission: ["login"], isAudited: false, serve: closeSession },
  removeProducers: {
    permission: ["cluster", "admin"],
    isAudited: true,
    serve: (call, request) => call.proposePurge(request),
  },
  attachConsumer: {
    permission: ["partition", "consume"],
    isAudited: false,
    precheck: rejectTopicAsQueue,
    serve: attachConsumer,
  },
  controlConsumer: {
    permission: ["partition", "consume"],
    isAudited: false,
    precheck: rejectTopicAsQueue,
    serve: controlConsumer,
  },
  detachConsumer: { permission: ["login"], isAudited: false, serve: detachConsumer },
  pingLeader: { permission: ["login"], serve: (call) => call.respond({ kind: "pong" }) },
};

/**
 * Rejects a client whose last confirmed entry is not in this leader's log. The claim is untrusted,
 * so it causes only this error and a warning. Returns whether the request is handled.
 */
function rejectLostEntry(
  call: ShardCall,
  confirmed: RequestOf<"openSession">["confirmed"],
): boolean {
  if (confirmed === undefined) return false;
  const { link, shard } = call;
  const { term, index } = confirmed;
  if (index <= shard.store.lastIndex() && (shard.store.term(index) ?? term) === term) return false;
  // A deposed leader lacks entries too. The read fails there.
  call.read(() => {
    const user = shard.authorizer.userOf(link);
    const fields = { term, client: link.name, ...(user !== undefined && { user }) };
    shard.incidents.record("clientClaim", shard.replica, index, fields);
    call.reject(
      "partitionNotFound",
      `Shard ${shard.id} has lost the confirmed entry ${index} of term ${term}: open a new session`,
    );
  });
  return true;
}

function openSession(call: ShardCall, { confirmed, ...request }: RequestOf<"openSession">): void {
  if (rejectLostEntry(call, confirmed)) return;
  const { link, shard: { clients, authorizer: permits } } = call;
  // `undefined` if the cluster has no users.
  const user = permits.userOf(link);
  const owner = user === undefined ? {} : { user };
  call.proposeFor("sessionOpened", { ...request, ...owner }, (reply, done) => {
    const { term, index } = done;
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

function attachSession(
  call: ShardCall,
  { confirmed, ...request }: RequestOf<"attachSession">,
): void {
  if (rejectLostEntry(call, confirmed)) return;
  const { link, shard: { clients } } = call;
  const { sessionId } = request;
  clients.bindings.attaching(sessionId, link);
  call.propose(request, (done) => {
    clients.bind(sessionId, link, done.index);
    call.respondDone(done);
  }, () => clients.bindings.attachingEnded(sessionId, link));
}

function closeSession(call: ShardCall, request: RequestOf<"closeSession">): void {
  const { link, shard: { clients } } = call;
  const { sessionId } = request;
  clients.moved.closeSession(sessionId, link, () => {
    proposeClose(call, request, (done) => {
      clients.bindings.release(sessionId);
      call.respondDone(done);
    });
  });
}

function attachConsumer(call: ShardCall, request: RequestOf<"attachConsumer">): void {
  proposeAttach(call, commandOf(request), request, (done) => call.respondDone(done));
}

/** Removes the fields that are not for the log. */
function commandOf<Request extends RequestOf<"attachConsumer" | "controlConsumer">>(
  request: Request,
): Omit<Request, "held" | "partitionCount" | "jobSettings" | "leaseNotices" | "followsQueue"> {
  const { held: _, partitionCount: __, jobSettings: ___, leaseNotices, followsQueue, ...command } =
    request;
  // Without notices, a shorter lease would expire between the client's extensions.
  return followsQueue && leaseNotices ? { ...command, leaseMs: 0 } : command;
}

function proposeAttach(
  call: ShardCall,
  command: CommandOf<"attachConsumer" | "controlConsumer">,
  request: RequestOf<"attachConsumer" | "controlConsumer">,
  respond: (done: Applied) => void,
): void {
  const { link, frame, shard: { clients } } = call;
  const { sessionId, partitionId } = command;
  const { held, partitionCount, jobSettings, leaseNotices } = request;
  // Another connection may be attaching the session. This command would then lease new messages to
  // the consumer before the client has reported its leases over that connection.
  if (!clients.bindings.isServedBy(sessionId, link)) {
    return rejectConflict(link, frame, sessionId);
  }
  const user = demandOf(command, call.shard.machine)?.user;
  const overLimit = user && call.host.admitConsumer(user);
  if (overLimit) {
    const fix = `${overLimit.fix}. A crashed client's consumers count until its session times out`;
    return rejectRefused(link, frame, { ...overLimit, fix, code: "limitReached" });
  }
  const prefetch = call.shard.admission.prefetchAllowed(partitionId, command.prefetch);
  call.propose({ ...command, prefetch }, (done) => {
    if (clients.bindings.link(sessionId) !== link) return rejectConflict(link, frame, sessionId);
    respond(done);
    if (leaseNotices === true) {
      clients.deliveries.leaseNotices.enable(link);
      clients.silent.watch(link);
    }
    clients.deliveries.leaseNotices.sendDuration(link, command, request.leaseMs);
    clients.uses.record(partitionId);
    clients.notifyIfGrown(command, partitionCount);
    if (jobSettings !== undefined) clients.jobNotices.sendSettings(command, jobSettings);
    if (held !== undefined) clients.deliverMissing(command, held);
  });
}

function controlConsumer(call: ShardCall, request: RequestOf<"controlConsumer">): void {
  const { shard } = call;
  const { partitionId } = request;
  const { uses, longPolls } = shard.clients;
  const isPlainPull = request.pull === true && request.held === undefined &&
    request.unseen === undefined;
  if (!isPlainPull || shard.hasBegunTerm && longPolls.hasUnclaimed(partitionId)) {
    return proposeControl(call, request);
  }
  // Polling an empty partition writes nothing to the log.
  call.read(() => {
    const ready = shard.machine.stats(partitionId)?.ready;
    if (ready !== 0) return proposeControl(call, request);
    uses.record(partitionId);
    longPolls.claim(partitionId)();
    call.respond({ kind: "consumerControlled", ready, pulled: false });
  });
}

function proposeControl(call: ShardCall, request: RequestOf<"controlConsumer">): void {
  const { shard } = call;
  const command = commandOf(request);
  proposeAttach(call, command, request, () => {
    const { deliveries } = shard.machine.effects;
    let pulled = false;
    for (let i = 0; request.pull === true && i < deliveries.count; i++) {
      pulled ||= deliveries.sessionId[i] === request.sessionId &&
        deliveries.consumerId[i] === request.consumerId;
    }
    const ready = shard.machine.stats(request.partitionId)?.ready;
    const respond = () => call.respond({ kind: "consumerControlled", ready: ready ?? 0, pulled });
    if (ready !== undefined) return respond();
    // Stopping the last consumer has deleted the queue (`autoDelete`).
    shard.reconcilers.retirements.whenInCatalog(request.partitionId, respond);
  });
}

/** If that deletes the queue (`autoDelete`), responds once its name no longer refers to it. */
function detachConsumer(call: ShardCall, request: RequestOf<"detachConsumer">): void {
  proposeClose(call, request, (done) => {
    const { retirements } = call.shard.reconcilers;
    retirements.whenInCatalog(request.partitionId, () => call.respondDone(done));
  });
}

/**
 * Proposes the end of a session or a consumer, after releasing a large number of leases in slices.
 */
function proposeClose(
  call: ShardCall,
  command: CommandOf<"closeSession" | "detachConsumer">,
  applied: (done: Applied) => void,
  slices = call.shard.machine.releasesBefore(command),
): void {
  const { value: slice } = slices.next();
  if (slice === undefined) return call.propose(command, applied);
  // A rejected release is harmless, because `command` releases the remaining leases.
  for (const one of slice.slice(0, -1)) call.shard.proposeCommand(one);
  call.shard.proposeCommand(slice.at(-1)!, (outcome) => {
    if (outcome.kind === "applied") proposeClose(call, command, applied, slices);
    else call.propose(command, applied);
  });
}
