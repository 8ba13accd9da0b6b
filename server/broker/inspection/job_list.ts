/**
 * Lists the jobs of a partition that are in one state. See `docs/internals/design/inspection.md`.
 *
 * A position is the offset of the last job examined. Messages are in offset order, and records in
 * the order in which their jobs ended. Neither order ever changes, on any replica, so a listing
 * cannot repeat a job or pass one that stays in its state.
 *
 * @module
 */

import { isRecordedState } from "../../../format/job_status.ts";
import type { Clock } from "../../../lib/runtime/runtime.ts";
import type { JobsListed, ListJobsQuery } from "../../../lib/wire/messages/job_messages.ts";
import type { RecordQuery } from "../../queue/features/job_records.ts";
import type { PartitionView } from "../../queue/mod.ts";
import type { MessageListState } from "../../queue/partition/partition_view.ts";
import { Slices } from "../common/slices.ts";
import type { Shard } from "../shard/shard.ts";
import { PAGE_BYTES_SOFT, PAGE_COUNT_MAX, READ_BYTES_MAX } from "./incoming.ts";
import { type JobRow, JobRows } from "./job_rows.ts";
import { type Caller, peek } from "./peek.ts";

/** The number of jobs that the filters of one request may reject. */
const SKIPPED_MAX = 50_000;

/** The limits of one step: the jobs that it examines, the offsets that it passes, and its reads. */
const STEP_JOBS_MAX = 256;
const STEP_OFFSETS_MAX = 1 << 18;
const STEP_BYTES_MAX = 1 << 20;

/**
 * Finds the next few jobs after a position. `after` is where to continue, and absent at the end.
 */
type Walk = (
  partition: PartitionView,
  after: number | undefined,
) => { readonly offsets: readonly number[]; readonly after?: number | undefined };

/** Returns a page of a partition's jobs; `undefined` if the partition does not exist. */
export async function listJobs(
  shard: Shard,
  query: ListJobsQuery,
  clock: Clock,
  caller: Caller,
): Promise<JobsListed | undefined> {
  const { partitionId, state, last } = query;
  let partition = shard.machine.partition(partitionId);
  if (partition === undefined) return undefined;
  if (last === undefined) {
    const end = isRecordedState(state)
      ? partition.results?.records.range?.copiedTo
      : partition.stats().nextOffset;
    return { jobs: [], ...end ? { last: end - 1 } : {} };
  }
  const inLogTime = (dateMs?: number) => dateMs && dateMs - shard.machine.calendarAheadMs;
  const [fromMs, toMs] = [inLogTime(query.fromMs), inLogTime(query.toMs)];
  const firstSince = async (fromMs: number): Promise<number> => {
    const page = await peek(shard, { partitionId, fromOffset: 0, fromMs, count: 1 }, clock, caller);
    return Math.min(page?.messages[0]?.offset ?? Infinity, last + 1);
  };
  const { isNewestFirst, customId } = query;
  const walk = isRecordedState(state)
    ? recordWalk(
      { state, isNewestFirst, last, fromMs: fromMs ?? 0, toMs: toMs ?? Infinity },
      customId === undefined ? undefined : partition.results?.fewOffsetsOf(customId),
    )
    : (isNewestFirst ? backwardWalk : forwardWalk)(
      state,
      fromMs === undefined ? 0 : await firstSince(fromMs),
      toMs === undefined ? last + 1 : await firstSince(toMs),
    );

  const slices = new Slices(clock);
  const jobs: JobRow[] = [];
  const countMax = Math.min(query.count, PAGE_COUNT_MAX);
  const read = isRecordedState(state) ? "recorded" : state === "failed" ? "deadLetter" : "live";
  let { after } = query;
  let [skipped, readBytes, pageBytes] = [0, 0, 0];
  for (;;) {
    partition = shard.machine.partition(partitionId);
    if (partition === undefined) return undefined;
    const step = walk(partition, after);
    const rows = new JobRows(shard, partition, query);
    const isFull = () => jobs.length >= countMax || pageBytes >= PAGE_BYTES_SOFT;
    const isCut = step.offsets.some((offset) => {
      after = offset;
      const row = rows[read](offset);
      if (row === undefined) skipped++;
      else {
        jobs.push(row);
        pageBytes += JSON.stringify(row).length;
      }
      return isFull() || rows.readBytes >= STEP_BYTES_MAX;
    });
    if (!isCut) after = step.after;
    if (after === undefined) return { jobs };
    readBytes += rows.readBytes;
    if (isFull()) return { jobs, after };
    if (skipped >= SKIPPED_MAX || readBytes >= READ_BYTES_MAX || caller.closed) {
      return { jobs, after, isPartial: skipped > 0 };
    }
    await slices.step();
  }
}

function recordWalk(query: Omit<RecordQuery, "after">, among?: readonly number[]): Walk {
  return (partition, after) => {
    const records = partition.results?.records.select({ ...query, after }, among);
    const offsets = records?.take(STEP_JOBS_MAX).toArray() ?? [];
    return { offsets, after: offsets[STEP_JOBS_MAX - 1] };
  };
}

/** Walks up through the offsets in `[low, end)`. */
function forwardWalk(state: MessageListState, low: number, end: number): Walk {
  return (partition, after = -1) => {
    const first = partition.offsetsIn("any", Math.max(low, after + 1), end).next().value;
    if (first === undefined) return { offsets: [] };
    const stepEnd = Math.min(end, first + STEP_OFFSETS_MAX);
    const offsets = partition.offsetsIn(state, first, stepEnd).take(STEP_JOBS_MAX).toArray();
    return { offsets, after: offsets[STEP_JOBS_MAX - 1] ?? stepEnd - 1 };
  };
}

/**
 * Walks down through the offsets in `[low, end)`. A partition iterates only upward, so each step
 * reads a window, which widens over gaps and narrows until it fits into a step.
 */
function backwardWalk(state: MessageListState, low: number, end: number): Walk {
  let width = STEP_JOBS_MAX;
  return (partition, after = end) => {
    const top = Math.min(after, end);
    const from = Math.max(low, top - width);
    const first = partition.offsetsIn("any", from, top).next().value ?? top;
    const offsets = top - first > STEP_OFFSETS_MAX
      ? undefined
      : partition.offsetsIn(state, first, top).take(STEP_JOBS_MAX + 1).toArray();
    if (offsets === undefined || offsets.length > STEP_JOBS_MAX) {
      width = Math.ceil((top - first) / 2);
      return { offsets: [], after: top };
    }
    width *= 2;
    return { offsets: offsets.reverse(), after: from > low ? from : undefined };
  };
}
