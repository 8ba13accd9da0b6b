/**
 * Publishes the rows that a relay has read for one queue, and sorts them by outcome.
 *
 * Each partition gets one `publishBatch()`, which is atomic, so a row cannot overtake an earlier
 * one of its key. A batch across partitions could be stored in part without reporting which part,
 * and those rows would stay in the table beyond their deduplication window.
 *
 * The rows that follow an invalid row of their key are left out, and stay pending.
 *
 * @module
 */

import {
  argumentTypeError,
  ErrorCode,
  measureMessage,
  partitionOfKey,
} from "../../lib/wire/mod.ts";
import { messageOf } from "../../lib/runtime/thrown.ts";
import type { ClientCore } from "../cluster/core.ts";
import { hasCode, MessageTooLargeError } from "../common/errors.ts";
import { jobIdProblem } from "../common/job_id.ts";
import { type CheckedMessage, checkMessage } from "../publish/checked_message.ts";
import { type MessageBody, SerializedBody } from "../typed/message_body.ts";
import type { OutgoingMessage } from "../publish/message_properties.ts";
import type { Publisher } from "../publish/publisher.ts";
import { checkedColumn, type ColumnText, decodeColumn } from "./column_text.ts";
import { type OutboxHead, type OutboxRow, rowBytesMax, type RowError } from "./outbox_table.ts";
import type { CheckedRelayOptions } from "./relay_options.ts";
import { findDestination, isForTopic } from "../topics/routing_key.ts";

/**
 * The entry of a row's `headers` that sets `jobId`. It is not the header that carries the id, so a
 * row with the copied headers of a job does not take that job's id.
 */
const JOB_ID_ENTRY = "flowmq-outbox-job-id";

/** What a round needs from its relay. */
export interface RoundHost {
  readonly core: ClientCore;
  readonly options: CheckedRelayOptions;
  /** Aborted when the relay stops waiting for the cluster and the database. */
  readonly abandoned: AbortSignal;
  publisher(queue: string): Publisher;
}

/** Rows that one partition has confirmed. */
export interface StoredRows {
  readonly partition: { readonly id: number; readonly shard: number };
  readonly tokens: readonly string[];
}

interface ValidRow {
  readonly row: OutboxRow;
  readonly message: OutgoingMessage<MessageBody>;
  readonly checked: CheckedMessage;
  /** Its place among the rows of the round. */
  readonly position: number;
}

/** Create it before reading the rows, because it tracks their age. */
export class OutboxRound {
  /** The rows that the cluster has confirmed. */
  readonly published: OutboxRow[] = [];
  /** The same by partition, without the partitions that are blocked. */
  readonly stored: StoredRows[] = [];
  /** The rows that can never be published as they are. */
  readonly invalid: RowError[] = [];
  /** The oldest row that must be retried. It is the queue's next head. */
  blocked: RowError | undefined;
  readonly #host: RoundHost;
  readonly #queue: string;
  readonly #storedQueue: ColumnText;
  readonly #startMs: { readonly wall: number; readonly monotonic: number };
  /** The first row of each partition that must be retried. */
  readonly #errors = new Map<OutboxRow, unknown>();
  /** By key: the position of its first invalid row. */
  readonly #stoppedAt = new Map<string | undefined, number>();
  /** The queue's limit on the size of a message; 0 for none. */
  #bytesMax = 0;

  constructor(host: RoundHost, { queue, storedQueue }: OutboxHead) {
    this.#host = host;
    this.#queue = queue;
    this.#storedQueue = storedQueue;
    this.#startMs = { wall: host.core.runtime.clock.now(), monotonic: host.core.nowMs };
  }

