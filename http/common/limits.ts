/**
 * How much a request may ask for. `--message-bytes-max` of the node limits messages.
 *
 * @module
 */

export const httpLimits = {
  /** What a request may hold that is no message. */
  jsonBytesMax: 256 * 1024,
  /** How many messages one request can receive or look at, or settle. */
  messagesMax: 1_000,
  /** How long a request can wait for messages: less than proxies wait for an answer. */
  waitMsMax: 50_000,
  /** How long the cluster may take for an answer, unless the request says otherwise. */
  timeoutMsDefault: 10_000,
  /** The longest that a request can say. */
  timeoutMsMax: 300_000,
  /** How long an `Idempotency-Key` counts, unless the request says otherwise. */
  keyMsDefault: 300_000,
  /** The request line and the headers. */
  headBytesMax: 128 * 1024,
  headersMax: 256,
  /** What all requests and responses hold together, unless `--http-buffer-bytes` says otherwise. */
  bufferBytesDefault: 64 * 1024 * 1024,
  /** Messages of a stream that are not confirmed yet: beyond that, no more of the stream is read. */
  unconfirmedMax: 1_024,
  /** The same in bytes. */
  unconfirmedBytesMax: 8 * 1024 * 1024,
  /** Answers to a stream that its sender has not read yet: with more, the request ends. */
  unreadBytesMax: 16 * 1024 * 1024,
  /** Headers of a message that are in one header of the answer; longer ones are in JSON only. */
  headerBytesMax: 8 * 1024,
} as const;

/** How long the port waits for a client, in milliseconds. */
export interface Timeouts {
  /** For the head of a request, from its first byte or from the start of the connection. */
  readonly headMs: number;
  /** For any progress, while a body is read or a response is written. */
  readonly stallMs: number;
  /** For a whole body, or one line of a stream. */
  readonly bodyMs: number;
  /** For the next request. Proxies have to close idle connections first, and many wait 60 seconds. */
  readonly idleMs: number;
}

export const defaultTimeouts: Timeouts = {
  headMs: 10_000,
  stallMs: 30_000,
  bodyMs: 300_000,
  idleMs: 120_000,
};
