/**
 * Maps between HTTP headers and message headers: the body's type and encoding, the trace context,
 * and CloudEvents attributes in binary mode.
 *
 * @module
 */

import type { RequestHeaders } from "../common/host.ts";
import type { Delivery, MessageHeaders } from "../../../../client/mod.ts";
import { ROUTING_KEY_HEADER, routingKeyProblem, TOPIC_HEADER } from "../../../../format/topic.ts";
import { httpLimits } from "../common/limits.ts";
import { decodeHeader } from "../common/text_decoding.ts";
import type { Warn } from "./warnings.ts";

const SHARED = /^(content-type|content-encoding|traceparent|tracestate|ce-[a-z\d-]+)$/i;

/** Values that HTTP carries unchanged. */
const PLAIN = /^[!-~]([ -~]*[!-~])?$/;

/**
 * The limit for all message headers of one response. The proxy configurations in deploy/ allow this
 * size.
 */
const TOTAL_BYTES_MAX = 24 * 1024;

/** More than the longest queue name with a partition and an offset. */
const BATCH_ID_LENGTH_MAX = 300;

/**
 * Extracts the message headers from a request and merges in `others`, which take precedence.
 * Returns `undefined` if there are none.
 */
export function headersFrom(
  request: RequestHeaders,
  others: MessageHeaders | undefined,
): MessageHeaders | undefined {
  const names: string[] = [];
  for (const name of request.keys()) if (SHARED.test(name)) names.push(name);
  if (names.length === 0) return others;
  const headers: Record<string, string> = {};
  for (const name of names.sort()) headers[name] = decodeHeader(request.get(name)!);
  return others === undefined ? headers : { ...headers, ...others };
}

/**
 * The headers of a response whose body is a message. Headers that HTTP cannot carry unchanged go
 * into `FlowMQ-Headers`, as JSON. Those that do not fit are omitted, with a warning.
 */
export function headersTo(message: MessageHeaders, warn: Warn): Record<string, string> {
  const { headerBytesMax } = httpLimits;
  const response: Record<string, string> = {};
  const others: [name: string, json: string][] = [];
  let freeBytes = TOTAL_BYTES_MAX - headerBytesMax;
  // Of names that differ only in case, the last becomes the HTTP header.
  for (const [name, value] of Object.entries(message).reverse()) {
    const lower = name.toLowerCase();
    if (SHARED.test(name) && !(lower in response)) {
      const sent = PLAIN.test(value) || !lower.startsWith("ce-") ? value : percentEncoded(value);
      const bytes = name.length + sent.length + ": \r\n".length;
      if (PLAIN.test(sent) && sent.length <= headerBytesMax && bytes <= freeBytes) {
        response[lower] = sent;
        freeBytes -= bytes;
        if (sent === value) continue;
      }
    }
    others.push([name, `${asciiJson(name)}:${asciiJson(value)}`]);
  }
  const kept: string[] = [];
  const omitted: string[] = [];
  let length = "{".length;
  for (const [name, json] of others.reverse()) {
    if (length + json.length + 1 > headerBytesMax) omitted.push(name);
    else {
      kept.push(json);
      length += json.length + 1;
    }
  }
  if (kept.length > 0) response["flowmq-headers"] = `{${kept.join(",")}}`;
  if (omitted.length > 0) {
    warn("headers-omitted", `Message headers too large for HTTP headers: ${omitted.join(", ")}`);
  }
  return { "content-type": "application/octet-stream", ...response };
}

/** The headers of a response or request whose body is a delivered message. */
export function deliveryHeaders(
  message: Pick<Delivery, "id" | "key" | "headers" | "deliveryCount" | "publishedAt">,
  warn: Warn,
): Record<string, string> {
  const { id, key, headers, deliveryCount, publishedAt } = message;
  const { [TOPIC_HEADER]: topic, [ROUTING_KEY_HEADER]: routingKey } = headers;
  return {
    ...headersTo(headers, warn),
    ...routingHeader(TOPIC_HEADER, topic),
    ...routingHeader(ROUTING_KEY_HEADER, routingKey),
    // Percent-encoded, because queue names and keys can contain non-ASCII characters.
    "flowmq-id": encodeURI(id),
    ...(key === undefined ? {} : { "flowmq-key": encodeURIComponent(key) }),
    "flowmq-delivery-count": String(deliveryCount),
    "flowmq-published-at": publishedAt.toISOString(),
  };
}

/** A publisher to a queue can set these headers to any text, so the length is checked here. */
function routingHeader(name: string, value: string | undefined): Record<string, string> {
  const isSent = value !== undefined && routingKeyProblem(value) === undefined;
  return isSent ? { [name]: encodeURIComponent(value) } : {};
}

/** The headers that describe a delivered message as a job. */
export function jobHeaders(
  { jobId, batchId, isLastAttempt }: Pick<Delivery, "jobId" | "batchId" | "isLastAttempt">,
): Record<string, string> {
  // The batch id comes from a message header, so it may be any text.
  const hasBatch = batchId !== undefined && batchId.length <= BATCH_ID_LENGTH_MAX;
  return {
    "flowmq-job-id": encodeURI(jobId),
    ...(hasBatch ? { "flowmq-batch-id": encodeURI(batchId.toWellFormed()) } : {}),
    "flowmq-last-attempt": `${isLastAttempt}`,
  };
}

/**
 * Encodes space, `"`, `%` and everything outside printable ASCII, as the CloudEvents HTTP binding
 * requires.
 */
function percentEncoded(value: string): string {
  return value.toWellFormed().replace(/[^!#$&-~]+/g, encodeURIComponent);
}

function asciiJson(value: string): string {
  return JSON.stringify(value).replace(
    /[^ -~]/g,
    (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, "0")}`,
  );
}
