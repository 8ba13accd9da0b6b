/**
 * Serves the status of jobs, waits for them, and stores their progress, checkpoints and cooldowns.
 *
 * @module
 */

import {
  type FoundJob,
  isPendingJob,
  type LocatedJob,
  type PartitionView,
  type StoredResult,
} from "../../queue/mod.ts";
import {
  COMMAND_BOUNDS,
  decodeUtf8,
  keyBytesMax,
  type RequestOf,
  utf8Length,
} from "../../../lib/wire/mod.ts";
import type { jobRequests } from "../../../lib/wire/messages/job_messages.ts";
import type { Entry } from "../../../raft/mod.ts";
import { demandOf } from "../admission/commands.ts";
import { CHARGED_BYTES_MIN } from "../clients/response_budget.ts";
import { messageOf } from "../../../lib/runtime/thrown.ts";
import { jobDetails } from "../inspection/job_details.ts";
import { listJobs } from "../inspection/job_list.ts";
import type { Shard } from "../shard/shard.ts";
import type { Declarations } from "./declaration.ts";
import type { ShardCall } from "./shard_call.ts";
import { rejectTopicAsQueue } from "./topic_requests.ts";
import { denialText } from "../clients/denial_text.ts";

export const jobDeclarations: Declarations<keyof typeof jobRequests> = {
  findJob: {
    permission: ["partition", "publish", "consume"],
    readsQuarantined: true,
    serve: findJob,
  },
  findCustomJob: {
    permission: ["partition", "publish", "consume"],
    readsQuarantined: true,
    serve: findJob,
  },
  listJobs: {
    permission: ["partition", "consume"],
    readsQuarantined: true,
    serve: (call, request) =>
      call.read(async () => {
        const page = await listJobs(call.shard, request, call.host.clock, call.link);
        if (page === undefined) call.rejectNoPartition(request.partitionId);
        else call.respond({ kind: "jobsListed", ...page });
      }),
  },
  reportProgress: {
    permission: ["partition", "consume"],
    isAudited: false,
    serve: reportProgress,
  },
  saveCheckpoint: {
    permission: ["partition", "consume"],
    isAudited: false,
    serve: saveCheckpoint,
  },
  setCooldown: {
    permission: ["partition", "consume", "manage"],
    isAudited: false,
    precheck: rejectTopicAsQueue,
    serve: setCooldown,
  },
  liftCooldowns: {
    permission: ["partition", "manage"],
    isAudited: true,
    serve: (call, request) =>
      call.proposeFor("cooldownsLifted", request, (reply) => call.respond(reply)),
  },
  findJobInTransit: {
    permission: ["queue", "publish", "consume"],
    serve: findInTransit,
  },
  searchTransit: { permission: ["cluster", "admin"], serve: findInTransit },
};

function findInTransit(
  call: ShardCall,
  request: RequestOf<"findJobInTransit" | "searchTransit">,
): void {
  const { machine, reconcilers: { jobsInTransit } } = call.shard;
  if (request.kind === "findJobInTransit" && machine.catalog === undefined) {
    return call.reject("invalidArgument", "Wrong shard: only shard 0 finds jobs in transit");
  }
  call.read(() => {
    const search = request.kind === "searchTransit"
      ? jobsInTransit.search(request.targets, request.customId)
      : jobsInTransit.find(request.queue, request.customId);
    // Not awaited: a response's memory would stay reserved while other shards need it for theirs.
    search.then(
      (mayBeInTransit) => call.respond({ kind: "jobInTransit", mayBeInTransit }),
      (error) =>
        call.reject("overloaded", `Cannot search the jobs in transit: ${messageOf(error)}`),
    );
  });
}

