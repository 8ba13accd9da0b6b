/**
 * Live counts for all queues, from a single stream per page. The stream stops while the page is
 * hidden.
 *
 * @module
 */

import { signal } from "@preact/signals";
import {
  ApiError,
  endpoint,
  loginReason,
  readLines,
  requireLogin,
  send,
  storedToken,
} from "../api/request.ts";
import type { LiveClusterStats, LiveQueueStats, WatchEvent } from "../../http/common/shapes.ts";

/** Totals over all queues. */
export type Totals = Pick<LiveQueueStats, "ready" | "leased" | "delayed"> & {
  readonly retrying: number;
  readonly published: number;
  readonly acked: number;
  readonly failed: number;
};

/** Messages per second at one point in time; `null` until rates are available. */
export interface RateSample {
  readonly atMs: number;
  readonly published: number | null;
  readonly acked: number | null;
}

export interface Live {
  /** When the event was created, by the node's clock. */
  readonly atMs: number;
  /** The same map instance in every update. */
  readonly queues: ReadonlyMap<string, LiveQueueStats>;
  /** Changes whenever a queue is created or deleted. */
  readonly edition: number;
  readonly totals: Totals;
}

/** The latest counts; `undefined` before the first event. */
export const live = signal<Live | undefined>(undefined);

/** The nodes, shards and problems of the cluster. A node reports these during an outage, too. */
export const clusterStats = signal<LiveClusterStats | undefined>(undefined);

/** Why the stream is currently interrupted. */
export const streamError = signal<string | undefined>(undefined);

/** The last few minutes, one sample per second. */
export const rateSamples: RateSample[] = [];

const SAMPLES_MAX = 600;

/** How long to wait before the stream is opened again, in milliseconds. */
const RECONNECT_MS = 1_000;
const RECONNECT_MS_MAX = 8_000;

/** The stream is considered stalled after this long without an event. */
const STALL_MS = 30_000;

/**
 * A page that is hidden for this many milliseconds closes its stream. Without TLS, a browser shares
 * six connections per node among all tabs, so hidden tabs must not hold any.
 */
const HIDDEN_MS = 3_000;

/**
 * Because of that connection limit, only this many visible pages keep their stream open: those that
 * were loaded last. The others poll, which leaves connections free for requests.
 */
const STREAMS_MAX = 3;
const POLL_MS = 2_000;

/**
 * When this page was loaded. The random fraction distinguishes pages that a browser restores
 * together.
 */
const loadedAtMs = Date.now() + Math.random();

/** The visible pages that were loaded later, each with the time of its last announcement. */
const newerPages = new Map<number, number>();

// Pages count each other through broadcasts. Web Locks would be simpler, but browsers offer them
// only over HTTPS.
const pages = new BroadcastChannel("flowmq-pages");
pages.onmessage = ({ data }: MessageEvent<number>) => {
  if (data > loadedAtMs) newerPages.set(data, performance.now());
};

/** Announces this page to the others, and returns whether it may keep its stream open. */
function mayStream(): boolean {
  pages.postMessage(loadedAtMs);
  for (const [page, atMs] of newerPages) {
    if (performance.now() - atMs > STALL_MS) newerPages.delete(page);
  }
  return newerPages.size < STREAMS_MAX;
}

const queues = new Map<string, LiveQueueStats>();
let edition = 0;

