/**
 * Reads the responses of `sub --post`: results, failure reasons and `Retry-After`.
 *
 * @module
 */

import { JSON_TYPE } from "../../client/internal.ts";
import { decodeText } from "../../lib/text/decode_text.ts";
import { parseLossless } from "../../lib/text/lossless_json.ts";
import { concat } from "../terminal/std.ts";
import type { JobOutput } from "./job_output.ts";

/** The bounds of a release delay. The minimum keeps `Retry-After: 0` from causing a hot loop. */
const delayMsMin = 1_000;
const delayMsMax = 3_600_000;

/** The limit of the backoff. Only `Retry-After` sets a longer delay. */
const backoffMsMax = 300_000;

/** How much of an unneeded body is read. Reading to the end keeps the connection reusable. */
const discardBytesMax = 1024 * 1024;

/** How much of an error body is read, and how many characters of it go into the reason. */
const errorBytesMax = 16 * 1024;
const excerptLengthMax = 500;

/**
 * Returns the delay before a redelivery, or `undefined` if the response is an ordinary failure.
 *
 * @param deliveryCount Sets the backoff, because the queue's backoff does not apply to a release.
 *   It also extends a short `Retry-After`. Otherwise throttled messages could be ready again before
 *   the worker reaches the messages behind them.
 */
export function releaseDelayMs(
  { status, headers }: Pick<Response, "status" | "headers">,
  deliveryCount: number,
  nowMs: number,
): number | undefined {
  const requestedMs = parseRetryAfter(headers.get("retry-after") ?? "", nowMs);
  if (requestedMs === undefined && status !== 429) return undefined;
  const backoffMs = Math.min(delayMsMin * 2 ** (deliveryCount - 1), backoffMsMax);
  return Math.min(Math.max(requestedMs ?? 0, backoffMs), delayMsMax);
}

/** Parses seconds or an HTTP date (RFC 9110, section 10.2.3). */
function parseRetryAfter(text: string, nowMs: number): number | undefined {
  if (/^\d+(\.\d+)?$/.test(text)) return Math.ceil(Number(text) * 1_000);
  // `Date.parse()` accepts almost anything, such as "-1". All HTTP dates start with a weekday.
  if (!/^(Mon|Tue|Wed|Thu|Fri|Sat|Sun)/.test(text)) return undefined;
  // The obsolete asctime format omits the zone.
  const atMs = Date.parse(text.endsWith("GMT") ? text : `${text} GMT`);
  return Number.isNaN(atMs) ? undefined : atMs - nowMs;
}

/** Reads a body as a reply or result: `undefined` if it is empty, and a value if it is JSON. */
export async function readResult(response: Response, output: JobOutput): Promise<unknown> {
  await readWhile(response, (bytes) => {
    output.add(bytes);
    return !output.isOverLimit;
  });
  const value = output.value(false);
  if (output.isOverLimit) return value;
  if (value === "") return undefined;
  const isJson = JSON_TYPE.test(response.headers.get("content-type") ?? "");
  if (!isJson) return value;
  try {
    return parseLossless(decodeText(output.bytes(), "the response"));
  } catch {
    return value;
  }
}

/** Discards a body. Errors are ignored, because the status has decided the outcome. */
export async function discardBody(response: Response): Promise<void> {
  let size = 0;
  await readWhile(response, ({ length }) => (size += length) <= discardBytesMax).catch(() => {});
}

/** Describes an unsuccessful response in one line: its status and the start of its body. */
export async function describeResponse(
  response: Response,
  redact: (text: string) => string,
): Promise<string> {
  const { status, statusText, headers } = response;
  const chunks: Uint8Array[] = [];
  let size = 0;
  await readWhile(response, (bytes) => {
    chunks.push(bytes);
    return (size += bytes.length) < errorBytesMax;
  }).catch(() => {});
  const location = status >= 300 && status < 400 ? headers.get("location") : null;
  const detail = location === null
    ? new TextDecoder().decode(concat(chunks).subarray(0, errorBytesMax))
    : `redirects are not followed: check the URL (location: ${location.replace(/[?#].*/, "")})`;
  // Redact before truncating, which could cut a secret in half.
  const line = redact(detail).replaceAll(/\s+/g, " ").trim();
  const excerpt = line.length > excerptLengthMax ? `${line.slice(0, excerptLengthMax)}…` : line;
  return `HTTP ${status} ${statusText}`.trim() + (excerpt === "" ? "" : `: ${excerpt}`);
}

/** Passes on the chunks of a body until `take` returns false, and then closes the connection. */
async function readWhile(response: Response, take: (bytes: Uint8Array) => boolean): Promise<void> {
  for await (const bytes of response.body ?? []) if (!take(bytes)) return;
}
