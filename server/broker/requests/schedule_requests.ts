/**
 * Serves schedule requests on the shard's leader. The leader computes the due times, and the state
 * machine stores them.
 *
 * @module
 */

import {
  type CommandOf,
  isSameSchedule,
  type QueueSettings,
  type Schedule,
  type ScheduleInfo,
  type ScheduleTiming,
  scheduleTimingProblem,
} from "../../queue/mod.ts";
import { VERBS } from "../../../format/rules/permissions.ts";
import { scheduleBytes } from "../../queue/tables/schedule_table.ts";
import { isSameTiming } from "../../../format/schedule.ts";
import { ROUTING_KEY_HEADER } from "../../../format/topic.ts";
import { encodeHeaders, measureMessage, type RequestOf } from "../../../lib/wire/mod.ts";
import { TYPE_HEADER } from "../../../lib/wire/commands/message_record.ts";
import { hashToken } from "../../../lib/wire/format/token_hash.ts";
import type { scheduleRequests } from "../../../lib/wire/messages/schedule_messages.ts";
import { readTiming } from "../time/schedule_dialects.ts";
import { ScheduleError, ScheduleTimes } from "../time/schedule_times.ts";
import type { Declarations } from "./declaration.ts";
import type { ShardCall } from "./shard_call.ts";

/** The most partitions in one `exportSchedules`, and the approximate size of its pages. */
const EXPORT_PARTITIONS_MAX = 10_000;
const EXPORT_PAGE_BYTES = 512 << 10;

const GENERATED_ID_LENGTH = 12;

export const scheduleDeclarations: Declarations<keyof typeof scheduleRequests> = {
  addSchedule: {
    permission: ["partition", "publish"],
    isAudited: true,
    serve: addSchedule,
  },
  ensureSchedule: {
    permission: ["partition", "publish"],
    isAudited: true,
    serve: addSchedule,
  },
  removeSchedule: {
    permission: ["partition", "publish", "manage"],
    isAudited: true,
    serve: proposeSchedule,
  },
  pauseSchedule: {
    permission: ["partition", "publish", "manage"],
    isAudited: true,
    serve: proposeSchedule,
  },
  resumeSchedule: {
    permission: ["partition", "publish", "manage"],
    isAudited: true,
    serve: resumeSchedule,
  },
  listSchedules: {
    permission: ["partition", ...VERBS],
    readsQuarantined: true,
    serve: listSchedules,
  },
  exportSchedules: {
    permission: ["login"],
    serve: exportSchedules,
  },
};

/**
 * Adds a schedule unless an identical one exists. `ensureSchedule` also updates an existing one.
 */
export function addSchedule(
  call: ShardCall,
  request: RequestOf<"addSchedule" | "ensureSchedule">,
): void {
  const identity = call.shard.machine.identity(request.partitionId);
  const problem = identity &&
    scheduleSizeProblem(identity.queueName, identity.settings, request.message);
  if (problem !== undefined) return call.reject("messageTooLarge", problem);
  const { partitionId, message } = request;
  const isUnnamed = "isUnnamed" in request && request.isUnnamed === true;
  const add = (): void => {
    const existing = call.shard.machine.schedules.list(partitionId);
    const candidates = existing.filter((one) =>
      isUnnamed ? hasMessage(one, message) : one.id === request.id
    );
    withNextMs(call, () => timingOf(request.timing, candidates), (nextMs, timing) => {
      const repeated = "replace" in request && request.replace
        ? undefined
        : candidates.find((one) => isSameTiming(one.timing, timing) && hasMessage(one, message));
      const id = repeated?.id ?? (isUnnamed ? generateId(timing, message, existing) : request.id);
      const command = { ...request, id, timing, message: repeated?.message ?? message, nextMs };
      const publisher = call.shard.authorizer.publisherOf(call.link);
      proposeSchedule(call, { ...command, kind: "addSchedule", ...publisher && { publisher } });
    });
  };
  // A new leader may not have applied the command that added an identical schedule.
  if (isUnnamed) call.read(add);
  else add();
}

/** Only some clients add a type mark, so a stored message without one matches too. */
function hasMessage(schedule: Schedule, message: Schedule["message"]): boolean {
  const { [TYPE_HEADER]: _, ...headers } = message.headers;
  return [message, { ...message, headers }]
    .some((one) => isSameSchedule(schedule, { timing: schedule.timing, message: one }));
}

/**
 * Derives an id from a schedule's content. Concurrent requests therefore propose the same id, and
 * the state machine creates one schedule.
 */
function generateId(
  timing: ScheduleTiming,
  { body, headers, ...options }: Schedule["message"],
  existing: readonly Schedule[],
): string {
  const content = [timing, body.toBase64(), Object.entries(headers).sort(), options];
  // A schedule keeps its id when it is updated, so the first hash may be taken.
  for (let attempt = 0;; attempt++) {
    const id = hashToken(JSON.stringify([content, attempt])).slice(0, GENERATED_ID_LENGTH);
    if (!existing.some((one) => one.id === id)) return id;
  }
}

/**
 * Checks the message against the queue's size limit now, because no client would see the error when
 * the schedule fires.
 */
