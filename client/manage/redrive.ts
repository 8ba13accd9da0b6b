/**
 * Starts, awaits, lists and cancels redrives. The cluster runs them: see
 * `server/queue/machine/redrive_commands.ts`.
 *
 * @module
 */

import { COMMAND_BOUNDS } from "../../format/limits.ts";
import type { RedriveDetails, RedriveInfo, RedriveState } from "../../format/redrive.ts";
import type { DeathReason } from "../../format/transfer.ts";
import { omitUndefined } from "../../lib/runtime/omit_undefined.ts";
import {
  argumentTypeError,
  belongsTo,
  DEATH_REASONS,
  ErrorCode,
  otherIdsOf,
  parseDeadLetterHeaders,
  type PartitionInfo,
} from "../../lib/wire/mod.ts";
import type { ClientCore } from "../cluster/core.ts";
import {
  asFlowMQError,
  FlowMQError,
  hasCode,
  ifQueueExists,
  QueueNotFoundError,
  RequestTimeoutError,
} from "../common/errors.ts";
import { type CustomJob, parseJobId } from "../common/job_id.ts";
import { formatMessageId } from "../common/message_id.ts";
import type { OptionNames } from "../common/option_names.ts";
import { checkOptions, positive, waitOf, type WaitOptions } from "../common/options.ts";
import { randomId } from "../common/secure_random.ts";
import { locateJob, notFound as jobNotFound } from "../jobs/job_lookup.ts";
import {
  type DeadLetterLocation,
  inEachLocation,
  locateDeadLetters,
} from "../jobs/dead_letter_location.ts";
import { peekDeadLetters } from "./dead_letters.ts";
import type { MessagePrecondition } from "./message_by_id.ts";
import { peekQueue } from "./peek.ts";
import { queueReport } from "./queue_report.ts";
import {
  type RedriveReport,
  RedriveTally,
  type ResolvedIds,
  SupersededError,
} from "./redrive_tally.ts";
import { incomingMessages } from "./incoming.ts";

/** Options for `Queue.redriveDeadLetters()`. `timeoutMs` limits the time without progress. */
export interface RedriveOptions extends WaitOptions {
  /**
   * The maximum number of dead letters to move: the highest priority first, then the
   * oldest. @default {all that exist at the start}
   */
  readonly limit?: number | undefined;
  /** The queue to move the dead letters to. @default {the original queue of each} */
  readonly to?: string | undefined;
  /**
   * Only these dead letters, by their ids in the original queue or in the dead-letter
   * queue. A custom id selects the job that `Client.job()` reports.
   * @default {all but the completion jobs of unsuccessful batches}
   */
  readonly ids?: readonly string[] | undefined;
  /** Only messages that were dead-lettered for this reason. @default {all} */
  readonly reason?: DeathReason | undefined;
}

/** Options for `Queue.startRedrive()`, which accepts up to 1,000 `ids`. */
export interface StartRedriveOptions extends RedriveOptions {
  /** A rate limit in messages per second: a whole number. @default {none} */
  readonly ratePerSecond?: number | undefined;
  /**
   * Makes the call idempotent: while a redrive with this id is listed, it is returned and no other
   * starts.
   * @default {random}
   */
  readonly redriveId?: string | undefined;
}

const optionNames: OptionNames<RedriveOptions> = ["limit", "to", "ids", "reason"];
const startOptionNames: OptionNames<StartRedriveOptions> = [
  ...optionNames,
  "ratePerSecond",
  "redriveId",
];

/**
 * The longest pause between two polls of a running redrive, and the timeout for cancelling one, in
 * milliseconds.
 */
const POLL_MS_MAX = 200;
const CANCEL_MS = 1_000;

/** A dead-letter queue. `only` restricts it to the dead letters of one source queue. */
type RedriveSource = Pick<DeadLetterLocation, "queue" | "only">;

