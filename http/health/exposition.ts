/**
 * Writes metrics in the text format of Prometheus, and in that of OpenMetrics for those who ask for it.
 *
 * @module
 */

import type { HttpRequest } from "../common/host.ts";

/** What a metric is: a number that only grows, one that goes up and down, or numbers counted in classes. */
export type MetricType = "counter" | "gauge" | "histogram";

/** One number of a metric. */
export interface Sample {
  readonly value: number;
  readonly labels?: Readonly<Record<string, string | number>>;
  /** Of a histogram: which of its numbers this is. */
  readonly part?: "_bucket" | "_sum" | "_count";
}

/** A metric, and all that there is to say of it now. */
export interface Metric {
  /** With all that belongs to it, such as `_total`. */
  readonly name: string;
  readonly type: MetricType;
  /** What it counts, in a sentence without a full stop. */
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

/** Answers with metrics, in the format that the request prefers. */
export function metricsResponse({ headers }: HttpRequest, metrics: readonly Metric[]): Response {
  const isOpen = headers.get("accept")?.includes("application/openmetrics-text") === true;
  const text = metrics.map((metric) => textOf(metric, isOpen)).join("") + (isOpen ? "# EOF\n" : "");
  return new Response(text, { headers: { "content-type": isOpen ? OPEN_METRICS : PROMETHEUS } });
}

function textOf({ name, type, help, samples }: Metric, isOpen: boolean): string {
  if (samples.length === 0) return "";
  // In OpenMetrics, `_total` belongs to the number and not to the name.
  const title = isOpen && type === "counter" ? name.replace(/_total$/, "") : name;
  const lines = samples.map(({ value, labels = {}, part = "" }) => {
    const pairs = Object.entries(labels).map(([label, text]) => `${label}="${escape(text)}"`);
    return `${name}${part}${pairs.length === 0 ? "" : `{${pairs.join(",")}}`} ${value}\n`;
  });
  return `# HELP ${title} ${help}\n# TYPE ${title} ${type}\n${lines.join("")}`;
}

const ESCAPES: Readonly<Record<string, string>> = { "\\": "\\\\", '"': '\\"', "\n": "\\n" };

/** Text of users stays within its quotes. */
function escape(text: string | number): string {
  return String(text).replace(/[\\"\n]/g, (character) => ESCAPES[character]!);
}
