/**
 * The limits of what goes over the wire. `tests/limits_test.ts` proves that they agree with each other and with those
 * of the other folders.
 *
 * A receiver checks a length against these before it allocates anything; a sender keeps to them, so
 * that a frame over a limit is always a broken or hostile peer.
 *
 * @module
 */

import { COMMAND_BOUNDS } from "../../queue/format/limits.ts";

export { COMMAND_BOUNDS };

/** The most a client frame may hold behind its length field. */
export const frameBytesMax = 16 * 1024 * 1024;

/** The most a frame between brokers may hold: a whole client frame, relayed, and its envelope. */
export const peerFrameBytesMax = frameBytesMax + 64 * 1024;

/** The ranges of what commands ask for, which the machine sets (`queue/format/limits.ts`). */
export const {
  batchCountMax,
  settleCountMax,
  prefetchMax,
  priorityMax,
  messageTimeMsMax,
  uniqueForMsMax,
  /** The text by which a message is unique is kept in memory. */
  uniqueBytesMax,
} = COMMAND_BOUNDS;

/** The longest key of a message, in bytes of UTF-8: its length is a u16. */
export const keyBytesMax = 65_535;

/** The longest digest that goes with such a text, in bytes of UTF-8. */
export const uniqueDigestBytesMax = 64;

/** The longest reason of a nack or a rejection, together with its stack, in bytes of UTF-8. */
export const reasonBytesMax = 1_024;

/** The longest message of an error, in UTF-16 code units: it may quote what a client has sent. */
export const errorMessageLengthMax = 4_096;

/** The deepest nesting of arrays and maps in a structured payload. */
export const cborDepthMax = 16;

/** How large a structured payload may be: reading one costs time and memory by its items, not by its bytes. */
export interface PayloadLimits {
  readonly bytesMax: number;
  /** Of all arrays and maps in it, keys included. */
  readonly itemsMax: number;
}

/**
 * What a structured request may hold. The largest that clients send have a message for a schedule (64 KiB), or
 * the ids of all partitions of a queue.
 */
export const requestLimits: PayloadLimits = { bytesMax: 256 * 1024, itemsMax: 65_536 };

/** How many deliveries a client may hold of one partition: it forgets the oldest beyond four times its prefetch. */
export const heldCountMax: number = 4 * prefetchMax;

/** The same for the attach of a consumer, which names each delivery that it holds: a pair of up to 15 bytes. */
export const attachLimits: PayloadLimits = {
  bytesMax: requestLimits.bytesMax + 15 * heldCountMax,
  itemsMax: requestLimits.itemsMax + 3 * heldCountMax,
};

/** What a connection may send before its hello is known: clients and nodes say it in well under 2 KiB. */
export const helloBytesMax = 4 * 1024;

/** What a broker promises to accept; part of its welcome. */
export interface WireLimits {
  /** See {@linkcode frameBytesMax}. */
  readonly frameBytesMax: number;
  /** What key, headers and body of one message may add up to. */
  readonly messageBytesMax: number;
  /** See {@linkcode batchCountMax}. */
  readonly batchCountMax: number;
}

/** The limits of a broker that was told nothing else. */
export const defaultLimits: WireLimits = {
  frameBytesMax,
  messageBytesMax: 1024 * 1024,
  batchCountMax,
};
