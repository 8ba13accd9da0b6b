/**
 * The counters of the AMQP port, for metrics.
 *
 * @module
 */

/** Totals since the node started. */
export class AmqpCounters {
  /** Messages received with `basic.publish`. Counted by the channel. */
  published = 0;
  /** Messages sent with `basic.deliver` or `basic.get-ok`. Counted by the channel. */
  delivered = 0;
  /** Published messages that matched no queue, whether returned or dropped. */
  unroutable = 0;
  /** Published messages that were rejected with `basic.nack`. */
  nacked = 0;
  /** Channels and connections that the node closed with an error, by reply code. */
  readonly errors: Map<number, number> = new Map();
}
