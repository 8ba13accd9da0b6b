/**
 * Protocol limits. `tests/limits_test.ts` checks that they are consistent with each other and with
 * those of the other modules.
 *
 * Receivers check lengths against these limits before allocating. Senders respect them, so an
 * oversized frame always indicates a broken or hostile peer.
 *
 * @module
 */

import { COMMAND_BOUNDS } from "../../../format/limits.ts";

export { COMMAND_BOUNDS };

/**
 * The maximum value of a client frame's length field. It holds the largest message after a few
 * megabytes of others, because batches end only once they have reached their size.
 */
export const frameBytesMax = 24 * 1024 * 1024;

/** The limit for a frame between brokers: a relayed client frame plus its envelope. */
export const peerFrameBytesMax = frameBytesMax + 64 * 1024;

/** The ranges of command arguments, which the state machine defines (`format/limits.ts`). */
export const {
  batchCountMax,
  settleCountMax,
  prefetchMax,
  priorityMax,
  messageTimeMsMax,
  uniqueForMsMax,
  /**
   * The longest deduplication key, in bytes. It is limited because active keys are kept in memory.
   */
  uniqueBytesMax,
} = COMMAND_BOUNDS;

/** The longest key of a message, in bytes of UTF-8: its length is a u16. */
export const keyBytesMax = 65_535;

/** The longest deduplication digest, in bytes of UTF-8. */
export const uniqueDigestBytesMax = 64;

/** The longest reason of a nack or a rejection, together with its stack, in bytes of UTF-8. */
export const reasonBytesMax = 1_024;

/**
 * The longest error message, in UTF-16 code units. It needs a limit because it may quote client
 * input.
 */
export const errorMessageLengthMax = 4_096;

/** The deepest nesting of arrays and maps in a structured payload. */
export const cborDepthMax = 16;

/**
 * Size limits for a CBOR payload. Items are limited too, because the time and memory to decode a
 * payload depend on its item count more than on its bytes.
 */
export interface PayloadLimits {
  readonly bytesMax: number;
  /** The total items in all arrays and maps, including keys. */
  readonly itemsMax: number;
}

/**
 * Limits for a structured request. The largest ones carry a scheduled message (64 KiB) or all
 * partition ids of a queue.
 */
export const requestLimits: PayloadLimits = { bytesMax: 256 * 1024, itemsMax: 65_536 };

/**
 * The most unsettled deliveries that any client tracks per partition. A consumer forgets the oldest
 * beyond four times its prefetch.
 */
export const heldCountMax: number = 4 * prefetchMax;

/**
 * Limits for `attachConsumer`, which lists each unsettled delivery as a pair: 3 items and up to 15
 * bytes.
 */
export const attachLimits: PayloadLimits = {
  bytesMax: requestLimits.bytesMax + 15 * heldCountMax,
  itemsMax: requestLimits.itemsMax + 3 * heldCountMax,
};

/**
 * Limits for a structured message between nodes. The largest lists the partitions of a shard. The
 * commands of the log have no such limit, because every committed entry must decode.
 */
export const peerLimits: PayloadLimits = { bytesMax: 2 * 1024 * 1024, itemsMax: 262_144 };

/** The frame limit before the hello is accepted. A real hello is well under 2 KiB. */
export const helloBytesMax = 4 * 1024;

/** The limits that a broker advertises in its welcome. */
export interface WireLimits {
  /** See {@linkcode frameBytesMax}. */
  readonly frameBytesMax: number;
  /** The maximum total size of a message's key, headers and body. */
  readonly messageBytesMax: number;
  /** See {@linkcode batchCountMax}. */
  readonly batchCountMax: number;
}

/** The default broker limits. */
export const defaultLimits: WireLimits = {
  frameBytesMax,
  messageBytesMax: 1024 * 1024,
  batchCountMax,
};

/** The most deduplication keys in one `shortenWindows` request. */
export const shortenedKeysMax = 1_000;
