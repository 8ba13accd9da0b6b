/**
 * Lists the jobs of a queue by state, merging the pages of its partitions.
 *
 * @module
 */

import {
  isRecordedState,
  JOB_LIST_STATES,
  type JobListState,
  type ListedJob,
} from "../../format/job_status.ts";
import { showValue } from "../../lib/runtime/realms.ts";
import type { JobsListed, ListJobsQuery } from "../../lib/wire/messages/job_messages.ts";
import {
  argumentTypeError,
  ErrorCode,
  type PartitionInfo,
  type QueueInfo,
  type QueueSettings,
} from "../../lib/wire/mod.ts";
import type { ClientCore } from "../cluster/core.ts";
import { FlowMQError, ifQueueExists } from "../common/errors.ts";
import { jobTarget } from "../common/job_id.ts";
import { formatMessageId, parseMessageId } from "../common/message_id.ts";
import type { OptionNames } from "../common/option_names.ts";
import { checkOptions, epochMsOf, positive, waitOf, type WaitOptions } from "../common/options.ts";
import { inEachLocation, locateDeadLetters } from "./dead_letter_location.ts";
import { placeOfJob } from "./job_lookup.ts";
import { parseJson } from "../typed/parse_json.ts";

/** Selects the jobs for `Queue.jobs()` and `Queue.jobPage()`. */
export interface ListJobsOptions extends WaitOptions {
  /** The state of the jobs. */
  readonly state: JobListState;
  /** By the time at which jobs finished, or else were published. @default {"newest"} */
  readonly order?: "newest" | "oldest" | undefined;
  /** Only jobs with this message key. */
  readonly key?: string | undefined;
  /** Only jobs with this custom id. */
  readonly jobId?: string | number | undefined;
  /** Only the members and the completion job of this job batch. */
  readonly batchId?: string | undefined;
  /** Only jobs that finished, or else were published, at or after this time. */
  readonly from?: Date | number | undefined;
  /** Only jobs that finished, or else were published, before this time. */
  readonly to?: Date | number | undefined;
  /** The number of jobs in a page, up to 1,000. @default {100} */
  readonly pageSize?: number | undefined;
  /** The `cursor` of the previous page. The other options must stay the same. */
  readonly cursor?: string | undefined;
}

/** A page of a job listing. */
export interface JobPage {
  /** The jobs. */
  readonly jobs: readonly ListedJob[];
  /** Continues the listing; absent at its end. */
  readonly cursor?: string;
  /** Whether a filter stopped at its scan limit. Later pages may have more matches. */
  readonly isPartial: boolean;
  /** Why the queue has no jobs of this state to list, and what to do about it. */
  readonly notice?: string;
}

const optionNames: OptionNames<ListJobsOptions> = [
  "state",
  "order",
  "key",
  "jobId",
  "batchId",
  "from",
  "to",
  "pageSize",
  "cursor",
];

const PAGE_SIZE_MAX = 1_000;

/** A partition of the queue or of one of its dead-letter queues. */
interface Source {
  /**
   * Identifies the source in a cursor. It stays the same when the partition moves to another shard.
   */
  readonly name: string;
  readonly partition: PartitionInfo;
  readonly diedIn: string | undefined;
}

/**
 * The progress of a listing in one source. See `listJobs` in `job_messages.ts` for the positions.
 */
interface Lane extends Source {
  readonly last: number;
  after: number | undefined;
  /** The rest of its latest response, in reverse order. */
  jobs: ListedJob<string>[];
  reply?: JobsListed;
}

/** See `Queue.jobs()`. */
export async function* listJobs(
  core: ClientCore,
  queue: string,
  options: ListJobsOptions,
): AsyncGenerator<ListedJob, void> {
  let page = await jobPage(core, queue, options);
  // An empty list would pass for a queue in which no job has finished.
  if (page.notice !== undefined && isRecordedState(options.state) && page.jobs.length === 0) {
    throw new FlowMQError(page.notice, { code: ErrorCode.noJobRecords });
  }
  yield* page.jobs;
  while (page.cursor !== undefined) {
    page = await jobPage(core, queue, { ...options, cursor: page.cursor });
    yield* page.jobs;
  }
}

