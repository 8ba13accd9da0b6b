/**
 * Titles and groups the errors of dead letters.
 *
 * @module
 */

import { describeAttemptError } from "../../../../lib/text/attempt_errors.ts";
import { escapeControls } from "./bodies.ts";

/** The dead letter fields that grouping uses. */
interface Failure {
  readonly reason?: string | undefined;
  readonly detail?: string | undefined;
}

const REASON_TITLES: ReadonlyMap<string, string> = new Map([
  ["maxDeliveries", "Out of attempts"],
  ["rejected", "Rejected"],
  ["overflow", "Queue was full"],
  ["expired", "Expired"],
]);

export function reasonTitle(reason: string | undefined): string {
  return reason === undefined ? "Published directly" : REASON_TITLES.get(reason) ?? reason;
}

/** The whole error, with control characters escaped. */
export function errorText(detail: string): string {
  return describeAttemptError(detail) ?? escapeControls(detail);
}

/** The error in one line. */
export function errorTitle({ reason, detail = "" }: Failure): string {
  const line = detail.trimStart().split("\n", 1)[0]!.slice(0, 300);
  return describeAttemptError(line) ?? (escapeControls(line) || reasonTitle(reason));
}

/** Status and exit codes, which grouping keeps because they identify an error. */
const CODE = [
  // With a protocol version, as in `HTTP/1.1 503`.
  /\bhttp\/[\d.]+ \d{3}\b/,
  /\b(?:http|[sl]mtp|ftp|grpc|sqlstate|ora|status|code|errno|error|exit|signal|returned)\W{1,3}\d{1,5}\b/,
  // A server's reply, as in `550 mailbox unavailable` or `Send failed: 421-4.7.0 try later`.
  /(?<=^|: )[45]\d\d(?=[ -])/,
  // An enhanced mail status after a reply code.
  /(?<=\b[45]\d\d[ -])[45]\.\d{1,3}\.\d{1,3}\b/,
].map(({ source }) => source).join("|");

/** Email addresses, UUIDs, hashes and numbers, which grouping replaces with `*`. */
const VARIABLE =
  /[\w.+-]+@[\w.-]*\w|\b[\da-f]{8}(?:-[\da-f]{4}){3}-[\da-f]{12}\b|\b(?=[a-f]*\d)[\da-f]{8,}\b|\d+(?:[.:]\d+)*/;

const CODE_OR_VARIABLE = new RegExp(`(${CODE})|${VARIABLE.source}`, "gi");

interface Signature {
  readonly title: string;
  readonly pattern: string;
  readonly key: string;
}

/**
 * Caches signatures, because the whole list is regrouped after each page that loads, up to a
 * hundred times.
 */
const signatures = new WeakMap<Failure, Signature>();

function signatureOf(letter: Failure): Signature {
  let signature = signatures.get(letter);
  if (signature === undefined) {
    const title = errorTitle(letter);
    const pattern = title.replace(CODE_OR_VARIABLE, (_, code?: string) => code ?? "*");
    signatures.set(letter, signature = { title, pattern, key: `${letter.reason} ${pattern}` });
  }
  return signature;
}

export interface ErrorGroup<T> {
  readonly key: string;
  /** The error, with `*` for the parts that vary within the group. */
  readonly title: string;
  readonly reason: string | undefined;
  readonly letters: readonly T[];
}

/** Groups dead letters by reason and error, the largest group first. */
export function groupByError<T extends Failure>(letters: readonly T[]): ErrorGroup<T>[] {
  const byKey = Map.groupBy(letters, (letter) => signatureOf(letter).key);
  return Array.from(byKey, ([key, letters]) => {
    const { title, pattern } = signatureOf(letters[0]!);
    const varies = letters.some((letter) => signatureOf(letter).title !== title);
    return { key, title: varies ? pattern : title, reason: letters[0]!.reason, letters };
  }).sort((a, b) => b.letters.length - a.letters.length);
}
