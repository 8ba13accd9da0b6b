/**
 * Serves the internal requests that nodes send to the leader of a shard.
 *
 * @module
 */

import { declarationOf, type Reply } from "../../queue/mod.ts";
import {
  commandPartitionId,
  decodeCborMap,
  decodeCommand,
  encodeCbor,
  encodeCommand,
  encodeFrame,
  type Frame,
} from "../../../lib/wire/mod.ts";
import { peerLimits } from "../../../lib/wire/format/limits.ts";
import { messageOf } from "../../../lib/runtime/thrown.ts";
import { demandOfNode } from "../admission/commands.ts";
import { rejectNotLeader, rejectOutcome, rejectRequest } from "../clients/responses.ts";
import type { ClientLink } from "../cluster/client_link.ts";
import {
  type BlockerQuery,
  type CommandResponse,
  encodeCommandReply,
  encodeLastUses,
  InternalFrameType,
} from "../cluster/internal_client.ts";
import { type Demand, refusalMessage } from "../common/demand.ts";
import { findBlockers } from "../reconcilers/keys/blocked_key_reconciler.ts";
import { placementOf, type ServingHost } from "../requests/shard_call.ts";
import type { Shard } from "../shard/shard.ts";

/** Proposes an internal command in a shard that this node leads. */
export function proposeForNode(
  link: ClientLink,
  frame: Frame,
  shard: Shard,
  host: ServingHost,
): void {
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
  if (shard.backups.defer(() => proposeForNode(link, frame, shard, host))) return;
  const demand = demandOfNode(command, shard.machine);
  // Otherwise every retry would write its messages to the log, even on a low disk.
  const isFull = command.kind === "transfer" && shard.hasBegunTerm &&
    shard.machine.earlyTransferRejection(command);
  const rejection = isFull ? responseOf(isFull) : demand && rejectionOf(shard, demand);
  const respondWith = (answer: CommandResponse): void => {
    const stats = answer.isFull && command.kind === "transfer" &&
      shard.machine.stats(command.partitionId);
    const acked = stats && { acked: stats.acked };
    link.send(encodeCommandReply(frame.correlationId, { ...answer, ...acked }));
  };
  if (rejection !== undefined) {
    if (command.kind === "transfer") {
      shard.transit.noteRejected(command.partitionId, command.sourceShard);
    }
    return respondWith(rejection);
  }
  const activates = command.kind === "createPartition" &&
    shard.machine.arrived(command.partitionId).length > 0;
  const release = demand && shard.admission.hold(demand);
  const payload = command.kind === "createQueue"
    ? encodeCommand({ ...command, ...placementOf({ host }) })
    : frame.payload;
  shard.propose(payload, (outcome) => {
    release?.();
    if (outcome.kind !== "applied") return rejectOutcome(link, frame, outcome);
    if (command.kind === "transfer" && outcome.reply.kind === "refused") {
      shard.transit.noteRejected(command.partitionId, command.sourceShard);
    }
    if (activates) shard.flow.arrived(shard.machine, command.partitionId);
    if (outcome.reply.kind === "arriving" && outcome.reply.isThere) {
      shard.flow.arrived(shard.machine, commandPartitionId(frame.payload));
    }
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

/** Rejects a demand, or asks for a smaller transfer that would be admitted. The sender retries. */
function rejectionOf({ admission }: Shard, demand: Demand): CommandResponse | undefined {
  if (admission.preview(demand) === undefined) return undefined;
  const { source, count = 1, bytes = 0 } = demand;
  let part = demand;
  for (let capacity = count >>> 1; source === "transfer" && capacity > 0; capacity >>>= 1) {
    part = { ...demand, count: capacity, bytes: Math.ceil(bytes * capacity / count) };
    if (admission.preview(part) === undefined) return { takenId: 0, capacity };
  }
  const refusal = admission.admit(part);
  if (refusal === undefined) return { takenId: 0, capacity: 1 };
  return { refused: refusalMessage(refusal), isFull: refusal.owner.kind !== "node" };
}

function responseOf(reply: Reply): CommandResponse {
  if (reply.kind === "refused") {
    return { refused: reply.message, isFull: reply.reason === "queueFull" };
  }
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

/** Reports which of the dead letters that block keys are in a shard that this node leads. */
export function serveBlockers(link: ClientLink, frame: Frame, shard: Shard): void {
  const query = decodeCborMap(frame.payload, peerLimits) as unknown as BlockerQuery;
  const reply = (isCurrent: boolean): void => {
    if (!isCurrent) return rejectNotLeader(link, frame, shard.leader);
    const payload = encodeCbor(findBlockers(shard.machine, query));
    link.send(encodeFrame(InternalFrameType.blockersReply, 0, frame.correlationId, payload));
  };
  if (query.isExact) shard.read(reply);
  else reply(true);
}

/** Reports when clients last consumed from partitions of a shard that this node leads. */
export function serveLastUses(link: ClientLink, frame: Frame, shard: Shard): void {
  const { partitionIds } = decodeCborMap(frame.payload, peerLimits) as {
    partitionIds: readonly number[];
  };
  shard.read((isCurrent) => {
    if (!isCurrent) return rejectNotLeader(link, frame, shard.leader);
    const { uses } = shard.clients;
    link.send(encodeLastUses(frame.correlationId, partitionIds.map((id) => uses.last(id))));
  });
}
