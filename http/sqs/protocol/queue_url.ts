/**
 * Addresses of queues. They begin with the address by which the client has reached this node, so that they work behind
 * proxies, too. What a client sends is read by its end: it may have it from another node.
 *
 * @module
 */

import { nameOfPathPart, pathPartOf } from "../../../text/path_part.ts";
import { badValue, SqsError } from "./errors.ts";

/** There is one account. Clients want it to have twelve digits. */
export const ACCOUNT = "000000000000";

/** The address of a queue. */
export function queueUrl(origin: string, queue: string): string {
  return `${origin}/${ACCOUNT}/${pathPartOf(queue)}`;
}

/**
 * Reads the name of a queue from its address: the end of the path. What stands before it may be that of another node, or
 * another account. A name alone will do.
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
    if (name !== undefined) return nameOfPathPart(name);
  } catch {
    // It is no address.
  }
  throw noUrl(address);
}

function noUrl(url: string): SqsError {
  return new SqsError("InvalidAddress", `The address ${url} is not valid for this endpoint.`, 404);
}

/** The name that Amazon gives a queue where a name alone could mean several. */
export function arnOf(region: string, queue: string): string {
  return `arn:aws:sqs:${region}:${ACCOUNT}:${queue}`;
}

/**
 * Reads the name of a queue from its ARN.
 *
 * @throws {SqsError} If it is none.
 */
export function queueNameOfArn(arn: string): string {
  const name = /^arn:[^:]*:sqs:[^:]*:\d{12}:(.+)$/.exec(arn)?.[1];
  if (name !== undefined) return name;
  throw badValue(
    `Value ${arn} for parameter Arn is invalid. Reason: Must be arn:aws:sqs:REGION:ACCOUNT:NAME.`,
  );
}
