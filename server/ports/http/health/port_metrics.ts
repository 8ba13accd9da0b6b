/**
 * The metrics of a node's ports: connections, HTTP requests, and what was rejected at a limit.
 *
 * @module
 */

import type { BufferMeasures, PortMeasures } from "../../../broker/mod.ts";
import { type Rejection, REJECTIONS } from "../common/problem.ts";
import type { AmqpStats, HttpStats } from "../common/stats.ts";
import { counter, gauge, type Metric, type Sample } from "./exposition.ts";

export function portMetrics(
  ports: readonly PortMeasures[],
  threads: readonly { readonly buffers: BufferMeasures; readonly connectionBytes: number }[],
  http: HttpStats,
): Metric[] {
  const byState = (countsOf: (port: PortMeasures) => PortMeasures["rejected"]): Sample[] =>
    ports.flatMap((port) => [
      { value: countsOf(port).anonymous, labels: { port: port.name, state: "anonymous" } },
      { value: countsOf(port).loggedIn, labels: { port: port.name, state: "logged_in" } },
    ]);
  const buffered = (what: keyof BufferMeasures): number =>
    threads.reduce((sum, { buffers }) => sum + buffers[what], 0);
  const limits = ports.map(({ name, capacity }) => ({ value: capacity, labels: { port: name } }));
  const responses = Array.from(http.responses, ([code, value]) => ({ value, labels: { code } }));
  const rejections = (Object.keys(REJECTIONS) as Rejection[])
    .map((reason) => ({ value: http.rejections.get(reason) ?? 0, labels: { reason } }));
  return [
    gauge("connections", "Open connections", byState((port) => port)),
    gauge("connections_limit", "Current connection limit of the port", limits),
    counter(
      "connections_rejected_total",
      "Connections refused or evicted at the limit",
      byState((port) => port.rejected),
    ),
    gauge(
      "connection_bytes",
      "Memory charged for connections, channels and consumers",
      threads.reduce((sum, { connectionBytes }) => sum + connectionBytes, 0),
    ),
    gauge("buffered_bytes", "Memory held by the connections of all ports", buffered("bytes")),
    gauge(
      "buffered_bytes_limit",
      "Memory limit for the connections of all ports",
      buffered("bytesMax"),
    ),
    counter("http_requests_total", "HTTP requests by status code", responses),
    counter("http_rejections_total", "HTTP requests rejected at a limit", rejections),
    gauge("http_requests_in_flight", "HTTP requests that are being handled", http.inFlight),
    gauge("http_buffered_bytes", "Memory held by HTTP requests and responses", http.memory.bytes),
    gauge(
      "http_buffered_bytes_limit",
      "Memory limit for HTTP requests and responses",
      http.memory.bytesMax,
    ),
    gauge("http_sampled_queues", "Queues sampled for RabbitMQ's message rates", http.sampledQueues),
    ...amqpMetrics(http.measureAmqp?.()),
  ];
}

function amqpMetrics(amqp: AmqpStats | undefined): Metric[] {
  if (amqp === undefined) return [];
  const messages = (["published", "delivered", "unroutable", "nacked"] as const)
    .map((event) => ({ value: amqp[event], labels: { event } }));
  const errors = Array.from(amqp.errors, ([code, value]) => ({ value, labels: { code } }));
  return [
    gauge("amqp_channels", "Open AMQP channels", amqp.channels),
    counter("amqp_messages_total", "AMQP messages by event", messages),
    counter("amqp_errors_total", "AMQP channels and connections closed with an error", errors),
    gauge("amqp_buffered_bytes", "Memory held by AMQP connections", amqp.bufferedBytes),
    gauge("amqp_buffered_bytes_limit", "Memory limit for AMQP connections", amqp.bufferedBytesMax),
  ];
}