/** Redrives the dead letters of a queue, and waits for the result. */
export async function redriveDeadLetters(
  core: ClientCore,
  queue: string,
  options: RedriveOptions,
  { queueId }: MessagePrecondition = {},
): Promise<RedriveReport> {
  checkSelection(options);
  const wait = checkOptions("redrive", options, optionNames);
  const source = await locateSource(core, queue, options);
  const resolved = options.ids &&
    await resolveCustomIds(core, source, options.ids, wait);
  const tally = new RedriveTally(resolved, options.limit);
  await inEachLocation(source, async (location) => {
    const dead = await ifQueueExists(
      queueReport(core, location.queue, wait, "consume"),
      undefined,
    );
    if (dead === undefined) return;
    const { id, partitions } = await core.queues.find(location.queue, wait);
    if (queueId !== undefined && queueId !== id) return;
    for (const { partition, ready, delayed, leased } of dead.partitions) {
      if (ready + delayed + leased === 0) continue;
      for (const ids of tally.idBatches()) {
        if (tally.isDone) return;
        await redrivePartition(core, location, partitions[partition]!, { ...options, ids }, tally);
      }
    }
  });
  const report = tally.report();
  // The redrive has succeeded, whatever happens to the wait.
  if (report.moved > 0) await awaitReturn(core, queue, options.signal).catch(() => {});
  return report;
}

const LOOKUP_CONCURRENCY = 100;

/**
 * Replaces each custom id by the message id of the job that `Client.job()` reports, and lists the
 * other dead letters that have the id. A node would select the oldest of them.
 */
async function resolveCustomIds(
  core: ClientCore,
  location: DeadLetterLocation,
  given: readonly string[],
  wait: WaitOptions,
): Promise<ResolvedIds> {
  const jobs = [...new Set(given)].flatMap((id) => {
    const job = parseJobId(id)!;
    return "customId" in job ? [{ id, job }] : [];
  });
  const named = new Map<string, string | undefined>();
  for (let at = 0; at < jobs.length; at += LOOKUP_CONCURRENCY) {
    await Promise.all(
      jobs.slice(at, at + LOOKUP_CONCURRENCY)
        .map(async ({ id, job }) => named.set(id, await messageIdOf(core, job, wait))),
    );
  }
  const resolved: ResolvedIds = { ids: new Map(), left: [], unlisted: 0 };
  const listed = new Set(given.filter((id) => !named.has(id)));
  const leave = ({ ids, customId }: Candidate): void => {
    if (ids.some((id) => listed.has(id))) return;
    if (resolved.left.length === COMMAND_BOUNDS.redriveSkippedMax) resolved.unlisted++;
    else resolved.left.push({ id: ids[0], error: new SupersededError(ids[0], customId) });
  };
  // Without a job record, an id names the dead letter that failed last.
  const lastToFail = new Map<string, Candidate>();
  for await (const message of named.size === 0 ? [] : peekDeadLetters(core, location, wait)) {
    const ids: Candidate["ids"] = [message.id, ...otherIdsOf(message.headers, message.queue)];
    const customId = ids.find((id) => named.has(id));
    if (customId === undefined) continue;
    const atMs = parseDeadLetterHeaders(message.headers)?.atMs ?? message.publishedAtMs;
    const candidate = { ids, customId, atMs };
    const [messageId, last] = [named.get(customId), lastToFail.get(customId)];
    if (messageId !== undefined) {
      if (!ids.includes(messageId)) leave(candidate);
    } else if (last !== undefined && last.atMs > atMs) leave(candidate);
    else {
      if (last !== undefined) leave(last);
      lastToFail.set(customId, candidate);
    }
  }
  for (const id of given) resolved.ids.set(named.get(id) ?? lastToFail.get(id)?.ids[0] ?? id, id);
  return resolved;
}

/** A dead letter that has a requested custom id. */
interface Candidate {
  /** The ids that select it. The first is its id in the dead-letter queue. */
  readonly ids: readonly [string, ...string[]];
  readonly customId: string;
  readonly atMs: number;
}

/** The message of the job that a custom id names; `undefined` if no record of it can be read. */
async function messageIdOf(
  core: ClientCore,
  job: CustomJob,
  wait: WaitOptions,
): Promise<string | undefined> {
  try {
    const located = await locateJob(core, job, wait);
    if (located.isInTransit) throw jobNotFound(job, located);
    const { found: { state, offset }, partition: { number: partition } } = located;
    if (state !== "unknown") return formatMessageId({ queue: job.queue, partition, offset });
  } catch (error) {
    const { noJobRecords, queueNotFound, permissionDenied } = ErrorCode;
    if (!hasCode(error, noJobRecords, queueNotFound, permissionDenied)) throw error;
  }
  return undefined;
}