/**
 * See `Queue.jobPage()`.
 *
 * @param parse Parses the JSON of a job's progress.
 */
export async function jobPage(
  core: ClientCore,
  queue: string,
  options: ListJobsOptions,
  parse: (json: string) => unknown = parseJson,
): Promise<JobPage> {
  const query = await queryOf(core, queue, options);
  const pageSize = Math.min(positive("pageSize", options.pageSize ?? 100), PAGE_SIZE_MAX);
  const wait = waitOf(options);
  const { sources, notice } = await sourcesOf(core, queue, query.state, wait);
  const request = ({ partition, diedIn }: Source, fields: Partial<ListJobsQuery>) =>
    core.shards.request(
      `list the jobs of queue ${JSON.stringify(queue)}`,
      { kind: "listJobs", partitionId: partition.id, ...query, ...fields, ...diedIn && { diedIn } },
      wait,
      partition.shard,
    );
  // The last part of a cursor is fixed, so a truncated one is rejected.
  const suffix = `${query.state}-${options.order ?? "newest"}`;
  const { cursor } = options;
  const positions = cursor === undefined ? undefined : parseCursor(cursor, suffix, sources);
  // Fix the end of every lane before any job is listed. A job that is redriven meanwhile then lies
  // beyond the end, and is not listed twice.
  const lanes = (await Promise.all(sources.map(async (source): Promise<Lane[]> => {
    const [last, after] = positions
      ? positions.get(source.name) ?? []
      : [(await request(source, {})).last];
    return last === undefined ? [] : [{ ...source, last, after, jobs: [] }];
  }))).flat();

  const jobs: ListedJob[] = [];
  const countMax = Math.min(pageSize, Math.ceil(2 * pageSize / lanes.length));
  const direction = query.isNewestFirst ? -1 : 1;
  const rankOf = ({ jobs }: Lane): number =>
    direction * (jobs.at(-1)!.finishedAtMs ?? jobs.at(-1)!.publishedAtMs ?? 0);
  // A full page still fetches, unless it has a job left over, so that the last page has no cursor.
  while (jobs.length < pageSize || lanes.every((lane) => lane.jobs.length === 0)) {
    const empty = lanes.filter((lane) =>
      lane.jobs.length === 0 && !isDone(lane) && !isAtScanLimit(lane)
    );
    const count = jobs.length < pageSize ? countMax : 1;
    await Promise.all(empty.map(async (lane) => {
      const { last, after } = lane;
      lane.reply = await request(lane, { count, last, ...after !== undefined && { after } });
      lane.jobs = lane.reply.jobs.toReversed();
      if (lane.jobs.length === 0) lane.after = lane.reply.after;
    }));
    const filled = lanes.filter((lane) => lane.jobs.length > 0);
    if (filled.length === 0 || jobs.length === pageSize) break;
    const next = filled.reduce((best, lane) => rankOf(lane) < rankOf(best) ? lane : best);
    const { progress, ...job } = next.jobs.pop()!;
    jobs.push(progress === undefined ? job : { ...job, progress: parse(progress) });
    next.after = next.jobs.length > 0 ? parseMessageId(job.messageId)!.offset : next.reply!.after;
  }
  const open = lanes.filter((lane) => !isDone(lane))
    .map(({ name, last, after }) => `${name}.${last}.${after ?? ""}`);
  return {
    jobs,
    ...open.length > 0 && { cursor: [...open, suffix].join("_") },
    isPartial: lanes.some(isAtScanLimit),
    ...notice !== undefined && { notice },
  };
}

function isDone({ jobs, reply }: Lane): boolean {
  return jobs.length === 0 && reply !== undefined && reply.after === undefined;
}

/** Whether a lane has reached the scan limit of this page. */
function isAtScanLimit({ jobs, reply }: Lane): boolean {
  return jobs.length === 0 && reply?.isPartial === true;
}

