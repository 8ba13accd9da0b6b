/**
 * Plans the creation and the edits of schedules.
 *
 * @module
 */

import { withTypeMark } from "../../client/basics.ts";
import { scheduleSizeProblem } from "../../server/broker/requests/schedule_requests.ts";
import { unambiguous } from "../../server/broker/time/ambiguous_timing.ts";
import { readTiming } from "../../server/broker/time/schedule_dialects.ts";
import { ScheduleError, ScheduleTimes } from "../../server/broker/time/schedule_times.ts";
import { isSameTiming, type ScheduledMessage, type ScheduleTiming } from "../../format/schedule.ts";
import { ROUTING_KEY_HEADER, routingKeyProblem } from "../../format/topic.ts";
import { scheduleTimingProblem } from "../../server/queue/mod.ts";
import { checkHeaders, isArgumentError, TYPE_HEADER } from "../../lib/wire/mod.ts";
import { type StoredSchedule, unreadableScheduleMessage } from "./cluster_state.ts";
import type { Mapping } from "./file_values.ts";
import type { ScheduleDefinition } from "./model.ts";
import { missingTargetMessage } from "./plan_topics.ts";
import type { Planner } from "./planner.ts";
import { fieldChanges, type Step } from "./step.ts";

export function scheduleStep(
  planner: Planner,
  definition: ScheduleDefinition,
  current: StoredSchedule | undefined,
): Step | undefined {
  const { queue, id, fileVersion, path = [] } = definition;
  const reject = (key: string, problem: string): undefined =>
    planner.reject([...path, key], problem);
  const entry = planner.catalog.find(queue);
  if (entry === undefined) return reject("queue", missingTargetMessage(queue));
  if (current && !current.message) return reject("id", unreadableScheduleMessage(current));
  const before = current ? fieldsOf(current.timing, current.message!) : {};
  // An export has the unambiguous form of a stored timing.
  const isExported = current && isSameTiming(unambiguous(current.timing), definition.timing);
  let { timing } = isExported ? current : definition;
  let { message } = definition;
  try {
    checkHeaders(message.headers);
    message = withStoredMark(message, current?.message);
    // A stored schedule needs no future due time to be repeated.
    if (fieldChanges(before, fieldsOf(timing, message)).length === 0) return undefined;
    timing = storedTiming(timing, current, fileVersion === 1, planner.state.nowMs);
  } catch (error) {
    if (isArgumentError(error)) return reject("headers", (error as Error).message);
    if (!(error instanceof ScheduleError)) throw error;
    const key = /^\w+ time zone/.test(error.message) ? "timeZone" : "cron";
    return reject("cron" in definition.timing ? key : "everyMs", error.message);
  }
  // Bodies and headers often contain credentials.
  const fields = fieldChanges(before, fieldsOf(timing, message))
    .map((one) => one.field === "body" || one.field === "headers" ? { field: one.field } : one);
  if (fields.length === 0) return undefined;
  const keyProblem = routingKeyProblem(message.headers[ROUTING_KEY_HEADER]);
  if (keyProblem !== undefined) return reject("routingKey", keyProblem);
  const sizeProblem = scheduleSizeProblem(queue, entry.settings, message);
  if (sizeProblem !== undefined) return reject("body", sizeProblem);
  return {
    change: {
      action: current ? "update" : "create",
      kind: "schedule",
      name: id,
      of: queue,
      fields,
    },
    request: { kind: "ensureSchedule", partitionId: 0, id, timing, message, replace: true },
    path,
  };
}

/**
 * A client adds a type mark by itself, so a file that repeats the stored body need not state it.
 */
function withStoredMark(message: ScheduledMessage, stored?: ScheduledMessage): ScheduledMessage {
  if (TYPE_HEADER in message.headers || stored?.body.join() !== message.body.join()) return message;
  return { ...message, headers: withTypeMark(message.headers, stored.headers[TYPE_HEADER]) };
}

/** Validates a timing and normalizes it, as the leader does. */
function storedTiming(
  given: ScheduleTiming,
  current: StoredSchedule | undefined,
  wasStored: boolean,
  nowMs: number,
): ScheduleTiming {
  const problem = scheduleTimingProblem(given);
  if (problem !== undefined) throw new ScheduleError(problem);
  const timing = readTiming(given, current && [current.timing], wasStored);
  if (new ScheduleTimes(timing).after(nowMs) > 0) return timing;
  throw new ScheduleError("The schedule has no future due time: correct it, or remove it");
}

function fieldsOf(timing: ScheduleTiming, message: ScheduledMessage): Mapping {
  const { headers: { [ROUTING_KEY_HEADER]: routingKey, ...others }, body, ...options } = message;
  const headers = Object.entries(others).sort(([a], [b]) => a < b ? -1 : 1);
  return {
    ...timing,
    ...options,
    priority: options.priority || undefined,
    routingKey,
    headers: headers.length === 0 ? undefined : headers,
    body: body.join() || undefined,
  };
}
