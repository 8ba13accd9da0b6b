/**
 * Serves the status of jobs, waits for them, and stores their progress.
 *
 * @module
 */

import {
  type FoundJob,
  isPendingJob,
  type LocatedJob,
  type StoredResult,
} from "../../queue/mod.ts";
import { COMMAND_BOUNDS, type RequestOf, utf8Length } from "../../wire/mod.ts";
import type { jobRequests } from "../../wire/messages/job_messages.ts";
import type { Entry } from "../../raft/mod.ts";
import { CHARGED_BYTES_MIN } from "../clients/response_budget.ts";
import type { Shard } from "../shard/shard.ts";
import type { Declarations } from "./declaration.ts";
import type { ShardCall } from "./shard_call.ts";

export const jobDeclarations: Declarations<keyof typeof jobRequests> = {
  findJob: {
    permission: ["partition", "publish", "consume"],
    readsQuarantined: true,
    belowLevel: "served",
    serve: findJob,
  },
  findCustomJob: {
    permission: ["partition", "publish", "consume"],
    readsQuarantined: true,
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
  const find = (): LocatedJob | undefined => {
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
    const demand = call.waitIn(jobWaiters, "waits for jobs", partitionId);
    if (!call.admit(demand)) return;
    const wake = (isLeader: boolean): void => {
      if (!isLeader) return call.rejectNotLeader();
      const denial = call.denial();
      if (denial !== undefined) return call.reject(denial.name, denial.message);
      const ended = find();
      if (ended?.storedResult === undefined || ended.storedResult.length < CHARGED_BYTES_MIN) {
        return call.readLog(() => respond(call, partitionId, ended));
      }
      call.whenResponseFits(() => {
        // Meanwhile, the result may have expired, or a newer job may have taken the custom id.
        const { storedResult } =
          shard.machine.partition(partitionId)?.messageStatus(ended.offset) ?? {};
        respond(call, partitionId, storedResult ? { ...ended, storedResult } : find());
      });
    };
    const release = shard.admission.hold(demand);
    jobWaiters.add({ link, partitionId, offset: job.offset, wake, release }, waitMs);
  });
}

function respond(call: ShardCall, partitionId: number, job: LocatedJob | undefined): void {
  const { shard } = call;
  if (job === undefined) {
    return shard.machine.locationOf(partitionId) === undefined
      ? call.reject("partitionNotFound", `Partition ${partitionId} not found in this shard`)
      : call.reject("overloaded", `Partition ${partitionId} is moving to another shard`);
  }
  call.respond({ kind: "jobFound", ...new JobReader(call.shard).read(job) });
}

/** A response reads about this much of the log at most, because reads block the shard. */
const READ_BYTES_MAX = 8 << 20;

/** Prepares jobs for one response: reads their results, and converts their log times to dates. */
export class JobReader {
  readonly #shard: Pick<Shard, "entry" | "dateOf">;
  #entry: Entry | undefined;
  #readBytes = 0;

  constructor(shard: Pick<Shard, "entry" | "dateOf">) {
    this.#shard = shard;
  }

  /** Whether a page of jobs should end. */
  get isExhausted(): boolean {
    return this.#readBytes >= READ_BYTES_MAX;
  }

  read({ storedResult, ...job }: LocatedJob): FoundJob {
    const { dueAtMs, finishedAtMs } = job;
    return {
      ...job,
      ...(storedResult && { result: this.#resultAt(storedResult) }),
      ...(dueAtMs === undefined ? {} : { dueAtMs: this.#shard.dateOf(dueAtMs) }),
      ...(finishedAtMs === undefined ? {} : { finishedAtMs: this.#shard.dateOf(finishedAtMs) }),
    };
  }

  #resultAt({ entryIndex, position, length }: StoredResult): Uint8Array {
    if (this.#entry?.index !== entryIndex) {
      this.#entry = this.#shard.entry(entryIndex);
      this.#readBytes += this.#entry.data.length;
    }
    return this.#entry.data.subarray(position, position + length);
  }
}

function reportProgress(call: ShardCall, request: RequestOf<"reportProgress">): void {
  if (!request.values.every(isProgress)) {
    const message = `Progress must be JSON of up to ${COMMAND_BOUNDS.progressBytesMax} bytes`;
    return call.reject("invalidArgument", message);
  }
  const { machine, reconcilers: { throttles } } = call.shard;
  const { partitionId } = request;
  const demand = machine.throttles.has(partitionId) && throttles.recordDemand(partitionId);
  if (demand && !call.admit(demand)) return;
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
