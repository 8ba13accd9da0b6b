/**
 * Operations on job batches. Members are added with the `join` parameter of a publish.
 *
 * @module
 */

import { batchMembers, coreOf, waitForBatch } from "../../../../client/internal.ts";
import { BATCH_FAILURE_RULES } from "../../../../format/job_batch.ts";
import { JOB_STATES } from "../../../../format/job_status.ts";
import { parseLossless } from "../../../../lib/text/lossless_json.ts";
import { batchMemberShape, jobJson } from "../common/job_json.ts";
import { BatchFailedError, type BatchStatus, RequestTimeoutError } from "../../../../client/mod.ts";
import { COMMAND_BOUNDS, priorityMax } from "../../../../lib/wire/format/limits.ts";
import { jobBatchInfo } from "../../../../lib/wire/messages/job_batch_messages.ts";
import {
  annotate,
  boolean,
  fieldsOf,
  named,
  positive,
  text,
  timestamped,
  type TypeOf,
  uint,
  withTimestamps,
  word,
} from "../common/json_schema.ts";
import { RequestError } from "../common/problem.ts";
import * as shapes from "../common/shapes.ts";
import { idOf } from "./messages.ts";
import { json, jsonBody, jsonResponseSpec, operation, problemResponseSpec } from "./operation.ts";
import {
  booleanParameter,
  choice,
  duration,
  integerParameter,
  text as textParameter,
} from "./parameters.ts";
import { withDecodedBody } from "./schedules.ts";

const tag = "Batches";
const path = "/v1/queues/{queue}/batches/{partition}/{offset}";

/** The longest wait for a batch to finish. */
const WAIT_MS_MAX = 60_000;

/** A page of members ends at this many, or with the member that reaches this many characters. */
const PAGE_MAX = { count: 1_000, characters: 1 << 20 };

const id = annotate(text, {
  description: "The id of the batch, and of its completion job.",
  examples: ["albums/0/17"],
});

const onFailure = annotate(
  word(...BATCH_FAILURE_RULES),
  "Whether a failed member fails the batch (the default), also cancels the others, or is only counted.",
);

const { offset: _offset, "rule?": _rule, ...fields } = fieldsOf(jobBatchInfo, {
  total: "The members known so far, including those that members have added.",
  failed: "Members that were dead-lettered, expired, or dropped by a full queue.",
  canceled:
    "Members that were canceled, removed or purged, or were unfinished when the batch canceled them.",
  skipped: "Members that were deduplicated, or replaced by a debounced message.",
});

export type Batch = TypeOf<typeof batch>;
const batch = named("Batch", timestamped({ id, ...fields, onFailure }));

