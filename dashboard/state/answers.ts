/**
 * Fetches API responses and keeps them fresh. The live counts trigger refetches, so an idle queue
 * costs nothing.
 *
 * @module
 */

import { type Signal, signal } from "@preact/signals";
import { useEffect, useMemo } from "preact/hooks";
import { ask, type Asked, type Endpoint, Refusal } from "../api/ask.ts";

/** The minimum interval between identical requests, in milliseconds. */
const PACE_MS = 3_000;

export interface Answer<T> {
  readonly value?: T;
  /** Why the last request failed. */
  readonly error?: Refusal;
  /** Refetches immediately. */
  reload(): Promise<void>;
}

/** When a response becomes stale. */
export interface Freshness {
  /** A value that changes whenever the response would. */
  readonly stamp?: unknown;
  /** The maximum age of the response. */
  readonly everyMs?: number;
}

/**
 * Fetches a resource, and refetches it when it is stale.
 *
 * @param what As for `ask()`. If `undefined`, nothing is fetched.
 */
export function useAnswer<T>(
  what: Endpoint<T> | undefined,
  query: Asked["query"] = {},
  { stamp, everyMs }: Freshness = {},
): Answer<T> {
  const asked = useMemo(
    () => new Asking<T>(what, query, everyMs),
    [what, JSON.stringify(query), everyMs],
  );
  useEffect(() => () => asked.close(), [asked]);
  useEffect(() => asked.refresh(), [asked, stamp]);
  return asked.answer.value;
}

class Asking<T> {
  readonly answer: Signal<Answer<T>>;
  readonly #what: Endpoint<T> | undefined;
  readonly #query: Asked["query"];
  readonly #everyMs: number | undefined;
  readonly #closed = new AbortController();
  #timer: ReturnType<typeof setTimeout> | undefined;
  #askedAtMs = -Infinity;
  /** `again` means that a request is in flight and its response will already be stale. */
  #state: "idle" | "asking" | "again" = "idle";

  constructor(what: Endpoint<T> | undefined, query: Asked["query"], everyMs: number | undefined) {
    this.#what = what;
    this.#query = query;
    this.#everyMs = everyMs;
    this.answer = signal({ reload: () => this.#ask() });
  }

  refresh(): void {
    if (this.#what === undefined) return;
    if (this.#state !== "idle") this.#state = "again";
    else this.#wait(Math.max(0, this.#askedAtMs + PACE_MS - performance.now()));
  }

  close(): void {
    this.#closed.abort();
    clearTimeout(this.#timer);
  }

  #wait(ms: number): void {
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => {
      // Defer while the page is hidden.
      if (document.visibilityState === "hidden") this.#wait(PACE_MS);
      else void this.#ask();
    }, ms);
  }

  async #ask(): Promise<void> {
    this.#state = "asking";
    this.#askedAtMs = performance.now();
    const { signal } = this.#closed;
    const { reload } = this.answer.value;
    try {
      const value = await ask(this.#what!, { query: this.#query ?? {}, signal });
      this.answer.value = { value, reload };
    } catch (error) {
      if (signal.aborted) return;
      if (!(error instanceof Refusal)) throw error;
      this.answer.value = { ...this.answer.value, error };
    }
    const isOld = this.#state as string === "again";
    this.#state = "idle";
    if (isOld) this.refresh();
    else if (this.#everyMs !== undefined) this.#wait(this.#everyMs);
  }
}
