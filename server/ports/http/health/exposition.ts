/**
 * Writes metrics in the Prometheus text format, or in OpenMetrics on request.
 *
 * @module
 */

import type { HttpRequest } from "../common/host.ts";

export type MetricType = "counter" | "gauge" | "histogram";

/** One sample of a metric. */
export interface Sample {
  readonly value: number;
  readonly labels?: Readonly<Record<string, string | number>>;
  /** The series suffix of a histogram sample. */
  readonly part?: "_bucket" | "_sum" | "_count";
}

/** A metric and its current samples. */
export interface Metric {
  /** The full name, including suffixes such as `_total`. */
  readonly name: string;
  readonly type: MetricType;
  /** The help text, without a final period. */
  readonly help: string;
  readonly samples: readonly Sample[];
}

/** Labeled samples, the value of a single sample, or `undefined` if the value is unknown. */
type Values = readonly Sample[] | number | boolean | undefined;

/** Builds a metric. The name gets the prefix `flowmq_`. */
export function metric(type: MetricType, name: string, help: string, values: Values = []): Metric {
  const samples = typeof values === "object" ? values : [{ value: Number(values) }];
  return { name: `flowmq_${name}`, type, help, samples };
}

export function gauge(name: string, help: string, values: Values): Metric {
  return metric("gauge", name, help, values);
}

export function counter(name: string, help: string, values: Values): Metric {
  return metric("counter", name, help, values);
}

/** The formats, by their media types. */
const PROMETHEUS = "text/plain; version=0.0.4; charset=utf-8";
const OPEN_METRICS = "application/openmetrics-text; version=1.0.0; charset=utf-8";

/** Responds with metrics in the format that the request prefers. */
export function metricsResponse({ headers }: HttpRequest, metrics: readonly Metric[]): Response {
  const isOpen = headers.get("accept")?.includes("application/openmetrics-text") === true;
  const text = metrics.map((one) => textOf(one, isOpen)).join("") + (isOpen ? "# EOF\n" : "");
  return new Response(text, { headers: { "content-type": isOpen ? OPEN_METRICS : PROMETHEUS } });
}

function textOf({ name, type, help, samples }: Metric, isOpen: boolean): string {
  if (samples.length === 0) return "";
  // In OpenMetrics, `_total` is part of the sample name, not the metric family name.
  const title = isOpen && type === "counter" ? name.replace(/_total$/, "") : name;
  const lines = samples.map(({ value, labels = {}, part = "" }) => {
    const pairs = Object.entries(labels).map(([label, text]) => `${label}="${escape(text)}"`);
    return `${name}${part}${pairs.length === 0 ? "" : `{${pairs.join(",")}}`} ${value}\n`;
  });
  return `# HELP ${title} ${help}\n# TYPE ${title} ${type}\n${lines.join("")}`;
}

const ESCAPES: Readonly<Record<string, string>> = { "\\": "\\\\", '"': '\\"', "\n": "\\n" };

/** Escapes a label value, which may be user input. */
function escape(text: string | number): string {
  return String(text).replace(/[\\"\n]/g, (character) => ESCAPES[character]!);
}
