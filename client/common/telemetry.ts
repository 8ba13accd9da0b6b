/**
 * The part of the OpenTelemetry API that the client calls. It is typed structurally, so that the
 * client does not depend on the package.
 *
 * @module
 */

import { argumentTypeError } from "../../lib/wire/mod.ts";

/** An OpenTelemetry `Context`. */
export interface TelemetryContext {
  /** Returns the value of a key. */
  getValue(key: symbol): unknown;
  /** Returns a copy with a new value. */
  setValue(key: symbol, value: unknown): TelemetryContext;
}

/** An OpenTelemetry `SpanContext`. */
export interface TelemetrySpanContext {
  /** The trace id, in hexadecimal. */
  readonly traceId: string;
  /** The span id, in hexadecimal. */
  readonly spanId: string;
}

/** An OpenTelemetry `Span`. */
export interface TelemetrySpan {
  /** Returns the ids of the span. */
  spanContext(): TelemetrySpanContext;
  /** Returns `false` if the SDK discards the span, for example because it is not sampled. */
  isRecording?(): boolean;
  /** Sets attributes. */
  setAttributes(attributes: object): unknown;
  /** Adds links. Available since version 1.9 of the API. */
  addLinks?(links: object[]): unknown;
  /** Sets the status. */
  setStatus(status: { code: number; message?: string }): unknown;
  /** Records an exception. */
  recordException(exception: Error | string): void;
  /** Ends the span. */
  end(): void;
}

/** An OpenTelemetry `Tracer`. */
export interface TelemetryTracer {
  /** Starts a span without activating it. */
  startSpan(name: string, options?: object, context?: TelemetryContext): TelemetrySpan;
}

/** The module `@opentelemetry/api`, for the `telemetry` option of `connect()`. */
export interface Telemetry {
  /** The context API. */
  readonly context: {
    active(): TelemetryContext;
    with(context: TelemetryContext, run: () => void): unknown;
  };
  /** The propagation API. */
  readonly propagation: {
    inject(context: TelemetryContext, carrier: object): void;
    extract(context: TelemetryContext, carrier: object): TelemetryContext;
    fields(): string[];
    deleteBaggage?(context: TelemetryContext): TelemetryContext;
  };
  /** The trace API. */
  readonly trace: {
    getTracer(name: string, version?: string): TelemetryTracer;
    getSpanContext(context: TelemetryContext): TelemetrySpanContext | undefined;
    setSpan(context: TelemetryContext, span: TelemetrySpan): TelemetryContext;
    setSpanContext(context: TelemetryContext, span: TelemetrySpanContext): TelemetryContext;
    deleteSpan(context: TelemetryContext): TelemetryContext;
  };
}

/**
 * @throws {TypeError} when the option is not the OpenTelemetry API, but a tracer or an SDK, for
 *   example.
 */
export function checkTelemetry(telemetry: Telemetry | undefined): Telemetry | undefined {
  if (telemetry === undefined) return undefined;
  const missing = (["context", "propagation", "trace"] as const).filter((name) =>
    typeof telemetry?.[name] !== "object"
  );
  if (missing.length === 0) return telemetry;
  throw argumentTypeError(
    `Cannot use a telemetry option without ${missing.join(", ")}. ` +
      'Pass the whole API: import * as telemetry from "@opentelemetry/api"',
  );
}
