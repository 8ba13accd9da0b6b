/**
 * The counters of the HTTP port, for its metrics.
 *
 * @module
 */

import type { Rejection } from "./problem.ts";

/** Counters since the port opened. */
export interface HttpStats {
  /** Returns `undefined` unless the node serves AMQP. */
  readonly measureAmqp?: (() => AmqpStats | undefined) | undefined;
  /** Finished requests by status code. 499 counts those whose client left before the response. */
  readonly responses: Map<number, number>;
  readonly rejections: Map<Rejection, number>;
  /** Requests that are being handled, including long polls and streams. */
  inFlight: number;
  /** The queues with samples for the rates of RabbitMQ's routes. */
  sampledQueues: number;
  readonly memory: { readonly bytes: number; readonly bytesMax: number };
}

export function increment<Key>(counts: Map<Key, number>, key: Key): void {
  counts.set(key, (counts.get(key) ?? 0) + 1);
}

/** The state of the AMQP port: see `AmqpMeasures` in `server/ports/amqp/server.ts`. */
export interface AmqpStats {
  readonly channels: number;
  readonly published: number;
  readonly delivered: number;
  readonly unroutable: number;
  readonly nacked: number;
  readonly errors: ReadonlyMap<number, number>;
  readonly bufferedBytes: number;
  readonly bufferedBytesMax: number;
}
