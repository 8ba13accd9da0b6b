/**
 * Actions that create, look up, purge and delete queues.
 *
 * @module
 */

import { coreOf, hasCode } from "../../../../../client/internal.ts";
import { ErrorCode, type QueueInfo } from "../../../../../client/mod.ts";
import { nonDefaultSettings } from "../../../../../format/settings.ts";
import type { Call, Operations } from "../protocol/call.ts";
import { badValue, noSuchQueue, SqsError } from "../protocol/errors.ts";
import {
  checkAttributes,
  conflictOf,
  impliedSettings,
  isCreatedBySqs,
  settingsOfNew,
} from "./attributes.ts";
import {
  changeQueue,
  checkDeadLetterQueue,
  invalidateCaches,
  queueOf,
  retroactiveSettings,
} from "./change_queue.ts";
import { isFifo, isFifoName } from "./fifo.ts";
import { findQueue, listQueues, someQueue } from "./find_queues.ts";
import { redriveSettingsOf } from "./redrive_policy.ts";
import { checkTags } from "./tag_actions.ts";

export const lifecycleActions = {
  async CreateQueue(call) {
    const { QueueName: name, Attributes = {}, tags = {} } = call.input;
    checkTags(tags);
    const isForFifo = Attributes["FifoQueue"]?.toLowerCase() === "true";
    // serverless-offline-sqs sends all CloudFormation properties as attributes, including
    // `QueueName`, so ignore that one.
    const { QueueName: repeatedName, ...others } = Attributes;
    const attributes = checkAttributes(repeatedName === name ? others : Attributes, isForFifo);
    const arnOf = (queue: string) => call.arnOf(queue);
    for (;;) {
      const existing = await findQueue(call, name, "manage");
      const supplied = existing === undefined ? [] : await suppliedSettings(call, existing);
      if (
        existing !== undefined &&
        !(isValidName(name, isForFifo) && await isPlaceholder(call, existing, supplied))
      ) {
        const conflict = conflictOf({ ...existing, arnOf }, attributes);
        if (conflict === undefined) return { QueueUrl: call.urlOf(name) };
        throw new SqsError(
          "QueueAlreadyExists",
          "A queue already exists with the same name and a different value for attribute " +
            conflict,
        );
      }
      checkName(name, isForFifo);
      await checkDeadLetterQueue(call, attributes, isForFifo);
      try {
        const settings = {
          ...settingsOfNew(isForFifo, attributes, tags, Date.now()),
          ...retroactiveSettings(isForFifo),
        };
        const { queues } = coreOf(call.client);
        const implied = impliedSettings(isForFifo, attributes);
        if (existing === undefined) {
          await queues.create(name, settings, false, { ...call.wait, implied });
        } else {
          // As for a new queue, the values of policies replace SQS's defaults.
          const edits = Object.entries(settings)
            .filter(([one]) => !implied.includes(one) || !supplied.includes(one));
          await queues.edit(
            name,
            { settings: Object.fromEntries(edits), acceptLoss: true },
            call.wait,
          );
        }
        invalidateCaches(call, name);
        return { QueueUrl: call.urlOf(name) };
      } catch (error) {
        // Another caller created the queue concurrently. The next iteration compares its
        // attributes.
        if (!hasCode(error, ErrorCode.queueExists)) throw error;
      }
    }
  },

  async DeleteQueue(call) {
    await call.client.deleteQueue(call.queueName, call.wait);
    invalidateCaches(call);
  },

  async GetQueueUrl(call) {
    const { QueueName: name } = call.input;
    if (await findQueue(call, name) === undefined) throw noSuchQueue();
    return { QueueUrl: call.urlOf(name) };
  },

  async ListQueues(call) {
    const { names, next } = await listQueues(call, call.input, call.input.QueueNamePrefix ?? "");
    const urls = names.map((name) => call.urlOf(name));
    return { QueueUrls: urls.length === 0 ? undefined : urls, NextToken: next };
  },

  async ListDeadLetterSourceQueues(call) {
    const { name } = await queueOf(call);
    const isSource = (queue: QueueInfo) => redriveSettingsOf(queue)?.deadLetterQueue === name;
    const { names, next } = await listQueues(call, call.input, "", isSource);
    return { queueUrls: names.map((source) => call.urlOf(source)), NextToken: next };
  },

  async PurgeQueue(call) {
    const queue = await queueOf(call, "manage");
    if (isFifo(queue) && isCreatedBySqs(queue) && !queue.settings.purgeDeduplication) {
      await changeQueue(call, { settings: retroactiveSettings(true) });
    }
    await call.queue.purge({ leased: true, ...call.wait });
  },
} satisfies Partial<Operations>;

/**
 * Whether the cluster created this queue because a message was dead-lettered after the dead-letter
 * queue of an SQS queue had been deleted. `CreateQueue` then takes it over with its messages.
 */
async function isPlaceholder(
  call: Call,
  { name, settings }: QueueInfo,
  supplied: readonly string[],
): Promise<boolean> {
  const own = Object.keys(nonDefaultSettings(settings)).filter((one) => !supplied.includes(one));
  if (own.join() !== "forDeadLetters") return false;
  const isSource = (queue: QueueInfo): boolean =>
    isCreatedBySqs(queue) && queue.settings.deadLetterQueue === name;
  return await someQueue(call, isSource);
}

/** The settings that policies supply, for a queue that may be a placeholder. */
async function suppliedSettings(call: Call, queue: QueueInfo): Promise<string[]> {
  if (!queue.settings.forDeadLetters || isCreatedBySqs(queue)) return [];
  const policies = await call.client.policies.list({ queue: queue.name, ...call.wait });
  return policies.flatMap(({ defaults, limits }) => Object.keys({ ...defaults, ...limits }));
}

/** Validates the name of a new queue. Queues created outside the SQS API may have other names. */
function checkName(name: string, isForFifo: boolean): void {
  if (isValidName(name, isForFifo)) return;
  throw badValue(
    isForFifo
      ? "The name of a FIFO queue can only include alphanumeric characters, hyphens, or underscores, " +
        "must end with .fifo suffix and be 1 to 80 in length."
      : "Can only include alphanumeric characters, hyphens, or underscores. 1 to 80 in length",
  );
}

function isValidName(name: string, isForFifo: boolean): boolean {
  const letters = isForFifo ? name.replace(/\.fifo$/, "_fifo") : name;
  return /^[\w-]{1,80}$/.test(letters) && isForFifo === isFifoName(name);
}
