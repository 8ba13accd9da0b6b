/**
 * Reply queues, in which clients receive the replies to their requests.
 *
 * The name contains the creating user and 128 random bits:
 *
 * ```text
 * flowmq.replies.billing.0f1e2d3c4b5a69788796a5b4c3d2e1f0
 * ```
 *
 * Any client that knows the name may publish a reply, which is safe because only the recipients of
 * a request learn it. The name alone identifies the owner.
 *
 * @module
 */

import { COMMAND_BOUNDS } from "./limits.ts";
import { truncateUtf8 } from "./queue_name.ts";
import type { QueueSettings } from "./settings.ts";

const PREFIX = "flowmq.replies.";
const SECRET = /(?:^|\.)[0-9a-f]{32}$/;

/** The length of the random suffix, including its leading dot. */
const SECRET_BYTES = 33;

/**
 * Names a reply queue.
 *
 * @param secret 128 random bits as 32 hexadecimal digits.
 * @param user The requester; `undefined` in a cluster without users.
 *
 * @example
 * ```ts
 * import { assertEquals } from "@std/assert";
 *
 * const secret = "0f1e2d3c4b5a69788796a5b4c3d2e1f0";
 * assertEquals(replyQueueOf(secret, "billing"), `flowmq.replies.billing.${secret}`);
 * assertEquals(replyQueueOf(secret), `flowmq.replies.${secret}`);
 * ```
 */
export function replyQueueOf(secret: string, user?: string): string {
  if (user === undefined) return PREFIX + secret;
  const { queueNameBytesMax } = COMMAND_BOUNDS;
  return `${truncateUtf8(PREFIX + user, queueNameBytesMax - SECRET_BYTES)}.${secret}`;
}

export function isReplyQueue(name: string): boolean {
  return name.startsWith(PREFIX) && SECRET.test(name.slice(PREFIX.length));
}

/** The user and the secret in the name of a reply queue; `undefined` for any other name. */
export function withoutReplyPrefix(name: string): string | undefined {
  return isReplyQueue(name) ? name.slice(PREFIX.length) : undefined;
}

/** Whether a reply queue belongs to this user. */
export function isReplyQueueOf(user: string, name: string): boolean {
  return isReplyQueue(name) && name === replyQueueOf(name.slice(1 - SECRET_BYTES), user);
}

/**
 * The longest `removeUnusedMs` of a reply queue. It keeps users without the `manage` permission
 * from leaving queues behind for long.
 */
const UNUSED_MS_MAX = 3_600_000;

/** Whether any user may create a reply queue with these settings. */
export function areReplyQueueSettings(settings: Partial<QueueSettings>): boolean {
  const { removeUnusedMs = 0, maxDeliveries: _, ...others } = settings;
  return removeUnusedMs >= 1 && removeUnusedMs <= UNUSED_MS_MAX && Object.keys(others).length === 0;
}
