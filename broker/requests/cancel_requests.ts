/**
 * Serves the cancellation of a job.
 *
 * @module
 */

import { hasFeature, queueNameProblem } from "../../queue/mod.ts";
import { decodeMessage, parseRequestHeaders, type RequestOf } from "../../wire/mod.ts";
import { MessageReader } from "../common/message_reader.ts";
import type { Shard } from "../shard/shard.ts";
import { rejectUnsupported, type ShardCall } from "./shard_call.ts";

export function cancelJob(call: ShardCall, request: RequestOf<"cancelJob">): void {
  const { shard } = call;
  if (!hasFeature(shard.machine.level, "cancellations")) {
    return rejectUnsupported(call.link, call.frame, shard, "cancellations");
  }
  const propose = (): void => {
    const { kind, partitionId, offset, token } = request;
    const replyTo = replyQueueOf(shard, partitionId, offset);
    const command = { kind, partitionId, offset, token, ...(replyTo && { replyTo }) };
    call.propose(command, ({ reply }) => {
      if (reply.kind !== "cancellation") return call.rejectWithReply(reply);
      call.respond(reply);
    });
  };
  // A new leader may not have applied the message's publish yet.
  if (shard.hasBegunTerm) propose();
  else call.read(propose);
}

/** The reply queue of a message that is a request. The state machine does not see headers. */
function replyQueueOf(shard: Shard, partitionId: number, offset: number): string | undefined {
  const partition = shard.machine.partition(partitionId);
  const message = partition?.find(offset);
  // Every request has a TTL, so other messages need no read from the log.
  if (message === undefined || partition!.expiryOf(offset) === Infinity) return undefined;
  const reader = new MessageReader(shard.store);
  try {
    const data = reader.read(message.entryIndex, message.position);
    const { headers } = decodeMessage(data, reader.bounds.start, reader.bounds.end);
    const replyTo = parseRequestHeaders(headers)?.replyTo;
    return replyTo !== undefined && queueNameProblem(replyTo) === undefined ? replyTo : undefined;
  } catch (error) {
    shard.failOnCorruption(error);
    return undefined;
  }
}
