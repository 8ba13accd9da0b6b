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
  hostOf,
} from "../../client/internal.ts";
import { type Client, MessageTooLargeError } from "../../client/mod.ts";
import { measureMessage, messageTimeMsMax } from "../../wire/mod.ts";
import { CACHED_BYTES_MAX, type EncodedMessage, nativePriority } from "../messages/mod.ts";
import { type Publication, PUBLISH_TIMEOUT_MS, type Target } from "./publication.ts";

/** Called once for each copy. Without an error, a majority has synced it. */
export type CopyListener = (publication: Publication, error?: unknown) => void;

class Copy implements Completion {
  order = 0;
  readonly timeoutMs = PUBLISH_TIMEOUT_MS;
  readonly create = false;
  readonly failsWhenFull = true;

  constructor(readonly publication: Publication, readonly listener: CopyListener) {}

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
    const checked = this.#check(message, priority);
    const bytesMax = coreOf(this.#client).cluster.messageBytesMax;
    const bytes = measureMessage(body, undefined, checked.headers, bytesMax);
    if (bytes > bytesMax) throw new MessageTooLargeError(bytes, bytesMax);
    const copy = new Copy(publication, this.#listener);
    const host = hostOf(this.#client);
    const publisher = target.isTopic
      ? host.topicPublisher(target.name)
      : host.publisher(target.name);
    publisher.sendChecked({ ...checked, body }, copy);
  }

  #check(message: EncodedMessage, priority: number): CheckedMessage {
    const last = this.#last;
    const isSame = last?.priority === priority && last.message.headers === message.headers &&
      last.message.ttlMs === message.ttlMs;
    if (isSame) return last.checked;
    const checked = checkMessage(coreOf(this.#client), "", {
      headers: message.headers,
      priority: priority === 0 ? undefined : priority,
      // The command that stores a message also delivers it, so 1 ms means "now or never".
      ttlMs: message.ttlMs === undefined
        ? undefined
        : Math.max(1, Math.min(message.ttlMs, messageTimeMsMax)),
    });
    const isSmall = checked.headers!.length <= CACHED_BYTES_MAX;
    this.#last = isSmall ? { message, priority, checked } : undefined;
    return checked;
  }
}
