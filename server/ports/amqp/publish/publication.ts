/**
 * A published message, from `basic.publish` until every queue has stored or rejected it.
 *
 * @module
 */

import type { MethodOf } from "../codec/mod.ts";
import type { EncodedMessage } from "../messages/mod.ts";

/**
 * The timeout of publishes and their lookups. AMQP has none: they outlast a failover or a full
 * disk.
 */
export const PUBLISH_TIMEOUT_MS = 2 ** 31 - 1;

export interface Publication {
  readonly method: MethodOf<"basic.publish">;
  readonly properties: Uint8Array;
  readonly body: Uint8Array;
  readonly message: EncodedMessage;
  /** The delivery tag; 0 without confirms. */
  readonly tag: number;
  /** The copies without an outcome, plus one while more copies may follow. */
  pendingCopies: number;
  /** Whether any queue took the message or rejected it. */
  isRouted: boolean;
  isRejected: boolean;
  /** Whether its only copy goes to the topic. */
  isViaTopic: boolean;
  /** Set if it closed the channel, or came after a message that did. It gets no confirm. */
  isAborted: boolean;
}

/** A queue that gets a copy, or the topic that makes the copies. */
export interface Target {
  readonly name: string;
  /** Native headers to add. */
  readonly headers?: Readonly<Record<string, string>> | undefined;
  /**
   * The queue's settings: the headers that become the key and the deduplication key of the copy.
   */
  readonly keyHeader?: string;
  readonly uniqueHeader?: string;
  /** Set if `name` is `topic:NAME`. */
  readonly isTopic?: boolean;
  /** Set if the message reaches it through a delayed exchange. */
  readonly isDelayed?: boolean;
  /** Set if the copy waits for a full queue, instead of being rejected. */
  readonly waitsWhenFull?: boolean;
}