/** @param isFirst The first event may have no rates yet. */
function applyEvent(event: WatchEvent, isFirst: boolean): void {
  const atMs = Date.parse(event.at);
  const { error, nodes, shards, findings = [] } = event;
  if (nodes && shards) clusterStats.value = { nodes, shards, findings };
  streamError.value = error?.detail;
  if (error !== undefined) return;
  const before = queues.size;
  const isComplete = event.isComplete === true;
  if (isComplete) queues.clear();
  let isNew = isComplete;
  for (const queue of event.queues ?? []) {
    isNew ||= !queues.has(queue.name);
    queues.set(queue.name, queue);
  }
  for (const name of event.gone ?? []) queues.delete(name);
  if (isNew || queues.size !== before) edition++;
  const totals = {
    ready: 0,
    leased: 0,
    delayed: 0,
    retrying: 0,
    published: 0,
    acked: 0,
    failed: 0,
  };
  for (const { ready, leased, delayed, retrying, rates } of queues.values()) {
    totals.ready += ready;
    totals.leased += leased;
    totals.delayed += delayed;
    totals.retrying += retrying;
    totals.published += rates.published;
    totals.acked += rates.acked;
    totals.failed += rates.failed;
  }
  const isCounted = !isFirst || totals.published + totals.acked > 0;
  const { published, acked } = isCounted ? totals : { published: null, acked: null };
  rateSamples.push({ atMs, published, acked });
  if (rateSamples.length > SAMPLES_MAX) rateSamples.shift();
  live.value = { atMs, queues, edition, totals };
}

function sleep(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}

/** Resolves when the page is visible. */
function untilVisible(): Promise<void> {
  if (document.visibilityState === "visible") return Promise.resolve();
  return new Promise((resolve) => {
    document.addEventListener("visibilitychange", () => resolve(), { once: true });
  });
}

/** Resolves when a login is no longer required. */
function untilLoggedIn(): Promise<void> {
  return new Promise((resolve) => {
    const end = loginReason.subscribe((reason) => {
      if (reason !== undefined) return;
      resolve();
      queueMicrotask(() => end());
    });
  });
}

/** Reads the stream and reconnects when it ends. */
export async function streamLiveUpdates(): Promise<void> {
  let pauseMs = RECONNECT_MS;
  let isPolling = false;
  for (;;) {
    await untilVisible();
    await untilLoggedIn();
    const reading = new AbortController();
    const leave = onPageHidden(() => reading.abort());
    const startStallTimer = () =>
      setTimeout(() => streamError.value = "Live updates have stalled", STALL_MS);
    let stallTimer = startStallTimer();
    try {
      const token = storedToken();
      const response = await send(endpoint("GET /v1/watch"), { signal: reading.signal });
      let isFirst = !isPolling;
      for await (const event of readLines<WatchEvent>(response)) {
        applyEvent(event, isFirst);
        // The token was revoked or has expired.
        if (event.error?.status === 401) requireLogin(event.error.detail, token);
        isFirst = false;
        pauseMs = RECONNECT_MS;
        clearTimeout(stallTimer);
        stallTimer = startStallTimer();
        isPolling = !mayStream();
        if (isPolling) break;
      }
      if (isPolling) reading.abort();
      else streamError.value = "The node closed the stream of live updates";
    } catch (error) {
      if (error instanceof ApiError && error.status === 401) continue;
      if (!reading.signal.aborted) streamError.value = textOf(error);
    } finally {
      leave();
      clearTimeout(stallTimer);
    }
    if (reading.signal.aborted) {
      // Each poll transfers all queues, so the interval grows with their number: one millisecond
      // per queue.
      if (isPolling) await sleep(Math.max(POLL_MS, queues.size));
      continue;
    }
    await sleep(pauseMs);
    pauseMs = Math.min(pauseMs * 2, RECONNECT_MS_MAX);
  }
}

function textOf(error: unknown): string {
  return error instanceof ApiError ? error.message : "The node is unreachable";
}

/** Calls back once the page has been hidden for a while. */
function onPageHidden(hidden: () => void): () => void {
  let timer: ReturnType<typeof setTimeout> | undefined;
  const onChange = () => {
    clearTimeout(timer);
    if (document.visibilityState === "hidden") timer = setTimeout(hidden, HIDDEN_MS);
  };
  document.addEventListener("visibilitychange", onChange);
  return () => {
    clearTimeout(timer);
    document.removeEventListener("visibilitychange", onChange);
  };
}
