/**
 * A small OpenTelemetry API for tests. Unlike the SDK, it counts how often each span is ended, and
 * any of its functions can be made to fail.
 *
 * @module
 */

import { AsyncLocalStorage } from "node:async_hooks";
import type {
  Telemetry,
  TelemetryContext,
  TelemetrySpan,
  TelemetrySpanContext,
} from "../common/telemetry.ts";
import type { Attributes, Link } from "./guarded_span.ts";

const SPAN = Symbol("span");
export const BAGGAGE = Symbol("baggage");

export interface RecordedSpan extends TelemetrySpanContext {
  readonly name: string;
  readonly kind: number;
  readonly parentId: string | undefined;
  readonly attributes: Attributes;
  readonly links: Link[];
  status?: { code: number; message?: string };
  endCount: number;
}

function contextOf(values: ReadonlyMap<symbol, unknown>): TelemetryContext {
  return {
    getValue: (key) => values.get(key),
    setValue: (key, value) => contextOf(new Map(values).set(key, value)),
  };
}

function spanOf(context: TelemetryContext): TelemetrySpanContext | undefined {
  return context.getValue(SPAN) as TelemetrySpanContext | undefined;
}

export function traceparentOf({ traceId, spanId }: TelemetrySpanContext): string {
  return `00-${traceId}-${spanId}-01`;
}

export class RecordingTelemetry implements Telemetry {
  readonly spans: RecordedSpan[] = [];
  /** The names of the functions that were called. */
  readonly called = new Set<string>();
  /** The name of a function that throws after it has done its work. */
  faulty: string | undefined;
  /** Whether new spans are recording. */
  isSampling = true;
  readonly #storage = new AsyncLocalStorage<TelemetryContext>();

  readonly context: Telemetry["context"] = this.#watched({
    active: () => this.#storage.getStore() ?? contextOf(new Map()),
    with: (context, run) => this.#storage.run(context, run),
  });

  readonly propagation: Telemetry["propagation"] = this.#watched({
    fields: () => ["traceparent", "tracestate"],
    deleteBaggage: (context) => context.setValue(BAGGAGE, undefined),
    inject(context, carrier) {
      const span = spanOf(context);
      if (span !== undefined) Object.assign(carrier, { traceparent: traceparentOf(span) });
    },
    extract(context, { traceparent = "" }: { traceparent?: string }) {
      const [, traceId, spanId] = traceparent.split("-");
      return spanId === undefined ? context : context.setValue(SPAN, { traceId, spanId });
    },
  });

  readonly trace: Telemetry["trace"] = this.#watched({
    getTracer: () => this.#watched({ startSpan: this.#startSpan.bind(this) }),
    getSpanContext: spanOf,
    setSpan: (context, span) => context.setValue(SPAN, span.spanContext()),
    setSpanContext: (context, span) => context.setValue(SPAN, span),
    deleteSpan: (context) => context.setValue(SPAN, undefined),
  });

  /** Runs `task` in a span of the application. */
  inSpan<T>(name: string, task: () => T): T {
    const { faulty } = this;
    this.faulty = undefined;
    const span = this.#startSpan(name);
    span.end();
    const context = this.trace.setSpan(this.context.active(), span);
    this.faulty = faulty;
    return this.#storage.run(context, task);
  }

  named(name: string): RecordedSpan[] {
    return this.spans.filter((span) => span.name === name);
  }

  /**
   * Each span with its ancestors and its error, as in `publish jobs > process jobs (Error)`,
   * sorted.
   */
  get paths(): string[] {
    const pathOf = ({ name, parentId }: RecordedSpan): string => {
      const parent = this.spans.find(({ spanId }) => spanId === parentId);
      return parent === undefined ? name : `${pathOf(parent)} > ${name}`;
    };
    return this.spans.map((span) => {
      const error = span.attributes["error.type"];
      const ends = span.endCount === 1 ? "" : ` ended ${span.endCount} times`;
      return pathOf(span) + (error === undefined ? "" : ` (${error})`) + ends;
    }).sort();
  }

  #startSpan(name: string, options = {}, context = this.context.active()): TelemetrySpan {
    const { kind = 0, attributes, links = [] } = options as Partial<RecordedSpan>;
    const parent = spanOf(context);
    const spanId = `${this.spans.length + 1}`.padStart(16, "0");
    const traceId = parent?.traceId ?? spanId.repeat(2);
    const ids = { traceId, spanId, parentId: parent?.spanId };
    const span: RecordedSpan = {
      ...ids,
      name,
      kind,
      attributes: { ...attributes },
      links: [...links],
      endCount: 0,
    };
    this.spans.push(span);
    const { isSampling } = this;
    return this.#watched<TelemetrySpan>({
      isRecording: () => isSampling,
      spanContext: () => ({ traceId, spanId }),
      setAttributes: (more) => Object.assign(span.attributes, more),
      addLinks: (more) => span.links.push(...more as Link[]),
      setStatus: (status) => span.status = status,
      recordException() {},
      end: () => void span.endCount++,
    });
  }

  #watched<T extends object>(functions: T): T {
    return Object.fromEntries(
      Object.entries(functions).map(([name, call]) => [name, (...all: unknown[]) => {
        this.called.add(name);
        const result = call(...all);
        if (name === this.faulty) throw new Error(`${name} has failed`);
        return result;
      }]),
    ) as T;
  }
}
