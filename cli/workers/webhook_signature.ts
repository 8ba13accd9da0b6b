/**
 * The ids and symmetric (`v1`) signatures of Standard Webhooks: https://www.standardwebhooks.com.
 *
 * @module
 */

import { hmac } from "npm:@noble/hashes@2.5.1/hmac.js";
import { sha256 } from "npm:@noble/hashes@2.5.1/sha2.js";
import { bytesToHex, utf8ToBytes } from "npm:@noble/hashes@2.5.1/utils.js";
import { UsageError } from "../terminal/failures.ts";

const secretPrefix = "whsec_";

/** The key sizes that the specification allows. */
const keyBytesMin = 24;
const keyBytesMax = 64;

/** Each secret adds a signature to every request. */
const secretsMax = 8;

/**
 * Decodes secrets that are separated by whitespace or commas.
 *
 * @param place The flag, variable or file that holds them. Errors never quote a secret.
 * @throws {UsageError} If a secret is malformed.
 */
export function parseSigningKeys(text: string, place: string): Uint8Array[] {
  const secrets = text.match(/[^\s,]+/g) ?? [];
  if (secrets.length === 0 || secrets.length > secretsMax) {
    throw new UsageError(`${place} has ${secrets.length} secrets: expected 1 to ${secretsMax}`);
  }
  return secrets.map((secret, i) => {
    const key = decodeSecret(secret);
    if (key.length >= keyBytesMin && key.length <= keyBytesMax) return key;
    throw new UsageError(
      `secret ${i + 1} in ${place} is invalid: expected ${secretPrefix} and ${keyBytesMin} to ` +
        `${keyBytesMax} bytes in Base64. Create one with: ` +
        `echo "${secretPrefix}$(openssl rand -base64 32)"`,
    );
  });
}

/** Returns no bytes for a malformed secret. */
function decodeSecret(secret: string): Uint8Array {
  if (!secret.startsWith(secretPrefix)) return new Uint8Array();
  try {
    return Uint8Array.fromBase64(secret.slice(secretPrefix.length));
  } catch {
    return new Uint8Array();
  }
}

/**
 * Returns the `webhook-id` of a message, which endpoints use as an idempotency key.
 *
 * The message id would repeat in a recreated queue and in other clusters, and may contain a period,
 * the delimiter of the signed content. A partition id is never reused, and survives a move. The
 * publish time and log position do not qualify: they change with a clock adjustment or a move.
 */
export function webhookId(cluster: string, partitionId: number, offset: number): string {
  const digest = sha256(utf8ToBytes(`${cluster}/${partitionId}/${offset}`));
  return `msg_${bytesToHex(digest.subarray(0, 16))}`;
}

/** Returns the `webhook-*` headers of one attempt. Without keys, there is no signature. */
export function webhookHeaders(
  id: string,
  nowMs: number,
  body: Uint8Array,
  keys: readonly Uint8Array[],
): Record<string, string> {
  const timestamp = `${Math.floor(nowMs / 1_000)}`;
  const headers = { "webhook-id": id, "webhook-timestamp": timestamp };
  if (keys.length === 0) return headers;
  const prefix = utf8ToBytes(`${id}.${timestamp}.`);
  const signatures = keys.map((key) =>
    `v1,${hmac.create(sha256, key).update(prefix).update(body).digest().toBase64()}`
  );
  return { ...headers, "webhook-signature": signatures.join(" ") };
}
