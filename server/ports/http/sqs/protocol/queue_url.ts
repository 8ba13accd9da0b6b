/**
 * Queue URLs. They start with the origin that the client used, so they work behind proxies. Only
 * the last path segment of a received URL is read, because another node may have issued the URL.
 *
 * @module
 */

import { decodePathSegment, encodePathSegment } from "../../../../../lib/text/path_segment.ts";
import { badValue, SqsError } from "./errors.ts";

/** The only account id. Clients require twelve digits. */
export const ACCOUNT = "000000000000";

export function queueUrl(origin: string, queue: string): string {
  return `${origin}/${ACCOUNT}/${encodePathSegment(queue)}`;
}

/**
 * Extracts the queue name, the last path segment, from a URL. The host and account are ignored. A
 * bare name is also accepted.
 *
 * @example
 * ```ts
 * import { assertEquals } from "@std/assert";
 *
 * assertEquals(queueNameOf("http://node-2:7401/000000000000/orders"), "orders");
 * assertEquals(queueNameOf("orders"), "orders");
 * ```
 */
export function queueNameOf(address: string): string {
  const path = address.replace(/^https?:\/\/[^/]*/, "");
  if (path === address && /^[^/]/.test(path)) return address;
  const name = /\/([^/?#]+)\/?$/.exec(path)?.[1];
  try {
    if (name !== undefined) return decodePathSegment(name);
  } catch {
    // Not a URL.
  }
  throw invalidUrl(address);
}

function invalidUrl(url: string): SqsError {
  return new SqsError("InvalidAddress", `The address ${url} is not valid for this endpoint.`, 404);
}

/** The ARN of a queue. */
export function arnOf(region: string, queue: string): string {
  return `arn:aws:sqs:${region}:${ACCOUNT}:${queue}`;
}

/**
 * Reads the name of a queue from its ARN.
 *
 * @throws {SqsError} If the ARN is invalid.
 */
export function queueNameOfArn(arn: string): string {
  const name = /^arn:[^:]*:sqs:[^:]*:\d{12}:(.+)$/.exec(arn)?.[1];
  if (name !== undefined) return name;
  throw badValue(
    `Value ${arn} for parameter Arn is invalid. Reason: Must be arn:aws:sqs:REGION:ACCOUNT:NAME.`,
  );
}
