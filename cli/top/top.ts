/**
 * The main loop of `flowmq top`: polls the statistics, and redraws when they change or the user
 * presses a key.
 *
 * @module
 */

import { type Client, ErrorCode } from "../../mod.ts";
import { hasCode } from "../../client/internal.ts";
import { type Overview, Overviews } from "../../server/ports/http/common/overview.ts";
import { messageOf } from "../../lib/runtime/thrown.ts";
import type { Key, Screen, ScreenEvents } from "../terminal/screen.ts";
import type { Paint } from "../terminal/terminal.ts";
import { aborted, sleep } from "../terminal/waiting.ts";
import { drawTop, pageRowsOf, type TopView } from "./draw_top.ts";
import { queuesInOrder } from "./queue_order.ts";
import { applyKey, INITIAL_STATE, type TopState } from "./top_state.ts";

/** The retry delay after a failed refresh. */
const RETRY_MS = 1_000;

/** Timeout for an explain request. */
const EXPLAIN_TIMEOUT_MS = 5_000;

export class Top implements ScreenEvents {
  readonly #client: Client;
  readonly #paint: Paint;
  /** Resolves when the user quits, and rejects if drawing fails. */
  readonly #end = Promise.withResolvers<void>();
  #screen: Screen | undefined;
  #state: TopState = INITIAL_STATE;
  #view: TopView;
  #isExplaining = false;

  constructor(client: Client, clusterId: string, paint: Paint) {
    this.#client = client;
    this.#paint = paint;
    this.#view = { clusterId };
  }

  /**
   * Runs until the user quits or the command is interrupted.
   *
   * @throws {FlowMQError} If authentication starts to fail.
   */
  async run(screen: Screen, interrupted: AbortSignal): Promise<void> {
    this.#screen = screen;
    const stopped = new AbortController();
    this.#draw();
    try {
      await Promise.race([this.#end.promise, aborted(interrupted), this.#poll(stopped.signal)]);
    } finally {
      stopped.abort();
      this.#screen = undefined;
    }
  }

  pressed(key: Key): void {
    const { overview } = this.#view;
    const { selected: chosen } = this.#state;
    if (this.#screen === undefined) return;
    const queues = overview === undefined ? [] : queuesInOrder(overview, this.#state);
    const names = queues.map(({ name }) => name);
    this.#state = applyKey(this.#state, key, names, pageRowsOf(this.#view, this.#screen));
    if (this.#state.hasQuit) return this.#end.resolve();
    if (this.#state.selected !== chosen) this.#view = { ...this.#view, reasons: undefined };
    this.#draw();
    void this.#explain();
  }

  resized(): void {
    this.#draw();
  }

  /** Polls the statistics until `stopped` is aborted. */
  async #poll(stopped: AbortSignal): Promise<void> {
    const overviews = new Overviews(this.#client);
    let overview: Overview | undefined;
    while (!stopped.aborted) {
      let pauseMs = RETRY_MS;
      try {
        overview = await overviews.get(overview);
        pauseMs = Math.max(0, overview.untilMs - performance.now());
        this.#show({ overview, cluster: undefined, problem: undefined });
      } catch (error) {
        if (hasCode(error, ErrorCode.loginRequired, ErrorCode.loginFailed)) throw error;
        const cluster = await overviews.cluster().catch(() => undefined);
        this.#show({ cluster, problem: messageOf(error) });
      }
      void this.#explain();
      await sleep(pauseMs, stopped);
    }
  }

  /**
   * Loads the explanation for the selected queue. If the selection changes meanwhile, loads the new
   * one next.
   */
  async #explain(): Promise<void> {
    const { selected: chosen } = this.#state;
    if (chosen === undefined || this.#isExplaining || this.#screen === undefined) return;
    this.#isExplaining = true;
    const reasons = await this.#client.explain(chosen, { timeoutMs: EXPLAIN_TIMEOUT_MS }).then(
      (explanations) => explanations.map(({ sentence }) => sentence),
      (error) => [messageOf(error)],
    );
    this.#isExplaining = false;
    if (this.#state.selected === chosen) this.#show({ reasons });
    else void this.#explain();
  }

  #show(update: Partial<TopView>): void {
    this.#view = { ...this.#view, ...update };
    this.#draw();
  }

  #draw(): void {
    try {
      this.#screen?.draw(drawTop(this.#view, this.#state, this.#screen, this.#paint));
    } catch (error) {
      // Report the error through `run()`, because the caller may be an event handler that nothing
      // awaits.
      this.#end.reject(error);
    }
  }
}
