/**
 * Publishes with an `Idempotency-Key`. The key becomes the deduplication key. A digest of the
 * content is stored with it, to detect a key that is reused for a different message. The content is
 * the body, the routing key and the job id. Other options, such as a delay, may be recomputed for a
 * retry, so a difference is only a warning.
 *
 * A window lasts up to seven days, so a data directory or a backup may hold keys in the forms of
 * lower feature levels. A retry must match each of them:
 *
 * | stored at level | quotes  | digest                                     |
 * | --------------- | ------- | ------------------------------------------ |
 * | 5 and above     | removed | content, U+001F, options                   |
 * | 3 and 4         | removed | body and options; or body, without padding |
 * | 2               | kept    | body, with or without Base64 padding (`=`) |
 *
 * @module
 */

import { createHash } from "node:crypto";
import { coreOf, hasCode, hasDedupWindow } from "../../../../client/internal.ts";
import {
  type Client,
  ErrorCode,
  type PublishMessageOptions,
  type Receipt,
} from "../../../../client/mod.ts";
import { DIGEST_PREFIX_END } from "../../../../format/commands.ts";
import { ROUTING_KEY_HEADER, topicNameOf } from "../../../../format/topic.ts";
import { httpLimits } from "../common/limits.ts";
import { RequestError } from "../common/problem.ts";
import type { Warn } from "./warnings.ts";

/** A request with an `Idempotency-Key`. */
export interface IdempotentRequest {
  readonly client: Client;
  /** A queue name, or `topic:NAME`. */
  readonly target: string;
  /** The value of the header. */
  readonly header: string;
  readonly body: Uint8Array;
  /**
   * The options from the query string. HTTP headers are not in the digest, because trace ids change
   * with each retry.
   */
  readonly options: PublishMessageOptions;
  readonly warn: Warn;
}

/** Publishes a message at most once per key within the deduplication window. */
export async function publishOnce(
  request: IdempotentRequest,
  publish: (options: PublishMessageOptions) => Promise<Receipt>,
): Promise<Receipt> {
  const { target, header, body, options, warn } = request;
  if (options.unique !== undefined) {
    throw new RequestError("Cannot use Idempotency-Key and unique together: remove one of them");
  }
  // A script with an unset variable sends `""`. As a key, it would deduplicate unrelated requests
  // that have equal bodies.
  if (header === '""') throw new RequestError("The Idempotency-Key is empty: send a unique value");
  const bodyDigest = digestOf(body);
  const { key, delayMs, at, ttlMs, priority = 0, headers = {}, jobId } = options;
  const sorted = Object.entries(headers).sort(([a], [b]) => a < b ? -1 : 1);
  const fields = [bodyDigest, key, delayMs, at, ttlMs, priority, sorted];
  const digest = digestOf(JSON.stringify(jobId === undefined ? fields : [...fields, jobId]));
  const routingKey = topicNameOf(target) && (headers[ROUTING_KEY_HEADER] ?? "");
  const content = digestOf(JSON.stringify([bodyDigest, routingKey, jobId])).slice(0, 32) +
    DIGEST_PREFIX_END;
  const exact = content + digest.slice(0, 10);
  const unique = await storedKeyOf(request);
  // A new key stores the first digest. The others are tried only after a conflict.
  const digests = [exact, content, digest, `${bodyDigest}=`, bodyDigest];
  const once = { uniqueForMs: httpLimits.keyMsDefault, ...options, unique };
  for (;;) {
    try {
      const uniqueDigest = digests.shift();
      const receipt = await publish({ ...once, uniqueDigest });
      if (uniqueDigest === content && receipt.duplicate) {
        warn(
          "parameter-ignored",
          `Message ${receipt.id} keeps the options of the first request with this Idempotency-Key: ` +
            "use a new key to publish with other options",
        );
      }
      return receipt;
    } catch (error) {
      if (!hasCode(error, ErrorCode.uniqueConflict) || digests.length === 0) throw error;
    }
  }
}

function digestOf(data: Uint8Array | string): string {
  return createHash("sha256").update(data).digest("base64url");
}

/**
 * The IETF draft writes the key as a quoted string, and most clients send it bare. The quotes stay
 * only if the key was stored with them at level 2, which has no topics.
 */
async function storedKeyOf(
  { client, target, header, options: { key, timeoutMs } }: IdempotentRequest,
): Promise<string> {
  const bare = /^"((?:[^"\\]|\\["\\])+)"$/.exec(header)?.[1]?.replace(/\\(.)/g, "$1");
  if (bare === undefined) return header;
  if (topicNameOf(target) !== undefined) return bare;
  const isStored = await hasDedupWindow(coreOf(client), target, header, key, { timeoutMs });
  return isStored ? header : bare;
}
