/**
 * Serves the status of jobs, waits for them, and stores their progress.
 *
 * @module
 */

import { type FoundJob, isPendingJob } from "../../queue/mod.ts";
import { COMMAND_BOUNDS, type RequestOf, utf8Length } from "../../wire/mod.ts";
import type { jobRequests } from "../../wire/messages/job_messages.ts";
import type { Declarations } from "./declaration.ts";
import type { ShardCall } from "./shard_call.ts";

export const jobDeclarations: Declarations<keyof typeof jobRequests> = {
  findJob: {
    permission: ["partition", "publish", "consume"],
    isBulky: false,
    belowLevel: "served",
    serve: findJob,
  },
  findCustomJob: {
    permission: ["partition", "publish", "consume"],
    isBulky: false,
    belowLevel: "unknown",
    serve: findJob,
  },
  reportProgress: {
    permission: ["partition", "consume"],
    isAudited: false,
    belowLevel: "unknown",
    serve: reportProgress,
  },
};

function findJob(call: ShardCall, request: RequestOf<"findJob" | "findCustomJob">): void {
  const { link, shard } = call;
  const { partitionId, waitMs = 0 } = request;
  const find = (): FoundJob | undefined => {
    const partition = shard.machine.partition(partitionId);
    return request.kind === "findJob"
      ? partition?.job(request.offset, request.home)
      : partition?.customJob(request.customId);
  };
  call.read(() => {
    const job = find();
    const mustWait = job !== undefined && isPendingJob(job.state) && job.resultTtlMs > 0;
    if (!mustWait || waitMs === 0 || link.closed) return respond(call, partitionId, job);
    const { jobWaiters } = shard.clients;
    if (!jobWaiters.hasCapacityFor(partitionId)) {
      return call.reject("overloaded", `Too many clients wait for jobs in shard ${shard.id}`);
    }
    const wake = (isLeader: boolean): void => {
      if (!isLeader) return call.rejectNotLeader();
      const denial = call.denial();
      if (denial === undefined) respond(call, partitionId, find());
      else call.reject(denial.name, denial.message);
    };
    jobWaiters.add({ link, partitionId, offset: job.offset, wake }, waitMs);
  });
}

function respond(call: ShardCall, partitionId: number, job: FoundJob | undefined): void {
  const { shard } = call;
  if (job === undefined) {
    return shard.machine.locationOf(partitionId) === undefined
      ? call.reject("partitionNotFound", `Partition ${partitionId} not found in this shard`)
      : call.reject("overloaded", `Partition ${partitionId} is moving to another shard`);
  }
  call.respond({ kind: "jobFound", ...withDates(call, job) });
}

/** Converts the log times of a job to dates. */
export function withDates({ shard }: ShardCall, job: FoundJob): FoundJob {
  const { dueAtMs, finishedAtMs } = job;
  return {
    ...job,
    ...(dueAtMs === undefined ? {} : { dueAtMs: shard.dateOf(dueAtMs) }),
    ...(finishedAtMs === undefined ? {} : { finishedAtMs: shard.dateOf(finishedAtMs) }),
  };
}

function reportProgress(call: ShardCall, request: RequestOf<"reportProgress">): void {
  if (!request.values.every(isProgress)) {
    const message = `Progress must be JSON of up to ${COMMAND_BOUNDS.progressBytesMax} bytes`;
    return call.reject("invalidArgument", message);
  }
  call.propose(request, ({ reply, term, index }) => {
    if (reply.kind !== "settled") return call.rejectWithReply(reply);
    call.respond({ kind: "progressReported", statuses: reply.statuses, term, index });
  });
}

function isProgress(text: string): boolean {
  if (utf8Length(text) > COMMAND_BOUNDS.progressBytesMax) return false;
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}
