/**
 * Delivers webhooks. It pauses a customer for the time of `Retry-After`, retries failures with
 * backoff, and dead-letters permanent failures.
 *
 *     flowmq dev
 *     deno run -A web_hooks.ts           # a demo, with its own endpoints
 *     deno run -A web_hooks.ts --worker  # only a worker: start as many as you like
 */

import * as z from "npm:zod@4";
import { connect, UnrecoverableError } from "http://127.0.0.1:7401/client.js";

const HookEvent = z.object({ id: z.string(), type: z.string(), order: z.number() });
const Hook = z.object({ url: z.url(), event: HookEvent });

await using client = await connect();
// The key is the customer, who gets up to four requests at a time.
await client.ensureQueue("hooks", { keyConcurrency: 4 });
const hooks = client.queue("hooks", { schema: Hook });

const end = new AbortController();
Deno.addSignalListener("SIGINT", () => end.abort());
await using _endpoints = Deno.args.includes("--worker") ? undefined : await startDemo();

await hooks.work(async (job, signal) => {
  const { url, event } = job.value;
  const response = await fetch(url, {
    method: "POST",
    // A redirect can turn the POST into a GET, which succeeds without delivering the event.
    redirect: "error",
    // If this process crashes before the ack, the webhook is sent twice. The receiver can
    // deduplicate by this id.
    headers: { "content-type": "application/json", "idempotency-key": event.id },
    body: JSON.stringify(event),
    signal,
  });
  const answer = await response.text();
  console.log(`${job.id}: ${response.status} ${answer}`);
  if (response.status === 410) throw new UnrecoverableError("the endpoint is gone");
  if (response.status === 429) {
    // No worker gets this customer's jobs until then. It does not count as a failed attempt.
    const after = response.headers.get("retry-after") ?? ""; // A number of seconds, or a date.
    const forMs = /^\d+(\.\d+)?$/.test(after)
      ? Number(after) * 1_000
      : Date.parse(after) - Date.now();
    await job.cooldown({ forMs: Number.isNaN(forMs) ? 30_000 : forMs, reason: answer });
  } else if (!response.ok) {
    throw new Error(`the endpoint returned ${response.status}`);
  }
}, { concurrency: 10, timeoutMs: 10_000, signal: end.signal });

for (const { death } of await hooks.deadLetters()) console.log(`dead-lettered: ${death?.detail}`);

/** Serves two endpoints, and publishes a webhook for each. One rate limits, and one is gone. */
async function startDemo(): Promise<Deno.HttpServer> {
  let calls = 0;
  const server = Deno.serve({ hostname: "127.0.0.1", port: 0, onListen() {} }, ({ url }) => {
    if (url.endsWith("/gone")) return new Response("gone", { status: 410 });
    if (calls++ === 0) {
      return new Response("too many requests", { status: 429, headers: { "retry-after": "1" } });
    }
    end.abort(); // The last webhook ends the demo.
    return new Response("thank you");
  });
  for (const key of ["busy", "gone"]) {
    const url = `http://127.0.0.1:${server.addr.port}/${key}`;
    const event = { id: crypto.randomUUID(), type: "order.paid", order: 17 };
    await hooks.publish({ url, event }, { key });
  }
  return server;
}
