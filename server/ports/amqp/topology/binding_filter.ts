/**
 * Translates a binding to the filter of a subscription.
 *
 * A binding is identified by its routing key and arguments, also where they do not affect routing.
 * The subscription's `name` holds those parts.
 *
 * @module
 */

import type { SubscriptionFilter } from "../../../../format/topic.ts";
import type { FieldTable, FieldValue } from "../codec/mod.ts";
import { AmqpError } from "../common/errors.ts";
import { headerName, headerText } from "../messages/mod.ts";
import type { ExchangeType } from "./exchange_declaration.ts";

const MATCH_MODES = ["all", "any", "all-with-x", "any-with-x"];

export function bindingFilter(
  type: ExchangeType,
  routingKey: string,
  table: FieldTable,
): SubscriptionFilter {
  const entries = [...table];
  if (type === "direct") return { routingKey, ...named("", entries) };
  if (type === "topic") return { pattern: routingKey, ...named("", entries) };
  if (type === "fanout") return named(routingKey, entries);
  const mode = table.get("x-match") ?? "all";
  if (typeof mode !== "string" || !MATCH_MODES.includes(mode)) {
    throw new AmqpError(
      "PRECONDITION_FAILED",
      `Invalid x-match field value ${headerText(mode)}; expected ${MATCH_MODES.join(", ")}`,
    );
  }
  const others = entries.filter(([name]) => name !== "x-match");
  const isMatched = (name: string) => mode.endsWith("-with-x") || !name.startsWith("x-");
  const headers = others.filter(([name]) => isMatched(name))
    .map(([name, value]) => [headerName(name), value === null ? null : headerText(value)] as const);
  return {
    headers: Object.fromEntries(headers),
    match: mode.startsWith("any") ? "any" : "all",
    ...named(routingKey, others.filter(([name]) => !isMatched(name))),
  };
}

function named(routingKey: string, entries: [string, FieldValue][]): { name?: string } {
  if (entries.length === 0) return routingKey === "" ? {} : { name: routingKey };
  const sorted = entries.toSorted(([a], [b]) => a < b ? -1 : 1);
  const texts = sorted.map(([name, value]) => [name, headerText(value)]);
  return { name: JSON.stringify([routingKey, Object.fromEntries(texts)]) };
}
