/**
 * Operations on queues.
 *
 * @module
 */

import { coreOf, queueReports } from "../../../../client/internal.ts";
import type { QueueReport } from "../../../../client/mod.ts";
import { sourceQueueOf } from "../../../../format/queue_name.ts";
import { consumersOf } from "../../../../lib/health/queue_health.ts";
import { RequestError } from "../common/problem.ts";
import { requireOneOf } from "./dead_letters.ts";
import { listing } from "./json_list.ts";
import { json, jsonBody, jsonResponseSpec, noContent, operation } from "./operation.ts";
import { boolean } from "../../../../lib/wire/format/readers.ts";
import { booleanParameter, pastTime, tags } from "./parameters.ts";
import {
  annotate,
  orNull,
  partial,
  text,
  timestamp,
  uint,
  withTimestamps,
} from "../common/json_schema.ts";
import * as shapes from "../common/shapes.ts";

const tag = "Queues";

const settings = jsonBody(
  { ...partial(shapes.settings), "changeTags?": shapes.changeTags, "acceptLoss?": boolean },
  { description: shapes.SETTINGS_NOTE },
);

const LOSS_NOTE = "A change that can delete messages or results fails with 409, unless the body " +
  "has `acceptLoss`.";

const TREND_GAPS_NOTE = "Minutes before a shard's most recent leader change are omitted.";

const trendResponse = jsonResponseSpec("The minutes, oldest first", shapes.trend);

/** The JSON representation of a queue. */
function queueJson(report: QueueReport): QueueReport {
  return { ...report, consumers: consumersOf(report) };
}

