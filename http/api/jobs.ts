/**
 * Operations that read jobs, wait for them, and store their progress.
 *
 * @module
 */

import { cancelJob, coreOf, jobStatus, type JobTarget, jobTarget } from "../../client/internal.ts";
import { parseLossless } from "../../text/lossless_json.ts";
import { anyJson, jobJson, jobShape } from "../common/job_json.ts";
import { annotate, text } from "../common/json_schema.ts";
import { httpLimits } from "../common/limits.ts";
import { cancellationResponse, idOf } from "./messages.ts";
import {
  json,
  jsonBody,
  jsonResponseSpec,
  noContent,
  operation,
  problemResponseSpec,
} from "./operation.ts";
import { duration } from "./parameters.ts";
import { lostLeaseResponse } from "./receiving.ts";
import { customIdProblem } from "../../queue/format/job_record.ts";
import { RequestError } from "../common/problem.ts";

const tag = "Messages";

const statusExchange = {
  method: "GET",
  tag,
  query: {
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

export const jobOperations = [
  operation({
    id: "getJob",
    path: "/v1/queues/{queue}/messages/{partition}/{offset}/job",
    summary: "Get the state, progress and result of a job, or wait until it has finished",
    description: "Errors, progress, finished jobs and waiting need the queue setting resultTtlMs.",
    ...statusExchange,
    async handle({ client, path, query, wait }) {
      const job = jobTarget(idOf(path));
      return json(jobJson(await jobStatus(coreOf(client), job, wait, parseLossless, query.wait)));
    },
  }),
  operation({
    id: "getCustomJob",
    path: "/v1/queues/{queue}/jobs/{jobId}",
    summary:
      "Get a job by the id that its publisher chose, or wait until it has arrived and finished",
    description: "The queue needs the setting resultTtlMs.",
    ...statusExchange,
    async handle({ client, path, query, wait }) {
      const job = customJob(path);
      return json(jobJson(await jobStatus(coreOf(client), job, wait, parseLossless, query.wait)));
    },
  }),
  operation({
    id: "cancelCustomJob",
    method: "POST",
    path: "/v1/queues/{queue}/jobs/{jobId}:cancel",
    deletes: "one",
    tag,
    summary: "Cancel the unfinished jobs with an id that their publisher chose",
    answers: { 200: cancellationResponse },
    async handle({ client, path, wait }) {
      return json({ cancellation: await cancelJob(coreOf(client), customJob(path), wait) });
    },
  }),
  operation({
    id: "reportProgress",
    method: "POST",
    path: "/v1/queues/{queue}/messages:progress",
    tag,
    summary: "Store the progress of a leased job",
    description: "Each request is a replicated write, so send at most a few per second and job.",
    json: jsonBody(annotate({
      leaseId: text,
      progress: annotate(anyJson, "Any JSON value of up to 1,024 bytes."),
    }, { additionalProperties: false })),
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
];
