/**
 * Locates a queue's dead letters. Several queues may share one dead-letter queue.
 *
 * @module
 */

import { deadLetterQueueOf } from "../../queue/format/queue_name.ts";
import {
  belongsTo,
  deathNoteOf,
  ErrorCode,
  type MessageHeaders,
  type QueueSettings,
} from "../../wire/mod.ts";
import { hasCode, QueueNotFoundError } from "../common/errors.ts";

/** A dead-letter queue, and a filter for the messages in it that belong to one source queue. */
export interface DeadLetterPlace {
  /** The dead-letter queue. */
  readonly queue: string;
  /** The source queue. Set if the dead-letter queue may be shared. */
  readonly only?: string;
  /** Whether a message passes the filter. */
  has(message: { readonly headers: MessageHeaders }): boolean;
  /** `NAME.dead`, if the queue now has another dead-letter queue and the former one still exists. */
  readonly former?: DeadLetterPlace;
}

/**
 * Runs an operation on each dead-letter queue of a queue, the former one first. The former one is left out if the user
 * has no permission for it.
 */
export async function inEachPlace<T>(
  place: DeadLetterPlace,
  operation: (place: DeadLetterPlace) => Promise<T>,
): Promise<T[]> {
  const results: T[] = [];
  try {
    if (place.former !== undefined) results.push(await operation(place.former));
  } catch (error) {
    if (!hasCode(error, ErrorCode.permissionDenied)) throw error;
  }
  return [...results, await operation(place)];
}

/**
 * Locates a queue's dead letters. For a dead-letter queue, they are all of its messages.
 *
 * @param settingsOf Fetches the settings of a queue.
 */
export async function deadLetterPlace(
  name: string,
  settingsOf: (queue: string) => Promise<QueueSettings>,
): Promise<DeadLetterPlace> {
  // Dead letters can outlive their queue, and a user may have permission only for the dead-letter
  // queue.
  const find = async (queue: string) => {
    try {
      return await settingsOf(queue);
    } catch (error) {
      const isHidden = hasCode(error, ErrorCode.permissionDenied);
      if (error instanceof QueueNotFoundError || isHidden) return undefined;
      throw error;
    }
  };
  const settings = await find(name);
  if (settings?.forDeadLetters) return { queue: name, has: () => true };
  const placeIn = (queue: string, isShared: boolean): DeadLetterPlace => ({
    queue,
    ...(isShared ? { only: name } : {}),
    has: ({ headers }) => !isShared || belongsTo(name, deathNoteOf(headers), queue),
  });
  const ownName = deadLetterQueueOf(name);
  const ownSettings = await find(ownName);
  // Everything in `NAME.dead` belongs to NAME while no other queue uses it.
  const own = placeIn(ownName, ownSettings?.forDeadLetters === true);
  const queue = deadLetterQueueOf(name, settings);
  if (queue === ownName) return own;
  return { ...placeIn(queue, true), ...(ownSettings === undefined ? {} : { former: own }) };
}

/** Like `deadLetterPlace`, using only the public client API. */
export function deadLetterPlaceBy(
  client: {
    queue(name: string): { info(): Promise<{ readonly settings: QueueSettings }> };
  },
  name: string,
): Promise<DeadLetterPlace> {
  return deadLetterPlace(name, async (queue) => (await client.queue(queue).info()).settings);
}
