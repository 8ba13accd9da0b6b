/**
 * Builds the rows of a job listing from messages, dead letters and job records.
 *
 * @module
 */

import { batchIdOfMessage } from "../../../format/job_batch.ts";
import { customIdOf, placeOfId, placeOfOrigin } from "../../../format/job_record.ts";
import type { JobListState, ListedJob } from "../../../format/job_status.ts";
import { omitUndefined } from "../../../lib/runtime/omit_undefined.ts";
import {
  belongsTo,
  DeadLetterHeader,
  decodeMessage,
  type Message,
  parseDeadLetterHeaders,
} from "../../../lib/wire/mod.ts";
import type { ListJobsQuery } from "../../../lib/wire/messages/job_messages.ts";
import type { PartitionView } from "../../queue/mod.ts";
import { MessageReader } from "../common/message_reader.ts";
import type { Shard } from "../shard/shard.ts";
import { publishedAtMs } from "../time/published_at.ts";

const PREVIEW_LENGTH = 200;

/** A publisher to a dead-letter queue can put an error of any length into the headers. */
const ERROR_LENGTH_MAX = 1_024;

const decoder = new TextDecoder();

/** A row as the node sends it, with its progress as JSON. */
export type JobRow = ListedJob<string>;

type Fields = { readonly [Name in keyof JobRow]?: JobRow[Name] | undefined };

/** Reads the rows of one step. It is valid only until the next command or other read of the log. */
export class JobRows {
  /** The approximate number of bytes read from the log. */
  readBytes = 0;
  readonly #shard: Shard;
  readonly #partition: PartitionView;
  readonly #query: ListJobsQuery;
  readonly #reader: MessageReader;
  #entryIndex = 0;

  constructor(shard: Shard, partition: PartitionView, query: ListJobsQuery) {
    this.#shard = shard;
    this.#partition = partition;
    this.#query = query;
    this.#reader = new MessageReader(shard.store);
  }

  /** The row of a job record; `undefined` if the query's filters reject it. */
  recorded(offset: number): JobRow | undefined {
    const jobs = this.#partition.results!;
    const record = jobs.recordOf(offset)!;
    const { key, batchId, attempts, error, progress, startedMs, endedMs } = record;
    const customId = jobs.customIdOf(offset);
    if (!this.#matches(key, customId, batchId)) return undefined;
    let { result } = record;
    if (!(result instanceof Uint8Array)) {
      const { entryIndex, position, length } = result;
      result = this.#count(entryIndex, this.#shard.entry(entryIndex).data)
        .subarray(position, position + length);
    }
    return rowOf(this.#query.state, {
      ...this.#idsOf(offset, record.origin, customId),
      key,
      batchId,
      attempts,
      error,
      progress,
      publishedAtMs: this.#dateOf(record.publishedMs),
      startedAtMs: this.#dateOf(startedMs),
      finishedAtMs: this.#dateOf(endedMs),
      durationMs: startedMs && Math.max(0, endedMs - startedMs),
      // The first byte is the type of the result.
      resultPreview: result.length > 1 ? previewOf(result.subarray(1)) : undefined,
    });
  }

