/**
 * The accept loop of every port.
 *
 * @module
 */

import { RefusedStreamError } from "../../../lib/runtime/refused_stream.ts";
import type { AcceptedStream, Clock, Listener } from "../../../lib/runtime/runtime.ts";
import { messageOf } from "../../../lib/runtime/thrown.ts";
import { sleep } from "../../../lib/runtime/waiting.ts";
import { LogThrottle } from "../common/log_throttle.ts";
import type { Logger } from "../common/logger.ts";

/**
 * The pause after `accept()` has failed, for example for lack of file descriptors, in milliseconds.
 */
const RETRY_MS = 100;

/**
 * The loop yields after this many connections, because it would otherwise accept a full backlog
 * without a turn of the event loop.
 */
const BURST_MAX = 16;

/** A new connection. */
export interface Accepted {
  readonly stream: AcceptedStream;
  /** Set if the client's certificate was rejected: the reason. */
  readonly rejection?: string;
}

/**
 * Yields the connections of a listener until it is closed.
 *
 * @param port The name of the port, for the log.
 */
export async function* acceptAll(
  listener: Listener,
  port: string,
  clock: Clock,
  log: Logger,
): AsyncGenerator<Accepted> {
  const throttle = new LogThrottle(clock);
  for (let count = 1;; count++) {
    if (count % BURST_MAX === 0) await sleep(clock, 0);
    try {
      const stream = await listener.accept();
      if (stream === null) return;
      yield { stream };
    } catch (error) {
      if (error instanceof RefusedStreamError) {
        yield { stream: error.stream, rejection: error.message };
        continue;
      }
      const reason = messageOf(error);
      if (throttle.allows(reason)) {
        log.error("Failed to accept a connection; retrying", { port, reason });
      }
      await sleep(clock, RETRY_MS);
    }
  }
}
