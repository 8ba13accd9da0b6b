/**
 * What a client declared for an exchange. It is stored in the `amqpDeclaration` of its topic.
 *
 * @module
 */

import { amqpField, type Declared } from "../../../../format/rules/reserved_tags.ts";
import type { Tags } from "../../../../format/tags.ts";
import type { MethodOf } from "../codec/mod.ts";
import { AmqpError } from "../common/errors.ts";
import type { VirtualHost } from "../common/virtual_host.ts";

export const TYPES = ["direct", "fanout", "topic", "headers"] as const;

export const DELAYED_TYPE = "x-delayed-message";

export type ExchangeType = typeof TYPES[number];

/** The fields have the names that RabbitMQ's errors use, and are compared in this order. */
export interface ExchangeDeclaration {
  /** How it routes. For a delayed exchange, that is its `x-delayed-type`. */
  readonly type: ExchangeType;
  /** Whether it was declared with the type `x-delayed-message`. */
  readonly delayed: boolean;
  readonly durable: boolean;
  readonly auto_delete: boolean;
  readonly internal: boolean;
  readonly "alternate-exchange": string | undefined;
}

const FIELDS = ["type", "durable", "auto_delete", "internal", "alternate-exchange"] as const;

const BUILT_IN: ReadonlyMap<string, ExchangeType> = new Map([
  ...TYPES.map((type) => [`amq.${type}`, type] as const),
  ["amq.match", "headers"],
]);

export const BUILT_IN_NAMES: readonly string[] = [...BUILT_IN.keys()];

/** Whether every virtual host has the exchange. Its topic is created with the first binding. */
export function isBuiltIn(exchange: string): boolean {
  return BUILT_IN.has(exchange);
}

export function builtInDeclaration(exchange: string): ExchangeDeclaration | undefined {
  const type = BUILT_IN.get(exchange);
  return type && declarationIn({ amqpDeclaration: { type, durable: "true" } });
}

/**
 * Validates an `exchange.declare`.
 *
 * @param current The existing exchange. As in RabbitMQ, a delayed one keeps its `x-delayed-type`,
 *   whatever a redeclaration says.
 */
export function declarationOf(
  method: MethodOf<"exchange.declare">,
  virtualHost: VirtualHost,
  current?: ExchangeDeclaration,
): ExchangeDeclaration {
  const delayed = method.type === DELAYED_TYPE;
  const wanted = delayed ? current?.type ?? method.arguments.get("x-delayed-type") : method.type;
  const type = TYPES.find((one) => one === wanted);
  if (type === undefined) {
    const described = virtualHost.describe("exchange", method.exchange);
    throw new AmqpError(
      "PRECONDITION_FAILED",
      delayed
        ? `invalid arg 'x-delayed-type' for ${described}: it must be one of ${TYPES.join(", ")}`
        : `unknown exchange type '${method.type}': FlowMQ has ${
          TYPES.join(", ")
        } and ${DELAYED_TYPE}`,
    );
  }
  const alternate = method.arguments.get("alternate-exchange") ?? "";
  if (typeof alternate !== "string") {
    throw new AmqpError(
      "PRECONDITION_FAILED",
      `invalid arg 'alternate-exchange' for ${
        virtualHost.describe("exchange", method.exchange)
      }: ` +
        "it must be a string that names an exchange",
    );
  }
  const { durable, autoDelete, internal } = method;
  // An empty name means none: the default exchange has no bindings to fall back to.
  return {
    type,
    delayed,
    durable,
    auto_delete: autoDelete,
    internal,
    "alternate-exchange": alternate || undefined,
  };
}

/** The `amqpDeclaration` that stores a declaration. */
export function fieldsOf(declaration: ExchangeDeclaration): Tags {
  const set = [...FIELDS, "delayed" as const].filter((field) => declaration[field]);
  return Object.fromEntries(set.map((field) => [field, String(declaration[field])]));
}

/** The declaration of a topic; `undefined` if the topic was created natively. */
export function declarationIn(topic: Declared): ExchangeDeclaration | undefined {
  const type = TYPES.find((one) => one === amqpField(topic, "type"));
  return type && {
    type,
    delayed: isDelayed(topic),
    durable: amqpField(topic, "durable") === "true",
    auto_delete: amqpField(topic, "auto_delete") === "true",
    internal: isInternal(topic),
    "alternate-exchange": amqpField(topic, "alternate-exchange"),
  };
}

export function isDelayed(topic: Declared): boolean {
  return amqpField(topic, "delayed") === "true";
}

/** Whether only other exchanges may route to the exchange. */
export function isInternal(topic: Declared): boolean {
  return amqpField(topic, "internal") === "true";
}

/** Whether the exchange was deleted, and its topic remains only until its last copies arrive. */
export function isDeleted(topic: Declared): boolean {
  return amqpField(topic, "deleted") !== undefined;
}

/** @param described The exchange, from `VirtualHost.describe()`. */
export function checkEquivalent(
  described: string,
  received: ExchangeDeclaration,
  current: ExchangeDeclaration,
): void {
  const valueOf = (declaration: ExchangeDeclaration, field: typeof FIELDS[number]) =>
    field === "type" && declaration.delayed ? DELAYED_TYPE : declaration[field];
  const field = FIELDS.find((one) => valueOf(received, one) !== valueOf(current, one));
  if (field === undefined) return;
  const show = (declaration: ExchangeDeclaration) => {
    const value = valueOf(declaration, field);
    return value === undefined ? "none" : `'${value}'`;
  };
  throw new AmqpError(
    "PRECONDITION_FAILED",
    `inequivalent arg '${field}' for ${described}: ` +
      `received ${show(received)} but current is ${show(current)}`,
  );
}

export function noExchange(virtualHost: VirtualHost, exchange: string): AmqpError {
  return new AmqpError("NOT_FOUND", `no ${virtualHost.describe("exchange", exchange)}`);
}
