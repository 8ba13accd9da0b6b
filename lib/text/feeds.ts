/**
 * The text syntax for fan-out targets (`feeds`): `invoices,mails?key=eu-*&header.type=paid`.
 *
 * @module
 */

import { percentDecode } from "./tags.ts";

/**
 * A fan-out target: a queue that gets a copy of each new message that matches its optional filter.
 */
export interface FanOutTarget {
  readonly queue: string;
  readonly key?: string;
  readonly headers?: { readonly [name: string]: string };
}

const HEADER = "header.";

/**
 * Parses comma-separated targets. Filters follow a question mark, and special characters are
 * percent-encoded, as in a URL: `%2C` is a comma. A plus sign is not a space.
 */
export function parseFeeds(text: string): readonly FanOutTarget[] {
  return text.split(",").filter((part) => part.trim() !== "").map((part) => parseFeed(part.trim()));
}

function parseFeed(text: string): FanOutTarget {
  const [name = "", conditions = ""] = text.split(/\?(.*)/s);
  const headers: Record<string, string> = {};
  let key: string | undefined;
  for (const [field, value] of new URLSearchParams(conditions.replaceAll("+", "%2B"))) {
    if (field === "key") key = value;
    else if (field.startsWith(HEADER)) headers[field.slice(HEADER.length)] = value;
    else throw new SyntaxError(`expected key=TEXT or header.NAME=TEXT after the ?, not ${field}`);
  }
  return {
    queue: percentDecode(name),
    ...(key === undefined ? {} : { key }),
    ...(Object.keys(headers).length === 0 ? {} : { headers }),
  };
}

/**
 * Formats targets for {@linkcode parseFeeds}.
 *
 * @example
 * ```ts
 * import { assertEquals } from "@std/assert";
 *
 * const text = "invoices,mails?key=eu-*&header.type=paid";
 * assertEquals(writeFeeds(parseFeeds(text)), text);
 * ```
 */
export function writeFeeds(feeds: readonly FanOutTarget[]): string {
  return feeds.map(({ queue, key, headers = {} }) => {
    const conditions = new URLSearchParams(key === undefined ? {} : { key });
    for (const [name, value] of Object.entries(headers)) conditions.set(HEADER + name, value);
    const name = queue.replaceAll(/[%,?]/g, encodeURIComponent);
    const query = `${conditions}`.replaceAll("+", "%20").replaceAll("%2B", "+");
    return conditions.size === 0 ? name : `${name}?${query}`;
  }).join(",");
}

/** Distinguishes the `feeds` setting from `tags`, the other setting whose value is an object. */
export function isFeeds(value: object): value is readonly FanOutTarget[] {
  return Array.isArray(value);
}
