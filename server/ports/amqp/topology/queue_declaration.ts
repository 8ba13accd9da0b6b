/**
 * The flags and arguments with which a queue was declared.
 *
 * They are stored in the queue's `amqpDeclaration`, and a later declaration is compared with that.
 * An operator can therefore edit the other settings without making the application's declarations
 * fail.
 *
 * @module
 */

import { amqpField, type Declared } from "../../../../format/rules/reserved_tags.ts";
import type { Tags } from "../../../../format/tags.ts";
import type { FieldValue, MethodOf } from "../codec/mod.ts";
import { AmqpError } from "../common/errors.ts";

/** Returns RabbitMQ's reason for rejecting a value, or `undefined` if it is valid. */
type Check = (value: FieldValue) => string | undefined;

/** RabbitMQ's limit for TTLs: ten years. */
const DURATION_MS_MAX = 315_360_000_000;

/** The arguments that have an effect. Declarations of one queue must agree on them. */
const ARGUMENTS = {
  "x-expires": integer(1, DURATION_MS_MAX),
  "x-message-ttl": integer(0, DURATION_MS_MAX),
  "x-dead-letter-exchange": shortString,
  "x-dead-letter-routing-key": shortString,
  "x-max-length": integer(0),
  "x-max-length-bytes": integer(0),
  "x-max-priority": integer(0, 255),
  "x-overflow": oneOf("invalid_overflow", "drop-head", "reject-publish", "reject-publish-dlx"),
  "x-single-active-consumer": (value) =>
    typeof value === "boolean" ? undefined : "expected boolean",
  "x-delivery-limit": integer(-Infinity),
} satisfies Record<string, Check>;

/** Arguments that are only validated, because every queue is replicated and on disk. */
const HINTS: Readonly<Record<string, Check>> = {
  "x-queue-type": (value) =>
    value === "stream"
      ? "streams are not supported: use a classic or quorum queue"
      : oneOf("invalid_queue_type", "classic", "quorum", "undefined")(value),
  "x-queue-mode": oneOf("invalid_queue_mode", "default", "lazy"),
  "x-queue-version": integer(1, 2),
  "x-dead-letter-strategy": oneOf("invalid_dlx_strategy", "at-most-once", "at-least-once"),
  "x-queue-leader-locator": oneOf(
    "invalid_queue_locator_arg",
    "client-local",
    "balanced",
    "random",
    "least-leaders",
  ),
  "x-quorum-initial-group-size": integer(1),
  "x-max-in-memory-length": integer(0),
  "x-max-in-memory-bytes": integer(0),
  "x-max-age": onlyForStreams,
  "x-stream-max-segment-size-bytes": onlyForStreams,
  "x-stream-filter-size-bytes": onlyForStreams,
};

/** The name of a flag or argument that is stored. */
export type DeclaredName = "durable" | "auto_delete" | "x-queue-type" | keyof typeof ARGUMENTS;

const COMPARED = ["durable", "auto_delete", ...Object.keys(ARGUMENTS)] as DeclaredName[];

/** Whether an argument has an effect, or is a hint that FlowMQ does not need. */
export function isKnownArgument(name: string): boolean {
  return Object.hasOwn(ARGUMENTS, name) || Object.hasOwn(HINTS, name);
}

export function isDeclaredByAmqp(settings: Declared): boolean {
  return declaredArgument(settings, "durable") !== undefined;
}

/** A declared flag or argument as a string; `undefined` if it was omitted. */
export function declaredArgument(settings: Declared, name: DeclaredName): string | undefined {
  return amqpField(settings, name);
}

/**
 * Validates a declaration, and returns its `amqpDeclaration`. Unknown arguments are ignored.
 *
 * @param what The queue, as errors describe it.
 */
export function declarationOf(method: MethodOf<"queue.declare">, what: string): Tags {
  const invalid = (name: string, reason: string) =>
    new AmqpError("PRECONDITION_FAILED", `invalid arg '${name}' for ${what}: ${reason}`);
  const fields: Record<string, string> = {
    durable: String(method.durable),
    auto_delete: String(method.autoDelete),
  };
  for (const [name, check] of Object.entries<Check>({ ...HINTS, ...ARGUMENTS })) {
    const value = method.arguments.get(name);
    if (value === undefined) continue;
    const reason = check(value);
    if (reason !== undefined) throw invalid(name, reason);
    if (name in ARGUMENTS || name === "x-queue-type") fields[name] = String(value);
  }
  const key = "x-dead-letter-routing-key";
  if (method.arguments.has(key) && !method.arguments.has("x-dead-letter-exchange")) {
    throw invalid(key, "routing_key_but_no_dlx_defined");
  }
  return fields;
}

/**
 * Throws 406 unless a declaration equals the one that created a queue. Any declaration fits a queue
 * that was created through another interface. As in RabbitMQ, an exclusive queue ignores `durable`.
 */
export function checkEquivalence(
  current: Declared,
  declaration: Tags,
  isExclusive: boolean,
  what: string,
): void {
  if (!isDeclaredByAmqp(current)) return;
  const show = (value: string | undefined) => value === undefined ? "none" : `'${value}'`;
  for (const name of COMPARED) {
    const [received, stored] = [declaration[name], declaredArgument(current, name)];
    if (received === stored || (isExclusive && name === "durable")) continue;
    throw new AmqpError(
      "PRECONDITION_FAILED",
      `inequivalent arg '${name}' for ${what}: received ${show(received)} but current is ` +
        show(stored),
    );
  }
}

function integer(min: number, max = Infinity): Check {
  return (value) => {
    if (typeof value !== "bigint" && !Number.isInteger(value)) return "expected integer";
    const number = Number(value);
    if (number > max) return `{value_too_large,${value}}`;
    if (number >= min) return undefined;
    return `{${number === 0 ? "value_zero" : "value_negative"},${value}}`;
  };
}

function oneOf(reason: string, ...choices: readonly FieldValue[]): Check {
  return (value) => choices.includes(value) ? undefined : reason;
}

function shortString(value: FieldValue): string | undefined {
  if (typeof value !== "string") return "expected string";
  return new TextEncoder().encode(value).length > 255 ? "longer than 255 bytes" : undefined;
}

function onlyForStreams(): string {
  return "it applies to streams, which are not supported";
}
