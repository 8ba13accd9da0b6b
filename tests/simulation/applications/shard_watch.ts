/**
 * Counts how often a client follows a moved partition to its new shard. This shows only in the
 * frames that the client sends: the queues behave the same either way, because the old shard would
 * forward the requests.
 *
 * @module
 */

import { isForeign } from "../../../format/rules/foreign_ids.ts";
import type { ByteStream, Dialer } from "../../../lib/runtime/runtime.ts";
import { frameHeaderBytes, RequestType } from "../../../lib/wire/mod.ts";
import { readU16, readU32, readU64 } from "../../../lib/wire/format/bytes.ts";
import type { Counters } from "../world/counters.ts";

/**
 * Byte offsets of the partition and session in publish and settle frames, and of the consumer in
 * settle frames.
 */
const PARTITION_AT = frameHeaderBytes + 4;
const SESSION_AT = frameHeaderBytes + 16;
const CONSUMER_AT = frameHeaderBytes + 24;
const HEAD_BYTES = CONSUMER_AT + 4;

/** Watches the publishes and settles of one client. */
export class ShardWatch {
  readonly #counters: Counters;
  /** The shard that each publisher or consumer last addressed. */
  readonly #shards = new Map<string, number>();

  constructor(counters: Counters) {
    this.#counters = counters;
  }

  /** Wraps a dialer so that its connections are watched. */
  dialer(dialer: Dialer): Dialer {
    return {
      connect: async (address, signal) => this.#watch(await dialer.connect(address, signal)),
    };
  }

  #watch(stream: ByteStream): ByteStream {
    const head = new Uint8Array(HEAD_BYTES);
    /** Bytes of the current frame sent so far. */
    let sent = 0;
    const take = (bytes: Uint8Array) => {
      for (let at = 0; at < bytes.length;) {
        const known = Math.min(sent, HEAD_BYTES);
        head.set(bytes.subarray(at, at + HEAD_BYTES - known), known);
        const length = sent + bytes.length - at < 4 ? Infinity : 4 + readU32(head, 0);
        const step = Math.min(length - sent, bytes.length - at);
        at += step;
        sent += step;
        if (sent < length) return;
        this.#sent(head);
        sent = 0;
      }
    };
    return {
      remoteAddress: stream.remoteAddress,
      read: (buffer) => stream.read(buffer),
      write(bytes) {
        const written = stream.write(bytes);
        written.then((count) => take(bytes.subarray(0, count)), () => {});
        return written;
      },
      close: () => stream.close(),
    };
  }

  #sent(head: Uint8Array): void {
    const type = head[4];
    const isPublish = type === RequestType.publish;
    const isSettle = type === RequestType.settle;
    if (!isPublish && !isSettle) return;
    const consumer = isSettle ? readU32(head, CONSUMER_AT) : undefined;
    const key = `${readU32(head, PARTITION_AT)} ${consumer}`;
    const shard = readU16(head, 6);
    const before = this.#shards.get(key) ?? shard;
    this.#shards.set(key, shard);
    if (before === shard) return;
    // Among publishers, only named producers keep their session across a move.
    const isNamed = isForeign(readU64(head, SESSION_AT));
    const who = consumer !== undefined ? "consumers" : isNamed ? "named producers" : "publishers";
    this.#counters.add(`client: ${who} that followed a partition`);
  }
}