const ARRIVAL_POLLS_MAX = 50;
const ARRIVAL_POLL_MS = 20;

/**
 * Briefly waits for the messages in transit to a queue with job records. A `waitForJob()` right
 * after the redrive would otherwise still report the old failure.
 */
async function awaitReturn(core: ClientCore, queue: string, signal?: AbortSignal): Promise<void> {
  const { settings } = await core.queues.find(queue, { signal });
  if (settings.resultTtlMs > 0) await awaitArrival(core, { queue }, { signal });
}

/** Locates the dead letters, and briefly waits for those of jobs that have only just failed. */
async function locateSource(
  core: ClientCore,
  queue: string,
  options: WaitOptions,
): Promise<DeadLetterLocation> {
  const location = await locateDeadLetters(core, queue, waitOf(options));
  // The redrive itself reports a lasting problem, such as a missing permission.
  await awaitArrival(core, location, waitOf(options)).catch(() => {});
  return location;
}

async function awaitArrival(
  core: ClientCore,
  { queue, only: diedIn }: RedriveSource,
  wait: WaitOptions,
): Promise<void> {
  for (let polls = 0; polls < ARRIVAL_POLLS_MAX; polls++) {
    const { count, obstacle } = await incomingMessages(core, queue, { ...wait, limit: 0, diedIn });
    if (count === 0 || obstacle !== undefined) return;
    await core.pause(ARRIVAL_POLL_MS, wait.signal);
  }
}

/** Starts a redrive of one partition, polls until it ends, and adds its result to the tally. */
async function redrivePartition(
  core: ClientCore,
  location: RedriveSource,
  { id: partitionId, number: partition, shard }: PartitionInfo,
  options: RedriveOptions,
  tally: RedriveTally,
): Promise<void> {
  const what = `redrive the dead letters in queue ${JSON.stringify(location.queue)}`;
  const wait = waitOf(options);
  const { timeoutMs = core.settings.requestTimeoutMs } = wait;
  const name = { partitionId, id: randomId(core.runtime.random) };
  const selection = selectionOf(location, { ...options, limit: tally.remaining });
  const start = { kind: "startSelectiveRedrive", ...name, ...selection, awaited: true } as const;
  let info: RedriveInfo | undefined;
  let details: RedriveDetails | undefined;
  let hasStarted = false;
  try {
    await core.shards.request(what, start, wait, shard);
    hasStarted = true;
    let progress = -1;
    let progressAtMs = core.nowMs;
    for (let pauseMs = 2;; pauseMs = Math.min(2 * pauseMs, POLL_MS_MAX)) {
      await core.pause(pauseMs, wait.signal);
      const poll = { kind: "listRedrives", ...name } as const;
      ({ redrives: [info], details } = await core.shards.request(what, poll, wait, shard));
      if (info?.state !== "running" || details === undefined) break;
      if (details.scanned + info.moved > progress) {
        progress = details.scanned + info.moved;
        progressAtMs = core.nowMs;
      } else if (core.nowMs - progressAtMs >= timeoutMs) {
        throw new RequestTimeoutError(what, timeoutMs, { maybeApplied: true });
      }
    }
  } catch (error) {
    if (hasStarted || wait.signal?.aborted) {
      // Try to cancel the redrive. If that fails too, it runs to completion, which the error's
      // `maybeApplied` allows for.
      const cancel = { kind: "cancelRedrive", ...name } as const;
      await core.shards.request(what, cancel, { timeoutMs: CANCEL_MS }, shard).catch(() => {});
    }
    throw error;
  }
  if (info?.state !== "done" || details === undefined) {
    const outcome = info === undefined
      ? "its result is no longer available"
      : `it was ${info.state} after moving ${info.moved}`;
    throw new FlowMQError(`Cannot ${what}: ${outcome}. Start it again to move the rest`, {
      code: ErrorCode.redriveNotFound,
      maybeApplied: true,
    });
  }
  tally.moved += info.moved;
  tally.unlisted += info.left - details.missingIds.length;
  for (const { offsets, ...cause } of details.skipped.concat(details.completionJobs ?? [])) {
    tally.unlisted -= offsets.length;
    for (const offset of offsets) {
      tally.skip(formatMessageId({ queue: location.queue, partition, offset }), cause);
    }
  }
  const missing = new Set(details.missingIds);
  for (const id of options.ids ?? []) if (!missing.has(id)) tally.find(id);
}

