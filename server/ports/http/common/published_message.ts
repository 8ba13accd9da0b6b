/**
 * Reads a message to be published from JSON, as `json_forms.ts` writes it.
 *
 * @module
 */

import { isJsonObject } from "../../../../lib/runtime/realms.ts";
import type {
  MessageHeaders,
  MessageOptions,
  MessageProperties,
  PublishMessageOptions,
} from "../../../../client/mod.ts";
import { jobIdProblem, routedHeaders } from "../../../../client/internal.ts";
import type { Delivery } from "./shapes.ts";

/** A message before it is published. */
export interface SourceMessage {
  readonly body: Uint8Array;
  /** The key, headers and options from the message's JSON. */
  readonly properties?: MessageProperties;
}

/**
 * The fields that are read. The other fields that `flowmq` prints describe the original message.
 */
const fields: readonly (keyof Delivery)[] = [
  "body",
  "bodyBase64",
  "key",
  "routingKey",
  "headers",
  "options",
  "publishedAt",
];
/** Printed fields that describe the old message or its delivery, and are not content. */
const metadata: ReadonlySet<string> = new Set([
  ...["id", "queue", "partition", "offset", "term", "index", "state", "deliveryCount"],
  ...["lease", "leaseId", "leaseEndsAt", "dueAt", "block", "queueId", "jobId"],
  ...["batchId", "isLastAttempt", "failures", "checkpoint", "startedAt", "progress", "topic"],
  ...["message", "reason", "deliveries", "died", "published", "detail", "stack"],
  ...["shard", "partitionId", "file", "byte"],
]);
const optionNames: readonly (keyof MessageOptions | keyof MessageProperties)[] = [
  "delayMs",
  "atMs",
  "ttlMs",
  "priority",
  "unique",
  "uniqueForMs",
  "uniqueUntil",
  "uniqueDigest",
  "debounceMs",
  "debounceMaxMs",
  "jobId",
];

/**
 * Parses a message from `flowmq sub --json` or written by hand. A field that would be lost is
 * rejected.
 *
 * @throws {SyntaxError} If the input is not a message.
 */
export function publishedMessage(object: unknown): SourceMessage {
  if (!isJsonObject(object)) throw new SyntaxError("expected a JSON object");
  // Only output of `flowmq` has an offset. In hand-written input, a field such as `queue` is a
  // mistake.
  const names = Object.keys(object).filter((name) => !("offset" in object && metadata.has(name)));
  rejectUnknown("field", names, fields);
  const { key, routingKey, headers, options, publishedAt = "" } = withoutNulls(object) as Partial<
    Delivery
  >;
  // PHP encodes an empty map as [].
  if (
    headers !== undefined && !isJsonObject(headers) &&
    !["[]", '""'].includes(JSON.stringify(headers))
  ) {
    throw new SyntaxError('headers must be a JSON object, such as {"name":"value"}');
  }
  if (options !== undefined && !isJsonObject(options)) {
    throw new SyntaxError("options must be a JSON object");
  }
  if (typeof publishedAt !== "string") {
    throw new SyntaxError('publishedAt must be a string, such as "2027-01-31T10:00:00Z"');
  }
  rejectUnknown("option", Object.keys(options ?? {}), optionNames);
  checkJobId((options as MessageProperties | undefined)?.jobId);
  return {
    body: bodyOf(object),
    properties: {
      ...(key === undefined || key === null ? {} : { key }),
      headers: withRoutingKey(isJsonObject(headers) ? headers : {}, routingKey),
      ...propertiesOf(withoutNulls(options ?? {}), Date.parse(publishedAt)),
    },
  };
}

/**
 * Sets the header that holds the routing key, if there is one. As a header, it is part of the
 * fingerprint of an Idempotency-Key.
 *
 * @throws {SyntaxError} If the routing key is invalid.
 */
export function withRoutingKey(
  headers: MessageHeaders,
  routingKey: string | undefined,
): MessageHeaders {
  try {
    return routedHeaders({ routingKey, headers })!;
  } catch (error) {
    throw new SyntaxError((error as Error).message.replace("Cannot publish: ", ""));
  }
}

/**
 * Converts printed options to publish options. A delay is measured from the original publish time,
 * if known.
 */
function propertiesOf(
  { delayMs, atMs, ...others }: MessageOptions,
  publishedAtMs: number,
): MessageProperties {
  if (atMs !== undefined) return { ...others, at: atMs };
  if (delayMs === undefined) return others;
  return Number.isNaN(publishedAtMs)
    ? { ...others, delayMs }
    : { ...others, at: publishedAtMs + delayMs };
}

function checkJobId(jobId: unknown): void {
  if (jobId === undefined || jobId === null) return;
  const problem = jobIdProblem(jobId);
  if (problem !== undefined) throw new SyntaxError(problem);
}

function bodyOf({ body, bodyBase64 }: Readonly<Record<string, unknown>>): Uint8Array {
  const hasBody = body !== undefined && body !== null;
  const hasBase64 = bodyBase64 !== undefined && bodyBase64 !== null;
  if (typeof body === "string" && !hasBase64) return new TextEncoder().encode(body);
  if (typeof bodyBase64 === "string" && !hasBody) return Uint8Array.fromBase64(bodyBase64);
  if (hasBody && !hasBase64) {
    throw new SyntaxError("body must be a string. Convert JSON with: jq -c '.body |= tojson'");
  }
  throw new SyntaxError("expected exactly one of body and bodyBase64, as a string");
}

function rejectUnknown(what: string, names: string[], known: readonly string[]): void {
  const other = names.find((name) => !known.includes(name));
  if (other === undefined) return;
  const hint = known === fields ? placeHint(other) : "";
  throw new SyntaxError(
    `unknown ${what} ${JSON.stringify(other)}, expected one of ${known.join(", ")}${hint}`,
  );
}

function placeHint(field: string): string {
  return (optionNames as readonly string[]).includes(field) ? `. Move ${field} into "options"` : "";
}

/** Many JSON encoders write null for a value that is absent. */
function withoutNulls<T extends object>(object: T): Partial<T> {
  if (!Object.values(object).includes(null)) return object;
  const entries = Object.entries(object).filter(([, value]) => value !== null);
  return Object.fromEntries(entries) as Partial<T>;
}

/** Merges a message's own options with those for all messages, which take precedence. */
export function withProperties(
  { properties }: SourceMessage,
  options: PublishMessageOptions,
): PublishMessageOptions {
  if (properties === undefined) return options;
  const { delayMs, at, headers, ...others } = properties;
  const isTimed = options.delayMs !== undefined || options.at !== undefined;
  return {
    ...others,
    ...(isTimed ? {} : { delayMs, at }),
    ...options,
    ...(headers === undefined ? {} : { headers: { ...headers, ...options.headers } }),
  };
}
