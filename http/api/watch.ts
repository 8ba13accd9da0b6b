/**
 * A live stream of queue counts, rates and node status. After the first event, it sends only
 * changes. The cluster is polled only while a client is reading.
 *
 * @module
 */

import { denoClock } from "../../runtime/platforms/deno_client_runtime.ts";
import type { Client } from "../../client/mod.ts";
import type { HttpHost, HttpRequest } from "../common/host.ts";
import { type Overview, Overviews } from "../common/overview.ts";
import { describeProblem } from "../common/problem.ts";
import { type WatchEvent, watchEvent } from "../common/shapes.ts";
import { operation, streamedResponse } from "./operation.ts";
import { duration } from "./parameters.ts";

/** The default and minimum interval between events, in milliseconds. */
const EVERY_MS = 1_000;

/** Watchers with the same token share a client, and so poll the cluster only once. */
const overviewsOf = new WeakMap<Client, Overviews>();

function overviewsFor(client: Client): Overviews {
  let overviews = overviewsOf.get(client);
  if (overviews === undefined) overviewsOf.set(client, overviews = new Overviews(client));
  return overviews;
}

/** Caches the JSON diff for each pair of an overview and its predecessor. */
const eventCache = new WeakMap<Overview, WeakMap<object, string>>();

/** The cache key that stands in for the predecessor of a watcher's first overview. */
const NO_PREDECESSOR = {};

function eventOf(before: Overview | undefined, now: Overview): string {
  let events = eventCache.get(now);
  if (events === undefined) eventCache.set(now, events = new WeakMap());
  let event = events.get(before ?? NO_PREDECESSOR);
  if (event === undefined) events.set(before ?? NO_PREDECESSOR, event = writeEvent(before, now));
  return event;
}

function writeEvent(before: Overview | undefined, now: Overview): string {
  const { atMs, queues, nodes, shards, findings } = now;
  return JSON.stringify(
    {
      at: new Date(atMs).toISOString(),
      isComplete: before === undefined,
      queues: [...queues.values()].filter((queue) => before?.queues.get(queue.name) !== queue),
      gone: before === undefined
        ? []
        : [...before.queues.keys()].filter((name) => !queues.has(name)),
      nodes,
      shards,
      findings,
    } satisfies WatchEvent,
  );
}

const encoder = new TextEncoder();

/** Sends events to one watcher. */
class Watch implements UnderlyingDefaultSource<Uint8Array> {
  readonly #request: HttpRequest;
  readonly #host: HttpHost;
  readonly #everyMs: number;
  readonly #isEventStream: boolean;
  #pauseMs = 0;
  /** The last overview sent. */
  #before: Overview | undefined;
  #endPause: (() => void) | undefined;
  #isClosed = false;
  #close = () => {};

  constructor(request: HttpRequest, host: HttpHost, everyMs: number, isEventStream: boolean) {
    this.#request = request;
    this.#host = host;
    this.#everyMs = everyMs;
    this.#isEventStream = isEventStream;
  }

  start(controller: ReadableStreamDefaultController<Uint8Array>): void {
    this.#close = () => {
      this.cancel();
      controller.close();
    };
    this.#host.closed.addEventListener("abort", this.#close);
  }

  async pull(controller: ReadableStreamDefaultController<Uint8Array>): Promise<void> {
    await this.#pause();
    if (this.#isClosed) return;
    let event: string;
    let isLast = false;
    let overviews: Overviews | undefined;
    try {
      overviews = overviewsFor(await this.#host.clientFor(this.#request));
      const overview = await overviews.get(this.#before);
      event = eventOf(this.#before, overview);
      this.#before = overview;
      this.#pauseMs = Math.max(this.#everyMs, overview.untilMs - performance.now());
    } catch (reason) {
      const error = describeProblem(reason, this.#request, this.#host.log);
      const cluster = await overviews?.cluster().catch(() => undefined);
      event = JSON.stringify(
        { at: new Date().toISOString(), error, ...cluster } satisfies WatchEvent,
      );
      // Retrying cannot fix an invalid token.
      isLast = error.status === 401;
    }
    if (this.#isClosed) return;
    controller.enqueue(encoder.encode(this.#isEventStream ? `data: ${event}\n\n` : `${event}\n`));
    if (isLast) this.#close();
  }

  cancel(): void {
    this.#isClosed = true;
    this.#endPause?.();
    this.#host.closed.removeEventListener("abort", this.#close);
  }

  async #pause(): Promise<void> {
    if (this.#pauseMs > 0 && !this.#isClosed) {
      const { promise, resolve } = Promise.withResolvers<void>();
      this.#endPause = resolve;
      const timer = denoClock.setTimeout(resolve, this.#pauseMs);
      await promise;
      denoClock.clearTimeout(timer);
    }
    this.#pauseMs = this.#everyMs;
  }
}

export const watch = operation({
  id: "watch",
  method: "GET",
  path: "/v1/watch",
  tag: "Cluster",
  summary: "Stream live queue counts, rates and node status",
  description: "JSON Lines, or server-sent events if the request accepts text/event-stream.",
  query: { every: duration("The minimum interval between events. Default: 1s.") },
  answers: {
    200: {
      description: "Events, until the client disconnects",
      content: { "application/jsonl": watchEvent, "text/event-stream": watchEvent },
    },
  },
  handle({ request, host, query, warn }) {
    const { every = EVERY_MS } = query;
    if ("timeout" in query) warn("parameter-ignored", "timeout has no effect on a watch");
    const isEventStream = request.headers.get("accept")?.includes("text/event-stream") === true;
    const everyMs = Math.max(EVERY_MS, every);
    const type = isEventStream ? "text/event-stream" : "application/jsonl";
    return Promise.resolve(
      streamedResponse(type, new Watch(request, host, everyMs, isEventStream)),
    );
  },
});
