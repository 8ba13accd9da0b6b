/**
 * Publishes messages of one size to a new queue and consumes them, in a separate process. Prints
 * the figures as JSON. `flowmq bench` cannot do this, because its messages are at most 1 MiB.
 *
 * @module
 */

import { Histogram } from "../../cli/bench/histogram.ts";
import { sleep } from "../../cli/terminal/waiting.ts";

export interface Stream {
  /** The URL of the client module. */
  readonly module: string;
  readonly servers: readonly string[];
  readonly bytes: number;
  /** The most messages between their publish and their delivery. */
  readonly window: number;
  /** Absent for as many as possible. */
  readonly perSecond?: number;
  readonly seconds: number;
}

export interface StreamFigures {
  readonly perSecond: number;
  /** From publish to delivery. */
  readonly p99Ms: number;
}

const WARM_UP_MS = 1_000;

const { module, servers, bytes, window, perSecond, seconds }: Stream = JSON.parse(Deno.args[0]!);
const { connect }: typeof import("../../mod.ts") = await import(module);
await using client = await connect([...servers]);
const queue = client.queue((await client.createQueue(`stream-${Deno.pid}`)).name);
const body = new Uint8Array(bytes).fill(120);
const latency = new Histogram();
const sentAtMs: number[] = [];
const startMs = performance.now() + WARM_UP_MS;
const endMs = startMs + seconds * 1_000;
let received = Promise.withResolvers<void>();

const consumer = queue.consume({ prefetch: window });
const consuming = (async () => {
  for await (const delivery of consumer) {
    if (delivery.body.length !== bytes) throw new Error("A message has the wrong size");
    const [sentMs, nowMs] = [sentAtMs.shift()!, performance.now()];
    if (nowMs >= startMs && nowMs < endMs) latency.record(nowMs - sentMs);
    void delivery.ack();
    received.resolve();
    received = Promise.withResolvers();
  }
})();

for (let sent = 0; performance.now() < endMs; sent++) {
  const waitMs = startMs - WARM_UP_MS + 1_000 * sent / (perSecond ?? Infinity) - performance.now();
  if (waitMs > 0) await sleep(waitMs);
  while (sentAtMs.length >= window) await received.promise;
  sentAtMs.push(performance.now());
  void queue.publish(body);
}
while (sentAtMs.length > 0) await received.promise;
await consumer.close();
await consuming;
const figures: StreamFigures = {
  perSecond: latency.count / seconds,
  p99Ms: latency.percentileMs(0.99),
};
console.log(JSON.stringify(figures));