/**
 * Starts a background redrive of a queue's dead letters. It covers one dead-letter queue: the
 * former one, if only that has dead letters of this queue.
 */
export async function startQueueRedrive(
  core: ClientCore,
  queue: string,
  options: StartRedriveOptions,
): Promise<RedriveInfo> {
  checkSelection(options);
  const wait = checkOptions("start a redrive", options, startOptionNames);
  const location = await locateSource(core, queue, options);
  const hasDeadLetters = async (one: DeadLetterLocation): Promise<boolean> =>
    !(await peekDeadLetters(core, one, wait).next()).done;
  const { former, ...current } = location;
  const isFormer = former !== undefined && !await hasDeadLetters(current) &&
    await hasDeadLetters(location);
  const source = isFormer ? former : current;
  if (options.ids === undefined) return await startRedrive(core, source, options);
  const { ids } = await resolveCustomIds(core, source, options.ids, wait);
  return await startRedrive(core, source, { ...options, ids: [...ids.keys()] });
}

/** Lists the redrives of a queue, in all its dead-letter queues. */
export async function listQueueRedrives(
  core: ClientCore,
  queue: string,
  options: WaitOptions,
): Promise<readonly RedriveInfo[]> {
  const wait = checkOptions("list redrives", options);
  const location = await locateDeadLetters(core, queue, wait);
  const lists = await inEachLocation(location, (one) => listRedrives(core, one, options));
  return lists.flat().sort((a, b) => a.startedAtMs - b.startedAtMs);
}

/** Cancels a redrive of a queue, in whichever dead-letter queue it runs. */
export async function cancelQueueRedrive(
  core: ClientCore,
  queue: string,
  id: string,
  options: WaitOptions,
): Promise<RedriveInfo> {
  const wait = checkOptions("cancel a redrive", options);
  const location = await locateDeadLetters(core, queue, wait);
  try {
    return await cancelRedrive(core, location, id, options);
  } catch (error) {
    const isMissing = hasCode(error, ErrorCode.redriveNotFound, ErrorCode.queueNotFound);
    if (error instanceof QueueNotFoundError && error.queue !== queue) {
      // The caller named a redrive, not the dead-letter queue, which is created on first use.
      error.message = `Redrive ${JSON.stringify(id)} not found: dead-letter queue ` +
        `${JSON.stringify(error.queue)} does not exist`;
    }
    if (!isMissing || location.former === undefined) throw error;
    return await cancelRedrive(core, location.former, id, options).catch((other) => {
      throw hasCode(other, ErrorCode.permissionDenied) ? error : other;
    });
  }
}

/**
 * Starts a background redrive in one dead-letter queue. It consists of parts: one redrive in each
 * non-empty partition, all with the same id. Usually only the first partition has one.
 */
