/**
 * Serves job batch requests on the leader of the completion job's shard, or of the members' shard.
 *
 * @module
 */

import type { JobBatch } from "../../queue/batches/job_batch.ts";
import { hasFeature } from "../../../format/feature_level.ts";
import { parseTicket } from "../../../format/job_batch.ts";
import { batchNotFound } from "../../queue/machine/job_batch_commands.ts";
import type { FoundJob, PartitionIdentity } from "../../queue/mod.ts";
import { VERBS } from "../../../format/rules/permissions.ts";
import {
  COMMAND_BOUNDS,
  encodeCreateBatch,
  encodeHeaders,
  encodeUtf8,
  measureMessage,
  type RequestOf,
  utf8Length,
} from "../../../lib/wire/mod.ts";
import type { jobBatchRequests } from "../../../lib/wire/messages/job_batch_messages.ts";
import { type Applied, rejectOutcome } from "../clients/responses.ts";
import { PAGE_BYTES_SOFT, PAGE_COUNT_MAX } from "../inspection/incoming.ts";
import { JobReader, rejectHiddenJob } from "./job_requests.ts";
import type { Declarations } from "./declaration.ts";
import type { ShardCall } from "./shard_call.ts";
import { rejectTopicAsQueue } from "./topic_requests.ts";
import { ROW_BYTES } from "../../queue/memory/memory_costs.ts";

/** The most batches in one page of a list. */
const PAGE_BATCHES_MAX = 1_000;

export const jobBatchDeclarations: Declarations<keyof typeof jobBatchRequests> = {
  createBatch: {
    permission: ["partition", "publish"],
    isAudited: false,
    precheck: rejectTopicAsQueue,
    serve: createBatch,
  },
  sealBatch: {
    permission: ["partition", "publish"],
    isAudited: false,
    serve: changeBatch,
  },
  cancelBatch: {
    permission: ["partition", "cancel", "publish", "manage"],
    isAudited: true,
    serve: changeBatch,
  },
  findBatch: {
    permission: ["partition", ...VERBS],
    serve: findBatch,
  },
  listBatches: {
    permission: ["partition", ...VERBS],
    serve: listBatches,
  },
  listMemberPlaces: {
    permission: ["partition", "publish", "consume"],
    serve: listMemberPlaces,
  },
  listBatchMembers: {
    permission: ["partition", "publish", "consume"],
    serve: listBatchMembers,
  },
};

function createBatch(call: ShardCall, request: RequestOf<"createBatch">): void {
  const { link, frame, shard, host } = call;
  const { partitionId, token, unique, priority, body, headers } = request;
  if (parseTicket(`${token}:q/0/0`)?.token !== token || priority > COMMAND_BOUNDS.priorityMax) {
    return call.reject(
      "invalidArgument",
      "A batch needs a 32-digit token, and a priority of 0 to 15",
    );
  }
  const identity = shard.machine.identity(partitionId);
  const { uniqueBytesMax } = COMMAND_BOUNDS;
  const isKeyInvalid = unique !== undefined &&
    (unique === "" || encodeUtf8(unique).length > uniqueBytesMax || (identity?.number ?? 0) > 0);
  if (isKeyInvalid) {
    return call.reject(
      "invalidArgument",
      `A batch with a deduplication key must be in partition 0, and the key must be 1 to ${uniqueBytesMax} bytes`,
    );
  }
  const bytesMax = Math.min(
    COMMAND_BOUNDS.batchCompletionBytesMax,
    host.limits.messageBytesMax,
    identity?.settings.messageBytesMax || Infinity,
  );
  const bytes = measureMessage(body, undefined, encodeHeaders(headers), bytesMax);
  if (bytes > bytesMax) {
    const message = `The completion job can have at most ${bytesMax} bytes: it has ${bytes}`;
    return call.reject("messageTooLarge", message);
  }
  const table = () => shard.machine.memory.rows.jobBatches(partitionId);
  const demand = {
    source: "batch",
    partitionId,
    bytes,
    memoryBytes: ROW_BYTES.jobBatch,
    table,
  } as const;
  if (!call.admit(demand)) return;
  const release = shard.admission.hold(demand);
  // During a rolling upgrade, batches must still be created, so they get the rule of that level.
  const { rule: _, ...withoutRule } = request;
  const head = hasFeature(shard.machine.level, "successfulBatches") ? request : withoutRule;
  const publisher = shard.authorizer.publisherOf(link);
  const command = encodeCreateBatch({ ...head, ...publisher && { publisher } }, body, headers);
  shard.propose(command, (outcome) => {
    release();
    if (outcome.kind === "applied") respondWithBatch(call, outcome);
    else rejectOutcome(link, frame, outcome);
  });
}

