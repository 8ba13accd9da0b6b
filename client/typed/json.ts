/**
 * The JSON encoder of bodies, results, replies, progress and checkpoints. It throws for every value
 * that `JSON.parse()` would not restore.
 *
 * @module
 */

import { isDate, typeNameOf } from "../../lib/runtime/realms.ts";
import { messageOf } from "../../lib/runtime/thrown.ts";
import { argumentTypeError } from "../../lib/wire/mod.ts";

/** Identifies a value in errors. */
export interface ValueSource {
  readonly role: "body" | "result" | "reply" | "progress" | "checkpoint";
  readonly job?: { readonly id: string };
}

export const BODY: ValueSource = { role: "body" };

/** The property names and array indexes that lead to a part of a value. */
export type Path = readonly (string | number)[];

/** A part of a value that does not survive JSON. */
interface Loss {
  /** Describes the part, and the fix. */
  readonly problem: string;
  readonly path: Path;
}

/** The parts of a value that JSON preserves only with help. */
interface Findings {
  hasNegativeZero: boolean;
  readonly dates: Set<string> | undefined;
}

/** This limit also ends the walk through a circular value. */
const DEPTH_MAX = 1_000;
const SHOWN_DEPTH_MAX = 16;

const IDENTIFIER = /^[A-Za-z_$][\w$]{0,39}$/;

const FIXES: Readonly<Record<string, string>> = {
  Undefined: "Use null",
  BigInt: "Convert it to a string",
  Date: "Convert it with toISOString()",
  Set: "Convert it with [...set]",
  Map: "Convert it with Object.fromEntries()",
  Promise: "Await it first",
  Error: "Use its message",
};

/**
 * Serializes a value. A property that is `undefined` is omitted, because it reads the same either
 * way.
 *
 * @param dates Permits dates, and collects their ISO strings, for a schema that may restore them.
 * @throws {TypeError} when any part of the value would not arrive as it is.
 */
export function toJson(value: unknown, source: ValueSource = BODY, dates?: Set<string>): string {
  const findings: Findings = { hasNegativeZero: false, dates };
  let loss: Loss | undefined;
  try {
    loss = findLoss(value, 0, findings);
    if (loss === undefined) {
      return JSON.stringify(value, findings.hasNegativeZero ? keepNegativeZero : undefined);
    }
  } catch (cause) {
    throw serializationError(source, `cannot be read: ${messageOf(cause)}`, [], { cause });
  }
  throw serializationError(source, `is ${loss.problem}`, loss.path);
}

/** An error about the part of a value at `path`. */
export function serializationError(
  { role, job }: ValueSource,
  problem: string,
  path: Path = [],
  options: ErrorOptions = {},
): TypeError {
  const place = formatPath(path);
  const subject = job === undefined ? role : `${role} of job ${job.id}`;
  return argumentTypeError(`Cannot serialize the ${subject}: ${role}${place} ${problem}`, options);
}

/** Formats a path for an error, such as `.items[0]`. */
export function formatPath(path: Path): string {
  // A name that is not an identifier is probably data, such as an email address, which does not
  // belong in a log.
  return path.slice(0, SHOWN_DEPTH_MAX).map((name) =>
    typeof name === "number" ? `[${name}]` : IDENTIFIER.test(name) ? `.${name}` : "[…]"
  ).join("");
}

/** Whether a value is an object literal of any realm, or has no prototype. */
export function isPlainObject(value: unknown): value is Readonly<Record<string, unknown>> {
  if (typeof value !== "object" || value === null) return false;
  const prototype = Object.getPrototypeOf(value);
  return prototype === Object.prototype || prototype === null ||
    Object.getPrototypeOf(prototype) === null;
}

function findLoss(value: unknown, depth: number, findings: Findings): Loss | undefined {
  if (typeof value === "string" || typeof value === "boolean" || value === null) return undefined;
  if (typeof value === "number") {
    findings.hasNegativeZero ||= Object.is(value, -0);
    return Number.isFinite(value) ? undefined : lost(`${value}. Use null or a string`);
  }
  if (depth === DEPTH_MAX) return lost(`circular, or over ${DEPTH_MAX} levels deep. Flatten it`);
  // The prototype of an array is itself an array, unless it is that of a subclass.
  if (Array.isArray(value) && Array.isArray(Object.getPrototypeOf(value))) {
    for (let at = 0; at < value.length; at++) {
      const loss = findLoss(value[at], depth + 1, findings);
      if (loss !== undefined) return { ...loss, path: [at, ...loss.path] };
    }
    if (Object.values(value).length > value.length) {
      return lost("an array with named properties. Copy it with [...array]");
    }
  } else if (isPlainObject(value)) {
    for (const name in value) {
      const part = value[name];
      const loss = part === undefined ? undefined : findLoss(part, depth + 1, findings);
      if (loss !== undefined) return { ...loss, path: [name, ...loss.path] };
    }
  } else if (findings.dates !== undefined && isDate(value)) {
    return void findings.dates.add(value.toISOString());
  } else return lost(describeType(value));
  const isEnumerable = (name: symbol) => Object.prototype.propertyIsEnumerable.call(value, name);
  const hasHiddenParts = typeof (value as { toJSON?: unknown }).toJSON === "function" ||
    Object.getOwnPropertySymbols(value).some(isEnumerable);
  return hasHiddenParts
    ? lost("an object with toJSON() or a symbol key. Copy its data")
    : undefined;
}

function lost(problem: string): Loss {
  return { problem, path: [] };
}

function describeType(value: unknown): string {
  const type = typeNameOf(value);
  const fix = ArrayBuffer.isView(value) || type === "ArrayBuffer"
    ? "Encode it as Base64, or pass a Uint8Array as the whole body or result"
    : FIXES[type] ?? "Convert it to plain data";
  const name = typeof value === "object" ? value!.constructor?.name || type : typeof value;
  return `of type ${name}, which JSON cannot represent. ${fix}`;
}

/** `JSON.stringify()` writes 0 for it, although `JSON.parse()` reads `-0`. */
function keepNegativeZero(_name: string, part: unknown): unknown {
  return Object.is(part, -0) ? (JSON as JSON & RawJson).rawJSON("-0") : part;
}

interface RawJson {
  rawJSON(text: string): unknown;
}