export async function startRedrive(
  core: ClientCore,
  location: RedriveSource,
  options: StartRedriveOptions,
): Promise<RedriveInfo> {
  checkSelection(options);
  const wait = checkOptions("start a redrive", options, startOptionNames);
  const { to, ratePerSecond, ids, reason, limit = Infinity } = options;
  if (ratePerSecond !== undefined) positive("ratePerSecond", ratePerSecond);
  // Check that the target exists, or the redrive would start and fail immediately.
  if (to !== undefined) await core.queues.refresh(to, wait, "publish");
  // `startRedrive` has no fields for a selection, and the audit log distinguishes the two requests.
  const isSelective = ids !== undefined || reason !== undefined || limit !== Infinity;
  const kind = isSelective ? "startSelectiveRedrive" : "startRedrive";
  // The client chooses the id, so that a retried request does not start a second redrive.
  const id = options.redriveId ?? randomId(core.runtime.random);
  const what = `redrive the dead letters in queue ${JSON.stringify(location.queue)}`;
  const { partitions } = await core.queues.refresh(location.queue, wait, "consume");
  const shares = partitions.length === 1
    ? [{ partition: 0 }]
    : await sharesOf(core, location, options);
  const parts: RedriveInfo[] = [];
  try {
    for (const [at, { partition, ...share }] of shares.entries()) {
      const { id: partitionId, shard } = partitions[partition]!;
      // Divide the rate among the parts so that the shares add up to it, except that each part gets
      // at least 1.
      const rate = ratePerSecond === undefined
        ? {}
        : { ratePerSecond: Math.max(1, Math.floor((ratePerSecond + at) / shares.length)) };
      const selection = selectionOf(location, { ...options, ...share });
      const start = { kind, partitionId, id, ...selection, ...rate } as const;
      parts.push((await core.shards.request<typeof kind>(what, start, wait, shard)).redrive);
    }
  } catch (error) {
    if (parts.length === 0) throw error;
    await cancelRedrive(core, location, id, { timeoutMs: CANCEL_MS }).catch(() => {});
    const { message, code } = asFlowMQError(error);
    throw new FlowMQError(`${message}. Dead letters in other partitions may have been moved`, {
      code,
      maybeApplied: true,
      cause: error,
    });
  }
  return parts.reduce(merged);
}

/**
 * One partition's part of a background redrive, with its share of `ids` and `limit` if they had to
 * be divided.
 */
interface Share {
  readonly partition: number;
  ids?: string[];
  limit?: number;
}

/**
 * Divides a background redrive among the non-empty partitions. To divide `ids` or `limit`, it reads
 * the dead letters.
 */
async function sharesOf(
  core: ClientCore,
  { queue, only }: RedriveSource,
  { ids, reason, limit = Infinity, ...options }: RedriveOptions,
): Promise<Share[]> {
  const wait = waitOf(options);
  const filled = (await queueReport(core, queue, wait)).partitions
    .filter(({ ready, delayed, leased }) => ready + delayed + leased > 0)
    .map(({ partition }) => ({ partition }));
  if (filled.length === 0) return [{ partition: 0 }];
  if (filled.length === 1 || ids === undefined && limit === Infinity) return filled;
  const wanted = ids && new Set(ids);
  const shares = new Map<number, Required<Share>>();
  let remaining = limit;
  for await (const { id, partition, headers, state } of peekQueue(core, queue, wait)) {
    const death = parseDeadLetterHeaders(headers);
    if (only !== undefined && !belongsTo(only, death, queue)) continue;
    if (state === "leased" || reason !== undefined && death?.reason !== reason) continue;
    const found = [id, ...otherIdsOf(headers, queue)].filter((id) => wanted?.delete(id));
    if (wanted !== undefined && found.length === 0) continue;
    const share = shares.get(partition) ?? { partition, ids: [], limit: 0 };
    shares.set(partition, share);
    share.ids.push(...found);
    share.limit++;
    if (--remaining === 0 || wanted?.size === 0) break;
  }
  const [first] = shares.values();
  if (first === undefined) return [{ partition: 0 }];
  // The first part gets the unused limit and the ids that were not found, so that the merged report
  // includes them.
  first.limit += remaining;
  first.ids.push(...wanted ?? []);
  return Array.from(shares.values(), (share) => ({
    partition: share.partition,
    ...(ids === undefined ? {} : { ids: share.ids }),
    ...(limit === Infinity ? {} : { limit: share.limit }),
  }));
}

