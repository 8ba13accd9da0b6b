/**
 * The SQS query protocol of older SDKs: form requests and XML responses.
 *
 * @module
 */

import { badValue, SqsError } from "./errors.ts";
import { type ActionName, type Members, serviceOf, type Shape, shapeOf } from "./shapes.ts";
import { TextResponse } from "../../common/response.ts";

const NAMESPACES = {
  sqs: "http://queue.amazonaws.com/doc/2012-11-05/",
  sts: "https://sts.amazonaws.com/doc/2011-06-15/",
};

/** No valid request has more items in a list. */
const ITEMS_MAX = 1_000;

/**
 * A parsed form. `URLSearchParams` scans all entries on each lookup, which is too slow for large
 * forms.
 */
export interface Form extends Pick<URLSearchParams, "get"> {
  /** The item numbers of a list: `1` and `2` if the form has `LIST.1` and `LIST.2.Name`. */
  numbersOf(list: string): ReadonlySet<string> | undefined;
}

/** Counts the fields of a form without parsing it. */
export function countFields(form: string): number {
  let count = 1;
  for (let at = form.indexOf("&"); at !== -1; at = form.indexOf("&", at + 1)) count++;
  return count;
}

/**
 * Reads a form from the query of a URL and from the body: some clients use one, some the other, and
 * some both.
 *
 * @throws {SqsError} If it is not in UTF-8.
 */
export function readForm(query: string, text: string): Form {
  try {
    const form = new Map<string, string>();
    for (const part of [text, query]) {
      for (const [name, value] of new URLSearchParams(part)) form.getOrInsert(name, value);
    }
    // `URLSearchParams` silently decodes invalid UTF-8 escapes to U+FFFD. `decodeURIComponent()`
    // throws on them instead.
    if (form.values().some((value) => value.includes("\ufffd"))) {
      decodeURIComponent(`${text}&${query}`);
    }
    const numbers = new Map<string, Set<string>>();
    for (const name of form.keys()) {
      // Lists are nested two deep at most.
      for (const { 0: part, index } of name.matchAll(/\.\d+(?=\.|$)/g).take(2)) {
        const list = name.slice(0, index);
        numbers.set(list, (numbers.get(list) ?? new Set<string>()).add(part.slice(1)));
      }
    }
    return { get: (name) => form.get(name) ?? null, numbersOf: (list) => numbers.get(list) };
  } catch {
    throw new SqsError("MalformedQueryString", "The request is not a valid UTF-8 form.");
  }
}

/**
 * Parses the input of an action from a form.
 *
 * @throws {SqsError} If a value is malformed.
 */
export function readQueryInput(action: ActionName, form: Form): Record<string, unknown> {
  return readMembers(shapeOf(action).input, form, "") ?? {};
}

/** Returns `undefined` if the form has none of the members. */
function readMembers(
  members: Members,
  form: Form,
  prefix: string,
): Record<string, unknown> | undefined {
  let object: Record<string, unknown> | undefined;
  for (const [name, shape] of Object.entries(members)) {
    const as = typeof shape === "object" && "as" in shape ? shape.as : name;
    const value = readValue(shape, form, `${prefix}${as}`);
    if (value !== undefined) (object ??= {})[name] = value;
  }
  return object;
}

function readValue(shape: Shape, form: Form, name: string): unknown {
  if (typeof shape === "string") return readText(shape, form.get(name), name);
  if ("members" in shape) return readMembers(shape.members, form, `${name}.`);
  if ("list" in shape) {
    return items(form, name, (item) => readValue(shape.list, form, item) || undefined);
  }
  const entries = items(form, name, (item) => {
    const key = form.get(`${item}.${shape.key}`);
    if (key === null) return undefined;
    const value = readValue(shape.map, form, `${item}.${shape.value}`);
    return [key, value ?? (shape.map === "text" ? "" : {})] as const;
  });
  return entries === undefined ? undefined : Object.fromEntries(entries);
}

/**
 * Reads `Name.1`, `Name.2` and so on. The numbers may start at 0 and have gaps. A single item can
 * be `Name`.
 */