export function scheduleSizeProblem(
  queueName: string,
  { messageBytesMax: bytesMax }: QueueSettings,
  { body, key, headers }: Schedule["message"],
): string | undefined {
  const encoded = Object.keys(headers).length === 0 ? undefined : encodeHeaders(headers);
  const bytes = measureMessage(body, key, encoded, bytesMax);
  if (bytesMax === 0 || bytes <= bytesMax) return undefined;
  return `Queue ${JSON.stringify(queueName)} accepts messages of at most ${bytesMax} bytes: ` +
    `the scheduled message has ${bytes}`;
}

/** Resumes a paused schedule from its next future due time. */
function resumeSchedule(call: ShardCall, request: RequestOf<"resumeSchedule">): void {
  call.read(() => {
    const schedule = call.shard.machine.schedules.find(request.partitionId, request.id);
    // Let the state machine produce the error for a missing schedule.
    if (schedule === undefined) return proposeSchedule(call, { ...request, number: 0, nextMs: 0 });
    const { number, timing } = schedule;
    withNextMs(call, () => timing, (nextMs) => {
      proposeSchedule(call, { ...request, number, nextMs });
    });
  });
}

function listSchedules(
  call: ShardCall,
  { partitionId }: RequestOf<"listSchedules">,
): void {
  call.read(() => {
    const { machine } = call.shard;
    if (machine.identity(partitionId) === undefined) return call.rejectNoPartition(partitionId);
    call.respond({
      kind: "scheduleList",
      schedules: machine.schedulesOf(partitionId).map(infoOf),
      routesKeys: true,
    });
  });
}

function exportSchedules(call: ShardCall, request: RequestOf<"exportSchedules">): void {
  const { partitionIds, after = 0 } = request;
  if (partitionIds.length > EXPORT_PARTITIONS_MAX) {
    return call.reject(
      "invalidArgument",
      `Cannot export the schedules of more than ${EXPORT_PARTITIONS_MAX} partitions at once: ` +
        `current count is ${partitionIds.length}`,
    );
  }
  call.read(() => {
    const { machine, authorizer } = call.shard;
    const wanted = new Set(partitionIds);
    // A partition that is frozen for a move has an identity here, but no schedules.
    const present = call.visible([...wanted])
      .filter((id) => machine.identity(id) !== undefined && machine.locationOf(id) !== "closed");
    const remaining = present.flatMap((id) => machine.schedulesOf(id))
      .filter(({ number }) => number > after).sort((a, b) => a.number - b.number);
    let bytes = 0;
    const page = remaining.filter(({ message }, at) =>
      (bytes += scheduleBytes(message)) <= EXPORT_PAGE_BYTES || at === 0
    );
    call.respond({
      kind: "scheduleExport",
      schedules: page.map(({ partitionId, id, timing, message }) => {
        const { queueName } = machine.identity(partitionId)!;
        const mayRead = authorizer.allows(call.link, "consume", queueName);
        return { partitionId, id, timing, ...(mayRead && { message }) };
      }),
      missing: wanted.size - present.length,
      ...(page.length < remaining.length && { next: page.at(-1)!.number }),
    });
  });
}

/** Proposes a schedule command, and responds with the resulting schedule. */
function proposeSchedule(
  call: ShardCall,
  command: CommandOf<"addSchedule" | "removeSchedule" | "pauseSchedule" | "resumeSchedule">,
): void {
  call.propose(command, (done) => {
    const { reply } = done;
    if (reply.kind === "ok") return call.respondDone(done);
    if (reply.kind !== "schedule") return call.rejectWithReply(reply);
    call.respond({
      kind: "scheduleReply",
      schedule: infoOf(reply.schedule),
      created: reply.created,
    });
  });
}

/** Normalizes a timing to a form that all nodes support, unless it repeats that of a candidate. */
function timingOf(timing: ScheduleTiming, candidates: readonly Schedule[]): ScheduleTiming {
  // First reject a timing that is too long for the log or too expensive to evaluate.
  const problem = scheduleTimingProblem(timing);
  if (problem !== undefined) throw new ScheduleError(problem);
  return readTiming(timing, candidates.map((one) => one.timing));
}

/** Calls `next` with the next future due time, or rejects the request if there is none. */
function withNextMs(
  call: ShardCall,
  read: () => ScheduleTiming,
  next: (nextMs: number, timing: ScheduleTiming) => void,
): void {
  try {
    const timing = read();
    const nextMs = new ScheduleTimes(timing).after(call.shard.calendarMs);
    if (nextMs > 0) return next(nextMs, timing);
    call.reject("invalidArgument", "The schedule has no future due time");
  } catch (error) {
    if (!(error instanceof ScheduleError)) throw error;
    call.reject("invalidArgument", error.message);
  }
}

function infoOf(schedule: Schedule): ScheduleInfo {
  const { id, timing, message, paused, nextMs, lastMs, fired, skipped } = schedule;
  const { headers, body, priority = 0, ...asked } = message;
  const routingKey = headers[ROUTING_KEY_HEADER];
  return {
    id,
    timing,
    ...asked,
    ...(routingKey === undefined ? {} : { routingKey }),
    bodyBytes: body.length,
    ...(priority === 0 ? {} : { priority }),
    paused,
    nextMs,
    lastMs,
    fired,
    ...(skipped === undefined ? {} : { skipped }),
  };
}
