/**
 * Per-minute queue statistics for the last hour.
 *
 * @module
 */

import { type Reader, record, uint } from "../format/readers.ts";

/** The statistics of one or more queues for one minute. */
export interface TrendMinute {
  /** The start of the minute, in milliseconds since 1970. */
  readonly atMs: number;
  /** Ready messages at the end of the minute. */
  readonly ready: number;
  /** Leased messages at the end of the minute. */
  readonly leased: number;
  /** Delayed messages at the end of the minute. */
  readonly delayed: number;
  /** Messages dead-lettered up to the end of the minute. */
  readonly dead: number;
  /** Messages published during the minute. */
  readonly published: number;
  /** Messages acked during the minute. */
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
  /** Sums the given partitions, or all that the client has permission to see. */
  trend: [111, { "partitions?": [uint] }, "trendReply", "reads"],
} as const;

export const trendReplies = {
  /** Oldest first. Minutes that the leader did not observe in full are omitted. */
  trendReply: [186, { minutes: [trendMinute] }],
} as const;
