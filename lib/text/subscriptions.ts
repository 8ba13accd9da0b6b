/**
 * The text forms of a subscription's filter, for the command line, query strings and the dashboard.
 *
 * @module
 */

import { shellWord } from "./shell.ts";

/** The fields of a subscription that select messages. */
interface Filter {
  readonly routingKey?: string | undefined;
  readonly pattern?: string | undefined;
  readonly headers?: { readonly [name: string]: string | null } | undefined;
  readonly match?: "all" | "any" | undefined;
}

/**
 * Parses `NAME:VALUE` for an exact value, or `NAME` for a header that only has to be present.
 *
 * @example
 * ```ts
 * import { assertEquals } from "@std/assert";
 *
 * assertEquals(parseHeaderFilter("region: eu"), ["region", "eu"]);
 * assertEquals(parseHeaderFilter("urgent"), ["urgent", null]);
 * ```
 */
export function parseHeaderFilter(text: string): readonly [name: string, value: string | null] {
  const colon = text.indexOf(":");
  const name = (colon === -1 ? text : text.slice(0, colon)).trim();
  if (name === "") throw new SyntaxError("expected NAME:VALUE, or NAME for any value");
  return [name, colon === -1 ? null : text.slice(colon + 1).trimStart()];
}

/** The command line that creates a subscription. */
export function subscribeCommand(
  { topic, target, routingKey, pattern, headers = {}, match, name }:
    & Filter
    & { readonly topic: string; readonly target: string; readonly name?: string },
): string {
  const flags = Object.entries({ "routing-key": routingKey, pattern, match, name })
    .flatMap(([flag, value]) => value === undefined ? [] : [`--${flag}=${value}`]);
  const filters = Object.entries(headers)
    .map(([header, value]) => `--header=${value === null ? header : `${header}:${value}`}`);
  return `flowmq topic subscribe ${[topic, target, ...flags, ...filters].map(shellWord).join(" ")}`;
}

/** Whether an exact routing key has a word that a pattern would treat as a wildcard. */
export function looksLikePattern(routingKey: string): boolean {
  return routingKey.split(".").some((word) => word === "*" || word === "#");
}

/**
 * Describes the messages that a filter selects.
 *
 * @example
 * ```ts
 * import { assertEquals } from "@std/assert";
 *
 * assertEquals(describeFilter({}), "all messages");
 * assertEquals(
 *   describeFilter({ pattern: "order.*", headers: { region: "eu", urgent: null }, match: "any" }),
 *   'pattern "order.*", header region: "eu" or urgent present',
 * );
 * ```
 */
export function describeFilter({ routingKey, pattern, headers = {}, match }: Filter): string {
  const conditions = Object.entries(headers).map(([name, value]) =>
    value === null ? `${name} present` : `${name}: ${JSON.stringify(value)}`
  );
  const parts = [
    ...routingKey === undefined ? [] : [`routing key ${JSON.stringify(routingKey)}`],
    ...pattern === undefined ? [] : [`pattern ${JSON.stringify(pattern)}`],
    ...conditions.length === 0
      ? []
      : [`header ${conditions.join(match === "any" ? " or " : " and ")}`],
  ];
  return parts.join(", ") || "all messages";
}