function changeBatch(
  call: ShardCall,
  request: RequestOf<"sealBatch" | "cancelBatch">,
): void {
  const applied = (done: Applied) => respondWithBatch(call, done);
  if (request.kind === "sealBatch") return call.propose(request, applied);
  const { token, ...command } = request;
  if (token === undefined) return call.propose(command, applied);
  // A partition never reuses an offset, so the command finds the batch that was checked.
  readBatch(call, request, () => call.propose(command, applied));
}

function findBatch(call: ShardCall, request: RequestOf<"findBatch">): void {
  readBatch(call, request, (batch) => call.respond({ kind: "batchReply", batch: batch.info() }));
}

function readBatch(
  call: ShardCall,
  { partitionId, offset, token }: RequestOf<"findBatch" | "cancelBatch" | "listMemberPlaces">,
  serve: (batch: JobBatch, identity: PartitionIdentity) => void,
): void {
  readPartition(call, partitionId, (identity) => {
    const batch = call.shard.machine.jobBatches.batchesOf(partitionId).get(offset);
    if (batch !== undefined && (token === undefined || token === batch.token)) {
      serve(batch, identity);
    } else call.rejectWithReply(batchNotFound(identity, offset));
  });
}

function listBatches(call: ShardCall, request: RequestOf<"listBatches">): void {
  const { partitionId, fromOffset, unfinished } = request;
  readPartition(call, partitionId, () => {
    const found = call.shard.machine.jobBatches.batchesOf(partitionId).values()
      .filter(({ offset, isFinished }) => offset >= fromOffset && !(unfinished && isFinished))
      .take(PAGE_BATCHES_MAX + 1).toArray();
    const next = found[PAGE_BATCHES_MAX];
    call.respond({
      kind: "batchList",
      batches: found.slice(0, PAGE_BATCHES_MAX).map((batch) => batch.info()),
      ...(next === undefined ? {} : { nextOffset: next.offset }),
    });
  });
}

function listMemberPlaces(call: ShardCall, request: RequestOf<"listMemberPlaces">): void {
  readBatch(call, request, ({ offset }, { id, queueName, number }) => {
    const places = call.shard.machine.jobBatches.placesOf(id, offset);
    if (places !== undefined) return call.respond({ kind: "memberPlaces", places });
    call.reject(
      "jobRecordExpired",
      `The members of batch ${queueName}/${number}/${offset} are not recorded: it was created ` +
        "before the cluster kept member lists, or its shard evicted the list to free memory",
    );
  });
}

function listBatchMembers(call: ShardCall, request: RequestOf<"listBatchMembers">): void {
  const { partitionId, batch, source, fromOffset, limit } = request;
  readPartition(call, partitionId, ({ queueName, settings: { resultTtlMs } }) => {
    const { machine } = call.shard;
    const what = `Cannot list the members of batch ${batch} in queue "${queueName}"`;
    if (resultTtlMs === 0) {
      return call.reject(
        "noJobRecords",
        `${what}: it keeps no job records. Enable them before adding members, with the queue ` +
          "setting resultTtlMs (flowmq queue edit --result-ttl)",
      );
    }
    const offsets = machine.jobBatches.membersOf(partitionId, batch, source, fromOffset);
    if (offsets === undefined) {
      return call.reject(
        "jobRecordExpired",
        `${what}: their records expired after its resultTtlMs of ${resultTtlMs} ms, or were ` +
          "never kept, evicted, or lost when the queue was recreated or restored",
      );
    }
    const view = machine.partition(partitionId)!;
    const countMax = Math.max(1, Math.min(limit, PAGE_COUNT_MAX));
    const members: FoundJob[] = [];
    const reader = new JobReader(call.shard, partitionId);
    let bytes = 0;
    for (const offset of offsets) {
      if (members.length >= countMax || bytes >= PAGE_BYTES_SOFT || reader.isExhausted) {
        return call.respond({ kind: "memberList", members, nextOffset: offset });
      }
      const status = view.messageStatus(offset);
      if (rejectHiddenJob(call, view, status)) return;
      const member = reader.read(status);
      const { result, error = "", progress = "" } = member;
      bytes += (result?.length ?? 0) + utf8Length(error) + utf8Length(progress);
      members.push(member);
    }
    call.respond({ kind: "memberList", members });
  });
}

function readPartition(
  call: ShardCall,
  partitionId: number,
  serve: (identity: PartitionIdentity) => void,
): void {
  call.read(() => {
    const { machine } = call.shard;
    // The partition may have begun to move while the read waited.
    if (machine.locationOf(partitionId) !== undefined) {
      return call.reject("overloaded", `Partition ${partitionId} is moving to another shard`);
    }
    const identity = machine.identity(partitionId);
    if (identity !== undefined) return serve(identity);
    call.rejectNoPartition(partitionId);
  });
}

function respondWithBatch(call: ShardCall, { reply }: Applied): void {
  if (reply.kind === "jobBatch") call.respond({ ...reply, kind: "batchReply" });
  else call.rejectWithReply(reply);
}
