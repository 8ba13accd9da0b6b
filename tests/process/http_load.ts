/**
 * HTTP-only clients that publish with `Idempotency-Key`, receive with long polling, and ack, each
 * time at any node. They retry failed requests, and record violations.
 *
 * @module
 */

import { sleep } from "../../cli/terminal/waiting.ts";

/** The lease duration of a received message. */
const LEASE_MS = 6_000;

/** The request timeout. A request that exceeds it is retried. */
const PATIENCE_MS = 10_000;

/** Limits the load, which would otherwise use all CPU time while nodes restart. */
const PUBLISH_PAUSE_MS = 10;

/** A message as returned by `messages:receive`. */
interface Received {
  readonly id: string;
  readonly leaseId: string;
  readonly body: string;
}

export class HttpLoad {
  /** A description of each violation. */
  readonly faults: string[] = [];
  /** Messages whose publish was confirmed. */
  readonly confirmed = new Set<string>();
  /** Messages whose ack was confirmed. */
  readonly acked = new Set<string>();
  /** The number of requests that got no response or a retryable one. */
  retries = 0;
  readonly #nodes: readonly string[];
  readonly #queue: string;
  /** The stored position of each message. */
  readonly #places = new Map<string, string>();
  /** The earliest time at which each message may be redelivered. */
  readonly #awayUntilMs = new Map<string, number>();
  readonly #ended = new AbortController();

  /** @param nodes The addresses of the HTTP ports. */
  constructor(nodes: readonly string[], queue: string) {
    this.#nodes = nodes;
    this.#queue = queue;
  }

  /** Publishes sequentially until `end()` is called. */
  async publish(name: string): Promise<void> {
    for (let number = 0; !this.#ended.signal.aborted; number++) {
      const text = `${name}-${number}`;
      await this.#ask("messages", text, { "idempotency-key": text, "content-type": "text/plain" });
      this.confirmed.add(text);
      await sleep(PUBLISH_PAUSE_MS);
    }
  }

  /** Stops publishing. */
  end(): void {
    this.#ended.abort();
  }

  /** Receives and acks until all published messages are acked. */
  async receive(): Promise<void> {
    while (!this.#ended.signal.aborted || this.acked.size < this.confirmed.size) {
      const askedMs = performance.now();
      const path = `messages:receive?max=10&wait=2s&lease=${LEASE_MS}ms`;
      const { messages } = await this.#ask(path) as { messages: Received[] };
      for (const message of messages) this.#check(message, askedMs);
      // Simulate crashed receivers, whose messages are redelivered.
      if (messages.length === 0 || Math.random() < 0.02) continue;
      const settles = messages.map(({ leaseId }) => ({ leaseId, operation: "ack" }));
      const body = JSON.stringify(settles);
      const answer = await this.#ask("messages:settle", body, {
        "content-type": "application/json",
      });
      const { results } = answer as { results: { status: string }[] };
      for (const [i, { status }] of results.entries()) {
        if (status === "ok") this.acked.add(messages[i]!.body);
      }
    }
  }

  #check({ body: text, id }: Received, askedMs: number): void {
    const before = this.#places.get(text);
    if (before !== undefined && before !== id) {
      this.faults.push(`${text} is stored twice, at ${before} and ${id}`);
    }
    if (this.acked.has(text)) this.faults.push(`${text} was redelivered after its ack`);
    const awayUntilMs = this.#awayUntilMs.get(text) ?? 0;
    if (performance.now() < awayUntilMs) {
      const early = Math.round(awayUntilMs - performance.now());
      this.faults.push(`${text} was given out ${early} ms before its lease ended`);
    }
    this.#places.set(text, id);
    this.#awayUntilMs.set(text, askedMs + LEASE_MS);
  }

  /** Posts to any node, and retries until one responds. */
  async #ask(path: string, body = "", headers: Record<string, string> = {}): Promise<unknown> {
    for (;;) {
      const node = this.#nodes[Math.floor(Math.random() * this.#nodes.length)];
      try {
        const response = await fetch(`http://${node}/v1/queues/${this.#queue}/${path}`, {
          method: "POST",
          body,
          headers,
          signal: AbortSignal.timeout(PATIENCE_MS),
        });
        const text = await response.text();
        if (response.ok) return text === "" ? {} : JSON.parse(text);
        // An ack of an expired lease is a 409, which has the outcome of each lease.
        if (response.status === 409 && path === "messages:settle") return JSON.parse(text);
        if (response.status < 500 && response.status !== 429) {
          this.faults.push(`${path}: ${response.status} ${text}`);
        }
      } catch {
        // The node was killed.
      }
      this.retries++;
      await sleep(100);
    }
  }
}