  /** The row of a live message; `undefined` if the query's filters reject it. */
  live(offset: number): JobRow | undefined {
    const partition = this.#partition;
    const { state, attempts, error, progress, dueAtMs } = partition.messageStatus(offset);
    // A parked dead letter is stored as a delayed message, but has failed.
    if (state === "failed") return undefined;
    const { message: { key, headers, body }, publishedMs } = this.#read(offset);
    const customId = customIdOf(headers);
    const ids = this.#idsOf(offset, partition.results?.noteOf(offset)?.origin, customId);
    const batchId = batchIdOfMessage({ id: ids.messageId, headers });
    if (!this.#matches(key, customId, batchId)) return undefined;
    const startedMs = partition.leaseStartOf(offset);
    return rowOf(this.#query.state, {
      ...ids,
      key,
      batchId,
      attempts,
      error,
      progress,
      publishedAtMs: this.#dateOf(publishedMs),
      dueAtMs: this.#dateOf(dueAtMs),
      startedAtMs: this.#dateOf(startedMs),
      durationMs: startedMs && Math.max(0, this.#shard.nowMs - startedMs),
      bodyPreview: previewOf(body),
    });
  }

  /** The row of a message in a dead-letter queue; `undefined` if the query's filters reject it. */
  deadLetter(offset: number): JobRow | undefined {
    const { message: { key, headers, body }, publishedMs } = this.#read(offset);
    const { queueName } = this.#partition.identity;
    const death = parseDeadLetterHeaders(headers);
    if (!belongsTo(this.#query.diedIn, death, queueName)) return undefined;
    const messageId = this.#idOf(offset);
    const queue = startOf(death?.queue ?? queueName, ERROR_LENGTH_MAX);
    const job = headers[DeadLetterHeader.job] ?? `${death?.partition}/${death?.offset}`;
    const id = placeOfId(queue, `${queue}/${job}`) ? `${queue}/${job}` : messageId;
    const customId = customIdOf(headers);
    const batchId = headers[DeadLetterHeader.batch] ?? batchIdOfMessage({ id, headers });
    if (!this.#matches(key, customId, batchId)) return undefined;
    return rowOf("failed", {
      id,
      messageId,
      jobId: customId && `${queue}/jobs/${customId}`,
      key,
      batchId,
      attempts: validNumber(death?.deliveryCount) ?? 0,
      error: death?.detail && startOf(death.detail, ERROR_LENGTH_MAX),
      reason: death?.reason,
      publishedAtMs: validNumber(death?.publishedAtMs),
      finishedAtMs: validNumber(death?.atMs) ?? this.#dateOf(publishedMs),
      bodyPreview: previewOf(body),
    });
  }

  #matches(key?: string, customId?: string, batchId?: string): boolean {
    const query = this.#query;
    return (query.key ?? key) === key && (query.customId ?? customId) === customId &&
      (query.batchId ?? batchId) === batchId;
  }

  #read(offset: number): { message: Message; publishedMs: number } {
    const { entryIndex, position } = this.#partition.locate(offset);
    const data = this.#count(entryIndex, this.#reader.read(entryIndex, position));
    const { start, end } = this.#reader.bounds;
    const publishedMs = publishedAtMs(this.#shard, data, position);
    return { message: decodeMessage(data, start, end), publishedMs };
  }

  #count(entryIndex: number, data: Uint8Array): Uint8Array {
    if (entryIndex !== this.#entryIndex) this.readBytes += data.length;
    this.#entryIndex = entryIndex;
    return data;
  }

  /** @param origin Set for a redriven message, whose job keeps the id of its first message. */
  #idsOf(offset: number, origin?: number, customId?: string): Fields & { messageId: string } {
    const { queueName } = this.#partition.identity;
    const messageId = this.#idOf(offset);
    const first = origin === undefined ? undefined : placeOfOrigin(origin, []);
    const id = first ? `${queueName}/${first.partition}/${first.offset}` : messageId;
    return { id, messageId, jobId: customId && `${queueName}/jobs/${customId}` };
  }

  #idOf(offset: number): string {
    const { queueName, number } = this.#partition.identity;
    return `${queueName}/${number}/${offset}`;
  }

  #dateOf(logMs: number | undefined): number | undefined {
    return logMs === undefined ? undefined : validNumber(this.#shard.dateOf(logMs));
  }
}

function rowOf(state: JobListState, fields: Fields): JobRow {
  return omitUndefined({ state, ...fields }) as JobRow;
}

/**
 * Drops a value that the protocol cannot carry, such as one from a header that a publisher has set.
 */
function validNumber(value: number | undefined): number | undefined {
  return Number.isSafeInteger(value) && value! >= 0 ? value : undefined;
}

/**
 * Decodes only the start of the bytes. A UTF-8 character has at most four bytes, so a character
 * that this splits lies beyond the preview.
 */
function previewOf(bytes: Uint8Array): string {
  const text = decoder.decode(bytes.subarray(0, 4 * PREVIEW_LENGTH + 4));
  return startOf(text, PREVIEW_LENGTH);
}

/** Cuts a string without splitting a surrogate pair. */
function startOf(text: string, length: number): string {
  return text.slice(0, length).replace(/[\ud800-\udbff]$/, "");
}
