/**
 * The headers of a request of `sub --post`.
 *
 * @module
 */

import type { Delivery } from "../../mod.ts";
import { deliveryHeaders, jobHeaders } from "../../server/ports/http/api/message_headers.ts";
import { httpLimits } from "../../server/ports/http/common/limits.ts";
import { version } from "../../format/release/version.ts";
import { RequestHeader } from "../../lib/wire/mod.ts";
import type { Endpoint } from "./endpoint.ts";
import { webhookHeaders, webhookId } from "./webhook_signature.ts";

/** Only the worker replies, and the reply queue's name contains the requester's user name. */
const replyAddressHeaders: ReadonlySet<string> = new Set(Object.values(RequestHeader));

/**
 * Returns the headers for one attempt. Message headers are untrusted, so only those that the HTTP
 * API passes through become request headers, and fixed headers override even those.
 *
 * @param cluster Distinguishes this cluster from all others.
 */
export function requestHeaders(
  job: Delivery,
  cluster: string,
  endpoint: Endpoint,
  warn: (text: string) => void,
): Record<string, string> {
  const { id: messageId, key, deliveryCount, publishedAt } = job;
  const forwarded = Object.entries(job.headers).filter(([name]) => !replyAddressHeaders.has(name));
  const headers = deliveryHeaders(
    { id: messageId, key, deliveryCount, publishedAt, headers: Object.fromEntries(forwarded) },
    (_code, detail) => warn(detail),
  );
  if ((headers["flowmq-key"]?.length ?? 0) > httpLimits.headerBytesMax) {
    delete headers["flowmq-key"];
    warn("the key is too large for an HTTP header, and is omitted");
  }
  const { baggage = "" } = job.headers;
  if (baggage.length <= httpLimits.headerBytesMax && /^[ -~]+$/.test(baggage)) {
    headers["baggage"] = baggage;
  }
  // The client sets no content type when it publishes a value, but body parsers need one.
  const hasType = Object.keys(job.headers).some((name) => /^content-(type|encoding)$/i.test(name));
  if (!hasType && isJson(job)) headers["content-type"] = "application/json";
  const id = webhookId(cluster, job.partitionId, job.offset);
  return {
    "user-agent": `flowmq/${version}`,
    ...headers,
    ...jobHeaders(job),
    ...Object.fromEntries(endpoint.headers),
    ...webhookHeaders(id, Date.now(), job.body, endpoint.signingKeys),
  };
}

/** Whether the body is a JSON object or array. Plain text such as `42` stays untyped. */
function isJson(job: Delivery): boolean {
  const first = job.body.find((byte) => byte > 0x20);
  if (first !== 0x7b && first !== 0x5b) return false;
  try {
    job.json();
    return true;
  } catch {
    return false;
  }
}