export const queueOperations = [
  operation({
    id: "listQueues",
    method: "GET",
    path: "/v1/queues",
    tag,
    summary: "List queues with their message counts",
    query: {
      tag: tags("Only queues with this tag, such as team=mail."),
      partial: booleanParameter(
        "Leaves out the queues of a halted shard and names them in `halted`, instead of failing.",
      ),
    },
    answers: {
      200: jsonResponseSpec("The queues, sorted by name", {
        queues: [shapes.queue],
        "halted?": [text],
      }),
    },
    handle: ({ request, client, query, wait: { timeoutMs } }) =>
      listing(request, client, async () => {
        const halted: string[] = [];
        const onHalted = query.partial ? (name: string) => halted.push(name) : undefined;
        const reports = await queueReports(
          coreOf(client),
          { tags: query.tag, timeoutMs },
          onHalted,
        );
        return {
          queues: reports.map(queueJson),
          ...halted.length > 0 && { halted: halted.sort() },
        };
      }),
  }),
  operation({
    id: "createQueue",
    method: "POST",
    path: "/v1/queues",
    tag,
    summary: "Create a queue",
    description: "Idempotent: succeeds if the queue already exists with the given settings.",
    json: jsonBody(
      { name: text, ...partial(shapes.settings) },
      { description: shapes.SETTINGS_NOTE },
    ),
    answers: { 201: jsonResponseSpec("The queue", shapes.queue) },
    async handle({ client, body: { name, ...settings }, wait }) {
      await client.createQueue(name, { ...settings, ...wait });
      return json(queueJson(await client.queue(name).info(wait)), 201);
    },
  }),
  operation({
    id: "getQueue",
    method: "GET",
    path: "/v1/queues/{queue}",
    tag,
    summary: "Get a queue's settings and message counts",
    answers: { 200: jsonResponseSpec("The queue", shapes.queue) },
    async handle({ client, path, wait }) {
      return json(queueJson(await client.queue(path.queue).info(wait)));
    },
  }),
  operation({
    id: "ensureQueue",
    method: "PUT",
    path: "/v1/queues/{queue}",
    tag,
    summary: "Create a queue, or update its settings if it exists",
    description: "Omitted settings are unchanged. A value that was declared before undoes no " +
      "later PATCH. " + LOSS_NOTE,
    json: settings,
    isBodyOptional: true,
    answers: { 200: jsonResponseSpec("The queue", shapes.queue) },
    async handle({ client, path, body, wait }) {
      await client.ensureQueue(path.queue, { ...body, ...wait });
      return json(queueJson(await client.queue(path.queue).info(wait)));
    },
  }),
  operation({
    id: "editQueue",
    method: "PATCH",
    path: "/v1/queues/{queue}",
    tag,
    summary: "Update the settings of an existing queue",
    description: LOSS_NOTE,
    json: settings,
    answers: { 200: jsonResponseSpec("The queue", shapes.queue) },
    async handle({ client, path, body, wait }) {
      await client.editQueue(path.queue, { ...body, ...wait });
      return json(queueJson(await client.queue(path.queue).info(wait)));
    },
  }),
  operation({
    id: "deleteQueue",
    method: "DELETE",
    path: "/v1/queues/{queue}",
    tag,
    summary: "Delete a queue and all messages in it",
    query: {
      "if-empty": booleanParameter(
        "Whether to fail with 409 if the queue has messages. Default: false.",
      ),
      "if-unused": booleanParameter(
        "Whether to fail with 409 if it has consumers. Default: false.",
      ),
    },
    answers: { 204: { description: "The queue was deleted" } },
    async handle({ client, path, query: { "if-empty": ifEmpty, "if-unused": ifUnused }, wait }) {
      const conditions = ifEmpty || ifUnused ? { ifEmpty, ifUnused } : {};
      await client.deleteQueue(path.queue, { ...conditions, ...wait });
      return noContent();
    },
  }),
  operation({
    id: "pauseQueue",
    method: "POST",
    path: "/v1/queues/{queue}:pause",
    tag,
    summary: "Pause deliveries until the queue is resumed",
    answers: { 204: { description: "The queue is paused" } },
    async handle({ client, path, wait }) {
      await client.queue(path.queue).pause(wait);
      return noContent();
    },
  }),
  operation({
    id: "resumeQueue",
    method: "POST",
    path: "/v1/queues/{queue}:resume",
    tag,
    summary: "Resume deliveries",
    answers: { 204: { description: "The queue is resumed" } },
    async handle({ client, path, wait }) {
      await client.queue(path.queue).resume(wait);
      return noContent();
    },
  }),
  operation({
    id: "purgeQueue",
    method: "POST",
    path: "/v1/queues/{queue}:purge",
    tag,
    summary: "Purge all messages that are not leased",
    query: { leased: booleanParameter("Whether to purge leased messages too. Default: false.") },
    answers: { 200: jsonResponseSpec("The number of purged messages", { purged: uint }) },
    async handle({ client, path, query: { leased }, wait }) {
      return json({ purged: await client.queue(path.queue).purge({ leased, ...wait }) });
    },
  }),
  operation({
    id: "replayQueue",
    method: "POST",
    path: "/v1/queues/{queue}:replay",
    tag,
    summary: "Replay acked messages from the queue's history",
    query: {
      since: pastTime("Only messages that were acked since this time."),
    },
    required: ["since"],
    answers: {
      200: jsonResponseSpec(
        "The number of messages to replay. They arrive in the queue asynchronously.",
        { count: uint, since: orNull(timestamp) },
      ),
    },
    async handle({ client, path, query: { since }, wait }) {
      if (since === undefined) {
        throw new RequestError("Missing query parameter since, as in ?since=10m");
      }
      return json(withTimestamps(await client.queue(path.queue).replay({ since, ...wait })));
    },
  }),
  operation({
    id: "moveQueue",
    method: "POST",
    path: "/v1/queues/{queue}:move",
    tag,
    summary: "Move a queue to other shards while it is in use",
    description: "Responds when the move is complete. It continues if the client disconnects.",
    json: jsonBody({ "shards?": annotate([uint], { minItems: 1 }) }),
    isBodyOptional: true,
    answers: { 200: jsonResponseSpec("The moved partitions", shapes.moves) },
    async handle({ client, path, body, wait }) {
      return json({ moved: await client.queue(path.queue).move({ ...body, ...wait }) });
    },
  }),
  operation({
    id: "cancelMove",
    method: "POST",
    path: "/v1/queues/{queue}:cancelMove",
    tag,
    summary: "Cancel the move of a queue",
    answers: {
      200: jsonResponseSpec("The partitions that moved despite the cancellation", shapes.moves),
    },
    async handle({ client, path, wait }) {
      return json({ moved: await client.queue(path.queue).cancelMove(wait) });
    },
  }),
  operation({
    id: "getActivity",
    method: "GET",
    path: "/v1/queues/{queue}/activity",
    tag,
    summary: "Get a queue's consumers, rates and oldest message age",
    answers: {
      200: jsonResponseSpec("The activity of each partition", { partitions: [shapes.activity] }),
    },
    async handle({ client, path, wait }) {
      return json(withTimestamps({ partitions: await client.queue(path.queue).activity(wait) }));
    },
  }),
  operation({
    id: "getTrend",
    method: "GET",
    path: "/v1/queues/{queue}/trend",
    tag,
    summary: "Get per-minute statistics of a queue for the last hour",
    description: TREND_GAPS_NOTE,
    answers: { 200: trendResponse },
    async handle({ client, path, wait }) {
      return json(withTimestamps({ minutes: await client.trend(path.queue, wait) }));
    },
  }),
  operation({
    id: "getClusterTrend",
    method: "GET",
    path: "/v1/trend",
    tag: "Cluster",
    summary: "Get per-minute totals of all queues for the last hour",
    description: TREND_GAPS_NOTE,
    answers: { 200: trendResponse },
    async handle({ client, wait }) {
      return json(withTimestamps({ minutes: await client.trend(undefined, wait) }));
    },
  }),
  operation({
    id: "getStorage",
    method: "GET",
    path: "/v1/queues/{queue}/storage",
    tag,
    summary: "Get the disk usage of a queue",
    description: "Expensive: reads every batch of waiting messages. Do not poll it.",
    answers: {
      200: jsonResponseSpec("The disk usage of each partition", { partitions: [shapes.storage] }),
    },
    async handle({ client, path, wait }) {
      return json(withTimestamps({ partitions: await client.queue(path.queue).storage(wait) }));
    },
  }),
  operation({
    id: "getIncoming",
    method: "GET",
    path: "/v1/queues/{queue}/incoming",
    tag,
    summary: "Count messages in transit to a queue: dead letters, ack-and-publish, replays",
    answers: {
      200: jsonResponseSpec("The count, and the reason if the messages are blocked", {
        count: uint,
        "obstacle?": text,
      }),
    },
    async handle({ client, path, wait }) {
      const { count, obstacle } = await client.queue(path.queue).incoming({ limit: 0, ...wait });
      // Messages can be in transit to a queue that does not exist yet, so a missing queue is an
      // error only if there are none.
      if (count === 0) await requireOneOf(client, [path.queue, sourceQueueOf(path.queue)], wait);
      return json({ count, obstacle });
    },
  }),
  operation({
    id: "explainQueue",
    method: "GET",
    path: "/v1/queues/{queue}/explanation",
    tag,
    summary: "Explain why a queue's messages are not being delivered",
    answers: {
      200: jsonResponseSpec(
        "One explanation for each partition with waiting messages",
        shapes.explanations,
      ),
    },
    async handle({ client, path, wait }) {
      return json({ explanations: await client.explain(path.queue, wait) });
    },
  }),
];
