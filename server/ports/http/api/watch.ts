/**
 * A live stream of queue counts, rates and node status. After the first event, it sends only
 * changes. The cluster is polled only while a client is reading.
 *
 * @module
 */

import { denoClock } from "../../../../lib/runtime/platforms/deno_client_runtime.ts";
import type { Client } from "../../../../client/mod.ts";
import type { HttpHost, HttpRequest } from "../common/host.ts";
import { type Overview, Overviews } from "../common/overview.ts";
import { describeProblem } from "../common/problem.ts";
import { type WatchEvent, watchEvent } from "../common/shapes.ts";
import { operation, streamedResponse } from "./operation.ts";
import { duration } from "./parameters.ts";

/** The default and minimum interval between events, in milliseconds. */
const EVERY_MS = 1_000;

/** Each watcher of a token adds this to the interval of all, which bounds their CPU time. */
const WATCHER_MS = 4;

/** Watchers with the same token share a client, and so poll the cluster only once. */
const groups = new WeakMap<
  Client,
  { readonly overviews: Overviews; readonly watchers: Set<Watch> }
>();

/** The encoded diff for each pair of an overview and its predecessor, which watchers share. */
const eventCache = new WeakMap<Overview, WeakMap<object, Uint8Array>>();

/** The cache key that stands in for the predecessor of a watcher's first overview. */
const NO_PREDECESSOR = {};

function eventOf(before: Overview | undefined, now: Overview): Uint8Array {
  const events = eventCache.getOrInsert(now, new WeakMap());
  return events.getOrInsertComputed(before ?? NO_PREDECESSOR, () => writeEvent(before, now));
}

function writeEvent(before: Overview | undefined, now: Overview): Uint8Array {
  const { atMs, queues, nodes, shards, findings } = now;
  return encode({
    at: new Date(atMs).toISOString(),
    isComplete: before === undefined,
    queues: [...queues.values()].filter((queue) => before?.queues.get(queue.name) !== queue),
    gone: before === undefined ? [] : [...before.queues.keys()].filter((name) => !queues.has(name)),
    nodes,
    shards,
    findings,
  });
}

const encoder = new TextEncoder();
const PREFIX = "data: ";

/** A server-sent event. Without its prefix and its last byte, it is a JSON line. */
function encode(event: WatchEvent): Uint8Array {
  return encoder.encode(`${PREFIX}${JSON.stringify(event)}\n\n`);
}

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
  #watchers: Set<Watch> | undefined;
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
    let event: Uint8Array;
    let isLast = false;
    let overviews: Overviews | undefined;
    try {
      overviews = this.#join(await this.#host.clientFor(this.#request));
      const overview = await overviews.get(this.#before);
      event = eventOf(this.#before, overview);
      this.#before = overview;
      this.#pauseMs = Math.max(
        this.#everyMs,
        overview.untilMs - performance.now(),
        WATCHER_MS * this.#watchers!.size,
      );
    } catch (reason) {
      const error = describeProblem(reason, this.#request, this.#host.log);
      const cluster = await overviews?.cluster().catch(() => undefined);
      event = encode({ at: new Date().toISOString(), error, ...cluster });
      // Retrying cannot fix an invalid token.
      isLast = error.status === 401;
    }
    if (this.#isClosed) return;
    controller.enqueue(this.#isEventStream ? event : event.subarray(PREFIX.length, -1));
    if (isLast) this.#close();
  }

  cancel(): void {
    this.#isClosed = true;
    this.#watchers?.delete(this);
    this.#endPause?.();
    this.#host.closed.removeEventListener("abort", this.#close);
  }

  #join(client: Client): Overviews {
    const group = groups.get(client) ?? { overviews: new Overviews(client), watchers: new Set() };
    groups.set(client, group);
    this.#watchers = this.#isClosed ? group.watchers : group.watchers.add(this);
    return group.overviews;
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
  isEndless: true,
  query: { every: duration("The minimum interval between events. Default: 1s.") },
  answers: {
    200: {
      description: "Events, until the client disconnects",
      content: { "application/jsonl": watchEvent, "text/event-stream": watchEvent },
    },
  },
  handle({ request, host, query }) {
    const { every = EVERY_MS } = query;
    const isEventStream = request.headers.get("accept")?.includes("text/event-stream") === true;
    const everyMs = Math.max(EVERY_MS, every);
    const type = isEventStream ? "text/event-stream" : "application/jsonl";
    return Promise.resolve(
      streamedResponse(type, new Watch(request, host, everyMs, isEventStream)),
    );
  },
});
