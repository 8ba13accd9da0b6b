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

/** Builds a metric with any number of samples. The name gets the prefix `flowmq_`. */
export function labeled(
  name: string,
  type: MetricType,
  help: string,
  samples: readonly Sample[],
): Metric {
  return { name: `flowmq_${name}`, type, help, samples };
}

/** Builds a gauge with one sample, or with none if the value is unknown. */
export function gauge(name: string, help: string, value: number | boolean | undefined): Metric {
  return labeled(name, "gauge", help, value === undefined ? [] : [{ value: Number(value) }]);
}

/** Builds a counter with one sample. */
export function counter(name: string, help: string, value: number): Metric {
  return labeled(name, "counter", help, [{ value }]);
}

/** The formats, by their media types. */
const PROMETHEUS = "text/plain; version=0.0.4; charset=utf-8";
const OPEN_METRICS = "application/openmetrics-text; version=1.0.0; charset=utf-8";

/** Responds with metrics in the format that the request prefers. */
export function metricsResponse({ headers }: HttpRequest, metrics: readonly Metric[]): Response {
  const isOpen = headers.get("accept")?.includes("application/openmetrics-text") === true;
  const text = metrics.map((metric) => textOf(metric, isOpen)).join("") + (isOpen ? "# EOF\n" : "");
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
