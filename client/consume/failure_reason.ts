/**
 * Converts any thrown value into the reason string of a failed message.
 *
 * This runs while the application is handling an error. Throwing here would hide that error and
 * crash the worker, so every value must convert.
 *
 * @module
 */

import { typeNameOf } from "../../lib/runtime/realms.ts";
import { reasonBytesMax, utf8Length } from "../../lib/wire/mod.ts";
import { FlowMQError } from "../common/errors.ts";

/** The maximum depth of nested causes. */
const depthMax = 5;

/** The maximum number of errors that are read from an `AggregateError`. */
const partsMax = 10;

/**
 * Returns the reason for a value, truncated if necessary; `undefined` for `null` or `undefined`.
 */
export function reasonOf(value: unknown): string | undefined {
  if (value === undefined || value === null) return undefined;
  try {
    return truncate(withCodes(textOf(value, 0), errorsIn(value, 0)));
  } catch {
    // For example, `toString()` threw.
    return "an error that cannot be converted to a string";
  }
}

/** Appends each `code` that the text lacks, except those that only restate their message. */
function withCodes(text: string, errors: readonly (Error & { readonly code?: unknown })[]): string {
  const codes = errors
    .filter((error) => !(error instanceof FlowMQError) && typeNameOf(error) !== "DOMException")
    .map(({ code }) => code)
    .filter((code) => typeof code === "number" || typeof code === "string" && !text.includes(code));
  return codes.length === 0 ? text : `${text} (code ${[...new Set(codes)].join(", ")})`;
}

/** The maximum number of errors in a chain of causes whose stacks are stored. */
const stackErrorsMax = 3;

/** Matches a stack frame line in the format of V8, Firefox or Safari. */
const FRAME = /^(\s+at |[^\s@]*@.*:\d+:\d+$)/;

/**
 * The names and top frames of an error and its causes, in up to `bytesMax` bytes; `undefined` if no
 * frame fits. Their messages are left out, because the reason has them.
 */
export function stackOf(value: unknown, bytesMax: number): string | undefined {
  const chain: string[][] = [];
  try {
    for (const error of errorsIn(value, 0).slice(0, stackErrorsMax)) {
      const frames = `${error.stack}`.split("\n").filter((line) => FRAME.test(line));
      const title = `${chain.length === 0 ? "" : "Caused by: "}${error.name}`;
      if (frames.length > 0) chain.push([title, ...frames].map((line) => line.toWellFormed()));
    }
  } catch {
    // A getter has thrown. The frames so far are still useful.
  }
  const lines: string[] = [];
  let left = bytesMax;
  for (const [i, all] of chain.entries()) {
    // Each error gets a share of the bytes, because the last cause is often the one that matters.
    let share = left / (chain.length - i);
    const fitting = all.filter((line) => (share -= utf8Length(line) + 1) >= 0);
    if (fitting.length < 2) continue;
    lines.push(...fitting);
    left -= utf8Length(fitting.join("\n")) + 1;
  }
  return lines.length === 0 ? undefined : lines.join("\n");
}

/**
 * An error and those behind it. A `SuppressedError` gives way to its two errors, because its own
 * frames only show the end of a block.
 */
function errorsIn(value: unknown, depth: number): Error[] {
  if (!hasMessage(value) || depth > depthMax) return [];
  const inner = [...partsOf(value), value.cause].slice(0, stackErrorsMax)
    .flatMap((part) => errorsIn(part, depth + 1));
  return "suppressed" in value && inner.length > 0 ? inner : [value, ...inner];
}

/** The errors of an `AggregateError`, or of a `SuppressedError` in the order of their throws. */
function partsOf(error: Error): readonly unknown[] {
  if ("suppressed" in error && "error" in error) return [error.suppressed, error.error];
  return "errors" in error && Array.isArray(error.errors) ? error.errors.slice(0, partsMax) : [];
}

function textOf(value: unknown, depth: number): string {
  if (typeof value === "string") return value;
  if (typeof value !== "object" || value === null) return String(value);
  if (hasMessage(value)) return textOfError(value, depth);
  if (typeNameOf(value) === "Response") {
    const { status, statusText } = value as Response;
    return `HTTP ${status} ${statusText}`.trimEnd();
  }
  try {
    return JSON.stringify(value, (_name, part) => {
      const type = typeNameOf(part);
      if (type === "Map" || type === "Set") return [...part];
      const isText = hasMessage(part) || type === "Response" || type === "BigInt";
      return isText ? textOf(part, depth + 1) : part;
    });
  } catch {
    // The value contains a cycle.
    return String(value);
  }
}

/** Whether a value looks like an error, whatever its realm or class. */
export function hasMessage(value: unknown): value is Error {
  return typeof value === "object" && value !== null && "message" in value &&
    typeof value.message === "string";
}

function textOfError(error: Error, depth: number): string {
  const { message, name, cause, code } = error as Error & { readonly code?: unknown };
  const isLast = depth >= depthMax;
  const parts = isLast ? [] : partsOf(error).map((part) => textOf(part, depth + 1));
  const details = parts.filter((part) => !message.includes(part)).join("; ");
  // Node throws an `AggregateError` without a message when all addresses of a host fail.
  const text = [message, details].filter(Boolean).join(": ") ||
    [name, code].filter(Boolean).join(" ") || "an error without a message";
  // In the package `verror`, `cause` is a method, and the message already includes the cause.
  if (cause === undefined || cause === null || typeof cause === "function" || isLast) return text;
  const causeText = textOf(cause, depth + 1);
  // An error that wraps an aborted operation has the abort reason both as its message and at the
  // end of its causes. Show it only once.
  if (causeText.endsWith(`: ${text}`)) return `${text}: ${causeText.slice(0, -`: ${text}`.length)}`;
  return text.includes(causeText) ? text : `${text}: ${causeText}`;
}

/** Truncates a reason to `reasonBytesMax`. */
function truncate(reason: string): string {
  const text = reason.toWellFormed();
  if (utf8Length(text) <= reasonBytesMax) return text;
  let cut = text.slice(0, reasonBytesMax - 3).toWellFormed();
  while (utf8Length(cut) > reasonBytesMax - 3) cut = cut.slice(0, -1).toWellFormed();
  return cut + "…";
}
