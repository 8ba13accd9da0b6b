/**
 * Operations on queues.
 *
 * @module
 */

import type { QueueReport } from "../../client/mod.ts";
import { originOfDead } from "../../queue/format/queue_name.ts";
import { consumersOf } from "../../health/queue_health.ts";
import { RequestError } from "../common/problem.ts";
import { requireOneOf } from "./dead_letters.ts";
import { done, json, jsonAnswer, jsonBody, operation } from "./operation.ts";
import { pastTime, tags, yesOrNo } from "./parameters.ts";
import {
  annotate,
  mapOf,
  orNull,
  partial,
  text,
  timestamp,
  uint,
  withTimestamps,
} from "../common/json_schema.ts";
import * as shapes from "../common/shapes.ts";

const tag = "Queues";

const settings = jsonBody({
  ...partial(shapes.settings),
  "changeTags?": annotate(
    mapOf(orNull(text)),
    "Tags to set, or with null to remove. Other tags are kept.",
  ),
}, { description: shapes.SETTINGS_NOTE });

const GAPS = "Minutes before the leader of a shard changed last are left out.";

const trendAnswer = jsonAnswer("Oldest first", shapes.trend);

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
    summary: "The queues, with what is in them",
    query: { tag: tags("Only queues with this tag: team=mail.") },
    answers: { 200: jsonAnswer("Sorted by name", { queues: [shapes.queue] }) },
    async answer({ client, query: { tag }, wait }) {
      const reports = await client.queueReports({ tags: tag, ...wait });
      return json({ queues: reports.map(queueJson) });
    },
  }),
  operation({
    id: "createQueue",
    method: "POST",
    path: "/v1/queues",
    tag,
    summary: "Make a queue",
    description: "Making it again with the same settings does nothing.",
    json: jsonBody({ name: text, ...partial(shapes.settings) }, {
      description: shapes.SETTINGS_NOTE,
    }),
    answers: { 201: jsonAnswer("The queue", shapes.queue) },
    async answer({ client, body: { name, ...settings }, wait }) {
      await client.createQueue(name, { ...settings, ...wait });
      return json(queueJson(await client.queue(name).info(wait)), 201);
    },
  }),
  operation({
    id: "getQueue",
    method: "GET",
    path: "/v1/queues/{queue}",
    tag,
    summary: "A queue, with its settings and what is in it",
    answers: { 200: jsonAnswer("The queue", shapes.queue) },
    async answer({ client, path, wait }) {
      return json(queueJson(await client.queue(path.queue).info(wait)));
    },
  }),
  operation({
    id: "ensureQueue",
    method: "PUT",
    path: "/v1/queues/{queue}",
    tag,
    summary: "Make a queue, or change its settings if it exists",
    description: "Settings that are left out stay as they are.",
    json: settings,
    isBodyOptional: true,
    answers: { 200: jsonAnswer("The queue", shapes.queue) },
    async answer({ client, path, body, wait }) {
      await client.ensureQueue(path.queue, { ...body, ...wait });
      return json(queueJson(await client.queue(path.queue).info(wait)));
    },
  }),
  operation({
    id: "editQueue",
    method: "PATCH",
    path: "/v1/queues/{queue}",
    tag,
    summary: "Change settings of a queue that exists",
    json: settings,
    answers: { 200: jsonAnswer("The queue", shapes.queue) },
    async answer({ client, path, body, wait }) {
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
    answers: { 204: { description: "It is gone" } },
    async answer({ client, path, wait }) {
      await client.deleteQueue(path.queue, wait);
      return done();
    },
  }),
  operation({
    id: "pauseQueue",
    method: "POST",
    path: "/v1/queues/{queue}:pause",
    tag,
    summary: "Deliver nothing until it is resumed",
    answers: { 204: { description: "Nothing more is delivered" } },
    async answer({ client, path, wait }) {
      await client.queue(path.queue).pause(wait);
      return done();
    },
  }),
  operation({
    id: "resumeQueue",
    method: "POST",
    path: "/v1/queues/{queue}:resume",
    tag,
    summary: "Deliver again",
    answers: { 204: { description: "Deliveries go on" } },
    async answer({ client, path, wait }) {
      await client.queue(path.queue).resume(wait);
      return done();
    },
  }),
  operation({
    id: "purgeQueue",
    method: "POST",
    path: "/v1/queues/{queue}:purge",
    tag,
    summary: "Remove all messages that nobody holds",
    rejectsBody: true,
    query: { leased: yesOrNo("Whether those go, too, that somebody holds. Usual: false.") },
    answers: { 200: jsonAnswer("How many", { purged: uint }) },
    async answer({ client, path, query: { leased }, wait }) {
      return json({ purged: await client.queue(path.queue).purge({ leased, ...wait }) });
    },
  }),
  operation({
    id: "replayQueue",
    method: "POST",
    path: "/v1/queues/{queue}:replay",
    tag,
    summary: "Bring acked messages back, as far as the history of the queue goes",
    query: {
      since: pastTime("Only those that were acked since."),
    },
    required: ["since"],
    answers: {
      200: jsonAnswer(
        "How many come back, a little later",
        { count: uint, since: orNull(timestamp) },
      ),
    },
    async answer({ client, path, query: { since }, wait }) {
      if (since === undefined) throw new RequestError("Cannot replay without since");
      return json(withTimestamps(await client.queue(path.queue).replay({ since, ...wait })));
    },
  }),
  operation({
    id: "moveQueue",
    method: "POST",
    path: "/v1/queues/{queue}:move",
    tag,
    summary: "Move a queue to other shards while it is in use",
    description: "Answers when it is there. It goes on when nobody waits for it.",
    json: jsonBody({ "shards?": annotate([uint], { minItems: 1 }) }),
    isBodyOptional: true,
    answers: { 200: jsonAnswer("What has moved", shapes.moves) },
    async answer({ client, path, body, wait }) {
      return json({ moved: await client.queue(path.queue).move({ ...body, ...wait }) });
    },
  }),
  operation({
    id: "cancelMove",
    method: "POST",
    path: "/v1/queues/{queue}:cancelMove",
    tag,
    summary: "Have a queue stay that is moving",
    answers: {
      200: jsonAnswer("What had left all the same", shapes.moves),
    },
    async answer({ client, path, wait }) {
      return json({ moved: await client.queue(path.queue).cancelMove(wait) });
    },
  }),
  operation({
    id: "getActivity",
    method: "GET",
    path: "/v1/queues/{queue}/activity",
    tag,
    summary: "Consumers, rates, and the age of the oldest message",
    answers: {
      200: jsonAnswer("By partition", { partitions: [shapes.activity] }),
    },
    async answer({ client, path, wait }) {
      return json(withTimestamps({ partitions: await client.queue(path.queue).activity(wait) }));
    },
  }),
  operation({
    id: "getTrend",
    method: "GET",
    path: "/v1/queues/{queue}/trend",
    tag,
    summary: "The last hour of a queue, minute by minute",
    description: GAPS,
    answers: { 200: trendAnswer },
    async answer({ client, path, wait }) {
      return json(withTimestamps({ minutes: await client.trend(path.queue, wait) }));
    },
  }),
  operation({
    id: "getClusterTrend",
    method: "GET",
    path: "/v1/trend",
    tag: "Cluster",
    summary: "The same of all queues together",
    description: GAPS,
    answers: { 200: trendAnswer },
    async answer({ client, wait }) {
      return json(withTimestamps({ minutes: await client.trend(undefined, wait) }));
    },
  }),
  operation({
    id: "getStorage",
    method: "GET",
    path: "/v1/queues/{queue}/storage",
    tag,
    summary: "What a queue holds on disk",
    description: "This reads every batch of messages that waits: do not ask often.",
    answers: { 200: jsonAnswer("By partition", { partitions: [shapes.storage] }) },
    async answer({ client, path, wait }) {
      return json(withTimestamps({ partitions: await client.queue(path.queue).storage(wait) }));
    },
  }),
  operation({
    id: "getIncoming",
    method: "GET",
    path: "/v1/queues/{queue}/incoming",
    tag,
    summary: "Messages on their way to a queue: dead letters, acks that publish, replays",
    answers: {
      200: jsonAnswer("How many, and what is in the way", { count: uint, "obstacle?": text }),
    },
    async answer({ client, path, wait }) {
      const { count, obstacle } = await client.queue(path.queue).incoming({ limit: 0, ...wait });
      // Messages can be on their way to a queue that does not exist yet.
      if (count === 0) await requireOneOf(client, [path.queue, originOfDead(path.queue)], wait);
      return json({ count, obstacle });
    },
  }),
  operation({
    id: "explainQueue",
    method: "GET",
    path: "/v1/queues/{queue}/explanation",
    tag,
    summary: "Why messages of a queue are not being delivered",
    answers: {
      200: jsonAnswer(
        "One for each partition in which messages wait",
        shapes.explanations,
      ),
    },
    async answer({ client, path, wait }) {
      return json({ explanations: await client.explain(path.queue, wait) });
    },
  }),
];
