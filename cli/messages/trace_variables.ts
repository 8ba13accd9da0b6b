/**
 * Carries a trace context between message headers and the environment variables `TRACEPARENT`,
 * `TRACESTATE` and `BAGGAGE`. As OpenTelemetry specifies, the values are opaque.
 *
 * @module
 */

import type { MessageHeaders } from "../../mod.ts";
import type { Terminal } from "../terminal/terminal.ts";

const NAMES = ["traceparent", "tracestate", "baggage"] as const;

/** The trace context of this process as message headers, or `undefined` if it has none. */
export function inheritedTrace(
  terminal: Pick<Terminal, "environment">,
): MessageHeaders | undefined {
  const headers: Record<string, string> = {};
  for (const name of NAMES) {
    const value = terminal.environment(name.toUpperCase());
    if (value) headers[name] = value;
  }
  return "traceparent" in headers ? headers : undefined;
}

/** Adds a trace context to the options of a message, unless the message has its own. */
export function withTrace<Options extends { readonly headers?: MessageHeaders | undefined }>(
  options: Options,
  trace: MessageHeaders | undefined,
): Options {
  if (trace === undefined || options.headers?.traceparent !== undefined) return options;
  return { ...options, headers: { ...trace, ...options.headers } };
}

/**
 * The variables for a command that processes a message. A traced message sets all of them, so that
 * its context is not mixed with an inherited one.
 */
export function traceVariables(headers: MessageHeaders): Record<string, string> {
  if (headers.traceparent === undefined) return {};
  return Object.fromEntries(NAMES.map((name) => [name.toUpperCase(), headers[name] ?? ""]));
}
