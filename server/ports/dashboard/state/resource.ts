/**
 * Fetches API responses and keeps them fresh. The live counts trigger refetches, so an idle queue
 * costs nothing.
 *
 * @module
 */

import { type Signal, signal } from "@preact/signals";
import { useEffect, useMemo } from "preact/hooks";
import { ApiError, type Endpoint, fetchJson, type RequestOptions } from "../api/request.ts";

/** The minimum interval between identical requests, in milliseconds. */
const REFETCH_MS_MIN = 3_000;

export interface Resource<T> {
  readonly value?: T;
  /** Why the last request failed. */
  readonly error?: ApiError;
  /** Refetches immediately. */
  reload(): Promise<void>;
}

/** When a response becomes stale. */
export interface Freshness<T> {
  /** A value that changes whenever the response would. */
  readonly stamp?: unknown;
  /** The maximum age of the response. A function must keep its identity between renders. */
  readonly everyMs?: number | ((last: Resource<T>) => number);
}

/**
 * Fetches a resource, and refetches it when it is stale.
 *
 * @param what The endpoint to fetch. If `undefined`, nothing is fetched.
 */
export function useResource<T>(
  what: Endpoint<T> | undefined,
  query: RequestOptions["query"] = {},
  { stamp, everyMs, parse }: Freshness<NoInfer<T>> & Pick<RequestOptions, "parse"> = {},
): Resource<T> {
  const loader = useMemo(
    () => new ResourceLoader<T>(what, { query, parse }, everyMs),
    [what, JSON.stringify(query), everyMs],
  );
  useEffect(() => () => loader.close(), [loader]);
  useEffect(() => loader.refresh(), [loader, stamp]);
  return loader.resource.value;
}

class ResourceLoader<T> {
  readonly resource: Signal<Resource<T>>;
  readonly #endpoint: Endpoint<T> | undefined;
  readonly #options: RequestOptions;
  readonly #everyMs: Freshness<T>["everyMs"];
  readonly #closed = new AbortController();
  #timer: ReturnType<typeof setTimeout> | undefined;
  #requestedAtMs = -Infinity;
  /** `again` means that a request is in flight and its response will already be stale. */
  #state: "idle" | "asking" | "again" = "idle";

  constructor(
    what: Endpoint<T> | undefined,
    options: RequestOptions,
    everyMs: Freshness<T>["everyMs"],
  ) {
    this.#endpoint = what;
    this.#options = options;
    this.#everyMs = everyMs;
    this.resource = signal({ reload: () => this.#load() });
  }

  refresh(): void {
    if (this.#endpoint === undefined) return;
    if (this.#state !== "idle") this.#state = "again";
    else this.#wait(Math.max(0, this.#requestedAtMs + REFETCH_MS_MIN - performance.now()));
  }

  close(): void {
    this.#closed.abort();
    clearTimeout(this.#timer);
  }

  #wait(ms: number): void {
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => {
      // Defer while the page is hidden.
      if (document.visibilityState === "hidden") this.#wait(REFETCH_MS_MIN);
      else void this.#load();
    }, ms);
  }

  async #load(): Promise<void> {
    if (this.#endpoint === undefined) return;
    this.#state = "asking";
    this.#requestedAtMs = performance.now();
    const { signal } = this.#closed;
    const { reload } = this.resource.value;
    try {
      const value = await fetchJson(this.#endpoint, { ...this.#options, signal });
      this.resource.value = { value, reload };
    } catch (error) {
      if (signal.aborted) return;
      if (!(error instanceof ApiError)) throw error;
      this.resource.value = { ...this.resource.value, error };
    }
    const isStale = this.#state as string === "again";
    this.#state = "idle";
    const everyMs = this.#everyMs;
    if (isStale) this.refresh();
    else if (typeof everyMs === "function") this.#wait(everyMs(this.resource.value));
    else if (everyMs !== undefined) this.#wait(everyMs);
  }
}