async function queryOf(
  core: ClientCore,
  queue: string,
  options: ListJobsOptions,
): Promise<Omit<ListJobsQuery, "partitionId">> {
  checkOptions("list jobs", options ?? {}, optionNames);
  const { state, order = "newest", key, jobId, batchId, from, to } = options ?? {};
  checkChoice("state", state, JOB_LIST_STATES);
  checkChoice("order", order, ["newest", "oldest"]);
  const job = jobId === undefined ? undefined : jobTarget(jobId, queue);
  if (job !== undefined && !("customId" in job)) {
    throw argumentTypeError(
      `Cannot list jobs by the message id ${jobId}. Pass a custom id, or get that job by its id`,
    );
  }
  const batch = batchId === undefined
    ? undefined
    : await placeOfJob(core, jobTarget(batchId), waitOf(options), "first");
  return {
    state,
    isNewestFirst: order === "newest",
    count: 0,
    ...key !== undefined && { key },
    ...job && { customId: job.customId },
    ...batch && { batchId: formatMessageId(batch) },
    ...from !== undefined && { fromMs: epochMsOf("from", from) },
    ...to !== undefined && { toMs: epochMsOf("to", to) },
  };
}

function checkChoice(name: string, value: string, choices: readonly string[]): void {
  if (choices.includes(value)) return;
  throw argumentTypeError(
    `Cannot list jobs: the ${name} is ${showValue(value)}. Use one of ${choices.join(", ")}`,
  );
}

function parseCursor(
  cursor: string,
  suffix: string,
  sources: readonly Source[],
): Map<string, (number | undefined)[]> {
  const parts = String(cursor).split("_");
  const isComplete = parts.pop() === suffix && parts.length > 0;
  const names = new Set(sources.map(({ name }) => name));
  const matches = parts.map((part) => /^(\d+-\d+)\.(\d{1,16})\.(\d{1,16})?$/.exec(part));
  if (!isComplete || !matches.every((match) => match && names.has(match[1]!))) {
    throw argumentTypeError(
      `Cannot list jobs with the cursor ${
        JSON.stringify(cursor)
      }. Pass that of the previous page, ` +
        "with the same state and order. If the queue was recreated, start again",
    );
  }
  return new Map(
    matches.map((match) => [match![1]!, match!.slice(2).map((n) => n ? Number(n) : undefined)]),
  );
}

/**
 * Failed jobs are the messages of the dead-letter queues, which exist only after their first use.
 */
async function sourcesOf(
  core: ClientCore,
  queue: string,
  state: JobListState,
  wait: WaitOptions,
): Promise<{ sources: Source[]; notice: string | undefined }> {
  const find = (name: string) => core.queues.refreshQueueOnly(name, wait, "consume");
  const sourcesIn = (info: QueueInfo | undefined, diedIn?: string): Source[] =>
    info?.partitions.map((partition) => ({
      name: `${info.id}-${partition.number}`,
      partition,
      diedIn,
    })) ?? [];
  const info = await find(queue);
  const notice = noticeOf(queue, info.settings, state);
  if (state !== "failed") return { sources: sourcesIn(info), notice };
  const sources = await inEachLocation(
    await locateDeadLetters(core, queue, wait),
    async ({ queue, only }) => sourcesIn(await ifQueueExists(find(queue), undefined), only),
  );
  return { sources: sources.flat(), notice };
}

function noticeOf(queue: string, settings: QueueSettings, state: JobListState): string | undefined {
  const subject = `Queue ${JSON.stringify(queue)}`;
  if (isRecordedState(state) && settings.resultTtlMs === 0) {
    return `${subject} keeps no records of finished jobs. Turn them on with the queue setting ` +
      `resultTtlMs: flowmq queue edit ${queue} --result-ttl 1d`;
  }
  if (state !== "failed") return undefined;
  if (settings.discardDeadLetters) return `${subject} discards failed jobs (discardDeadLetters)`;
  const target = settings.deadLetterTopic || settings.deadLetterForward;
  return target ? `${subject} sends failed jobs to ${JSON.stringify(target)}` : undefined;
}
