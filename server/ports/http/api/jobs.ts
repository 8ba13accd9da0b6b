/**
 * Operations that read jobs, wait for them, and store their progress, checkpoints and cooldowns.
 *
 * @module
 */

import {
  cancelJob,
  coreOf,
  jobPage,
  jobStatus,
  type JobTarget,
  jobTarget,
  withNewerThan,
} from "../../../../client/internal.ts";
import { parseLossless } from "../../../../lib/text/lossless_json.ts";
import { anyJson, jobJson, jobShape, listedJobJson, listedJobShape } from "../common/job_json.ts";
import {
  annotate,
  boolean,
  text,
  timestamped,
  uint,
  withTimestamps,
} from "../common/json_schema.ts";
import { httpLimits } from "../common/limits.ts";
import { cancellationResponse, idOf, promotionResponse } from "./messages.ts";
import {
  json,
  jsonBody,
  jsonResponseSpec,
  noContent,
  operation,
  problemResponseSpec,
} from "./operation.ts";
import {
  booleanParameter,
  choice,
  duration,
  integerParameter,
  pastTime,
  text as textParameter,
  time,
} from "./parameters.ts";
import { lostLeaseResponse } from "./receiving.ts";
import { customIdProblem } from "../../../../format/job_record.ts";
import { JOB_LIST_STATES } from "../../../../format/job_status.ts";
import { RequestError } from "../common/problem.ts";
import * as shapes from "../common/shapes.ts";

const tag = "Messages";

const statusExchange = {
  method: "GET",
  tag,
  query: {
    details: booleanParameter("Also return checkpoint, block and attemptHistory. Default: false."),
    wait: duration(
      "The long-poll time if the job has not finished. Afterward, its current status is returned. Default: 0.",
      httpLimits.waitMsMax,
    ),
  },
  answers: {
    200: jsonResponseSpec("The status of the job", jobShape),
    409: problemResponseSpec("The queue keeps no job records"),
    410: problemResponseSpec("The job has finished, and its record has expired"),
  },
} as const;

function customJob({ queue, jobId }: { queue: string; jobId: string }): JobTarget {
  const problem = customIdProblem(jobId);
  if (problem !== undefined) throw new RequestError(`Cannot find the job: ${problem}`);
  return { queue, customId: jobId };
}

function customId(path: { queue: string; jobId: string }): string {
  customJob(path);
  return `${path.queue}/jobs/${path.jobId}`;
}

const cooldown = timestamped({
  "key?": annotate(text, "The paused key. Absent if the whole queue is paused."),
  untilMs: uint,
});

