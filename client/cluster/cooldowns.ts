/**
 * Starts and lifts the cooldowns of a queue.
 *
 * @module
 */

import type { Cooldown } from "../../format/machine_snapshot.ts";
import { showValue } from "../../lib/runtime/realms.ts";
import { argumentTypeError, COMMAND_BOUNDS } from "../../lib/wire/mod.ts";
import type { ClientCore } from "./core.ts";
import { withFreshQueue } from "./partitions.ts";
import { FlowMQError } from "../common/errors.ts";
import type { MessagePlace } from "../common/message_id.ts";
import { checkOptionNames } from "../common/option_names.ts";
import { checkOptions, type WaitOptions } from "../common/options.ts";
import { warnOnce } from "../common/warnings.ts";

/** The end of a cooldown. Give one of the two. A cooldown lasts at most 24 hours. */
export interface CooldownTime {
  /** Its duration from now. */
  readonly forMs?: number | undefined;
  /** Its end on this process's clock. A number is milliseconds since the epoch. */
  readonly until?: Date | number | undefined;
}

/** Options for `Queue.liftCooldowns()`. */
export interface LiftCooldownsOptions extends WaitOptions {
  /** Only the cooldown of this key. @default {all cooldowns of the queue} */
  readonly key?: string | undefined;
}

/** Options for `Queue.cooldown()`. */
export interface CooldownOptions extends CooldownTime, WaitOptions {
  /** The key to pause. @default {the whole queue} */
  readonly key?: string | undefined;
}

/** Options for `Delivery.cooldown()`. */
export interface JobCooldownOptions extends CooldownTime {
  /** What to pause. A job without a key always pauses the queue. @default {"key"} */
  readonly scope?: "key" | "queue" | undefined;
  /** A string or an error that explains the release of the job. */
  readonly reason?: unknown;
}

type KeyedJob = MessagePlace & { readonly key: string | undefined };

/**
 * The duration and the key of a job's cooldown. A job without a key pauses the queue.
 *
 * @throws {TypeError} when an option is invalid.
 */
export function readCooldown(
  core: ClientCore,
  job: KeyedJob,
  options: JobCooldownOptions,
): { forMs: number; key: string | undefined } {
  const names = ["forMs", "until", "scope", "reason"] as const;
  checkOptionNames<JobCooldownOptions>("start a cooldown", options, names);
  const { scope = "key" } = options ?? {};
  if (scope !== "key" && scope !== "queue") {
    throw argumentTypeError(`scope must be "key" or "queue": current value is ${showValue(scope)}`);
  }
  const forMs = cooldownMsOf(options ?? {}, core.runtime.clock.now());
  // A `Retry-After` in the past must not cause a busy loop, which would use no attempts.
  return { forMs: forMs || 1_000, key: scope === "key" ? job.key : undefined };
}

/** Starts the cooldown that a job asks for, and returns its end. If the request fails, it warns. */
export async function coolDownFor(
  core: ClientCore,
  job: KeyedJob,
  key: string | undefined,
  forMs: number,
): Promise<number | undefined> {
  try {
    return (await setCooldown(core, job.queue, key, forMs, {}, job)).untilMs;
  } catch (error) {
    if (!(error instanceof FlowMQError)) throw error;
    warnOnce(`cooldown ${job.queue}`, `failed to start a cooldown. ${error.message}.`);
    return undefined;
  }
}

/** The duration of a cooldown in whole milliseconds. Throws a `TypeError` if it is invalid. */
function cooldownMsOf({ forMs, until }: CooldownTime, nowMs: number): number {
  const given = forMs ?? until;
  const value = forMs ?? (typeof until === "object" ? until?.getTime?.() : until);
  if (
    typeof value !== "number" || Number.isNaN(value) || (forMs !== undefined && until !== undefined)
  ) {
    throw argumentTypeError(
      "A cooldown needs either forMs, a number, or until, a valid date: " +
        `current value is ${showValue(given)}`,
    );
  }
  const ms = forMs ?? value - nowMs;
  return Math.ceil(Math.min(Math.max(0, ms), COMMAND_BOUNDS.cooldownMsMax));
}

/** See `Queue.cooldown()`. */
export async function startCooldown(
  core: ClientCore,
  queue: string,
  options: CooldownOptions,
): Promise<Cooldown> {
  const wait = checkOptions("start a cooldown", options, ["key", "forMs", "until"]);
  const forMs = cooldownMsOf(options, core.runtime.clock.now());
  return await setCooldown(core, queue, options.key, forMs, wait);
}

/**
 * Starts a cooldown in every partition, because a named producer or a queue's growth can put the
 * messages of a key into any.
 *
 * @param job The job that asks for it. The cooldown of a key must hold it back.
 */
function setCooldown(
  core: ClientCore,
  queue: string,
  key: string | undefined,
  forMs: number,
  wait: WaitOptions,
  job?: MessagePlace,
): Promise<Cooldown> {
  const what = `start a cooldown in queue ${JSON.stringify(queue)}`;
  const subject = key === undefined ? {} : { key };
  return withFreshQueue(core, queue, async () => {
    const { partitions } = await core.queues.refreshQueueOnly(queue, wait, "consume", "manage");
    const replies = await Promise.all(partitions.map(({ id: partitionId, number, shard }) => {
      const own = number === job?.partition && { offset: job.offset };
      const request = { kind: "setCooldown", partitionId, forMs, ...subject, ...own } as const;
      return core.shards.request(what, request, wait, shard);
    }));
    return { ...subject, untilMs: Math.min(...replies.map(({ untilMs }) => untilMs)) };
  });
}

/** See `Queue.liftCooldowns()`. */
export async function liftCooldowns(
  core: ClientCore,
  queue: string,
  options: LiftCooldownsOptions,
): Promise<boolean> {
  checkOptions("lift cooldowns", options, ["key"]);
  const { key, ...wait } = options;
  const what = `lift the cooldowns of queue ${JSON.stringify(queue)}`;
  const { partitions } = await core.queues.refreshQueueOnly(queue, wait, "manage");
  const replies = await Promise.all(partitions.map(({ id: partitionId, shard }) => {
    const request = {
      kind: "liftCooldowns",
      partitionId,
      ...key !== undefined && { key },
    } as const;
    return core.shards.request(what, request, wait, shard);
  }));
  // A partition that was added since the lookup may have inherited a cooldown before it was lifted.
  const current = await core.queues.refreshQueueOnly(queue, wait, "manage");
  const hasGrown = current.partitions.length > partitions.length;
  const isLiftedInNew = hasGrown && await liftCooldowns(core, queue, options);
  return isLiftedInNew || replies.some(({ count }) => count > 0);
}
