/**
 * Message move tasks, which move dead letters to their source or another queue in the background.
 * They map to FlowMQ redrives.
 *
 * @module
 */

import {
  cancelRedrive,
  coreOf,
  hasCode,
  listRedrives,
  startRedrive,
} from "../../../../client/internal.ts";
import {
  ErrorCode,
  type QueueInfo,
  type RedriveInfo,
  type RedriveState,
} from "../../../../client/mod.ts";
import { isDeadLetterQueue } from "../../../../format/queue_name.ts";
import type { Verb } from "../../../../format/rules/permissions.ts";
import type { Call, Operations } from "./protocol/call.ts";
import { badValue, SqsError } from "./protocol/errors.ts";
import { queueNameOfArn } from "./protocol/queue_url.ts";
import { isFifoName } from "./queues/fifo.ts";
import { findQueue, someQueue } from "./queues/find_queues.ts";
import { readGivenObject } from "./queues/attribute_values.ts";

/** The maximum move rate per second, and the maximum number of tasks in a response. */
const RATE_MAX = 500;
const RESULTS_MAX = 10;

const STATUS: { readonly [State in RedriveState]: string } = {
  running: "RUNNING",
  done: "COMPLETED",
  cancelled: "CANCELLED",
  failed: "FAILED",
};

/** The contents of a task handle. */
interface Task {
  readonly taskId: string;
  readonly sourceArn: string;
}

export const moveTaskActions = {
  async StartMessageMoveTask(call) {
    const { SourceArn, DestinationArn, MaxNumberOfMessagesPerSecond: ratePerSecond } = call.input;
    checkRange("MaxNumberOfMessagesPerSecond", ratePerSecond, RATE_MAX);
    const source = await queueOf(call, "SourceArn", SourceArn, "consume");
    if (!await receivesDeadLetters(call, source)) {
      throw badValue("Source queue must be configured as a Dead Letter Queue.");
    }
    const to = DestinationArn === undefined
      ? undefined
      : (await queueOf(call, "DestinationArn", DestinationArn, "publish")).name;
    if (to === source.name) {
      throw badValue("Source queue arn and destination queue arn cannot be the same.");
    }
    if (to !== undefined && isFifoName(to) !== isFifoName(source.name)) {
      throw badValue("The source queue and destination queue must be of the same queue type.");
    }
    try {
      const options = { to, ratePerSecond, ...call.wait };
      const { id } = await startRedrive(coreOf(call.client), { queue: source.name }, options);
      return { TaskHandle: handleOf({ taskId: id, sourceArn: SourceArn }) };
    } catch (error) {
      if (!hasCode(error, ErrorCode.redriveRunning)) throw error;
      throw badValue(
        "There is already a task running. Only one active task is allowed for a source queue arn at a given time.",
      );
    }
  },

  async CancelMessageMoveTask(call) {
    const task = taskOf(call.input.TaskHandle);
    const { name: queue } = await queueOf(call, "SourceArn", task.sourceArn, "consume", "manage");
    const core = coreOf(call.client);
    const redrives = await listRedrives(core, { queue }, call.wait);
    const redrive = redrives.find(({ id }) => id === task.taskId);
    if (redrive === undefined) throw badHandle();
    if (redrive.state !== "running") throw badValue("Only active tasks can be cancelled.");
    const { moved } = await cancelRedrive(core, { queue }, redrive.id, call.wait);
    return { ApproximateNumberOfMessagesMoved: moved };
  },

  async ListMessageMoveTasks(call) {
    const { SourceArn, MaxResults = 1 } = call.input;
    checkRange("MaxResults", MaxResults, RESULTS_MAX);
    const { name: queue } = await queueOf(call, "SourceArn", SourceArn, "consume", "manage");
    const redrives = await listRedrives(coreOf(call.client), { queue }, call.wait);
    const newest = redrives.toReversed().slice(0, MaxResults);
    return { Results: newest.map((redrive) => resultOf(call, SourceArn, redrive)) };
  },
} satisfies Partial<Operations>;

/**
 * Whether a queue receives dead letters. A queue in the middle of a dead-letter chain is not marked
 * as a dead-letter queue, so also look for a queue that targets it.
 */
async function receivesDeadLetters(call: Call, { name, settings }: QueueInfo): Promise<boolean> {
  if (isDeadLetterQueue(name, settings)) return true;
  return settings.deadLetterQueue !== "" &&
    await someQueue(call, (queue) => queue.settings.deadLetterQueue === name);
}

function resultOf(call: Call, SourceArn: string, redrive: RedriveInfo) {
  const { id, state, to, ratePerSecond, moved, total, startedAtMs } = redrive;
  return {
    ...(state === "running" ? { TaskHandle: handleOf({ taskId: id, sourceArn: SourceArn }) } : {}),
    Status: STATUS[state],
    SourceArn,
    ...(to === undefined ? {} : { DestinationArn: call.arnOf(to) }),
    ...(ratePerSecond === undefined ? {} : { MaxNumberOfMessagesPerSecond: ratePerSecond }),
    ApproximateNumberOfMessagesMoved: moved,
    ApproximateNumberOfMessagesToMove: total,
    // A redrive can fail only because its target queue was deleted.
    ...(state === "failed" ? { FailureReason: "AWS.SimpleQueueService.NonExistentQueue" } : {}),
    StartedTimestamp: startedAtMs,
  };
}

async function queueOf(call: Call, parameter: string, arn: string, ...needs: Verb[]) {
  const queue = await findQueue(call, queueNameOfArn(arn), ...needs);
  if (queue !== undefined) return queue;
  throw new SqsError(
    "ResourceNotFoundException",
    `The resource that you specified for the ${parameter} parameter doesn't exist.`,
    404,
  );
}

function checkRange(parameter: string, value: number | undefined, maximum: number): void {
  if (value === undefined || value >= 1 && value <= maximum) return;
  throw badValue(
    `Value for parameter ${parameter} is invalid. Reason: You must enter a number that's between 1 and ${maximum}.`,
  );
}

function handleOf(task: Task): string {
  return new TextEncoder().encode(JSON.stringify(task)).toBase64();
}

function taskOf(handle: string): Task {
  try {
    const text = new TextDecoder().decode(Uint8Array.fromBase64(handle));
    const { taskId, sourceArn } = readGivenObject(text, "TaskHandle") ?? {};
    if (typeof taskId === "string" && typeof sourceArn === "string") return { taskId, sourceArn };
  } catch {
    // Not a handle that FlowMQ issued.
  }
  throw badHandle();
}

function badHandle(): SqsError {
  return badValue("Value for parameter TaskHandle is invalid.");
}