function findJob(call: ShardCall, request: RequestOf<"findJob" | "findCustomJob">): void {
  const { link, shard } = call;
  const { partitionId, waitMs = 0 } = request;
  const find = (): LocatedJob | undefined => {
    const partition = shard.machine.partition(partitionId);
    if (request.kind === "findJob") return partition?.job(request.offset, request.home);
    const reader = partition && shard.authorizer.jobReaderOf(link, partition.identity.queueName);
    return partition?.customJob(request.customId, reader);
  };
  call.read(() => {
    const job = find();
    if (job !== undefined && request.kind === "findJob" && request.toCancel) {
      const { state, offset, attempts, resultTtlMs, finishedAtMs } = job;
      const finish = finishedAtMs === undefined ? {} : { finishedAtMs: shard.dateOf(finishedAtMs) };
      return call.respond({ kind: "jobFound", state, offset, attempts, resultTtlMs, ...finish });
    }
    const mustWait = job !== undefined && isPendingJob(job.state) && job.resultTtlMs > 0;
    if (!mustWait || waitMs === 0 || link.closed) {
      return respond(call, partitionId, job, request.withDetails);
    }
    if (rejectHiddenJob(call, shard.machine.partition(partitionId)!, job)) return;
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

function respond(
  call: ShardCall,
  partitionId: number,
  job: LocatedJob | undefined,
  withDetails = false,
): void {
  if (job === undefined) return call.rejectNoPartition(partitionId);
  const { shard, link } = call;
  const partition = shard.machine.partition(partitionId)!;
  if (rejectHiddenJob(call, partition, job)) return;
  const queue = withDetails && partition.identity.queueName;
  // A publisher may read the status, but the details need the same permission as bodies.
  const details =
    queue && job.state !== "unknown" && shard.authorizer.allows(link, "consume", queue)
      ? jobDetails(shard, partitionId, job)
      : {};
  call.respond({ kind: "jobFound", ...details, ...new JobReader(shard, partitionId).read(job) });
}

/** Rejects a request for a job that its user may not read, and returns whether it did. */
export function rejectHiddenJob(
  call: ShardCall,
  partition: PartitionView,
  job: LocatedJob,
): boolean {
  const { link, shard: { authorizer } } = call;
  const { queueName: queue } = partition.identity;
  if (!partition.hidesJob(job, authorizer.jobReaderOf(link, queue))) return false;
  const denial = denialText(authorizer.userOf(link)!, { verbs: ["consume"], queue });
  call.reject("permissionDenied", `Cannot read the job of another publisher. ${denial}`);
  return true;
}

/** A response reads about this much of the log at most, because reads block the shard. */
const READ_BYTES_MAX = 8 << 20;

/** Prepares jobs for one response: reads their results, and converts their log times to dates. */
export class JobReader {
  readonly #shard: Pick<Shard, "entry" | "dateOf">;
  readonly #partition: PartitionView | undefined;
  #entry: Entry | undefined;
  #readBytes = 0;

  constructor(shard: Pick<Shard, "entry" | "dateOf" | "machine">, partitionId: number) {
    this.#shard = shard;
    this.#partition = shard.machine.partition(partitionId);
  }

  /** Whether a page of jobs should end. */
  get isExhausted(): boolean {
    return this.#readBytes >= READ_BYTES_MAX;
  }

  read({ storedResult, ...job }: LocatedJob): FoundJob {
    const { state, offset, dueAtMs, finishedAtMs } = job;
    const startMs = state === "running" ? this.#partition?.leaseStartOf(offset) : undefined;
    const jobs = state === "unknown" ? undefined : this.#partition?.results;
    const customId = jobs?.customIdOf(offset);
    const { origin } = customId && (jobs!.noteOf(offset) ?? jobs!.recordOf(offset)) || {};
    return {
      ...job,
      ...(startMs === undefined ? {} : { startedAtMs: this.#shard.dateOf(startMs) }),
      ...(customId === undefined ? {} : { customId }),
      ...(origin === undefined ? {} : { origin }),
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
  proposeStep(call, request);
}

function saveCheckpoint(call: ShardCall, request: RequestOf<"saveCheckpoint">): void {
  if (rejectCheckpoint(call, request.value)) return;
  proposeStep(call, request);
}

/** Proposes a step of running jobs. If it is refused, the jobs that wait for it lose no attempt. */
function proposeStep(
  call: ShardCall,
  step: RequestOf<"reportProgress" | "saveCheckpoint">,
): void {
  const { refusedAcks } = call.shard;
  if (!call.admit(demandOf(step, call.shard.machine)!)) return refusedAcks.addCommand(step);
  refusedAcks.deleteCommand(step);
  call.proposeFor("settled", step, ({ statuses }, { term, index }) => {
    call.respond({ kind: "progressReported", statuses, term, index });
  });
}

/** Rejects a request whose checkpoint is invalid, and returns whether it did. */
export function rejectCheckpoint(call: ShardCall, value: Uint8Array): boolean {
  const { checkpointBytesMax } = COMMAND_BOUNDS;
  if (value.length <= checkpointBytesMax && isJson(value)) return false;
  call.reject("invalidArgument", `A checkpoint must be JSON of up to ${checkpointBytesMax} bytes`);
  return true;
}

function setCooldown(call: ShardCall, request: RequestOf<"setCooldown">): void {
  if (utf8Length(request.key ?? "") > keyBytesMax) {
    return call.reject("invalidArgument", `A key can have at most ${keyBytesMax} bytes`);
  }
  call.proposeFor("cooldown", request, (reply) => {
    call.respond({ kind: "cooldownSet", untilMs: call.shard.dateOf(reply.untilMs) });
  });
}

function isProgress(text: string): boolean {
  return utf8Length(text) <= COMMAND_BOUNDS.progressBytesMax && isJson(text);
}

function isJson(text: string | Uint8Array): boolean {
  try {
    JSON.parse(typeof text === "string" ? text : decodeUtf8(text));
    return true;
  } catch {
    return false;
  }
}
