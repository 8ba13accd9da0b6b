/**
 * Maps the declaration of an AMQP queue to queue settings.
 *
 * @module
 */

import { QUEUE_SETTINGS, type QueueSettings } from "../../../../format/settings.ts";
import type { Tags } from "../../../../format/tags.ts";
import type { VirtualHost } from "../common/virtual_host.ts";
import { deadLetterSettings, nativePriority } from "../messages/mod.ts";
import type { DeclaredName } from "./queue_declaration.ts";

/** RabbitMQ 4 delivers two messages with a priority above 4 for each other one. */
const QUORUM_PRIORITIES = { maxPriority: 5, starvationLimit: 2 };

/** @param declaration A validated declaration. */
export function settingsOf(declaration: Tags, virtualHost: VirtualHost): Partial<QueueSettings> {
  const text = (name: DeclaredName) => declaration[name];
  const number = (name: DeclaredName, absent: number) => Number(text(name) ?? absent);
  // A limit beyond the setting's range cannot be reached, or not for a year.
  const limit = (value: number, { max }: { readonly max: number }, none: number) =>
    value > max ? none : value;
  const { maxDeliveries, maxReady, maxReadyBytes, removeUnusedMs } = QUEUE_SETTINGS;
  const hasLength = (text("x-max-length") ?? text("x-max-length-bytes")) !== undefined;
  // Without a length, any limit is a policy's, at which the client does not expect to lose
  // messages.
  const overflow = text("x-overflow") ?? (hasLength ? "drop-head" : undefined);
  return {
    amqpDeclaration: declaration,
    autoDelete: text("auto_delete") === "true",
    removeUnusedMs: limit(number("x-expires", 0), removeUnusedMs, 0),
    backoffFirstMs: 0,
    // A negative limit means none. The first delivery is not counted.
    maxDeliveries: limit(Math.max(-1, number("x-delivery-limit", -1)) + 1, maxDeliveries, 0),
    // With 1 ms, the command that stores a message delivers it, or the message expires.
    ttlMs: text("x-message-ttl") === "0" ? 1 : number("x-message-ttl", 0),
    maxReady: limit(number("x-max-length", -1), maxReady, -1),
    maxReadyBytes: limit(number("x-max-length-bytes", -1), maxReadyBytes, -1),
    overflow: overflow === "drop-head" ? "dropOldest" : "reject",
    singleActiveConsumer: text("x-single-active-consumer") === "true",
    ...(text("x-queue-type") === "quorum" && text("x-max-priority") === undefined
      ? QUORUM_PRIORITIES
      : { maxPriority: nativePriority(number("x-max-priority", 0)) }),
    ...deadLetterSettings(
      virtualHost,
      text("x-dead-letter-exchange"),
      text("x-dead-letter-routing-key"),
    ),
    ...(overflow === "reject-publish" && { deadLetterOverflow: false }),
  };
}

/** The arguments behind each setting that a policy may supply if a declaration has none of them. */
const ARGUMENTS: { readonly [Name in keyof QueueSettings]?: readonly DeclaredName[] } = {
  removeUnusedMs: ["x-expires"],
  maxDeliveries: ["x-delivery-limit"],
  ttlMs: ["x-message-ttl"],
  maxReady: ["x-max-length"],
  maxReadyBytes: ["x-max-length-bytes"],
  overflow: ["x-overflow", "x-max-length", "x-max-length-bytes"],
  discardDeadLetters: ["x-dead-letter-exchange"],
  singleActiveConsumer: ["x-single-active-consumer"],
  backoffFirstMs: [],
};

/**
 * The settings that {@linkcode settingsOf} fills in although the declaration does not mention them.
 */
export function impliedSettings(declaration: Tags): string[] {
  const isAbsent = (name: DeclaredName) => declaration[name] === undefined;
  const implied = Object.entries(ARGUMENTS)
    .filter(([, names]) => names.every(isAbsent))
    .map(([setting]) => setting);
  // A dead-letter exchange gets dropped messages, but not those that a policy's limit rejects.
  const followsOverflow = implied.includes("overflow") && !implied.includes("discardDeadLetters");
  return followsOverflow ? [...implied, "deadLetterOverflow"] : implied;
}