/** Lists the redrives of a queue's dead letters, the oldest first. */
export async function listRedrives(
  core: ClientCore,
  { queue, only }: RedriveSource,
  options: WaitOptions,
): Promise<readonly RedriveInfo[]> {
  const what = `list the redrives in queue ${JSON.stringify(queue)}`;
  const { partitions } = await ifQueueExists(
    core.queues.refresh(queue, options, "consume", "manage"),
    {
      partitions: [],
    },
  );
  const lists = await Promise.all(
    partitions.map(({ id: partitionId, shard }) =>
      core.shards.request(what, { kind: "listRedrives", partitionId }, options, shard)
    ),
  );
  const redrives = new Map<string, RedriveInfo>();
  for (const part of lists.flatMap((list) => list.redrives)) {
    const other = redrives.get(part.id);
    redrives.set(part.id, other === undefined ? part : merged(other, part));
  }
  return [...redrives.values()]
    .filter(({ diedIn = only }) => only === undefined || diedIn === only)
    .sort((a, b) => a.startedAtMs - b.startedAtMs);
}

/** Stops a redrive in all partitions. Messages that it has moved stay where they are. */
export async function cancelRedrive(
  core: ClientCore,
  { queue }: RedriveSource,
  id: string,
  options: WaitOptions,
): Promise<RedriveInfo> {
  const what = `cancel a redrive in queue ${JSON.stringify(queue)}`;
  const { partitions } = await core.queues.refresh(queue, options, "consume", "manage");
  const results = await Promise.allSettled(
    partitions.map(({ id: partitionId, shard }) =>
      core.shards.request(what, { kind: "cancelRedrive", partitionId, id }, options, shard)
    ),
  );
  const parts: RedriveInfo[] = [];
  let notFound: unknown;
  for (const result of results) {
    if (result.status === "fulfilled") parts.push(result.value.redrive);
    else if (hasCode(result.reason, ErrorCode.redriveNotFound)) notFound = result.reason;
    else throw result.reason;
  }
  if (parts.length === 0) throw notFound;
  return parts.reduce(merged);
}

/** State precedence: a merged redrive has the first of these states that any of its parts has. */
const STATES: readonly RedriveState[] = ["running", "failed", "cancelled", "done"];

/** Combines two parts of a redrive. */
function merged(a: RedriveInfo, b: RedriveInfo): RedriveInfo {
  const leading = STATES.indexOf(a.state) <= STATES.indexOf(b.state) ? a : b;
  const sum = (name: "total" | "moved" | "left" | "limit" | "ratePerSecond") =>
    leading[name] === undefined ? {} : { [name]: (a[name] ?? 0) + (b[name] ?? 0) };
  return {
    ...leading,
    ...sum("total"),
    ...sum("moved"),
    ...sum("left"),
    ...sum("limit"),
    ...sum("ratePerSecond"),
    startedAtMs: Math.min(a.startedAtMs, b.startedAtMs),
    ...(leading.state === "running"
      ? {}
      : { endedAtMs: Math.max(a.endedAtMs ?? 0, b.endedAtMs ?? 0) }),
  };
}

function checkSelection(options: RedriveOptions): void {
  const { limit = Infinity, ids = [], reason } = options;
  // An array in place of the options would count as no selection, and so move everything.
  if (Array.isArray(options) || ids === null || typeof ids === "string") {
    throw argumentTypeError(
      'Cannot redrive: pass the ids as { ids: ["QUEUE/PARTITION/OFFSET"] }',
    );
  }
  if (limit !== Infinity) positive("limit", limit);
  if (reason !== undefined && !DEATH_REASONS.includes(reason)) {
    throw argumentTypeError(
      `Cannot redrive with reason ${JSON.stringify(reason)}: ` +
        `expected one of ${DEATH_REASONS.join(", ")}`,
    );
  }
  for (const id of ids) {
    if (parseJobId(id) !== undefined) continue;
    throw argumentTypeError(
      `Cannot redrive ${
        JSON.stringify(id)
      }: invalid id, expected QUEUE/PARTITION/OFFSET or QUEUE/jobs/ID`,
    );
  }
}

/** The request fields that select the dead letters and their target. */
function selectionOf(
  { only: diedIn }: RedriveSource,
  { to, ids, reason: deathReason, limit = Infinity }: RedriveOptions,
): Pick<RedriveInfo, "to" | "diedIn" | "deathReason" | "limit"> & { ids?: readonly string[] } {
  return {
    ...omitUndefined({ to, diedIn, ids, deathReason }),
    ...(limit === Infinity ? {} : { limit }),
  };
}
