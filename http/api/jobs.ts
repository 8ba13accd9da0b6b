/**
 * Operations that read jobs, wait for them, and store their progress.
 *
 * @module
 */

import { coreOf } from "../../client/client.ts";
import { jobPlace, jobStatus } from "../../client/jobs/job_status.ts";
import { parseLossless } from "../../text/lossless_json.ts";
import { anyJson, jobJson, jobShape } from "../common/job_json.ts";
import { annotate, text } from "../common/json_schema.ts";
import { httpLimits } from "../common/limits.ts";
import { idOf } from "./messages.ts";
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

const tag = "Messages";

export const jobOperations = [
  operation({
    id: "getJob",
    method: "GET",
    path: "/v1/queues/{queue}/messages/{partition}/{offset}/job",
    tag,
    summary: "Get the state, progress and result of a job, or wait until it has finished",
    description: "Errors, progress, finished jobs and waiting need the queue setting resultTtlMs.",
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
    async handle({ client, path, query, wait }) {
      const place = jobPlace(idOf(path));
      return json(
        jobJson(await jobStatus(coreOf(client), place, wait, parseLossless, query.wait)),
      );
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