function items<Item>(
  form: Form,
  name: string,
  read: (item: string) => Item | undefined,
): Item[] | undefined {
  const found: Item[] = [];
  const numbers = [...form.numbersOf(name) ?? []];
  if (numbers.length > ITEMS_MAX) throw badValue(`${name} has more than ${ITEMS_MAX} items.`);
  for (const number of numbers.sort((a, b) => Number(a) - Number(b))) {
    const item = read(`${name}.${number}`);
    if (item !== undefined) found.push(item);
  }
  if (found.length > 0) return found;
  const single = read(name);
  return single === undefined ? undefined : [single];
}

function readText(
  shape: "text" | "number" | "boolean",
  text: string | null,
  name: string,
): string | number | boolean | undefined {
  if (text === null) return undefined;
  if (shape === "text") return text;
  if (shape === "boolean") return text === "true";
  const number = /^-?\d{1,15}$/.test(text) ? Number(text) : NaN;
  if (!Number.isNaN(number)) return number;
  throw badValue(`Value ${text} for parameter ${name} is invalid. Reason: Must be an integer.`);
}

/** Builds a success response. */
export function xmlResponse(action: ActionName, output: object, requestId: string): TextResponse {
  const { output: members } = shapeOf(action);
  const result = members === undefined
    ? ""
    : `<${action}Result>${writeMembers(members, output)}</${action}Result>`;
  const namespace = NAMESPACES[serviceOf(action)];
  const metadata = `<ResponseMetadata><RequestId>${requestId}</RequestId></ResponseMetadata>`;
  return xml(
    `<${action}Response xmlns="${namespace}">${result}${metadata}</${action}Response>`,
    200,
    requestId,
  );
}

/** Builds an error response. */
export function xmlError(error: SqsError, requestId: string): TextResponse {
  const type = error.isSenderFault ? "Sender" : "Receiver";
  return xml(
    `<ErrorResponse xmlns="${NAMESPACES.sqs}"><Error><Type>${type}</Type><Code>${
      escape(error.code)
    }</Code>` +
      `<Message>${
        escape(error.queryMessage)
      }</Message><Detail/></Error><RequestId>${requestId}</RequestId>` +
      "</ErrorResponse>",
    error.status,
    requestId,
  );
}

function xml(text: string, status: number, requestId: string): TextResponse {
  const response = new TextResponse(`<?xml version="1.0"?>${text}`, "text/xml", status);
  response.headers.set("x-amzn-requestid", requestId);
  return response;
}

function writeMembers(members: Members, object: object): string {
  let text = "";
  for (const [name, shape] of Object.entries(members)) {
    const value: unknown = (object as Record<string, unknown>)[name];
    if (value !== undefined) text += writeValue(shape, value, name);
  }
  return text;
}

function writeValue(shape: Shape, value: unknown, name: string): string {
  if (typeof shape === "string") return `<${name}>${escape(String(value))}</${name}>`;
  if ("members" in shape) {
    return `<${name}>${writeMembers(shape.members, value as object)}</${name}>`;
  }
  if ("list" in shape) {
    return (value as unknown[]).map((item) => writeValue(shape.list, item, shape.as)).join("");
  }
  return Object.entries(value as object).map(([key, one]) =>
    `<${shape.as}><${shape.key}>${escape(key)}</${shape.key}>` +
    `${writeValue(shape.map, one, shape.value)}</${shape.as}>`
  ).join("");
}

const ENTITIES: Readonly<Record<string, string>> = {
  "&": "&amp;",
  "<": "&lt;",
  ">": "&gt;",
  '"': "&quot;",
  // XML parsers normalize a literal carriage return to a line feed.
  "\r": "&#13;",
};

/** Characters that XML does not allow, even escaped. */
// deno-lint-ignore no-control-regex
const INVALID_XML_CHARACTERS = /[\0-\x08\v\f\x0e-\x1f\ufffe\uffff]/g;

function escape(text: string): string {
  return text.replace(INVALID_XML_CHARACTERS, "\ufffd")
    .replace(/[&<>"\r]/g, (letter) => ENTITIES[letter]!);
}
