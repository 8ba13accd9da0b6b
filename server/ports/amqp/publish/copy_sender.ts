/**
 * Hands the copies of messages to the client's publishers, without a promise or a receipt for each.
 *
 * @module
 */

import {
  type CheckedMessage,
  checkMessage,
  type Completion,
  coreOf,
  fitted,
  hostOf,
} from "../../../../client/internal.ts";
import { type Client, MessageTooLargeError } from "../../../../client/mod.ts";
import { requestedDelayMs, withAppliedDelay } from "../../../../format/rules/exchange_delay.ts";
import {
  COMMAND_BOUNDS,
  encodeHeaders,
  encodeMessageOptions,
  keyBytesMax,
  measureMessage,
  type MessageOptions,
  messageTimeMsMax,
  utf8Length,
} from "../../../../lib/wire/mod.ts";
import { AmqpError } from "../common/errors.ts";
import {
  CACHED_BYTES_MAX,
  type EncodedMessage,
  keyOfView,
  nativePriority,
  X_DELAY,
} from "../messages/mod.ts";
import { type Publication, PUBLISH_TIMEOUT_MS, type Target } from "./publication.ts";

/** Called once for each copy. Without an error, a majority has synced it. */
export type CopyListener = (publication: Publication, error?: unknown) => void;

class Copy implements Completion {
  order = 0;
  readonly timeoutMs = PUBLISH_TIMEOUT_MS;
  readonly create = false;

  constructor(
    readonly publication: Publication,
    readonly listener: CopyListener,
    readonly failsWhenFull: boolean,
  ) {}

  confirmed(): void {
    this.listener(this.publication);
  }

  failed(error: unknown): void {
    this.listener(this.publication, error);
  }
}

export class CopySender {
  readonly #client: Client;
  readonly #listener: CopyListener;
  /** The last message without its body. Consecutive messages usually differ in nothing else. */
  #last: { message: EncodedMessage; priority: number; checked: CheckedMessage } | undefined;

  constructor(client: Client, listener: CopyListener) {
    this.#client = client;
    this.#listener = listener;
  }

  /** Throws if the message is invalid or too large. The listener is not called then. */
  send(publication: Publication, target: Target): void {
    const { body } = publication;
    let { message } = publication;
    if (target.headers !== undefined) {
      message = { ...message, headers: { ...message.headers, ...target.headers } };
    }
    const priority = nativePriority(message.priority ?? 0);
    const checked = target.isDelayed || target.keyHeader || target.uniqueHeader
      ? this.#checkFor(target, message, priority)
      : this.#check(message, priority);
    const bytesMax = coreOf(this.#client).cluster.messageBytesMax;
    const bytes = measureMessage(body, checked.key, checked.headers, bytesMax);
    if (bytes > bytesMax) throw new MessageTooLargeError(bytes, bytesMax);
    const copy = new Copy(publication, this.#listener, !target.waitsWhenFull);
    const host = hostOf(this.#client);
    const publisher = target.isTopic
      ? host.topicPublisher(target.name)
      : host.publisher(target.name);
    const plain = { ...checked, body };
    if (message.deathHeaders === undefined) return publisher.sendChecked(plain, copy);
    // `checkMessage()` would remove the history. Like trace headers, it yields to a size limit.
    const headers = encodeHeaders({ ...message.headers, ...message.deathHeaders });
    publisher.sendChecked(fitted({ ...plain, headers, untraced: plain }, bytesMax), copy);
  }

  #check(message: EncodedMessage, priority: number): CheckedMessage {
    const last = this.#last;
    const isSame = last?.priority === priority && last.message.headers === message.headers &&
      last.message.ttlMs === message.ttlMs;
    if (isSame) return last.checked;
    const checked = checkMessage(coreOf(this.#client), "", {
      headers: message.headers,
      ...optionsOf(message, priority),
    });
    const isSmall = checked.headers!.length <= CACHED_BYTES_MAX;
    this.#last = isSmall ? { message, priority, checked } : undefined;
    return checked;
  }

  /** For a target that delays its copy, or takes keys from the headers. */
  #checkFor(target: Target, message: EncodedMessage, priority: number): CheckedMessage {
    if (target.isDelayed && message.hasInvalidDelay) {
      throw new AmqpError(
        "PRECONDITION_FAILED",
        `invalid x-delay '${message.headers[X_DELAY]}': it must be a whole number of milliseconds`,
      );
    }
    const delayMs = target.isDelayed ? requestedDelayMs(message.headers) : undefined;
    const key = keyIn(message, target.keyHeader, keyBytesMax);
    const unique = keyIn(message, target.uniqueHeader, COMMAND_BOUNDS.uniqueBytesMax);
    if ((delayMs ?? key ?? unique) === undefined) return this.#check(message, priority);
    const { headers } = message;
    return {
      ...checkMessage(coreOf(this.#client), "", {
        headers: delayMs === undefined ? headers : withAppliedDelay(headers, delayMs),
        key,
        unique,
      }),
      // The client would reject a TTL below the delay, but this message's TTL starts after it.
      options: encodeMessageOptions({
        ...optionsOf(message, priority),
        ...(delayMs !== undefined && { delayMs }),
        ...(unique !== undefined && { unique }),
      }),
    };
  }
}

/** The value of a header that a queue takes as a key. An empty one counts as absent. */
function keyIn(
  { headers }: EncodedMessage,
  name: string | undefined,
  bytesMax: number,
): string | undefined {
  const value = name && Object.hasOwn(headers, name) ? keyOfView(headers, name) : "";
  if (utf8Length(value) <= bytesMax) return value || undefined;
  throw new AmqpError(
    "PRECONDITION_FAILED",
    `header '${name}' has ${utf8Length(value)} bytes, but as a key it can have at most ${bytesMax}`,
  );
}

function optionsOf({ ttlMs }: EncodedMessage, priority: number): MessageOptions {
  return {
    ...(priority > 0 && { priority }),
    // The command that stores a message also delivers it, so 1 ms means "now or never".
    ...(ttlMs !== undefined && { ttlMs: Math.max(1, Math.min(ttlMs, messageTimeMsMax)) }),
  };
}
