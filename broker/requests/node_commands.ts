/**
 * Serves internal commands between nodes, and the replica-level requests for backups and replica
 * comparison, which followers serve too.
 *
 * @module
 */

import { declarationOf, type Reply } from "../../queue/mod.ts";
import {
  type ClientRequest,
  commandPartitionId,
  decodeCborMap,
  decodeCommand,
  type Frame,
  type RequestOf,
} from "../../wire/mod.ts";
import { messageOf } from "../../runtime/thrown.ts";
import { findQueueInCutover, queueSelector } from "../backup/queue_selection.ts";
import { rejectNotLeader, rejectOutcome, rejectRequest, respond } from "../clients/responses.ts";
import type { ClientLink } from "../cluster/client_link.ts";
import {
  type CommandResponse,
  encodeCommandReply,
  encodeLastUses,
} from "../cluster/internal_client.ts";
import type { Shard } from "../shard/shard.ts";

/** Proposes an internal command in a shard that this node leads. */
export function proposeForNode(link: ClientLink, frame: Frame, shard: Shard): void {
  // Every node applies every command in the log, so admit only the kinds that nodes may send.
  const command = decodeCommand(frame.payload);
  if (!declarationOf(command.kind).from.includes("node")) {
    return rejectRequest(
      link,
      frame,
      "invalidArgument",
      "This command is not allowed between nodes",
    );
  }
  if (shard.backups.defer(() => proposeForNode(link, frame, shard))) return;
  const activates = command.kind === "createPartition" &&
    shard.machine.arrived(command.partitionId).length > 0;
  shard.propose(frame.payload, (outcome) => {
    if (outcome.kind !== "applied") return rejectOutcome(link, frame, outcome);
    if (activates) shard.flow.arrived(shard.machine, command.partitionId);
    if (outcome.reply.kind === "arriving" && outcome.reply.isThere) {
      shard.flow.arrived(shard.machine, commandPartitionId(frame.payload));
    }
    const respondWith = (answer: CommandResponse) => {
      link.send(encodeCommandReply(frame.correlationId, answer));
    };
    if (command.kind === "deletePartition") {
      const endOffset = shard.machine.endOffsetOf(command.partitionId);
      if (endOffset > 0) return respondWith({ endOffset });
    }
    const { moved } = shard.clients;
    const isNew = command.kind === "openSession" && command.isNew === true;
    if (!isNew || !moved.hasProducerMoved(command)) return respondWith(responseOf(outcome.reply));
    // The producer's partition has moved to another shard, so fetch its positions from there.
    moved.registerProducer(command.sessionId!, command.producer!).then(
      (producers) => respondWith({ producers }),
      (error) => respondWith({ refused: messageOf(error) }),
    );
  });
}

function responseOf(reply: Reply): CommandResponse {
  if (reply.kind === "refused") return { refused: reply.message };
  if (reply.kind === "batchVerdict") return { verdict: reply.verdict };
  if (reply.kind === "usersCopied") return { revision: reply.revision };
  if (reply.kind === "sessionOpened") {
    const { producers } = reply;
    return producers === undefined ? {} : { producers };
  }
  if (reply.kind === "arriving") {
    const { kind: _, ...arriving } = reply;
    return { arriving };
  }
  if (reply.kind === "founding") return { isFounder: reply.isFounder };
  if (reply.kind !== "transferred") return {};
  const { takenId, grownTo } = reply;
  return grownTo === undefined ? { takenId } : { takenId, grownTo };
}

/** Reports when clients last consumed from partitions of a shard that this node leads. */
export function serveLastUses(link: ClientLink, frame: Frame, shard: Shard): void {
  const { partitionIds } = decodeCborMap(frame.payload) as { partitionIds: readonly number[] };
  shard.read((isCurrent) => {
    if (!isCurrent) return rejectNotLeader(link, frame, shard.leader);
    const { uses } = shard.clients;
    link.send(encodeLastUses(frame.correlationId, partitionIds.map((id) => uses.last(id))));
  });
}

/** A request about this node's replica of a shard, whether or not it leads. */
export type ReplicaRequest = RequestOf<"stateHash" | "captureState" | "readCapture">;

export function isForReplica(request: ClientRequest): request is ReplicaRequest {
  const { kind } = request;
  return kind === "stateHash" || kind === "captureState" || kind === "readCapture";
}

export function serveReplicaRequest(
  link: ClientLink,
  frame: Frame,
  shard: Shard,
  request: ReplicaRequest,
): void {
  switch (request.kind) {
    case "stateHash":
      return serveStateHash(link, frame, shard, request.mark);
    case "captureState":
      return serveCapture(link, frame, shard, request);
    case "readCapture":
      return void shard.backups.read(request.mark, request.what).then((piece) => {
        if (typeof piece === "string") rejectRequest(link, frame, "overloaded", piece);
        else respond(link, frame, { kind: "capturePiece", ...piece });
      });
  }
}

/**
 * Responds with the state hash once this replica has applied the mark (a tick command with this
 * ID), or with an error on timeout.
 */
function serveStateHash(link: ClientLink, frame: Frame, shard: Shard, mark: number): void {
  shard.hashes.request(mark, (hash) => {
    if (hash !== undefined) return respond(link, frame, { kind: "stateHashReply", ...hash });
    rejectRequest(
      link,
      frame,
      "overloaded",
      `State hash request for shard ${frame.shard} timed out, or too many are pending`,
    );
  });
}

/** Responds once the state at the mark has been captured. */
function serveCapture(
  link: ClientLink,
  frame: Frame,
  shard: Shard,
  { mark, queues: patterns }: RequestOf<"captureState">,
): void {
  const isChosen = patterns && queueSelector(patterns);
  shard.backups.requestCapture(mark, link, isChosen, (captured) => {
    if (typeof captured === "string") return rejectRequest(link, frame, "overloaded", captured);
    const { level, catalog, shardNumbers } = shard.machine;
    const entries = catalog?.list().filter(({ name }) => isChosen?.(name) ?? true);
    const topics = entries?.filter(({ topic }) => topic).length ?? 0;
    const unsettled = findQueueInCutover(shard.machine, isChosen);
    respond(link, frame, {
      kind: "stateCaptured",
      level,
      messages: captured.messages,
      ...(captured.inTransit > 0 && { inTransit: captured.inTransit }),
      ...(entries === undefined ? {} : { queues: entries.length - topics }),
      ...(topics > 0 && { topics }),
      ...(shardNumbers === undefined ? {} : { shards: shardNumbers.count }),
      ...(unsettled === undefined ? {} : { unsettled }),
    });
  });
}
