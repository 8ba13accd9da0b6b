/**
 * Requests about a shard that have little to do with clients: commands that nodes send each other, and what a replica is
 * asked whoever leads, for backups and the comparison of replicas.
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
import { changingOver, choiceOf } from "../backup/chosen_queues.ts";
import { answer, refuse, refuseNotLeader, refuseOutcome } from "../clients/answers.ts";
import type { ClientLink } from "../cluster/client_link.ts";
import {
  type CommandAnswer,
  encodeCommandReply,
  encodeLastUses,
} from "../cluster/internal_client.ts";
import type { Shard } from "../shard/shard.ts";

/** Puts a command of the cluster itself into the log of a shard that this node leads. */
export function proposeForNode(link: ClientLink, frame: Frame, shard: Shard): void {
  // Every node applies all commands in the log, so no others may get there.
  const command = decodeCommand(frame.payload);
  if (!declarationOf(command.kind).from.includes("node")) {
    return refuse(link, frame, "invalidArgument", "Nodes do not send each other this command");
  }
  if (shard.backups.putOff(() => proposeForNode(link, frame, shard))) return;
  const activates = command.kind === "createPartition" &&
    shard.machine.arrived(command.partitionId).length > 0;
  shard.propose(frame.payload, (outcome) => {
    if (outcome.kind !== "applied") return refuseOutcome(link, frame, outcome);
    if (activates) shard.flow.arrived(shard.machine, command.partitionId);
    if (outcome.reply.kind === "arriving" && outcome.reply.isThere) {
      shard.flow.arrived(shard.machine, commandPartitionId(frame.payload));
    }
    const answerWith = (answer: CommandAnswer) => {
      link.send(encodeCommandReply(frame.correlationId, answer));
    };
    const { moved } = shard.clients;
    const isNew = command.kind === "openSession" && command.isNew === true;
    if (!isNew || !moved.isElsewhere(command)) return answerWith(answerOf(outcome.reply));
    // The partition of the producer has moved on.
    moved.introduce(command.sessionId!, command.producer!).then(
      (producers) => answerWith({ producers }),
      (error) => answerWith({ refused: messageOf(error) }),
    );
  });
}

function answerOf(reply: Reply): CommandAnswer {
  if (reply.kind === "refused") return { refused: reply.message };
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

/** Says when clients last consumed from partitions of a shard that this node leads. */
export function answerLastUses(link: ClientLink, frame: Frame, shard: Shard): void {
  const { partitionIds } = decodeCborMap(frame.payload) as { partitionIds: readonly number[] };
  shard.read((isCurrent) => {
    if (!isCurrent) return refuseNotLeader(link, frame, shard.leader);
    const { uses } = shard.clients;
    link.send(encodeLastUses(frame.correlationId, partitionIds.map((id) => uses.last(id))));
  });
}

/** A request about the replica that this node has of a shard, whoever leads that. */
export type ReplicaRequest = RequestOf<"stateHash" | "captureState" | "readCapture">;

/** Whether a request is about a replica. */
export function isForReplica(request: ClientRequest): request is ReplicaRequest {
  const { kind } = request;
  return kind === "stateHash" || kind === "captureState" || kind === "readCapture";
}

/** Answers a request about a replica. */
export function answerForReplica(
  link: ClientLink,
  frame: Frame,
  shard: Shard,
  request: ReplicaRequest,
): void {
  switch (request.kind) {
    case "stateHash":
      return answerStateHash(link, frame, shard, request.mark);
    case "captureState":
      return answerCapture(link, frame, shard, request);
    case "readCapture":
      return void shard.backups.read(request.mark, request.what).then((piece) => {
        if (typeof piece === "string") refuse(link, frame, "overloaded", piece);
        else answer(link, frame, { kind: "capturePiece", ...piece });
      });
  }
}

/** Answers when the mark is applied here, or when nobody waits for it any more. */
function answerStateHash(link: ClientLink, frame: Frame, shard: Shard, mark: number): void {
  shard.hashes.want(mark, (hash) => {
    if (hash !== undefined) return answer(link, frame, { kind: "stateHashReply", ...hash });
    refuse(link, frame, "overloaded", `Shard ${frame.shard} waits for no more marks`);
  });
}

/** Answers when the state right after the mark was captured. */
function answerCapture(
  link: ClientLink,
  frame: Frame,
  shard: Shard,
  { mark, queues: patterns }: RequestOf<"captureState">,
): void {
  const isChosen = patterns && choiceOf(patterns);
  shard.backups.want(mark, link, isChosen, (captured) => {
    if (typeof captured === "string") return refuse(link, frame, "overloaded", captured);
    const { level, catalog, shardNumbers } = shard.machine;
    const queues = catalog?.list().filter(({ name }) => isChosen?.(name) ?? true);
    const unsettled = changingOver(shard.machine, isChosen);
    answer(link, frame, {
      kind: "stateCaptured",
      level,
      messages: captured.messages,
      ...(queues === undefined ? {} : { queues: queues.length }),
      ...(shardNumbers === undefined ? {} : { shards: shardNumbers.count }),
      ...(unsettled === undefined ? {} : { unsettled }),
    });
  });
}
