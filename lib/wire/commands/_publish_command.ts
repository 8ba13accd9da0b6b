/**
 * Builds publish commands in tests.
 *
 * @module
 */

import { encodeUtf8 } from "../format/bytes.ts";
import type { DedupWindowOptions } from "./dedup_window_codec.ts";
import { encodeMessageOptions, type MessageOptions } from "./message_options.ts";
import { encodeHeaders, type MessageHeaders } from "./message_record.ts";
import { PublishArena, PublishBatch, type PublishTarget } from "./publish_batch.ts";

/** @param messages At least one. */
export function encodePublishCommand(
  target: Omit<PublishTarget, "shard">,
  messages: readonly {
    readonly body: string | Uint8Array;
    readonly key?: string;
    readonly headers?: MessageHeaders;
    readonly options?: MessageOptions;
    readonly time?: DedupWindowOptions;
  }[],
): Uint8Array {
  const batch = new PublishBatch(new PublishArena());
  for (const message of messages) {
    const headers = message.headers === undefined ? undefined : encodeHeaders(message.headers);
    batch.add(
      typeof message.body === "string" ? encodeUtf8(message.body) : message.body,
      message.key,
      headers,
      message.options === undefined ? undefined : encodeMessageOptions(message.options),
      message.time,
    );
  }
  return batch.encodeCommand({ ...target, shard: 0 });
}
