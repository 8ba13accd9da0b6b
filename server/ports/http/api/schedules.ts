/**
 * Operations on schedules, which publish recurring messages.
 *
 * @module
 */

import { priorityMax } from "../../../../lib/wire/format/limits.ts";
import { RequestError } from "../common/problem.ts";
import { scheduleJson } from "../common/json_forms.ts";
import { json, jsonBody, jsonResponseSpec, noContent, operation } from "./operation.ts";
import { annotate, positive, text, uint, word } from "../common/json_schema.ts";
import * as shapes from "../common/shapes.ts";
import { decodeBase64 } from "../common/text_decoding.ts";

const tag = "Schedules";

const fields = {
  "cron?": annotate(text, { examples: ["30 6 * * MON-FRI"] }),
  "timeZone?": annotate(text, "The time zone of cron, such as Europe/Berlin. Default: UTC."),
  "everyMs?": annotate(uint, { minimum: 1_000, description: "An interval, instead of cron." }),
  "body?": text,
  "bodyBase64?": text,
  "key?": text,
  "routingKey?": annotate(text, "The routing key, for a schedule of topic:NAME."),
  "headers?": shapes.headers,
  "ttlMs?": positive,
  "priority?": annotate(uint, { maximum: priorityMax }),
  "delayMs?": uint,
  "unique?": annotate(
    text,
    "A deduplication key: a run is skipped while a message with it is in the queue.",
  ),
  "uniqueUntil?": annotate(word("delivery"), "Deduplicate only until that message is delivered."),
};

/** Replaces `bodyBase64` in a request body with the decoded `body`. */
export function withDecodedBody<T extends { body?: string; bodyBase64?: string }>(
  { bodyBase64, ...options }: T,
) {
  if (bodyBase64 !== undefined && options.body !== undefined) {
    throw new RequestError("Pass either body or bodyBase64, not both");
  }
  return {
    ...options,
    body: bodyBase64 === undefined ? options.body : decodeBase64(bodyBase64, "bodyBase64"),
  };
}

export const scheduleOperations = [
  operation({
    id: "listSchedules",
    method: "GET",
    path: "/v1/queues/{queue}/schedules",
    tag,
    summary: "List the schedules of a queue",
    answers: {
      200: jsonResponseSpec(
        "The schedules, in order of creation",
        { schedules: [shapes.schedule] },
      ),
    },
    async handle({ client, path, wait }) {
      const schedules = await client.queue(path.queue).schedules.list(wait);
      return json({ schedules: schedules.map((one) => scheduleJson(path.queue, one)) });
    },
  }),
  operation({
    id: "addSchedule",
    method: "POST",
    path: "/v1/queues/{queue}/schedules",
    tag,
    summary: "Add a schedule that publishes on a cron expression or at an interval",
    json: jsonBody({
      "id?": annotate(
        text,
        "The name of the schedule. Default: that of an identical schedule, or else a generated one.",
      ),
      ...fields,
    }),
    answers: {
      200: jsonResponseSpec("An identical schedule already existed", shapes.schedule),
      201: jsonResponseSpec("The schedule was created", shapes.schedule),
    },
    async handle({ client, path, body, wait }) {
      const { schedules } = client.queue(path.queue);
      const { schedule, created } = await schedules.add({
        ...withDecodedBody(body),
        ...wait,
      });
      return json(scheduleJson(path.queue, schedule), created ? 201 : 200);
    },
  }),
  operation({
    id: "ensureSchedule",
    method: "PUT",
    path: "/v1/queues/{queue}/schedules/{schedule}",
    tag,
    summary: "Create a schedule, or update the one with this name",
    description:
      "An update keeps the paused state, and the next run time if the timing is unchanged.",
    json: jsonBody(fields),
    answers: {
      200: jsonResponseSpec(
        "The schedule already existed, and now has these values",
        shapes.schedule,
      ),
      201: jsonResponseSpec("The schedule was created", shapes.schedule),
    },
    async handle({ client, path, body, wait }) {
      const { schedules } = client.queue(path.queue);
      const options = { ...withDecodedBody(body), ...wait, create: false };
      const { schedule, created } = await schedules.ensure(path.schedule, options);
      return json(scheduleJson(path.queue, schedule), created ? 201 : 200);
    },
  }),
  operation({
    id: "removeSchedule",
    method: "DELETE",
    path: "/v1/queues/{queue}/schedules/{schedule}",
    tag,
    summary: "Remove a schedule",
    answers: { 204: { description: "The schedule was removed" } },
    async handle({ client, path, wait }) {
      await client.queue(path.queue).schedules.remove(path.schedule, wait);
      return noContent();
    },
  }),
  operation({
    id: "pauseSchedule",
    method: "POST",
    path: "/v1/queues/{queue}/schedules/{schedule}:pause",
    tag,
    summary: "Pause a schedule",
    description: "Runs that are due while the schedule is paused are skipped.",
    answers: { 200: jsonResponseSpec("The schedule", shapes.schedule) },
    async handle({ client, path, wait }) {
      const schedule = await client.queue(path.queue).schedules.pause(path.schedule, wait);
      return json(scheduleJson(path.queue, schedule));
    },
  }),
  operation({
    id: "resumeSchedule",
    method: "POST",
    path: "/v1/queues/{queue}/schedules/{schedule}:resume",
    tag,
    summary: "Resume a paused schedule",
    answers: { 200: jsonResponseSpec("The schedule", shapes.schedule) },
    async handle({ client, path, wait }) {
      const schedule = await client.queue(path.queue).schedules.resume(path.schedule, wait);
      return json(scheduleJson(path.queue, schedule));
    },
  }),
];
