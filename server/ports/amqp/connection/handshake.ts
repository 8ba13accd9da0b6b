/**
 * The contents of the handshake: server properties, tuning, and the virtual host.
 *
 * @module
 */

import type { RunningNode } from "../../../broker/mod.ts";
import {
  AmqpError,
  type FieldTable,
  type FieldValue,
  FRAME_MIN_SIZE,
  type MethodOf,
} from "../codec/mod.ts";
import { VirtualHost } from "../common/virtual_host.ts";
import { amqpLimits } from "./limits.ts";
import { MECHANISMS } from "./login.ts";

/** Clients rely on what is announced, so this lists only what works. */
const CAPABILITIES = [
  "publisher_confirms",
  "exchange_exchange_bindings",
  "basic.nack",
  "consumer_cancel_notify",
  "connection.blocked",
  "authentication_failure_close",
  "per_consumer_qos",
  "direct_reply_to",
];

/**
 * The server whose dialect the port speaks. Clients choose the meaning of `basic.qos` by these two
 * properties: kombu sets `global`, which Celery needs to raise its prefetch for ETA tasks, only for
 * RabbitMQ from 3.3, and its development branch only below 4.0.
 */
const DIALECT = { product: "RabbitMQ", version: "3.13.0" };

export function startMethod({ version, clusterId }: RunningNode): MethodOf<"connection.start"> {
  const encoder = new TextEncoder();
  return {
    kind: "connection.start",
    versionMajor: 0,
    versionMinor: 9,
    serverProperties: new Map<string, FieldValue>([
      ["capabilities", new Map(CAPABILITIES.map((name) => [name, true]))],
      ["cluster_name", clusterId],
      ["flowmq_version", version],
      ["information", `FlowMQ ${version}, a RabbitMQ-compatible server`],
      ["platform", "Deno"],
      ...Object.entries(DIALECT),
    ]),
    mechanisms: encoder.encode(MECHANISMS),
    locales: encoder.encode("en_US"),
  };
}

export const TUNE_METHOD: MethodOf<"connection.tune"> = {
  kind: "connection.tune",
  channelMax: amqpLimits.channelMax,
  frameMax: amqpLimits.frameMax,
  heartbeat: amqpLimits.heartbeatSeconds,
};

/**
 * Returns the limits that the client chose, where 0 accepts the node's.
 *
 * @throws {AmqpError} If one is out of range.
 */
export function negotiate(
  method: MethodOf<"connection.tune-ok">,
): { readonly channelMax: number; readonly frameMax: number } {
  const choose = (name: string, value: number, min: number, max: number): number => {
    if (value === 0 || (value >= min && value <= max)) return value || max;
    throw new AmqpError("NOT_ALLOWED", `negotiated ${name} = ${value} is not in ${min} to ${max}`);
  };
  return {
    channelMax: choose("channel_max", method.channelMax, 1, amqpLimits.channelMax),
    frameMax: choose("frame_max", method.frameMax, FRAME_MIN_SIZE, amqpLimits.frameMax),
  };
}

/** @throws {AmqpError} If the name cannot be a prefix of queue names. */
export function virtualHostOf(name: string): VirtualHost {
  if (/\p{Cc}|^topic:/u.test(name) || name.length > 127) {
    throw new AmqpError(
      "NOT_ALLOWED",
      "a vhost name must have at most 127 characters, no control characters, and not start " +
        `with 'topic:': got '${name}'`,
    );
  }
  return new VirtualHost(name);
}

/** The name that the application gave its connection, or else its library. */
export function labelOf(clientProperties: FieldTable): string | undefined {
  return [clientProperties.get("connection_name"), clientProperties.get("product")]
    .find((value): value is string => typeof value === "string" && value !== "");
}
