/**
 * The base class of received messages.
 *
 * @module
 */

import {
  checkpointHeaderOf,
  decodeMessage,
  decodeUtf8,
  findBody,
  JOB_ID_HEADER,
  type Message,
  type MessageHeaders,
  type MessageOptions,
  placeOfId,
  RecordFlag,
  TYPE_HEADER,
  withoutCheckpoint,
} from "../../lib/wire/mod.ts";
import { ROUTING_KEY_HEADER, TOPIC_HEADER } from "../../format/topic.ts";
import { formatMessageId, type MessagePlace } from "../common/message_id.ts";
import type { MessageMemory } from "../common/message_memory.ts";
import { batchIdOfMessage } from "../../format/job_batch.ts";
import { customIdOf } from "../../format/job_record.ts";
import { formatJobId } from "../common/job_id.ts";
import { parseJson } from "../typed/parse_json.ts";
import { valueOf, withoutTypeMark } from "../typed/type_mark.ts";

/** A placeholder for a value that has not been decoded yet. */
class UnreadValue {
  constructor(readonly read: (message: ReceivedMessage) => unknown) {}
}

const unread = new UnreadValue(valueOf);

/** Decodes the body of a message. Throws a `TypeError` if it is not UTF-8. */
export function decodeText(message: { readonly id: string }, body: Uint8Array): string {
  try {
    return decodeUtf8(body);
  } catch (error) {
    throw new TypeError(`Cannot read message ${message.id} as text: it is not valid UTF-8`, {
      cause: error,
    });
  }
}

/** A message received from the broker. Its fields are decoded on first access. */
export abstract class ReceivedMessage<Value = unknown> implements MessagePlace {
  abstract readonly queue: string;
  abstract readonly partition: number;
  abstract readonly offset: number;
  /** The publish time on the leader's clock, in milliseconds since the epoch. */
  abstract readonly publishedAtMs: number;
  readonly #memory: MessageMemory;
  readonly #start: number;
  readonly #end: number;
  #message: Message | undefined;
  #body: Uint8Array | undefined;
  #value: unknown = unread;

  /**
   * Consumers and `Queue.peek()` create received messages.
   *
   * @ignore
   */
  constructor(memory: MessageMemory, start: number, end: number) {
    this.#memory = memory;
    this.#start = start;
    this.#end = end;
  }

  /** The message id, such as `orders/0/17`. */
  get id(): string {
    return formatMessageId(this);
  }

  /**
   * The id for `Client.job()`: `QUEUE/jobs/ID` if the publisher chose a `jobId`, and otherwise the
   * message id. In a queue with `resultTtlMs`, a redriven job keeps the id of its first message.
   */
  get jobId(): string {
    const customId = customIdOf(this.headers);
    if (customId !== undefined) return formatJobId({ queue: this.queue, customId });
    const id = this.headers[JOB_ID_HEADER];
    return placeOfId(this.queue, id) === undefined ? this.id : id!;
  }

  /** The publish time on the leader's clock. */
  get publishedAt(): Date {
    return new Date(this.publishedAtMs);
  }

  /**
   * The id of the job batch of which the message is a member or the completion job, if any. Pass it
   * to `client.batches.status()`.
   */
  get batchId(): string | undefined {
    return batchIdOfMessage(this);
  }

  /** The topic that the message was published to, if any. */
  get topic(): string | undefined {
    return this.headers[TOPIC_HEADER];
  }

  /** The routing key that the message was published to a topic with, if any. */
  get routingKey(): string | undefined {
    return this.headers[ROUTING_KEY_HEADER];
  }

  /** The message key, if any. */
  get key(): string | undefined {
    return this.#decoded.key;
  }

  /** The message headers. Empty if there are none. */
  get headers(): MessageHeaders {
    return withoutTypeMark(withoutCheckpoint(this.#decoded.headers));
  }

  /**
   * The header that says that the body is text or bytes, if it has one.
   *
   * @ignore
   */
  get typeMark(): string | undefined {
    const hasHeaders = (this.#memory.records[this.#start]! & RecordFlag.headers) !== 0;
    return hasHeaders ? this.#decoded.headers[TYPE_HEADER] : undefined;
  }

  /**
   * The last checkpoint that an earlier delivery of the job saved; `undefined` if there is none.
   * See `Delivery.saveCheckpoint()`.
   */
  get checkpoint(): unknown {
    return this.parseCheckpoint(parseJson);
  }

  /**
   * The checkpoint, read with another JSON parser.
   *
   * @ignore
   */
  parseCheckpoint(parse: (json: string) => unknown): unknown {
    const json = checkpointHeaderOf(this.#decoded.headers);
    try {
      return json === undefined ? undefined : parse(json);
    } catch {
      // A publisher can set these headers to any value.
      return undefined;
    }
  }

  /**
   * The options that the message was published with: delay, due time, TTL, priority and
   * deduplication key (`unique`).
   */
  get options(): MessageOptions {
    return this.#decoded.options;
  }

  /**
   * The raw body. It may share its buffer with other messages that arrived together. Copy it with
   * `slice()` before you keep it for long, or transfer it to another thread while you still use
   * other bodies.
   */
  get body(): Uint8Array {
    // Create the view on first access, and again if the application transferred its buffer, which
    // sets the length to 0.
    if (this.#body === undefined || this.#body.length === 0) {
      this.#body = this.#memory.safeView(this.#bodyStart, this.#end);
    }
    return this.#body;
  }

  /**
   * The value that was published, or with a schema, the schema's output. A body from another
   * interface, such as HTTP, is the parsed JSON, or a string if it is not JSON, or bytes if it is
   * not UTF-8. Reading a property whose number JavaScript cannot hold throws a `RangeError`.
   */
  get value(): Value {
    if (this.#value instanceof UnreadValue) this.#value = this.#value.read(this);
    return this.#value as Value;
  }

  /**
   * Stores the schema's output as the value.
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

  /**
   * The body without a copy. The caller must neither change nor transfer it.
   *
   * @ignore
   */
  get borrowedBody(): Uint8Array {
    return this.#memory.records.subarray(this.#bodyStart, this.#end);
  }

  /**
   * The encoded key, headers and options, without a copy.
   *
   * @ignore
   */
  get borrowedHead(): Uint8Array {
    return this.#memory.records.subarray(this.#start, this.#bodyStart);
  }

  /**
   * The size of the stored message.
   *
   * @ignore
   */
  get recordBytes(): number {
    return this.#end - this.#start;
  }

  get #bodyStart(): number {
    return findBody(this.#memory.records, this.#start, this.#end);
  }

  /**
   * Decodes the body as UTF-8.
   *
   * @returns The text.
   * @throws {TypeError} when the body is not UTF-8.
   */
  text(): string {
    // Avoid a copy, unless the application has accessed `body` and may have modified it.
    const isBodyUnread = this.#body === undefined;
    const { records } = this.#memory;
    return decodeText(
      this,
      isBodyUnread ? records.subarray(this.#bodyStart, this.#end) : this.body,
    );
  }

  /**
   * Parses the body as JSON. Numbers that are too large are handled as in {@linkcode value}.
   *
   * @returns The parsed value.
   * @throws {TypeError} when the body is not UTF-8.
   * @throws {SyntaxError} when the text is not JSON.
   */
  json(): unknown {
    return parseJson(this.text());
  }

  static {
    // Makes `console.log()` show the id and the content, which are getters and would be omitted.
    // Defined here because a method with a computed name would become part of the type.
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
