/**
 * Serves the requests that count, purge or change the messages of a partition.
 *
 * @module
 */

import { type CommandOf, queueNameProblem } from "../../queue/mod.ts";
import {
  decodeMessage,
  parseRequestHeaders,
  type RequestOf,
  shortenedKeysMax,
  uniqueBytesMax,
} from "../../../lib/wire/mod.ts";
import type { queueRequests } from "../../../lib/wire/messages/queue_messages.ts";
import { MessageReader } from "../common/message_reader.ts";
import { partitionStorage } from "../inspection/partition_storage.ts";
import type { Shard } from "../shard/shard.ts";
import type { Declarations } from "./declaration.ts";
import { serveQueueStats } from "./queue_stats.ts";
import type { ShardCall } from "./shard_call.ts";
import { rejectTopicAsQueue } from "./topic_requests.ts";

/** The requests in `queue_messages.ts` that name partitions, not a queue. */
export type PartitionKind = Extract<
  RequestOf<keyof typeof queueRequests>,
  { partitionId: number } | { partitionIds: readonly number[] }
>["kind"];

export const partitionDeclarations: Declarations<PartitionKind> = {
  queueStats: { permission: ["login"], serve: serveQueueStats },
  queueStorage: { permission: ["login"], serve: queueStorage },
  purgePartition: {
    permission: ["partition", "manage"],
    isAudited: true,
    precheck: rejectTopicAsQueue,
    serve: purge,
  },
  emptyPartition: {
    permission: ["partition", "manage"],
    isAudited: true,
    precheck: rejectTopicAsQueue,
    serve: (call, { partitionId }) =>
      purge(call, { kind: "purgePartition", partitionId, leased: true }),
  },
  retirePartition: {
    permission: ["partition", "manage"],
    isAudited: true,
    precheck: rejectTopicAsQueue,
    serve: retirePartition,
  },
  replay: {
    permission: ["partition", "manage"],
    isAudited: true,
    precheck: rejectTopicAsQueue,
    serve: replay,
  },
  removeMessage: {
    permission: ["partition", "cancel", "manage"],
    isAudited: true,
    serve: (call, request) => call.propose(request),
  },
  promoteMessage: {
    permission: ["partition", "manage"],
    isAudited: true,
    serve: (call, request) => call.propose(request),
  },
  // The publishers of a queue share its keys: one could also take another's key in advance.
  shortenWindows: {
    permission: ["partition", "publish"],
    isAudited: false,
    serve: shortenWindows,
  },
  cancelJob: {
    permission: ["partition", "cancel", "manage"],
    isAudited: true,
    serve: cancelJob,
  },
};

function queueStorage(call: ShardCall, { partitionIds }: RequestOf<"queueStorage">): void {
  const { link, shard, host: { nodeId, clock } } = call;
  if (call.rejectTooMany(partitionIds)) return;
  call.read(async () => {
    const partitions = await partitionStorage(shard, call.visible(partitionIds), clock, link);
    call.respond({ kind: "queueStorageReply", nodeId, partitions });
  });
}

function purge(call: ShardCall, command: CommandOf<"purgePartition">): void {
  const ended = call.shard.reconcilers.throttles.beforePurge(command.partitionId);
  call.proposePurge(command, ended);
}

function retirePartition(call: ShardCall, request: RequestOf<"retirePartition">): void {
  call.proposeFor("purged", request, (reply, { term, index }) => {
    const { retirements } = call.shard.reconcilers;
    retirements.whenInCatalog(request.partitionId, () => call.respond({ ...reply, term, index }));
  });
}

function replay(
  call: ShardCall,
  { kind, partitionId, untilIndex, ...request }: RequestOf<"replay">,
): void {
  const { shard } = call;
  const slice = (sinceMs: number, earlier?: number): void => {
    const beforeMs = shard.machine.partition(partitionId)?.replaySliceEndMs(sinceMs, untilIndex);
    const range = { sinceMs, untilIndex, ...beforeMs !== undefined && { beforeMs } };
    const command = {
      kind,
      partitionId,
      ...range,
      ...earlier !== undefined && { continues: true },
    };
    call.proposeFor("replayed", command, (reply, { term, index }) => {
      const count = (earlier ?? 0) + reply.count;
      if (beforeMs === undefined) call.respond({ ...reply, count, term, index });
      else slice(beforeMs, count);
    });
  };
  slice(Math.max(0, request.sinceMs - shard.machine.calendarAheadMs));
}

function cancelJob(call: ShardCall, request: RequestOf<"cancelJob">): void {
  const { shard } = call;
  const propose = (): void => {
    const { kind, partitionId, offset, token } = request;
    const replyTo = replyQueueOf(shard, partitionId, offset);
    const command = { kind, partitionId, offset, token, ...(replyTo && { replyTo }) };
    call.proposeFor("cancellation", command, (reply) => call.respond(reply));
  };
  // A new leader may not have applied the message's publish yet.
  if (shard.hasBegunTerm) call.readLog(propose);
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
    throw error;
  }
}

function shortenWindows(call: ShardCall, request: RequestOf<"shortenWindows">): void {
  const { keys } = request;
  if (keys.length <= shortenedKeysMax && keys.every(({ length }) => length <= uniqueBytesMax)) {
    return call.propose(request);
  }
  call.reject(
    "invalidArgument",
    `Cannot shorten the windows of ${keys.length} deduplication keys: send at most ` +
      `${shortenedKeysMax} per request, each of up to ${uniqueBytesMax} bytes`,
  );
}
