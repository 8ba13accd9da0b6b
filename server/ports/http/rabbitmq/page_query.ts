/**
 * The query of a paginated list: `page`, `page_size`, `name` and `use_regex`. As in RabbitMQ,
 * `name` matches any part of a queue's name, and ignores case.
 *
 * A regular expression comes from a user and runs on the node's event loop. RE2 matches in linear
 * time, but can take half a second to compile 250 characters, so the expression is checked first.
 *
 * @module
 */

import { messageOf } from "../../../../lib/runtime/thrown.ts";
import type { HttpRequest } from "../common/host.ts";
import { RequestError } from "../common/problem.ts";

/** As in RabbitMQ. */
const PAGE_SIZE_DEFAULT = 100;
const PAGE_SIZE_MAX = 500;

/** The maximum length of a regular expression, with its counted repetitions expanded. */
const REGEX_SIZE_MAX = 1_000;

/** The memory for the states that a regular expression caches. */
const REGEX_BYTES = 256 * 1024;

/** The time that one request may spend matching, in milliseconds. */
const MATCH_MS_MAX = 2_000;

export interface PageQuery {
  readonly page: number;
  readonly pageSize: number;
  /** @throws {RequestError} Once the request has spent too much time matching. */
  readonly matches: (name: string) => boolean;
}

export async function pageQueryOf(
  query: URLSearchParams,
  request: Pick<HttpRequest, "hold">,
): Promise<PageQuery> {
  const page = integerOf(query, "page", 1, 1_000_000);
  const pageSize = integerOf(query, "page_size", PAGE_SIZE_DEFAULT, PAGE_SIZE_MAX);
  const pattern = query.get("name") ?? "";
  if (query.get("use_regex") === "true" && pattern !== "") {
    request.hold?.(REGEX_BYTES);
    return { page, pageSize, matches: await regexMatcher(pattern) };
  }
  const part = pattern.toLowerCase();
  return { page, pageSize, matches: (name) => name.toLowerCase().includes(part) };
}

function integerOf(query: URLSearchParams, name: string, fallback: number, max: number): number {
  const text = query.get(name) ?? `${fallback}`;
  if (/^0*[1-9]\d*$/.test(text) && Number(text) <= max) return Number(text);
  throw new RequestError(`Invalid ${name} ${JSON.stringify(text)}: expected 1 to ${max}`);
}

async function regexMatcher(pattern: string): Promise<PageQuery["matches"]> {
  const invalid = (problem: string) =>
    new RequestError(`Cannot use the regular expression ${JSON.stringify(pattern)}: ${problem}`);
  if (pattern.length > REGEX_SIZE_MAX || expandedSize(pattern) > REGEX_SIZE_MAX) {
    throw invalid(
      `it exceeds ${REGEX_SIZE_MAX} characters with its repetitions. Replace {n} with + or *`,
    );
  }
  // Ignoring case is slow for Unicode classes and ranges, and \Q can hide a nested repetition.
  if (/[^ -~]|\\[pPxQ]/.test(pattern)) {
    throw invalid("use only printable ASCII characters, and no \\p, \\x or \\Q");
  }
  const { RE2JS, RE2Set } = await import("npm:re2js@2.14.0");
  // Only a set accepts a memory limit.
  const regex = new RE2Set(RE2Set.UNANCHORED, RE2JS.CASE_INSENSITIVE, REGEX_BYTES);
  try {
    regex.add(pattern);
    regex.compile();
  } catch (error) {
    throw invalid(`${messageOf(error)}. Use RE2 syntax, which has no lookaround or backreferences`);
  }
  let spentMs = 0;
  return (name) => {
    if (spentMs > MATCH_MS_MAX) throw invalid("it takes too long to match. Simplify it");
    const startMs = performance.now();
    const isMatch = regex.match(name).length > 0;
    spentMs += performance.now() - startMs;
    return isMatch;
  };
}

/** An upper bound: a repeated group is assumed to be the whole expression. */
function expandedSize(pattern: string): number {
  let size = pattern.length;
  let factor = 1;
  for (const [, group, min, max] of pattern.matchAll(/(\)?)\{(\d+)(?:,(\d*))?\}/g)) {
    const count = Math.max(1, Number(min), Number(max ?? 0));
    if (group === "") size += count;
    else factor *= count;
  }
  return size * factor;
}
