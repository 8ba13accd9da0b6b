/**
 * `RedrivePolicy`: the dead-letter queue and the maximum receive count.
 *
 * @module
 */

import type { QueueInfo, QueueSettings } from "../../../../../client/mod.ts";
import { deadLetterQueueOf, isDeadLetterQueue } from "../../../../../format/queue_name.ts";
import { badValue, type SqsError } from "../protocol/errors.ts";
import { queueNameOfArn } from "../protocol/queue_url.ts";
import { badAttribute, readGivenObject, readObject } from "./attribute_values.ts";
import { describeRoute } from "../../../../../format/rules/dead_letter_route.ts";

/** The queue settings that a policy maps to. */
export type RedriveSettings = Pick<QueueSettings, "deadLetterQueue" | "maxDeliveries">;

interface RedrivePolicy extends RedriveSettings {
  readonly arn: string;
}

const RECEIVES_MAX = 1_000;

/**
 * Parses a policy. The count may be a string, as many clients send it.
 *
 * @throws {SqsError} If the policy is invalid.
 */
export function readRedrivePolicy(text: string): RedrivePolicy {
  const policy = readGivenObject(text, "RedrivePolicy");
  if (policy === undefined) {
    throw badAttribute("RedrivePolicy", "Redrive policy is not a valid JSON map.");
  }
  for (const name of ["maxReceiveCount", "deadLetterTargetArn"]) {
    if (policy[name] !== undefined) continue;
    throw badPolicy(text, `Redrive policy does not contain mandatory attribute: ${name}.`);
  }
  const { maxReceiveCount, deadLetterTargetArn } = policy;
  // Converting an object to a number throws if it has a member named `toString`.
  const given = typeof maxReceiveCount === "object"
    ? JSON.stringify(maxReceiveCount)
    : maxReceiveCount;
  const maxDeliveries = Number(given);
  if (!Number.isInteger(maxDeliveries) || maxDeliveries < 1 || maxDeliveries > RECEIVES_MAX) {
    const range = `valid values are from 1 to ${RECEIVES_MAX} both inclusive`;
    throw badPolicy(text, `Invalid value for maxReceiveCount: ${given}, ${range}.`);
  }
  if (typeof deadLetterTargetArn !== "string") {
    throw badPolicy(text, "Invalid value for deadLetterTargetArn.");
  }
  const deadLetterQueue = queueNameOfArn(deadLetterTargetArn);
  return { deadLetterQueue, maxDeliveries, arn: deadLetterTargetArn };
}

/** Checks a policy, and writes it in the form that {@linkcode showRedrivePolicy} returns. */
export function checkRedrivePolicy(text: string): string {
  return text === "" ? "" : writeRedrivePolicy(readRedrivePolicy(text));
}

/**
 * Formats the policy of a queue. The ARN keeps the account and region that it was set with, as long
 * as it still names the dead-letter queue, because Terraform polls until it reads back exactly what
 * it wrote.
 *
 * @param given The policy that was last set through SQS.
 */
export function showRedrivePolicy(
  queue: Pick<QueueInfo, "name" | "settings">,
  given: string,
  arnOf: (queue: string) => string,
): string | undefined {
  const settings = redriveSettingsOf(queue);
  if (settings === undefined) return undefined;
  // `given` can be edited outside the SQS API, so it may be invalid or outdated.
  const arn = readObject(given)?.["deadLetterTargetArn"];
  const isCurrent = typeof arn === "string" && arn.endsWith(`:${settings.deadLetterQueue}`);
  return writeRedrivePolicy({
    ...settings,
    arn: isCurrent ? arn : arnOf(settings.deadLetterQueue),
  });
}

/** Whether two checked policies differ only in the account or region of their ARNs. */
export function isSameRedrivePolicy(one: string, other: string): boolean {
  if (one === "" || other === "") return one === other;
  const withoutAccount = (policy: string): string => policy.replace(/"arn:([^:]*:){4}/, "");
  return withoutAccount(one) === withoutAccount(other);
}

function writeRedrivePolicy({ arn, maxDeliveries }: RedrivePolicy): string {
  return JSON.stringify({ deadLetterTargetArn: arn, maxReceiveCount: maxDeliveries });
}

/**
 * The dead-letter settings of a queue; `undefined` if failed messages never reach a dead-letter
 * queue.
 */
export function redriveSettingsOf(
  { name, settings }: Pick<QueueInfo, "name" | "settings">,
): RedriveSettings | undefined {
  const { maxDeliveries } = settings;
  if (maxDeliveries === 0 || isDeadLetterQueue(name, settings)) return undefined;
  if (describeRoute(settings) !== undefined) return undefined;
  return { deadLetterQueue: deadLetterQueueOf(name, settings), maxDeliveries };
}

/** The error for an invalid policy. */
export function badPolicy(text: string, reason: string): SqsError {
  return badValue(`Value ${text} for parameter RedrivePolicy is invalid. Reason: ${reason}`);
}