  async publish(rows: readonly OutboxRow[]): Promise<void> {
    // The key of a row that is too large to read is unknown, so the round ends with that row.
    const count = rows.findIndex(({ bytes }) => bytes > rowBytesMax) + 1 || rows.length;
    const valid = rows.slice(0, count).flatMap((row, at) => this.#validate(row, at));
    if (valid.length === 0) return;
    try {
      const parts = await this.#byPartition(valid);
      await Promise.all(parts.map(async ({ partition, rows }) => {
        if (!await this.#send(rows)) return;
        const published = new Set(this.published);
        const tokens = rows.flatMap(({ row }) => published.has(row) ? row.token : []);
        this.stored.push({ partition, tokens });
      }));
    } catch (error) {
      if (!hasCode(error, ErrorCode.queueNameInvalid)) this.#errors.set(valid[0]!.row, error);
      else for (const { row } of valid) this.invalid.push({ token: row.token, error });
    }
    const first = rows.find((row) => this.#errors.has(row));
    if (first === undefined) return;
    this.blocked = { token: first.token, error: this.#errors.get(first) };
    // The cached partition count may be outdated.
    this.#host.core.queues.evict(this.#queue);
  }

  #validate(row: OutboxRow, position: number): ValidRow[] {
    const { core, options } = this.#host;
    try {
      if (row.bytes > rowBytesMax) {
        throw new MessageTooLargeError(row.bytes, core.cluster.messageBytesMax);
      }
      checkedColumn("queue", this.#storedQueue);
      const message = messageOfRow(row, options.uniqueForMs);
      return [{ row, message, checked: checkMessage(core, message.body, message), position }];
    } catch (error) {
      this.#reject(row, position, error);
      return [];
    }
  }

  #reject({ token, key }: OutboxRow, position: number, error: unknown): void {
    this.invalid.push({ token, error });
    if (key === null) return;
    const text = decodeColumn(key);
    this.#stoppedAt.set(text, Math.min(position, this.#stoppedAt.get(text) ?? Infinity));
  }

  #isTooLarge({ checked: { body, key, headers } }: ValidRow): boolean {
    const bytesMax = this.#bytesMax;
    return bytesMax > 0 && measureMessage(body, key, headers, bytesMax) > bytesMax;
  }

  async #byPartition(
    rows: readonly ValidRow[],
  ): Promise<{ partition: StoredRows["partition"]; rows: ValidRow[] }[]> {
    const { core, options: { create, timeoutMs }, abandoned: signal } = this.#host;
    const { message } = rows.find((one) => isForTopic(this.#queue, one.message)) ?? rows[0]!;
    const wait = { timeoutMs, signal };
    const { partitions, settings } = await findDestination(
      core,
      this.#queue,
      message,
      create,
      wait,
    );
    this.#bytesMax = settings.messageBytesMax;
    const parts = partitions.map((partition) => ({ partition, rows: [] as ValidRow[] }));
    for (const one of rows) {
      parts[partitionOfKey(one.message.key ?? one.row.token, parts.length)]!.rows.push(one);
    }
    return parts.filter((part) => part.rows.length > 0);
  }

  /** Publishes rows of one partition, and returns whether later rows may follow. */
  async #send(given: readonly ValidRow[]): Promise<boolean> {
    const { options: { create, timeoutMs }, abandoned: signal } = this.#host;
    if (this.#isStale) return false;
    const rows = given.filter(({ message, position }) =>
      position < (this.#stoppedAt.get(message.key) ?? Infinity)
    );
    if (rows.length === 0) return true;
    // The cluster would reject a row that is too large, and store the later rows of its key.
    if (rows.length > 1 && rows.some((one) => this.#isTooLarge(one))) return this.#bisect(rows);
    try {
      const messages = rows.map(({ message }) => message);
      await this.#host.publisher(this.#queue).relayBatch(messages, { create, timeoutMs, signal });
      for (const { row } of rows) this.published.push(row);
      return true;
    } catch (error) {
      // The cluster rejects single messages with these codes, and stores the rest. Bisection finds
      // them, and deduplication discards the repeats.
      if (rows.length > 1 && hasCode(error, ErrorCode.messageTooLarge, ErrorCode.limitReached)) {
        return this.#bisect(rows);
      }
      const { row, position } = rows[0]!;
      const isInvalid = hasCode(error, ErrorCode.messageTooLarge);
      if (isInvalid) this.#reject(row, position, error);
      else this.#errors.set(row, error);
      return isInvalid;
    }
  }

  async #bisect(rows: readonly ValidRow[]): Promise<boolean> {
    const half = rows.length >> 1;
    return await this.#send(rows.slice(0, half)) && await this.#send(rows.slice(half));
  }

  /**
   * Whether the process was frozen since the read. Another relay may have published the rows so
   * long ago that their windows have ended.
   */
  get #isStale(): boolean {
    const { leaseMs, timeoutMs } = this.#host.options;
    return this.ageMs > leaseMs + timeoutMs;
  }

  /** The time since the read began. The monotonic clock can stop while a machine is suspended. */
  get ageMs(): number {
    const { core } = this.#host;
    const { wall, monotonic } = this.#startMs;
    return Math.max(core.runtime.clock.now() - wall, core.nowMs - monotonic);
  }
}

function messageOfRow(row: OutboxRow, uniqueForMs: number): OutgoingMessage<MessageBody> {
  const given = row.headers === null
    ? undefined
    : parseHeaders(checkedColumn("headers", row.headers));
  return {
    body: row.body === null ? row.body_bytes ?? "" : new SerializedBody(row.body),
    key: row.key === null ? undefined : checkedColumn("key", row.key),
    routingKey: row.routing_key === null
      ? undefined
      : checkedColumn("routing_key", row.routing_key),
    ...splitJobId(given),
    priority: row.priority ?? undefined,
    delayMs: row.delay_ms ?? undefined,
    at: row.deliver_at ?? undefined,
    ttlMs: row.ttl_ms ?? undefined,
    unique: row.token,
    uniqueForMs,
  };
}

function splitJobId(given: OutgoingMessage["headers"]): Pick<OutgoingMessage, "headers" | "jobId"> {
  if (given?.[JOB_ID_ENTRY] === undefined) return { headers: given };
  const { [JOB_ID_ENTRY]: jobId, ...headers } = given;
  const problem = jobIdProblem(jobId);
  if (problem === undefined) return { headers, jobId };
  throw argumentTypeError(`Cannot publish a row: its ${JOB_ID_ENTRY} is an ${problem}`);
}

/** Omits headers that are `null`, which is what SQL's JSON functions make of a missing value. */
function parseHeaders(json: string): OutgoingMessage["headers"] {
  try {
    const headers = JSON.parse(json) ?? undefined;
    if (typeof headers !== "object" || Array.isArray(headers)) return headers;
    for (const name of Object.keys(headers)) if (headers[name] === null) delete headers[name];
    return headers;
  } catch (error) {
    throw argumentTypeError(
      `Cannot publish a row: headers must be a JSON object of strings: ${messageOf(error)}`,
    );
  }
}
