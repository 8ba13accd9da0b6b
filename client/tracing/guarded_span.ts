/**
 * Spans that never throw. The SDK, its processors and its propagators are application code, and
 * their failures must not fail, lose or repeat a message.
 *
 * @module
 */

import { isError } from "../../lib/runtime/realms.ts";
import { messageOf } from "../../lib/runtime/thrown.ts";
import { errorName } from "../../lib/wire/mod.ts";
import { FlowMQError } from "../common/errors.ts";
import type {
  Telemetry,
  TelemetryContext,
  TelemetrySpan,
  TelemetrySpanContext,
} from "../common/telemetry.ts";
import { warnOnce } from "../common/warnings.ts";

export type Attributes = Record<string, string | number | boolean>;

export interface Link {
  readonly context: TelemetrySpanContext;
  readonly attributes?: Attributes;
}

/** The values of OpenTelemetry's `SpanKind`. */
export const SpanKind = { client: 2, producer: 3, consumer: 4 } as const;

const STATUS_ERROR = 2;

/** Calls into the SDK. Returns `undefined` if that throws. */
export function guarded<T>(call: () => T): T | undefined {
  try {
    return call();
  } catch (error) {
    const cause = isError(error) ? `: ${error.message}` : "";
    warnOnce("telemetry", `ignores an error thrown by the OpenTelemetry SDK${cause}`);
    return undefined;
  }
}

/** Calls `task` in a context, exactly once and synchronously, whatever the context manager does. */
export function runInContext<T>(
  api: Telemetry,
  context: TelemetryContext | undefined,
  task: () => T,
): T {
  let isCalled = false;
  let thrown: { readonly error: unknown } | undefined;
  let value: T;
  const once = () => {
    if (isCalled) return;
    isCalled = true;
    try {
      value = task();
    } catch (error) {
      thrown = { error };
    }
  };
  if (context !== undefined) guarded(() => api.context.with(context, once));
  once();
  if (thrown !== undefined) throw thrown.error;
  return value!;
}

/** A span that ends at most once. Without `span`, or if that is not recording, it does nothing. */
export class GuardedSpan {
  /** Whether the SDK has created the span and discards it, as when it is not sampled. */
  readonly isDropped: boolean;
  readonly #api: Telemetry | undefined;
  /** The recording span, until it ends. */
  #span: TelemetrySpan | undefined;
  /** The span, until it is in `#context`. Contexts are costly, and most spans are never active. */
  #inactive: TelemetrySpan | undefined;
  #context: TelemetryContext | undefined;

  constructor(api?: Telemetry, parent?: TelemetryContext, span?: TelemetrySpan) {
    this.#api = api;
    this.#context = parent;
    this.#span = this.#inactive = span;
    this.isDropped = guarded(() => span?.isRecording?.()) === false;
    if (this.isDropped) this.end();
  }

  /**
   * The context in which this span is active. Without a span, it is the parent, so that the trace
   * stays connected. `undefined` if the SDK has failed to provide that too.
   */
  get context(): TelemetryContext | undefined {
    const span = this.#inactive;
    if (span !== undefined) {
      this.#inactive = undefined;
      const parent = this.#context!;
      this.#context = guarded(() => this.#api!.trace.setSpan(parent, span)) ?? parent;
    }
    return this.#context;
  }

  /** Adds attributes, which are computed only if there is a span. */
  set(attributes: () => Attributes): void {
    if (this.#span !== undefined) guarded(() => this.#span!.setAttributes(attributes()));
  }

  link(links: () => Link[]): void {
    guarded(() => this.#span?.addLinks?.(links()));
  }

  fail(error: unknown): void {
    this.set(() => ({ "error.type": errorTypeOf(error) }));
    guarded(() => this.#span?.setStatus({ code: STATUS_ERROR, message: messageOf(error) }));
  }

  /** Like `fail`, with the stack trace. For errors of the application, not of the client. */
  failWithException(error: unknown): void {
    this.fail(error);
    guarded(() => this.#span?.recordException(isError(error) ? error : messageOf(error)));
  }

  end(): void {
    const span = this.#span;
    this.#span = undefined;
    guarded(() => span?.end());
  }

  /**
   * Ends the span with an operation. The caller must use the returned promise, so that a rejection
   * that the application ignores is still reported as unhandled.
   */
  endWith<T>(operation: () => Promise<T>, succeeded?: (value: T) => void): Promise<T> {
    if (this.#span === undefined) return operation();
    const failed = (error: unknown): never => {
      this.fail(error);
      this.end();
      throw error;
    };
    try {
      return operation().then((value) => {
        succeeded?.(value);
        this.end();
        return value;
      }, failed);
    } catch (error) {
      return failed(error);
    }
  }
}

/** A low-cardinality name for `error.type`. */
function errorTypeOf(error: unknown): string {
  if (!isError(error)) return "_OTHER";
  if (error instanceof FlowMQError && error.name === "FlowMQError") {
    return errorName(error.code) ?? error.name;
  }
  // Many subclasses of `Error` do not set `name`.
  return (error.name === "Error" ? error.constructor.name : error.name) || "_OTHER";
}