export const jobOperations = [
  operation({
    id: "listJobs",
    method: "GET",
    path: "/v1/queues/{queue}/jobs",
    tag,
    summary: "List the jobs of a queue that are in one state",
    description: "The order, from and to refer to the time at which a job finished, or else was " +
      "published.",
    query: {
      state: choice("The state of the jobs. Default: waiting.", JOB_LIST_STATES),
      order: choice("Which jobs come first. Default: newest.", ["newest", "oldest"]),
      key: textParameter("Only jobs with this key."),
      "job-id": textParameter("Only jobs with this custom id."),
      batch: textParameter("Only the jobs of the job batch with this id."),
      from: pastTime("Only jobs from this time on."),
      to: pastTime("Only jobs before this time."),
      max: integerParameter("The size of the page. Default: 100.", { minimum: 1, maximum: 1_000 }),
      cursor: textParameter("The cursor of the previous page. Repeat the other parameters."),
    },
    answers: {
      200: jsonResponseSpec("A page of jobs", {
        jobs: [listedJobShape],
        "cursor?": annotate(text, "Continues the listing. It is absent at the end."),
        isPartial: annotate(boolean, "Whether a filter stopped at its scan limit."),
        "notice?": annotate(text, "Why the queue has no jobs of this state to list."),
      }),
    },
    async handle({ client, path, query, wait }) {
      const { state = "waiting", "job-id": jobId, batch: batchId, max: pageSize } = query;
      const { order, key, from, to, cursor } = query;
      const options = { order, key, from, to, cursor, state, jobId, batchId, pageSize, ...wait };
      const page = await jobPage(coreOf(client), path.queue, options, parseLossless);
      return json({ ...page, jobs: page.jobs.map(listedJobJson) });
    },
  }),
  operation({
    id: "getJob",
    path: "/v1/queues/{queue}/messages/{partition}/{offset}/job",
    summary: "Get the state, progress and result of a job, or wait until it has finished",
    description: "In a queue without job records, only the state of an unfinished job is known.",
    ...statusExchange,
    async handle({ client, path, query, wait }) {
      const job = jobTarget(idOf(path));
      const options = { ...wait, details: query.details };
      return json(
        jobJson(await jobStatus(coreOf(client), job, options, parseLossless, query.wait)),
      );
    },
  }),
  operation({
    id: "getCustomJob",
    path: "/v1/queues/{queue}/jobs/{jobId}",
    summary:
      "Get a job by the id that its publisher chose, or wait until it has arrived and finished",
    description: "The queue must keep job records, as it does by default.",
    ...statusExchange,
    query: {
      ...statusExchange.query,
      "newer-than": textParameter(
        "The messageId of the previous job with this id, which is ignored.",
      ),
    },
    async handle({ client, path, query, wait }) {
      const job = withNewerThan(customJob(path), query["newer-than"]);
      const options = { ...wait, details: query.details };
      return json(
        jobJson(await jobStatus(coreOf(client), job, options, parseLossless, query.wait)),
      );
    },
  }),
  operation({
    id: "cancelCustomJob",
    method: "POST",
    path: "/v1/queues/{queue}/jobs/{jobId}:cancel",
    tag,
    summary: "Cancel the unfinished jobs with an id that their publisher chose",
    answers: { 200: cancellationResponse },
    async handle({ client, path, wait }) {
      return json({ cancellation: await cancelJob(coreOf(client), customJob(path), wait) });
    },
  }),
  operation({
    id: "promoteCustomJob",
    method: "POST",
    path: "/v1/queues/{queue}/jobs/{jobId}:promote",
    tag,
    summary: "Run a delayed job now, by the id that its publisher chose",
    answers: { 200: promotionResponse },
    async handle({ client, path, wait }) {
      return json({ promotion: await client.promoteMessage(customId(path), wait) });
    },
  }),
  operation({
    id: "explainCustomJob",
    method: "GET",
    path: "/v1/queues/{queue}/jobs/{jobId}/explanation",
    tag,
    summary: "Explain why a job is not being delivered, by the id that its publisher chose",
    answers: { 200: jsonResponseSpec("The reasons", shapes.explanations) },
    async handle({ client, path, wait }) {
      return json({ explanations: await client.explain(customId(path), wait) });
    },
  }),
  operation({
    id: "reportProgress",
    method: "POST",
    path: "/v1/queues/{queue}/messages:progress",
    tag,
    summary: "Store the progress of a leased job",
    description: "Each request is a replicated write, so send at most a few per second and job.",
    json: jsonBody({
      leaseId: text,
      progress: annotate(anyJson, "Any JSON value of up to 1,024 bytes."),
    }),
    answers: {
      204: { description: "The progress is stored" },
      409: problemResponseSpec("The lease was lost, or the queue keeps no job records"),
    },
    async handle({ client, path, body: { leaseId }, bodyText, wait }) {
      const { progress } = parseLossless(bodyText) as { progress: unknown };
      const status = await client.queue(path.queue).progress(leaseId, progress, wait);
      return status === "ok" ? noContent() : lostLeaseResponse(status === "canceled");
    },
  }),
  operation({
    id: "saveCheckpoint",
    method: "POST",
    path: "/v1/queues/{queue}/messages:checkpoint",
    tag,
    summary: "Save the checkpoint of a leased job, which its next deliveries receive",
    json: jsonBody({
      leaseId: text,
      checkpoint: annotate(anyJson, "Any JSON value of up to 64 KiB."),
    }),
    answers: {
      204: { description: "The checkpoint is on disk on a majority of the nodes" },
      409: problemResponseSpec("The lease was lost"),
    },
    async handle({ client, path, body: { leaseId }, bodyText, wait }) {
      const { checkpoint } = parseLossless(bodyText) as { checkpoint: unknown };
      const status = await client.queue(path.queue).saveCheckpoint(leaseId, checkpoint, wait);
      return status === "ok" ? noContent() : lostLeaseResponse(status === "canceled");
    },
  }),
  operation({
    id: "startCooldown",
    method: "POST",
    path: "/v1/queues/{queue}/cooldowns",
    tag,
    summary: "Pause the deliveries of a key, or of the whole queue, until a time",
    description: "It never shortens a longer cooldown. A worker then releases its job.",
    query: {
      key: textParameter("The key to pause. Default: the whole queue."),
      for: duration("The duration. More than a day counts as a day."),
      until: time("The end, instead of a duration."),
    },
    // A key in the body would be ignored, and pause the whole queue.
    answers: { 200: jsonResponseSpec("The cooldown", cooldown) },
    async handle({ client, path, query: { key, for: forMs, until }, wait }) {
      if ((forMs === undefined) === (until === undefined)) {
        throw new RequestError("A cooldown needs either ?for=DURATION or ?until=TIME");
      }
      const options = { key, forMs, until, ...wait };
      return json(withTimestamps(await client.queue(path.queue).cooldown(options)));
    },
  }),
  operation({
    id: "listCooldowns",
    method: "GET",
    path: "/v1/queues/{queue}/cooldowns",
    tag,
    summary: "List the running cooldowns of a queue",
    answers: {
      200: jsonResponseSpec("That of the whole queue, and then those of keys, longest first", {
        cooldowns: [cooldown],
        unlisted: annotate(uint, "The number of further keys with a cooldown."),
      }),
    },
    async handle({ client, path, wait }) {
      return json(withTimestamps(await client.queue(path.queue).cooldowns(wait)));
    },
  }),
  operation({
    id: "liftCooldowns",
    method: "DELETE",
    path: "/v1/queues/{queue}/cooldowns",
    tag,
    summary: "End the cooldown of a key, or all cooldowns of a queue",
    query: { key: textParameter("Only the cooldown of this key. Default: all.") },
    answers: { 200: jsonResponseSpec("Whether a cooldown was running", { lifted: boolean }) },
    async handle({ client, path, query: { key }, wait }) {
      return json({ lifted: await client.queue(path.queue).liftCooldowns({ key, ...wait }) });
    },
  }),
];
