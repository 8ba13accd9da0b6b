/**
 * Request limits. The node's `--message-bytes-max` limits the message size.
 *
 * @module
 */

export const httpLimits = {
  /** The maximum size of a request body that is not a message. */
  jsonBytesMax: 256 * 1024,
  /**
   * The same for a settle request: a result of 1 MiB fits in Base64, or as escaped non-ASCII text.
   */
  settleBytesMax: 4 * 1024 * 1024,
  /** The most values in a JSON body, because parsing them blocks the thread. */
  jsonValuesMax: 128 * 1024,
  /** The same for the JSON or the form of an SQS request. A full batch has about 500. */
  sqsValuesMax: 8 * 1024,
  /** The same for a policy in an SQS attribute. It also bounds the recursion that compares two. */
  policyValuesMax: 1_024,
  /** The most messages that one request can receive, peek or settle. */
  messagesMax: 1_000,
  /** The maximum long-poll time, which is below typical proxy timeouts. */
  waitMsMax: 50_000,
  /** The default timeout for cluster requests. */
  timeoutMsDefault: 10_000,
  /**
   * How long a publish waits for disk space or memory while half of the port's buffers are in use,
   * unless it raises its timeout.
   */
  shortageMsMax: 1_000,
  /** The maximum timeout that a request can set. */
  timeoutMsMax: 300_000,
  /** The default deduplication window of an `Idempotency-Key`. */
  keyMsDefault: 300_000,
  /** The maximum total size of the request line and the headers. */
  headBytesMax: 128 * 1024,
  headersMax: 256,
  /** The highest default of `--http-buffer-bytes`: the memory for all requests and responses. */
  bufferBytesDefault: 64 * 1024 * 1024,
  /**
   * The most unconfirmed messages of one bulk publish. At this number, the port applies
   * backpressure.
   */
  unconfirmedMax: 1_024,
  /** The same limit in bytes. */
  unconfirmedBytesMax: 8 * 1024 * 1024,
  /**
   * The size limit for message headers in one response header. Longer ones are available only in
   * JSON.
   */
  headerBytesMax: 8 * 1024,
} as const;

/** Client timeouts, in milliseconds. */
export interface Timeouts {
  /** For the head of a request, from its first byte or from the start of the connection. */
  readonly headMs: number;
  /** For any progress, while a body is read or a response is written. */
  readonly stallMs: number;
  /** For a whole body, or one line of a stream. */
  readonly bodyMs: number;
  /**
   * For the next request on an idle connection. It exceeds the 60 seconds that many proxies use, so
   * that the proxy closes first and never sends a request on a closing connection.
   */
  readonly idleMs: number;
}

export const defaultTimeouts: Timeouts = {
  headMs: 10_000,
  stallMs: 30_000,
  bodyMs: 300_000,
  idleMs: 120_000,
};