export const batchOperations = [
  operation({
    id: "createBatch",
    method: "POST",
    path: "/v1/queues/{queue}/batches",
    tag,
    summary: "Create a job batch whose completion job runs in this queue",
    description: "Publish its members to any queues with join=TICKET, and then seal it. The " +
      "completion job runs once, or is dead-lettered if the batch fails, expires or is canceled.",
    json: jsonBody({
      "body?": annotate(text, "The body of the completion job."),
      "bodyBase64?": text,
      "headers?": shapes.headers,
      "priority?": annotate(uint, { maximum: priorityMax }),
      "jobId?": annotate(text, "The custom id of the completion job."),
      "unique?": annotate(
        text,
        "A deduplication key. An open batch with this key is replaced: its members are canceled, " +
          "and its completion job never runs.",
      ),
      "onFailure?": onFailure,
      "expiresInMs?": annotate(positive, {
        maximum: COMMAND_BOUNDS.batchExpiryMsMax,
        description: "When the batch expires unless it has finished. Default: 7 days.",
      }),
    }),
    answers: {
      200: jsonResponseSpec("A sealed or finished batch has this key. Nothing was created", {
        id,
        duplicate: boolean,
      }),
      201: jsonResponseSpec("The batch was created", {
        id,
        ticket: annotate(text, "The secret that adds members and seals the batch."),
      }),
    },
    async handle({ client, path: { queue }, body, wait }) {
      const { unique, onFailure, expiresInMs, ...job } = withDecodedBody(body);
      const options = { completion: { queue, ...job }, unique, onFailure, expiresInMs, ...wait };
      const created = await client.batches.create(options);
      const { id, duplicate } = created;
      return duplicate ? json({ id, duplicate }) : json({ id, ticket: created.ticket }, 201);
    },
  }),
  operation({
    id: "listBatches",
    method: "GET",
    path: "/v1/queues/{queue}/batches",
    tag,
    summary: "List the job batches of a completion queue",
    query: {
      unfinished: booleanParameter("Lists only open and sealed batches."),
      limit: integerParameter("The maximum number of batches. Default: all.", { minimum: 1 }),
    },
    answers: { 200: jsonResponseSpec("The batches, oldest first", { batches: [batch] }) },
    async handle({ client, path, query: { unfinished, limit }, wait }) {
      const batches = await client.batches.list(path.queue, { unfinished, limit, ...wait });
      return json({ batches: withTimestamps(batches) });
    },
  }),
  operation({
    id: "getBatch",
    method: "GET",
    path,
    tag,
    summary: "Get the state and counts of a job batch",
    query: {
      wait: duration("Waits up to this long for the batch to finish (long polling).", WAIT_MS_MAX),
    },
    answers: { 200: jsonResponseSpec("The batch", batch) },
    async handle({ client, path, query: { wait: timeoutMs }, wait }) {
      let status: BatchStatus | undefined;
      try {
        // A long poll that ended early for a blocked batch would be repeated without a pause.
        if (timeoutMs) {
          status = await waitForBatch(coreOf(client), idOf(path), { ...wait, timeoutMs });
        }
      } catch (error) {
        if (error instanceof BatchFailedError) status = error.batch;
        else if (!(error instanceof RequestTimeoutError)) throw error;
      }
      return json(withTimestamps(status ?? await client.batches.status(idOf(path), wait)));
    },
  }),
  operation({
    id: "listBatchMembers",
    method: "GET",
    path: `${path}/members`,
    tag,
    summary: "List a page of the members of a job batch, with their results and errors",
    description: "A page also ends at 1 MiB.",
    query: {
      "member-queue": textParameter("Lists only the members in this queue."),
      state: choice("Lists only the members in this state.", [...JOB_STATES, "unrecorded"]),
      after: textParameter(
        "Continues after the member with this id: the next of the previous page.",
      ),
      limit: integerParameter("The maximum number of members. Default: 1000.", {
        minimum: 1,
        maximum: PAGE_MAX.count,
      }),
    },
    answers: {
      200: jsonResponseSpec("The members, by queue, partition and offset", {
        members: [batchMemberShape],
        "next?": annotate(text, "Set if more members may follow: the after of the next page."),
      }),
      409: problemResponseSpec("A queue of the members keeps no job records"),
      410: problemResponseSpec("The job records in a queue of the members have expired"),
    },
    async handle(
      {
        client,
        path,
        query: { "member-queue": queue, state, after, limit = PAGE_MAX.count },
        wait,
      },
    ) {
      const options = { queue, state, after, limit, ...wait };
      const members = [];
      let characters = 0;
      for await (const one of batchMembers(coreOf(client), idOf(path), options, parseLossless)) {
        const member = jobJson(one);
        characters += JSON.stringify(member).length;
        const isFull = members.push(member) === limit || characters >= PAGE_MAX.characters;
        if (isFull) return json({ members, next: one.id });
      }
      return json({ members });
    },
  }),
  operation({
    id: "sealBatch",
    method: "POST",
    path: `${path}:seal`,
    tag,
    summary: "Declare that all members of a job batch are published",
    json: jsonBody({
      ticket: text,
      count: annotate(uint, "The number of members that were published, including duplicates."),
    }),
    answers: { 200: jsonResponseSpec("The batch", batch) },
    async handle({ client, path, body: { ticket, count }, wait }) {
      const opened = client.batches.open(ticket);
      if (opened.id !== idOf(path)) {
        throw new RequestError(`The ticket is for batch ${opened.id}, not ${idOf(path)}`);
      }
      return json(withTimestamps(await opened.seal({ count, ...wait })));
    },
  }),
  operation({
    id: "cancelBatch",
    method: "POST",
    path: `${path}:cancel`,
    tag,
    summary: "Cancel a job batch, and its waiting and running members",
    answers: { 200: jsonResponseSpec("The batch: canceled, unless it had finished", batch) },
    async handle({ client, path, wait }) {
      return json(withTimestamps(await client.batches.cancel(idOf(path), wait)));
    },
  }),
];
