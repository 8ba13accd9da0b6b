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
import { encodeHeaders, measureMessage, messageTimeMsMax } from "../../wire/mod.ts";
import { decodeHeaders, type EncodedMessage, nativePriority } from "../messages/mod.ts";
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
  /** An empty message with the options of the last one, which rarely change. */
  #last: { ttlMs: number | undefined; priority: number; checked: CheckedMessage } | undefined;

  constructor(client: Client, listener: CopyListener) {
    this.#client = client;
    this.#listener = listener;
  }

  /** Throws if the message is invalid or too large. The listener is not called then. */
  send(publication: Publication, target: Target): void {
    const { body, message } = publication;
    const headers = target.headers === undefined
      ? message.headers
      : encodeHeaders({ ...decodeHeaders(message.headers), ...target.headers });
    const checked = this.#checkOptions(message);
    const bytesMax = coreOf(this.#client).cluster.messageBytesMax;
    const bytes = measureMessage(body, undefined, headers, bytesMax);
    if (bytes > bytesMax) throw new MessageTooLargeError(bytes, bytesMax);
    const copy = new Copy(publication, this.#listener);
    const host = hostOf(this.#client);
    const publisher = target.isTopic
      ? host.topicPublisher(target.name)
      : host.publisher(target.name);
    publisher.sendChecked({ ...checked, body, headers }, copy);
  }

  #checkOptions({ ttlMs, priority: given = 0 }: EncodedMessage): CheckedMessage {
    const priority = nativePriority(given);
    const last = this.#last;
    if (last?.priority === priority && last.ttlMs === ttlMs) return last.checked;
    const checked = checkMessage(coreOf(this.#client), "", {
      priority: priority === 0 ? undefined : priority,
      // The command that stores a message also delivers it, so 1 ms means "now or never".
      ttlMs: ttlMs === undefined ? undefined : Math.max(1, Math.min(ttlMs, messageTimeMsMax)),
    });
    this.#last = { ttlMs, priority, checked };
    return checked;
  }
}
