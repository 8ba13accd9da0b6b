/**
 * Operations on schedules, which publish a message again and again.
 *
 * @module
 */

import type { ScheduleOptions } from "../../client/mod.ts";
import { RequestError } from "../common/problem.ts";
import { scheduleJson } from "../common/json_forms.ts";
import { done, json, jsonAnswer, type JsonOf, operation } from "./operation.ts";
import { listOf, named, object, text } from "./schemas.ts";
import type { Warn } from "./warnings.ts";

const tag = "Schedules";

const properties = {
  cron: { ...text, examples: ["30 6 * * MON-FRI"] },
  timeZone: { ...text, description: "That of cron, such as Europe/Berlin. Usual: UTC." },
  everyMs: { type: "integer", minimum: 1_000, description: "Instead of cron." },
  body: text,
  bodyBase64: text,
  key: text,
  headers: { type: "object", additionalProperties: text },
  ttlMs: { type: "integer", minimum: 1 },
  priority: { type: "integer", minimum: 0, maximum: 9 },
  delayMs: { type: "integer", minimum: 0 },
  unique: {
    ...text,
    description: "No message is added while another one with this text is there.",
  },
  uniqueUntil: { enum: ["delivery"], description: "Only while the other one was not delivered." },
};

type Asked = Omit<ScheduleOptions, "id" | "body"> & {
  readonly body?: string;
  readonly bodyBase64?: string;
};

const declared = {
  schema: { type: "object", properties, additionalProperties: false },
} as JsonOf<Asked>;

const id = {
  ...text,
  description: "Its name. With it, adding the schedule again makes no second one.",
};

const added = {
  schema: { type: "object", properties: { id, ...properties }, additionalProperties: false },
} as JsonOf<Asked & { readonly id?: string }>;

/** The options of a schedule, as the client takes them. */
function optionsOf<T extends Asked>({ bodyBase64, ...options }: T, warn: Warn) {
  if (bodyBase64 !== undefined && options.body !== undefined) {
    warn("field-ignored", "body is ignored because bodyBase64 is set");
  }
  return { ...options, body: bodyBase64 === undefined ? options.body : decoded(bodyBase64) };
}

function decoded(base64: string): Uint8Array {
  try {
    return Uint8Array.fromBase64(base64);
  } catch (error) {
    throw new RequestError(`Cannot read bodyBase64: ${(error as Error).message}`);
  }
}

export const scheduleOperations = [
  operation({
    id: "listSchedules",
    method: "GET",
    path: "/v1/queues/{queue}/schedules",
    tag,
    summary: "The schedules of a queue",
    answers: {
      200: jsonAnswer(
        "In the order in which they were added",
        object({ schedules: listOf(named("Schedule")) }),
      ),
    },
    async answer({ client, path, wait }) {
      const schedules = await client.queue(path.queue).schedules.list(wait);
      return json({ schedules: schedules.map((one) => scheduleJson(path.queue, one)) });
    },
  }),
  operation({
    id: "addSchedule",
    method: "POST",
    path: "/v1/queues/{queue}/schedules",
    tag,
    summary: "Publish a message by cron, or every so often",
    json: added,
    answers: {
      200: jsonAnswer("It was there before", named("Schedule")),
      201: jsonAnswer("It is new", named("Schedule")),
    },
    async answer({ client, path, body, wait, warn }) {
      const { schedules } = client.queue(path.queue);
      const { schedule, created } = await schedules.add({ ...optionsOf(body, warn), ...wait });
      return json(scheduleJson(path.queue, schedule), created ? 201 : 200);
    },
  }),
  operation({
    id: "ensureSchedule",
    method: "PUT",
    path: "/v1/queues/{queue}/schedules/{schedule}",
    tag,
    summary: "Make a schedule, or give the one of this name these values",
    description: "What stays the same goes on: its next due time, and whether it is paused.",
    json: declared,
    answers: {
      200: jsonAnswer("It was there before, and is so now", named("Schedule")),
      201: jsonAnswer("It is new", named("Schedule")),
    },
    async answer({ client, path, body, wait, warn }) {
      const { schedules } = client.queue(path.queue);
      const options = { ...optionsOf(body, warn), ...wait, create: false };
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
    answers: { 204: { description: "It is gone" } },
    async answer({ client, path, wait }) {
      await client.queue(path.queue).schedules.remove(path.schedule, wait);
      return done();
    },
  }),
  operation({
    id: "pauseSchedule",
    method: "POST",
    path: "/v1/queues/{queue}/schedules/{schedule}:pause",
    tag,
    summary: "Pause a schedule",
    description: "What is due meanwhile is never published.",
    answers: { 200: jsonAnswer("The schedule", named("Schedule")) },
    async answer({ client, path, wait }) {
      const schedule = await client.queue(path.queue).schedules.pause(path.schedule, wait);
      return json(scheduleJson(path.queue, schedule));
    },
  }),
  operation({
    id: "resumeSchedule",
    method: "POST",
    path: "/v1/queues/{queue}/schedules/{schedule}:resume",
    tag,
    summary: "Let a paused schedule go on",
    answers: { 200: jsonAnswer("The schedule", named("Schedule")) },
    async answer({ client, path, wait }) {
      const schedule = await client.queue(path.queue).schedules.resume(path.schedule, wait);
      return json(scheduleJson(path.queue, schedule));
    },
  }),
];
