/**
 * How queues fared in the last hour.
 *
 * @module
 */

import { type Reader, record, uint } from "../format/readers.ts";

/** How a queue, or several, fared in a minute. */
export interface TrendMinute {
  /** When it began, in milliseconds since 1970. */
  readonly atMs: number;
  /** Messages that waited for a consumer at its end. */
  readonly ready: number;
  /** Messages that consumers held at its end. */
  readonly leased: number;
  /** Messages that waited for a time at its end. */
  readonly delayed: number;
  /** Messages that had been moved to the dead-letter queue by its end. */
  readonly dead: number;
  /** Messages that were published in it. */
  readonly published: number;
  /** Messages that were acked in it. */
  readonly acked: number;
}

export const trendMinute: Reader<TrendMinute> = record({
  atMs: uint,
  ready: uint,
  leased: uint,
  delayed: uint,
  dead: uint,
  published: uint,
  acked: uint,
});

export const trendRequests = {
  /** About some partitions together, or all that the client may see. */
  trend: [111, { "partitions?": [uint] }, "trendReply", "reads"],
} as const;

export const trendReplies = {
  /** Oldest first. Minutes are left out that the leader has not seen from beginning to end. */
  trendReply: [186, { minutes: [trendMinute] }],
} as const;
