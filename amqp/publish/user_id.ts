/**
 * The check that a message's `user-id` is the user who publishes it.
 *
 * @module
 */

import type { Tags } from "../../queue/format/tags.ts";
import { AmqpError } from "../common/errors.ts";
import type { EncodedMessage } from "../messages/mod.ts";

/**
 * The tag of a topic that names a user, such as a shovel's, who may publish to it with any
 * `user-id`. Setting a tag needs a token, with which any `user-id` can be published anyway.
 */
const IMPERSONATOR_TAG = "amqp.impersonator";

/** @param tags Those of the exchange's topic, if it has one. */
export function userIdError(
  { userId }: EncodedMessage,
  user: string,
  tags?: Tags,
): AmqpError | undefined {
  if (userId === undefined || userId === user || tags?.[IMPERSONATOR_TAG] === user) {
    return undefined;
  }
  return new AmqpError(
    "PRECONDITION_FAILED",
    `user_id property set to '${userId}' but authenticated user was '${user}'`,
  );
}
