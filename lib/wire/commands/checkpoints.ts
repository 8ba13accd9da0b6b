/**
 * Reads checkpoints from their log entries, and adds them to the messages of their jobs.
 *
 * @module
 */

import { CHECKPOINT_HEADER } from "../../../format/job_record.ts";
import { decodeUtf8 } from "../format/bytes.ts";
import { decodeCborMap } from "../format/cbor.ts";
import { bytes } from "../format/readers.ts";
import { commandHeaderBytes } from "./command_header.ts";
import { encodeMessageOptions } from "./message_options.ts";
import { decodeMessage, encodeHeaders } from "./message_record.ts";
import { PublishArena, PublishBatch } from "./publish_batch.ts";

/** The JSON in a `saveCheckpoint` or `arriveCheckpoint` command. */
export function checkpointIn(command: Uint8Array): Uint8Array {
  return bytes(decodeCborMap(command.subarray(commandHeaderBytes))["value"], "value");
}

/** Copies a message record, and sets the header that holds its checkpoint. */
export function withCheckpoint(record: Uint8Array, checkpoint: Uint8Array): Uint8Array {
  const { key, headers, options, body } = decodeMessage(record, 0, record.length);
  const encoded = encodeHeaders({ ...headers, [CHECKPOINT_HEADER]: decodeUtf8(checkpoint) });
  const batch = new PublishBatch(new PublishArena());
  batch.add(body, key, encoded, encodeMessageOptions(options));
  return batch.recordAt(0);
}
