/**
 * Reads the keys and headers of a command's messages on demand, for fan-out.
 *
 * @module
 */

import type { MessageLabels } from "../../queue/format/feeds.ts";
import { partitionOfKey } from "./partition_of_key.ts";
import { messageEnd, messageStart } from "./publish_batch.ts";
import { decodeMessage, type MessageHeaders, readMessageDetails } from "./message_record.ts";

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
    return decodeMessage(command, messageStart(command, position), messageEnd(command, position))
      .headers;
  }

  partitionOf(position: number, partitions: number): number | undefined {
    const key = this.keyOf(position);
    return key === undefined ? undefined : partitionOfKey(key, partitions);
  }
}
