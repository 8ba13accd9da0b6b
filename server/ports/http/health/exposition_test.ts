import { assertEquals } from "@std/assert";
import { type Metric, metricsResponse } from "./exposition.ts";

const metrics: Metric[] = [
  {
    name: "flowmq_messages_total",
    type: "counter",
    help: "Messages",
    samples: [{ value: 1.5, labels: { queue: 'a"} 9\n\\b', partition: 0 } }],
  },
  { name: "flowmq_nothing", type: "gauge", help: "Nothing", samples: [] },
];

const sample = 'flowmq_messages_total{queue="a\\"} 9\\n\\\\b",partition="0"} 1.5\n';

Deno.test("label values are escaped, and a metric without samples is omitted", async () => {
  const response = metricsResponse(new Request("http://node/metrics"), metrics);
  assertEquals(response.headers.get("content-type"), "text/plain; version=0.0.4; charset=utf-8");
  assertEquals(
    await response.text(),
    `# HELP flowmq_messages_total Messages\n# TYPE flowmq_messages_total counter\n${sample}`,
  );
});

Deno.test("a client that accepts OpenMetrics gets that format", async () => {
  const headers = { accept: "application/openmetrics-text;version=1.0.0;q=0.5,text/plain;q=0.2" };
  const response = metricsResponse(new Request("http://node/metrics", { headers }), metrics);
  assertEquals(
    response.headers.get("content-type"),
    "application/openmetrics-text; version=1.0.0; charset=utf-8",
  );
  assertEquals(
    await response.text(),
    `# HELP flowmq_messages Messages\n# TYPE flowmq_messages counter\n${sample}# EOF\n`,
  );
});
