/**
 * Closes a client gracefully: first its workers, then its pending requests, then its connections.
 *
 * @module
 */

import { untilAborted } from "../lib/runtime/waiting.ts";
import type { ClientCore } from "./cluster/core.ts";
import { deleteTemporaryQueues } from "./cluster/temporary_queues.ts";
import { Deadline } from "./common/deadline.ts";
import { checkOptionNames } from "./common/option_names.ts";

/** Options for `close()`. */
export interface CloseOptions {
  /**
   * The time limit for the whole call. Jobs that still run shortly before it are aborted and
   * released.
   * @default {the time that the workers need to shut down, plus the client's requestTimeoutMs}
   */
  readonly timeoutMs?: number | undefined;
}

/** Implements `Client.close()`. Repeated calls share one shutdown. */
export class Shutdown {
  readonly #core: ClientCore;
  #closing: Promise<void> | undefined;
  /**
   * Aborted when the timeout of a second `close()` call expires, which cuts the first one short.
   */
  readonly #closeOverdue = new AbortController();

  constructor(core: ClientCore) {
    this.#core = core;
  }

  close(options: CloseOptions): Promise<void> {
    checkOptionNames<CloseOptions>("close a client", options, ["timeoutMs"]);
    const { timeoutMs } = options;
    if (this.#closing !== undefined && timeoutMs !== undefined) {
      const { parts, runtime: { clock } } = this.#core;
      for (const part of [...parts]) void part.shutDown?.(timeoutMs);
      const timer = clock.setTimeout(() => this.#closeOverdue.abort(), timeoutMs);
      return this.#closing.finally(() => clock.clearTimeout(timer));
    }
    return this.#closing ??= this.#core.keepAlive.during(() => this.#close(timeoutMs));
  }

  async #close(timeoutMs: number | undefined): Promise<void> {
    const { parts, runtime: { clock }, settings: { requestTimeoutMs } } = this.#core;
    const overdue = this.#closeOverdue.signal;
    const deadline = (ms: number) => new Deadline(clock, ms, undefined, overdue);
    let closeDeadline = timeoutMs === undefined ? undefined : deadline(timeoutMs);
    this.#core.isShuttingDown = true;
    const workers = [...parts].flatMap((part) => part.shutDown?.(timeoutMs ?? Infinity) ?? []);
    if (workers.length > 0) {
      await untilAborted(Promise.all(workers), closeDeadline?.signal ?? overdue).catch(() => {});
    }
    this.#core.isClosing = true;
    closeDeadline ??= deadline(requestTimeoutMs);
    try {
      const work = Promise.all([...parts].map((part) => part.finish()));
      await untilAborted(work, closeDeadline.signal).catch(() => {});
      await deleteTemporaryQueues(this.#core, closeDeadline.signal);
      await this.#core.sessions.close(closeDeadline.signal);
    } finally {
      closeDeadline.end();
    }
    for (const part of [...parts]) part.abandon();
    this.#core.close();
  }
}
