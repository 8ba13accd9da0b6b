/**
 * Reads the keys and headers of a command's messages on demand, for fan-out.
 *
 * @module
 */

import { type MessageLabels, PROPERTIES_HEADER } from "../../../format/feeds.ts";
import { CUSTOM_ID_HEADER } from "../../../format/job_record.ts";
import { encodeUtf8, includesBytes } from "../format/bytes.ts";
import { partitionOfKey } from "./partition_of_key.ts";
import { messageEnd, messageStart, publishCount } from "./publish_batch.ts";
import {
  decodeMessage,
  findBody,
  type MessageHeaders,
  readMessageDetails,
  RecordFlag,
} from "./message_record.ts";
import type { MemberLabels } from "../../../format/job_batch.ts";

const NO_HEADERS: MessageHeaders = Object.freeze({});
const CUSTOM_ID_NAME = encodeUtf8(CUSTOM_ID_HEADER);

/**
 * A message's labels are its key and headers. The command must have the publish layout and be
 * validated already.
 */
export class CommandLabels implements MessageLabels {
  readonly #command: Uint8Array;

  constructor(command: Uint8Array) {
    this.#command = command;
  }

  keyOf(position: number): string | undefined {
    return readMessageDetails(this.#command, messageStart(this.#command, position)).key;
  }

  headersOf(position: number): MessageHeaders {
    const command = this.#command;
    const start = messageStart(command, position);
    if ((command[start]! & RecordFlag.headers) === 0) return NO_HEADERS;
    return decodeMessage(command, start, messageEnd(command, position)).headers;
  }

  mayHaveCustomId(position: number): boolean {
    const command = this.#command;
    const start = messageStart(command, position);
    if ((command[start]! & RecordFlag.headers) === 0) return false;
    const end = findBody(command, start, messageEnd(command, position));
    return includesBytes(command, start, end, CUSTOM_ID_NAME);
  }

  partitionOf(position: number, partitions: number): number | undefined {
    const key = this.keyOf(position);
    return key === undefined ? undefined : partitionOfKey(key, partitions);
  }

  amqpPropertyBytes(): number {
    const command = this.#command;
    let bytes = 0;
    for (let position = publishCount(command) - 1; position >= 0; position--) {
      if (this.headersOf(position)[PROPERTIES_HEADER] === undefined) continue;
      const start = messageStart(command, position);
      bytes += findBody(command, start, messageEnd(command, position)) - start;
    }
    return bytes;
  }
}

/**
 * The headers of batch members. Consecutive members usually have the same, which are decoded once.
 */
export class BatchMemberLabels implements MemberLabels {
  readonly #command: Uint8Array;
  /** The last headers, and the range of their record without its body. */
  #headers: MessageHeaders = {};
  #start = 0;
  #length = 0;

  constructor(command: Uint8Array) {
    this.#command = command;
  }

  headersOf(position: number): MessageHeaders {
    const command = this.#command;
    const start = messageStart(command, position);
    const end = messageEnd(command, position);
    const length = findBody(command, start, end) - start;
    let isSame = length === this.#length;
    for (let at = 0; isSame && at < length; at++) {
      isSame = command[start + at] === command[this.#start + at];
    }
    if (isSame) return this.#headers;
    this.#start = start;
    this.#length = length;
    return this.#headers = decodeMessage(command, start, end).headers;
  }
}
