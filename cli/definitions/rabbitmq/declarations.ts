/**
 * Passes the entries of a file through the AMQP port's own mapping, so that an application's
 * declarations later fit what was imported.
 *
 * @module
 */

import {
  AmqpError,
  type FieldTable,
  type FieldValue,
} from "../../../server/ports/amqp/codec/mod.ts";
import { TABLE_DEPTH_MAX } from "../../../server/ports/amqp/codec/field_table.ts";
import { declarationOf } from "../../../server/ports/amqp/topology/queue_declaration.ts";
import type { Tags } from "../../../format/tags.ts";
import type { JsonObject } from "./fields.ts";
import { isJsonObject } from "../../../lib/runtime/realms.ts";

/** Returns the reason if the port rejects what `attempt` does. */
export function rejectionOf(attempt: () => void): string | undefined {
  try {
    attempt();
    return undefined;
  } catch (error) {
    if (!(error instanceof AmqpError)) throw error;
    return error.message.replace(/^\w+ - /, "");
  }
}

/** @throws {AmqpError} If a value is nested too deeply. */
export function tableOf(object: JsonObject, depth = 0): FieldTable {
  const valueOf = (value: unknown, depth: number): FieldValue => {
    if (depth > TABLE_DEPTH_MAX) throw new AmqpError("SYNTAX_ERROR", "arguments nest too deeply");
    if (Array.isArray(value)) return value.map((item) => valueOf(item, depth + 1));
    return isJsonObject(value) ? tableOf(value, depth + 1) : value as FieldValue;
  };
  return new Map(Object.entries(object).map(([name, value]) => [name, valueOf(value, depth)]));
}

/**
 * The `amqpDeclaration` of a queue that is neither exclusive nor auto-delete.
 *
 * @throws {AmqpError} If an argument is invalid.
 */
export function queueDeclarationOf(durable: boolean, queueArguments: JsonObject): Tags {
  return declarationOf({
    kind: "queue.declare",
    queue: "",
    passive: false,
    durable,
    exclusive: false,
    autoDelete: false,
    noWait: false,
    arguments: tableOf(queueArguments),
  }, "the queue");
}
