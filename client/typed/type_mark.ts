/**
 * The type of a message's value.
 *
 * A reader guesses the type from the body: JSON, or else text, or else bytes. Where that guess
 * would be wrong, the publisher adds a **type mark**, such as `text 2` for the string `"42"`. The
 * mark is a header, so it follows the message everywhere. It has the body's length, so that it has
 * no effect if a program copies all headers to another body.
 *
 * @module
 */

import { isBytes } from "../../lib/runtime/realms.ts";
import {
  checkHeaders,
  isUtf8,
  type MessageHeaders,
  TYPE_HEADER,
  utf8Length,
} from "../../lib/wire/mod.ts";
import { parseJson } from "./parse_json.ts";

/** Matches all JSON. Parsing would be slower, and a needless mark does no harm. */
const MAY_BE_JSON =
  /^(?:[{["].*[}\]"]|-?(?:0|[1-9]\d*)(?:\.\d+)?(?:e[+-]?\d+)?|true|false|null)$/is;

/** A received body. */
export interface Content {
  readonly body: Uint8Array;
  readonly typeMark?: string | undefined;
  text(): string;
}

/** The mark that a published value needs, if any. */
export function typeMarkOf(value: unknown): string | undefined {
  if (typeof value === "string") {
    return MAY_BE_JSON.test(value.trim()) ? `text ${utf8Length(value)}` : undefined;
  }
  return isBytes(value) && isUtf8(value, 0, value.length) ? `bytes ${value.length}` : undefined;
}

/** Adds the mark as the first header, where size limits ignore it. It removes a copied one. */
export function withTypeMark<Headers extends MessageHeaders | undefined>(
  headers: Headers,
  mark: string | undefined,
): Headers | MessageHeaders {
  if (mark === undefined) return headers && withoutTypeMark(headers);
  return { [TYPE_HEADER]: mark, ...withoutTypeMark(checkHeaders(headers ?? {})) };
}

/** Removes the mark, which applications do not see as a header. */
export function withoutTypeMark(headers: MessageHeaders): MessageHeaders {
  if (headers[TYPE_HEADER] === undefined) return headers;
  const { [TYPE_HEADER]: _, ...others } = headers;
  return others;
}

/** Decodes a body into the value that was published. */
export function valueOf(content: Content): unknown {
  const { typeMark } = content;
  const isMarked = (type: string) =>
    typeMark !== undefined && typeMark === `${type} ${content.body.length}`;
  if (isMarked("bytes")) return content.body;
  const text = textOrBytesOf(content);
  if (typeof text !== "string" || isMarked("text")) return text;
  try {
    return parseJson(text);
  } catch {
    return text;
  }
}

/** The body as a string; or as bytes if it is not UTF-8. */
export function textOrBytesOf(content: Content): string | Uint8Array {
  try {
    return content.text();
  } catch {
    return content.body;
  }
}
