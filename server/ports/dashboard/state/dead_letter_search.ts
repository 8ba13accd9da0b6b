/**
 * Searches the dead letters of a queue, newest first. A search pauses after an initial batch, and
 * continues on request.
 *
 * @module
 */

import { signal } from "@preact/signals";
import { useEffect, useMemo } from "preact/hooks";
import { ApiError, endpoint, fetchJson } from "../api/request.ts";
import type { DeadLetterMatch } from "../../http/common/shapes.ts";

export interface SearchState {
  readonly letters: readonly DeadLetterMatch[];
  /** The messages examined so far, less those that this page has retried or deleted. */
  readonly scanned: number;
  readonly isComplete: boolean;
  readonly isRunning: boolean;
  readonly error?: ApiError | undefined;
}

/** A search for text in the error or body, or for the dead letter with this original message id. */
type Query = { readonly text?: string; readonly message?: string };

/** The initial batch ends after this many matches, or this many scanned messages. */
const INITIAL_MATCHES_MAX = 2_000;
const INITIAL_SCANNED_MAX = 20_000;

/** The maximum number of dead letters that a page loads. */
export const DEAD_LETTERS_MAX = 100_000;

const PAGE_SIZE = 1_000;
const RESTART_MS = 2_000;

const START: SearchState = { letters: [], scanned: 0, isComplete: false, isRunning: true };

export class Search {
  readonly state = signal(START);
  readonly #queue: string | undefined;
  readonly #query: Query;
  #cursor: string | undefined;
  #running: AbortController | undefined;
  #timer: ReturnType<typeof setTimeout> | undefined;

  constructor(queue: string | undefined, query: Query) {
    this.#queue = queue;
    this.#query = query;
  }

  /** Loads the initial batch, starting at the newest dead letter. */
  restart(): void {
    this.stop();
    this.#cursor = undefined;
    this.state.value = START;
    void this.#run(INITIAL_MATCHES_MAX, INITIAL_SCANNED_MAX);
  }

  /** Restarts after a pause, so that a stream of changes causes few requests. */
  restartSoon(): void {
    this.#timer ??= setTimeout(() => this.restart(), RESTART_MS);
  }

  /** Continues to the oldest dead letter. */
  finish(): void {
    this.stop();
    void this.#run(DEAD_LETTERS_MAX, Infinity);
  }

  stop(): void {
    clearTimeout(this.#timer);
    this.#timer = undefined;
    this.#running?.abort();
    this.#update({ isRunning: false });
  }

  /** Drops messages that have left the dead-letter queue. */
  forget(ids: readonly string[]): void {
    const gone = new Set(ids);
    const { letters: before, scanned } = this.state.peek();
    const letters = before.filter(({ id }) => !gone.has(id));
    this.#update({ letters, scanned: scanned - (before.length - letters.length) });
  }

  #update(change: Partial<SearchState>): void {
    this.state.value = { ...this.state.peek(), ...change };
  }

  async #run(lettersMax: number, scannedMax: number): Promise<void> {
    if (this.#queue === undefined) return;
    const { signal } = this.#running = new AbortController();
    const request = endpoint("GET /v1/queues/{queue}/dead-letters:search", { queue: this.#queue });
    if (this.#query.message !== undefined) lettersMax = 1;
    this.#update({ isRunning: true, error: undefined });
    try {
      while (this.state.peek().isRunning) {
        const max = Math.min(PAGE_SIZE, lettersMax - this.state.peek().letters.length);
        const query = { ...this.#query, cursor: this.#cursor, max };
        const page = await fetchJson(request, { query, signal });
        if (signal.aborted) return;
        this.#cursor = page.cursor;
        const letters = this.state.peek().letters.concat(page.deadLetters);
        const scanned = this.state.peek().scanned + page.scanned;
        const isComplete = page.cursor === undefined;
        const isRunning = !isComplete && letters.length < lettersMax && scanned < scannedMax;
        this.#update({ letters, scanned, isComplete, isRunning });
      }
    } catch (error) {
      if (signal.aborted) return;
      if (!(error instanceof ApiError)) throw error;
      this.#update({ isRunning: false, error });
    }
  }
}

/** Runs a search while the component is shown. Without a queue, nothing is requested. */
export function useSearch(queue: string | undefined, query: Query): Search {
  const search = useMemo(() => new Search(queue, query), [queue, query.text, query.message]);
  useEffect(() => {
    search.restart();
    return () => search.stop();
  }, [search]);
  return search;
}
