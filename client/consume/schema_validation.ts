/**
 * Validates received messages against their queue's schema.
 *
 * @module
 */

import { isDeadLetterQueue } from "../../lib/wire/mod.ts";
import type { ClientCore } from "../cluster/core.ts";
import { MessageInvalidError, type MessageSchema } from "../typed/message_schema.ts";
import type { Delivery } from "./delivery.ts";
import { logFailure } from "./failure_log.ts";
import type { ReceivedMessage } from "./received_message.ts";
import { blockingKey } from "./settle_batch.ts";

/** How to settle a message that failed validation, and why. */
export interface ValidationFailure {
  readonly operation: "reject" | "nack";
  readonly reason: unknown;
}

/**
 * Validates a delivery and sets its value.
 *
 * @returns Whether it is valid. An invalid delivery is settled here, and must not reach the
 *   application.
 */
export async function validateDelivery<Value>(
  core: ClientCore,
  delivery: Delivery<Value>,
  schema: MessageSchema<Value>,
): Promise<boolean> {
  const failure = await validationFailureOf(core, delivery, schema);
  if (failure === undefined) return true;
  const { operation, reason } = failure;
  logFailure(core, delivery, reason);
  const settling = operation === "nack" ? delivery.nack({ reason }) : delivery.reject(reason);
  // If settling fails, the message is redelivered and validated again.
  settling.catch(() => {});
  return false;
}

/**
 * Validates a message, and sets its value if it is valid.
 *
 * @returns How to settle a message that failed. An invalid message is rejected, since a retry
 *   cannot help. It is nacked instead if the schema itself threw (it may query a database), or if
 *   this is a dead-letter queue, where a reject drops the message.
 */
export async function validationFailureOf<Value>(
  core: ClientCore,
  message: ReceivedMessage<Value>,
  schema: MessageSchema<Value>,
): Promise<ValidationFailure | undefined> {
  const { queue } = message;
  try {
    message.setValue(await schema.check(message.value, "The message does not match the schema"));
    return undefined;
  } catch (reason) {
    const isInvalid = reason instanceof MessageInvalidError;
    const shouldReject = isInvalid && !isDeadLetterQueue(queue, await settingsOf(core, queue));
    if (shouldReject) return { operation: "reject", reason: blockingKey(reason) };
    return { operation: "nack", reason };
  }
}

async function settingsOf(core: ClientCore, queue: string) {
  try {
    return (await core.queues.find(queue, {}, "consume")).settings;
  } catch {
    // When in doubt, redeliver rather than risk dropping the message.
    return { forDeadLetters: true };
  }
}
