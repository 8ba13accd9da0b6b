/**
 * Serves the internal requests that nodes send to the leader of a shard.
 *
 * @module
 */

import { type CommandOf, declarationOf, hasFeature, type Reply } from "../../queue/mod.ts";
import type { TransferCommand } from "../../queue/format/commands.ts";
import { commandPartitionId, decodeCborMap, decodeCommand, type Frame } from "../../wire/mod.ts";
import { messageOf } from "../../runtime/thrown.ts";
import { rejectNotLeader, rejectOutcome, rejectRequest } from "../clients/responses.ts";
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
  let bytes = 0;
  // A transfer with the last id 0 only asks for the partition's mark.
  if (command.kind === "transfer" && command.lastId > 0) {
    const rejection = transferRejection(shard, command);
    if (rejection !== undefined) {
      shard.transit.noteRejected(command.partitionId, command.sourceShard);
      return link.send(encodeCommandReply(frame.correlationId, rejection));
    }
    const { partitionId, count, details } = command;
    bytes = shard.backpressure.batchBytes(partitionId, count, details?.hasOptions ?? false);
  }
  if (command.kind === "inheritTexts") {
    const refused = inheritanceProblem(shard, command);
    if (refused !== undefined) {
      return link.send(encodeCommandReply(frame.correlationId, { refused }));
    }
  }
  const activates = command.kind === "createPartition" &&
    shard.machine.arrived(command.partitionId).length > 0;
  shard.backpressure.reserve(bytes);
  shard.propose(frame.payload, (outcome) => {
    shard.backpressure.reserve(-bytes);
    if (outcome.kind !== "applied") return rejectOutcome(link, frame, outcome);
    if (command.kind === "transfer" && outcome.reply.kind === "refused") {
      shard.transit.noteRejected(command.partitionId, command.sourceShard);
    }
    if (activates) shard.flow.arrived(shard.machine, command.partitionId);
    if (outcome.reply.kind === "arriving" && outcome.reply.isThere) {
      shard.flow.arrived(shard.machine, commandPartitionId(frame.payload));
    }
    const respondWith = (answer: CommandResponse) => {
      link.send(encodeCommandReply(frame.correlationId, answer));
    };
    if (command.kind === "updatePartition" || command.kind === "createPartition") {
      return shard.deadlines.afterBulkChange(
        command.partitionId,
        () => respondWith(responseOf(outcome.reply)),
        () => rejectOutcome(link, frame, { kind: "leadershipLost" }),
      );
    }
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

/** Rejects a transfer that exceeds a limit of the leader, or asks for a smaller one that would not. */
function transferRejection(
  { backpressure, machine, reconcilers, transit }: Shard,
  { partitionId, count, bytes, details }: TransferCommand,
): CommandResponse | undefined {
  const refused = reconcilers.copyLimits.rejection(partitionId) ??
    reconcilers.diskShares.drainShortage(partitionId)?.message;
  if (refused !== undefined) return { refused };
  if (transit.overflowRejection(partitionId, count, bytes) !== undefined) {
    const refused = transit.overflowRejection(partitionId, 1, Math.ceil(bytes / count));
    return refused === undefined ? { takenId: 0, capacity: 1 } : { refused };
  }
  const shortageOf = (some: number) =>
    backpressure.transferShortage(partitionId, some, details?.hasOptions ?? false);
  const shortage = shortageOf(count);
  if (shortage === undefined) return undefined;
  // An older reconciler would ignore the capacity.
  if (hasFeature(machine.level, "exactTransfers")) {
    for (let capacity = count >>> 1; capacity > 0; capacity >>>= 1) {
      if (shortageOf(capacity) === undefined) return { takenId: 0, capacity };
    }
  }
  return { refused: shortage.message };
}

/** Why a new partition cannot take deduplication windows yet. Their sender retries. */
function inheritanceProblem(shard: Shard, command: CommandOf<"inheritTexts">): string | undefined {
  const { partitionId, texts: { texts }, isHashed } = command;
  if (isHashed && !hasFeature(shard.machine.level, "windowFingerprints")) {
    return `Shard ${shard.id} has not finished its upgrade`;
  }
  if (texts.length === 0) return undefined;
  return shard.backpressure.inheritanceShortage(partitionId, texts.length)?.message;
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
  const { takenId, grownTo, capacity } = reply;
  if (capacity !== undefined) return { takenId, capacity };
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
