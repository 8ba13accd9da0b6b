/**
 * A message that came from a broker.
 *
 * @module
 */

import {
  decodeMessage,
  decodeUtf8,
  findBody,
  type Message,
  type MessageHeaders,
  type MessageOptions,
} from "../../wire/mod.ts";
import { formatMessageId, type MessagePlace } from "../common/message_id.ts";
import type { MessageMemory } from "../common/message_memory.ts";

/** Stands for a value that has not been decoded yet. */
class UnreadValue {
  constructor(readonly read: (message: ReceivedMessage) => unknown) {}
}

const unread = new UnreadValue(valueOf);

/** A body that can be decoded. */
type Content = Pick<ReceivedMessage, "body" | "text">;

/** The body parsed as JSON; or else as {@linkcode textOrBytesOf} returns it. */
export function valueOf(content: Content): unknown {
  const text = textOrBytesOf(content);
  if (typeof text !== "string") return text;
  try {
    return JSON.parse(text);
  } catch {
    return text;
  }
}

/** The body as a string; or as bytes if it is not UTF-8. */
export function textOrBytesOf(content: Content): string | Uint8Array {
  try {
    return content.text();
  } catch {
    return content.body;
  }
}

/** Decodes the body of a message. Throws a `TypeError` if it is not UTF-8. */
export function decodeText(message: { readonly id: string }, body: Uint8Array): string {
  try {
    return decodeUtf8(body);
  } catch (error) {
    throw new TypeError(`Cannot read message ${message.id} as text: it is not UTF-8`, {
      cause: error,
    });
  }
}

/** A message that came from a broker. It is decoded when you ask for its parts. */
export abstract class ReceivedMessage<Value = unknown> implements MessagePlace {
  abstract readonly queue: string;
  abstract readonly partition: number;
  abstract readonly offset: number;
  /** When the message was published, by the clock of the leader, in milliseconds since the epoch. */
  abstract readonly publishedAtMs: number;
  readonly #memory: MessageMemory;
  readonly #start: number;
  readonly #end: number;
  #message: Message | undefined;
  #body: Uint8Array | undefined;
  #value: unknown = unread;

  /**
   * Messages come from consumers and from `Queue.peek()`.
   *
   * @ignore
   */
  constructor(memory: MessageMemory, start: number, end: number) {
    this.#memory = memory;
    this.#start = start;
    this.#end = end;
  }

  /** Its id, as in `orders/0/17`. */
  get id(): string {
    return formatMessageId(this);
  }

  /** When the message was published, by the clock of the leader. */
  get publishedAt(): Date {
    return new Date(this.publishedAtMs);
  }

  /** The key that it was published with, if any. */
  get key(): string | undefined {
    return this.#decoded.key;
  }

  /** The headers that it was published with; empty if there were none. */
  get headers(): MessageHeaders {
    return this.#decoded.headers;
  }

  /**
   * The options that it was published with: delay, time, time to live, priority and `unique`, as far as it
   * has them.
   */
  get options(): MessageOptions {
    return this.#decoded.options;
  }

  /**
   * The body. It may share its memory with the bodies of messages that came at the same time: copy it with `slice()`
   * before you transfer it to another thread while you hold others, or keep it for long.
   */
  get body(): Uint8Array {
    // One that was transferred is empty.
    if (this.#body === undefined || this.#body.length === 0) {
      this.#body = this.#memory.handOut(this.#bodyStart, this.#end);
    }
    return this.#body;
  }

  /**
   * What the message says. If the queue was given a schema, this is what the schema has made of the message. Otherwise it is
   * the value that the body stands for as JSON, or its text if it is no JSON, or its bytes if it is no text either. So the
   * text `42` is the number 42: {@linkcode text} gives the text in any case. The reply to a request keeps the type that
   * the worker returned.
   */
  get value(): Value {
    if (this.#value instanceof UnreadValue) this.#value = this.#value.read(this);
    return this.#value as Value;
  }

  /**
   * Sets what the schema of the queue has made of the message.
   *
   * @ignore
   */
  setValue(value: Value): void {
    this.#value = value;
  }

  /**
   * Sets how the value is decoded when it is first read.
   *
   * @ignore
   */
  readValueWith(read: (message: ReceivedMessage) => unknown): void {
    this.#value = new UnreadValue(read);
  }

  get #bodyStart(): number {
    return findBody(this.#memory.records, this.#start, this.#end);
  }

  /**
   * The body as text.
   *
   * @returns The text.
   * @throws {TypeError} when the body is not UTF-8.
   */
  text(): string {
    // Reading text costs no copy, unless the application has the body: it may have changed it.
    const isApart = this.#body === undefined;
    const { records } = this.#memory;
    return decodeText(this, isApart ? records.subarray(this.#bodyStart, this.#end) : this.body);
  }

  /**
   * The body as JSON.
   *
   * @returns The value that the JSON stands for.
   * @throws {TypeError} when the body is not UTF-8.
   * @throws {SyntaxError} when the text is not JSON.
   */
  json(): unknown {
    return JSON.parse(this.text());
  }

  static {
    // Otherwise `console.log()` shows only own fields, and omits the id and the content. A computed method would become
    // part of the type.
    Object.defineProperty(this.prototype, Symbol.for("nodejs.util.inspect.custom"), {
      value(this: ReceivedMessage): object {
        const { id, key, headers, value } = this;
        return Object.assign({ id, value, key, headers }, this);
      },
    });
  }

  get #decoded(): Message {
    return this.#message ??= decodeMessage(this.#memory.records, this.#start, this.#end);
  }
}
