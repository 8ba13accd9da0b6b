/**
 * Reads and writes the creation context of a message, which travels in its headers.
 *
 * @module
 */

import type { MessageHeaders } from "../../lib/wire/mod.ts";
import type { Telemetry, TelemetryContext, TelemetrySpanContext } from "../common/telemetry.ts";
import { guarded } from "./guarded_span.ts";
import { privateSlot } from "./private_slot.ts";

/** A message, or the options of a publish. */
export interface WithHeaders {
  readonly headers?: MessageHeaders | undefined;
}

/** Bounds what a propagator adds to a message. W3C baggage has at most 8,192 bytes. */
const INJECTED_LENGTH_MAX = 16 * 1024;

const INVALID_SPAN_ID = "0000000000000000";

/** The application's own headers, by the headers that replaced them. `null` if it had none. */
const originals = privateSlot<MessageHeaders, MessageHeaders | null>();

export class TraceHeaders {
  readonly #api: Telemetry;

  constructor(api: Telemetry) {
    this.#api = api;
  }

  /** The span of a context, if it has a valid one. */
  spanOf(context: TelemetryContext): TelemetrySpanContext | undefined {
    const span = this.#api.trace.getSpanContext(context);
    return span?.spanId === INVALID_SPAN_ID ? undefined : span;
  }

  /** `base`, with the span and the baggage of a message instead of its own span. */
  extract(base: TelemetryContext, { headers }: WithHeaders): TelemetryContext {
    const { trace } = this.#api;
    const empty = trace.getSpanContext(base) === undefined ? base : trace.deleteSpan(base);
    if (headers === undefined) return empty;
    return guarded(() => this.#api.propagation.extract(empty, headers)) ?? empty;
  }

  /** The headers that carry a context, or `undefined` if there are none. */
  of(context: TelemetryContext | undefined): MessageHeaders | undefined {
    if (context === undefined) return undefined;
    const carrier: Record<string, unknown> = {};
    guarded(() => this.#api.propagation.inject(context, carrier));
    let headers: Record<string, string> | undefined;
    let left = INJECTED_LENGTH_MAX;
    for (const name in carrier) {
      const value = carrier[name];
      if (typeof value !== "string" || name.length + value.length > left) continue;
      left -= name.length + value.length;
      (headers ??= {})[name] = value;
    }
    return headers;
  }

  /**
   * Returns a copy of a message with trace headers. The application's headers take precedence,
   * except for a malformed `traceparent`.
   *
   * @param copied The headers of the job that the message has copied its trace headers from. Those
   *   are replaced.
   */
  add<Message extends WithHeaders>(
    message: Message,
    trace: MessageHeaders,
    copied: MessageHeaders | undefined,
  ): Message {
    const { headers: own } = message;
    if (own === undefined) {
      originals.set(trace, null);
      return withHeaders(message, trace);
    }
    const stale = copied === undefined ? undefined : guarded(() => this.#api.propagation.fields());
    const headers: Record<string, string> = { ...own };
    for (const name of stale ?? []) if (headers[name] === copied![name]) delete headers[name];
    // A message with a valid context of its own does not get here.
    if (copied === undefined && "traceparent" in trace && "traceparent" in headers) {
      delete headers["traceparent"];
      delete headers["tracestate"];
    }
    for (const name in trace) headers[name] ??= trace[name]!;
    originals.set(headers, own);
    return withHeaders(message, headers);
  }

  /** Undoes `add`. Returns `undefined` if the message has no added headers. */
  remove<Message extends WithHeaders>(message: Message): Message | undefined {
    const { headers } = message;
    const own = typeof headers === "object" && headers !== null
      ? originals.get(headers)
      : undefined;
    return own === undefined ? undefined : withHeaders(message, own ?? undefined);
  }
}

/**
 * Whether headers can be added. An invalid message stays as it is, so that it fails as it would
 * without tracing.
 */
export function acceptsHeaders(message: WithHeaders): boolean {
  if (typeof message !== "object" || message === null) return false;
  const { headers } = message;
  return headers === undefined ||
    typeof headers === "object" && headers !== null && !(Symbol.iterator in headers);
}

function withHeaders<Message extends WithHeaders>(
  message: Message,
  headers: MessageHeaders | undefined,
): Message {
  // A spread is several times slower if the literal then adds a property.
  const copy = { headers, ...message };
  copy.headers = headers;
  if (Object.getPrototypeOf(message) === Object.prototype) return copy;
  // A copy lacks inherited getters, such as the body of a peeked message that is republished.
  return new Proxy(copy, {
    get: (_copy, name) => name === "headers" ? headers : message[name as keyof Message],
  });
}
