/**
 * Locates a queue's dead letters. Several queues may share one dead-letter queue.
 *
 * @module
 */

import { deadLetterQueueOf } from "../../format/queue_name.ts";
import {
  belongsTo,
  ErrorCode,
  type MessageHeaders,
  parseDeadLetterHeaders,
} from "../../lib/wire/mod.ts";
import type { ClientCore } from "../cluster/core.ts";
import { hasCode, QueueNotFoundError } from "../common/errors.ts";
import type { WaitOptions } from "../common/options.ts";

/** A dead-letter queue, and a filter for the messages in it that belong to one source queue. */
export interface DeadLetterLocation {
  /** The dead-letter queue. */
  readonly queue: string;
  /** The source queue to filter by. Set only if other queues may share the dead-letter queue. */
  readonly only?: string;
  /** Whether a message passes the filter. */
  has(message: { readonly headers: MessageHeaders }): boolean;
  /**
   * The queue's default dead-letter queue, `NAME.dead`, if it still exists although the queue now
   * uses another one.
   */
  readonly former?: DeadLetterLocation;
}

/**
 * Runs an operation on each dead-letter queue of a queue, the former one first. The former one is
 * left out if the user has no permission for it.
 */
export async function inEachLocation<T>(
  location: DeadLetterLocation,
  operation: (location: DeadLetterLocation) => Promise<T>,
): Promise<T[]> {
  const results: T[] = [];
  try {
    if (location.former !== undefined) results.push(await operation(location.former));
  } catch (error) {
    if (!hasCode(error, ErrorCode.permissionDenied)) throw error;
  }
  return [...results, await operation(location)];
}

/**
 * Locates a queue's dead letters. For a dead-letter queue, they are all of its messages.
 *
 * @throws {QueueNotFoundError} when neither the queue nor `NAME.dead` exists.
 */
export async function locateDeadLetters(
  core: ClientCore,
  name: string,
  options: WaitOptions = {},
): Promise<DeadLetterLocation> {
  // A missing or forbidden queue is not an error: dead letters can outlive their queue, and a user
  // may have permission only for the dead-letter queue.
  const missing: QueueNotFoundError[] = [];
  const find = async (queue: string) => {
    try {
      return (await core.queues.refresh(queue, options)).settings;
    } catch (error) {
      if (error instanceof QueueNotFoundError) missing.push(error);
      else if (!hasCode(error, ErrorCode.permissionDenied)) throw error;
      return undefined;
    }
  };
  const settings = await find(name);
  if (settings?.forDeadLetters) return { queue: name, has: () => true };
  const locationIn = (queue: string, isShared: boolean): DeadLetterLocation => ({
    queue,
    ...(isShared ? { only: name } : {}),
    has: ({ headers }) => !isShared || belongsTo(name, parseDeadLetterHeaders(headers), queue),
  });
  const ownName = deadLetterQueueOf(name);
  const ownSettings = await find(ownName);
  if (missing.length === 2) throw missing[0];
  // `NAME.dead` needs a filter only if it has `forDeadLetters`, which lets other queues share it.
  const own = locationIn(ownName, ownSettings?.forDeadLetters === true);
  const queue = deadLetterQueueOf(name, settings);
  if (queue === ownName) return own;
  return { ...locationIn(queue, true), ...(ownSettings === undefined ? {} : { former: own }) };
}
