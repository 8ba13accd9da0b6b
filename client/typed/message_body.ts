/**
 * Message bodies: strings, bytes and JSON values.
 *
 * @module
 */

import { argumentTypeError } from "../../lib/wire/mod.ts";
import { isBytes, isDate, typeNameOf } from "../../lib/runtime/realms.ts";
import { mayInspect, warnOnce } from "../common/warnings.ts";

/**
 * A message body. A string or a `Uint8Array` is sent unchanged, anything else as JSON. A promise is
 * not a valid body: await it first.
 */
export type MessageBody =
  | string
  | Uint8Array
  | number
  | boolean
  | null
  // Only `any` accepts objects whose type is an interface.
  // deno-lint-ignore no-explicit-any
  | { readonly [name: string]: any; readonly then?: never };

/** What a warning calls a value. */
type ValueRole = "body" | "result" | "progress" | "checkpoint";

/**
 * Encodes a body as a string or bytes.
 *
 * @throws {TypeError} when the body is not JSON-serializable.
 */
export function encodeBody(body: unknown, role?: ValueRole): string | Uint8Array {
  return typeof body === "string" || isBytes(body) ? body : toJson(body, role);
}

/**
 * Serializes a value as JSON. Warns if a nested value is lost.
 *
 * @throws {TypeError} when the value is not JSON-serializable. That includes a `Map` or a promise,
 *   which `JSON.stringify()` would silently turn into `{}`.
 */
export function toJson(value: unknown, role: ValueRole = "body"): string {
  let text: string | undefined;
  try {
    text = JSON.stringify(value);
  } catch (error) {
    const { message } = error as Error;
    throw argumentTypeError(`Cannot publish a body that is not JSON-serializable: ${message}`, {
      cause: error,
    });
  }
  if (text === undefined || text === "{}" || ArrayBuffer.isView(value)) {
    const name = typeNameOf(value);
    if (text === undefined || name !== "Object") {
      const type = typeof value === "object" ? name : typeof value;
      throw argumentTypeError(
        `Cannot publish a body that is not JSON-serializable: its type is ${type}${hintFor(name)}`,
      );
    }
  }
  if (mayInspect(text.length)) warnOfLoss(value, role);
  return text;
}

/** A value inside a body that does not survive JSON. */
interface Loss {
  /** Describes the value, what JSON turns it into, and the fix. */
  readonly kind: string;
  readonly path: readonly (string | number)[];
}

/** Values that are nested deeper are not inspected. */
const DEPTH_MAX = 64;

const IDENTIFIER = /^[A-Za-z_$][\w$]{0,39}$/;

function warnOfLoss(body: unknown, role: ValueRole): void {
  let loss: Loss | undefined;
  try {
    loss = findLoss(body, 0);
  } catch {
    // A getter threw when it was read a second time. Serialization has already succeeded, so skip
    // the warning.
  }
  if (loss === undefined) return;
  // Hide property names that are not identifiers. They are probably data, such as email addresses,
  // which does not belong in a log.
  const path = loss.path.map((name) =>
    typeof name === "number" ? `[${name}]` : IDENTIFIER.test(name) ? `.${name}` : "[…]"
  ).join("");
  const verb = role === "body" ? "publishes" : "stores";
  warnOnce(
    `JSON of a ${role} loses ${loss.kind}`,
    `${verb} JSON that loses data: ${role}${path} is ${loss.kind}.`,
  );
}

/**
 * Finds the first nested value that JSON loses. Properties that are `undefined` or functions do not
 * count: programs rely on JSON to omit them.
 */
function findLoss(value: unknown, depth: number): Loss | undefined {
  if (typeof value === "number" && !Number.isFinite(value)) {
    return { kind: `${value}, which becomes null. Convert it to a string`, path: [] };
  }
  if (typeof value !== "object" || value === null || depth > DEPTH_MAX) return undefined;
  const object = value as Readonly<Record<string, unknown>>;
  if (Array.isArray(value)) {
    for (let at = 0; at < value.length; at++) {
      const loss = findLoss(value[at], depth + 1);
      if (loss !== undefined) return { ...loss, path: [at, ...loss.path] };
    }
    return undefined;
  }
  const kind = value.constructor === Object ? undefined : lostKindOf(value);
  if (kind !== undefined) return { kind, path: [] };
  if (typeof object["toJSON"] === "function") return undefined;
  for (const name in object) {
    const loss = findLoss(object[name], depth + 1);
    if (loss !== undefined && Object.hasOwn(object, name)) {
      return { ...loss, path: [name, ...loss.path] };
    }
  }
  return undefined;
}

const FIXES: Readonly<Record<string, string>> = {
  Set: "Convert it with [...set]",
  Map: "Convert it with Object.fromEntries()",
  Promise: "Await it",
  Error: "Use its message",
};

function lostKindOf(value: object): string | undefined {
  const name = typeNameOf(value);
  // Check binary data first: a Buffer has a `toJSON()`, but still does not arrive as bytes.
  if (ArrayBuffer.isView(value) || name === "ArrayBuffer") {
    return `binary data (${name}), which does not arrive as bytes. Encode it as Base64`;
  }
  if (isDate(value) && Number.isNaN(value.getTime())) return "an invalid Date, which becomes null";
  if (name === "Object" || typeof (value as { toJSON?: unknown }).toJSON === "function") {
    return undefined;
  }
  // Other classes count as lost only if they serialize to `{}`. An Error always counts, because its
  // message is omitted even if it has other properties.
  if (name !== "Error" && JSON.stringify(value) !== "{}") return undefined;
  return `of type ${name}, whose content is omitted. ${FIXES[name] ?? "Convert it to plain data"}`;
}

function hintFor(name: string): string {
  if (name === "Promise") return ". Await it first";
  return /Array|DataView/.test(name) ? ". Pass binary data as a Uint8Array" : "";
}
