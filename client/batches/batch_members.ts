/**
 * Pages through the members of a job batch, with their results and errors.
 *
 * @module
 */

import type { MemberPlace } from "../../format/job_batch.ts";
import type { JobState } from "../../format/job_status.ts";
import { showValue } from "../../lib/runtime/realms.ts";
import { argumentTypeError, ErrorCode } from "../../lib/wire/mod.ts";
import { findMemberPlaces } from "./batch_requests.ts";
import type { ClientCore } from "../cluster/core.ts";
import { requestPartition } from "../cluster/partitions.ts";
import { FlowMQError } from "../common/errors.ts";
import { formatMessageId, parseMessageId } from "../common/message_id.ts";
import { checkOptions, limitOf, type WaitOptions } from "../common/options.ts";
import { locateJob } from "../jobs/job_lookup.ts";
import { type JobStatus, statusOf } from "../jobs/job_status.ts";

/** A member of a job batch. After a redrive, it has the state of the redriven job. */
export interface BatchMember extends Omit<JobStatus, "state"> {
  /** The state of the job, or `unrecorded` if it has finished and its record has expired. */
  readonly state: JobState | "unrecorded";
}

/** Options for `client.batches.members()`. The timeout applies to each page. */
export interface BatchMembersOptions extends WaitOptions {
  /** Only the members in this queue. @default {all queues} */
  readonly queue?: string | undefined;
  /** Continues after the member with this id. @default {from the first member} */
  readonly after?: string | undefined;
  /** Only the members in this state, such as `failed`. @default {all states} */
  readonly state?: JobState | "unrecorded" | undefined;
  /** The maximum number of members. @default {Infinity} */
  readonly limit?: number | undefined;
}

const PAGE_COUNT = 1_000;

/**
 * See `client.batches.members()`.
 *
 * @param parse Parses the JSON of results and progress.
 */
export async function* batchMembers(
  core: ClientCore,
  id: string,
  options: BatchMembersOptions,
  parse?: (json: string) => unknown,
): AsyncGenerator<BatchMember, void, undefined> {
  const wait = checkOptions("list the members of a batch", options, [
    "queue",
    "state",
    "after",
    "limit",
  ]);
  const { queue: only, state, after: afterId } = options;
  const limit = limitOf("limit", options.limit);
  const after = typeof afterId === "string" ? parseMessageId(afterId) : undefined;
  if (afterId !== undefined && after === undefined) {
    throw argumentTypeError(
      `after must be the id of a member, QUEUE/PARTITION/OFFSET: current value is ${
        showValue(afterId)
      }`,
    );
  }
  const { batch, places } = await findMemberPlaces(core, id, wait);
  const wanted = places.filter((place) =>
    (only ?? place.queue) === place.queue && (after === undefined || compare(place, after) >= 0)
  );
  let left = limit;
  for (const { source, queue, partition: number } of wanted.sort(compare)) {
    if (queue === "") {
      throw new FlowMQError(
        `Cannot list the members of batch ${batch}: some are in a queue that was not restored ` +
          "with it. Select one of the other queues",
        { code: ErrorCode.jobRecordExpired },
      );
    }
    const continues = after?.queue === queue && after.partition === number;
    let fromOffset: number | undefined = continues ? after.offset + 1 : 0;
    while (fromOffset !== undefined && left > 0) {
      const count = state === undefined ? Math.min(left, PAGE_COUNT) : PAGE_COUNT;
      const fields = { batch, source, fromOffset, limit: count };
      const { partition, nextOffset, ...page } = await readPage(core, queue, number, fields, wait);
      const located = await Promise.all(page.members.map(async (found) => {
        const place = { queue, partition: number, offset: found.offset };
        // A redriven completion job needs the results of the members that were redriven before it.
        const isFailed = found.state === "failed";
        return { place, job: isFailed ? await locateJob(core, place, wait) : { found, partition } };
      }));
      const members = located.filter(({ job }) => state === undefined || job.found.state === state)
        .slice(0, left);
      for (const { place, job, job: { found } } of members) {
        if (found.state !== "unrecorded") yield await statusOf(place, job, parse);
        else {
          const id = formatMessageId(place);
          yield { id, state: found.state, messageId: id, attempts: 0, hasResult: false };
        }
      }
      left -= members.length;
      fromOffset = nextOffset;
    }
  }
}

async function readPage(
  core: ClientCore,
  queue: string,
  number: number,
  fields: { batch: string; source: string; fromOffset: number; limit: number },
  wait: WaitOptions,
) {
  const { reply, partition } = await requestPartition(
    core,
    { queue, partition: number },
    `list the members of batch ${fields.batch}`,
    (partitionId) => ({ kind: "listBatchMembers", partitionId, ...fields }),
    wait,
    "publish",
    "consume",
  );
  return { ...reply, partition };
}

function compare(a: Omit<MemberPlace, "source">, b: Omit<MemberPlace, "source">): number {
  return a.queue === b.queue ? a.partition - b.partition : a.queue < b.queue ? -1 : 1;
}
