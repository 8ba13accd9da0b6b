/**
 * Warnings about requests that must not fail, although they are not executed exactly as sent, such
 * as a retry with recomputed options. Any other input that has no effect is an error.
 *
 * Each warning goes into the `FlowMQ-Warning` response header, a list in the format of RFC 8941.
 * Many callers never read response headers, so it is also logged, at most once per minute for each
 * code.
 *
 * @module
 */

import type { Logger } from "../../../broker/mod.ts";
import { type HttpRequest, pathOf } from "../common/host.ts";
import type { Client, MessageHeaders } from "../../../../client/mod.ts";
import { describeUnmatched } from "../common/publish_checks.ts";
import type { HttpResponse } from "../common/response.ts";

/** Stable codes, listed in docs/reference/http.md. */
export type WarningCode =
  | "header-ignored"
  | "headers-omitted"
  | "parameter-ignored"
  | "unmatched";

/** Reports a warning about the current request. */
export type Warn = (code: WarningCode, detail: string) => void;

const LOG_INTERVAL_MS = 60_000;

/**
 * Details are truncated, because they quote the request and must fit the header buffers of proxies.
 */
const DETAIL_LENGTH_MAX = 240;

const loggedAtMs = new WeakMap<Logger, Map<WarningCode, number>>();

/** Collects the warnings of one request: the first of each code. */
export class Warnings {
  readonly #request: HttpRequest;
  readonly #log: Logger;
  #details: Map<WarningCode, string> | undefined;

  constructor(request: HttpRequest, log: Logger) {
    this.#request = request;
    this.#log = log;
  }

  readonly warn: Warn = (code, fullDetail) => {
    if (this.#details?.has(code)) return;
    const detail = fullDetail.slice(0, DETAIL_LENGTH_MAX).replace(/[^ -~]/g, "?");
    (this.#details ??= new Map()).set(code, detail);
    const times = loggedAtMs.get(this.#log) ?? new Map<WarningCode, number>();
    const nowMs = performance.now();
    if (nowMs - (times.get(code) ?? -Infinity) < LOG_INTERVAL_MS) return;
    loggedAtMs.set(this.#log, times.set(code, nowMs));
    const request = `${this.#request.method} ${pathOf(this.#request)}`;
    this.#log.warn("An HTTP request was accepted with a warning", { request, code, detail });
  };

  addTo({ headers }: HttpResponse): void {
    for (const [code, detail] of this.#details ?? []) {
      // For printable ASCII, JSON and RFC 8941 have the same string syntax.
      headers.append("flowmq-warning", `${code};detail=${JSON.stringify(detail)}`);
    }
  }
}

/** The lookup runs beside the publish, and must not hold up its response for long. */
const ROUTE_TIMEOUT_MS = 1_000;

/** Warns if a topic has no queue for a message. It never fails. */
export async function warnIfUnmatched(
  { client, warn }: { client: Client; warn: Warn },
  topic: string,
  headers: MessageHeaders | undefined,
): Promise<void> {
  const wait = { timeoutMs: ROUTE_TIMEOUT_MS };
  const message = await describeUnmatched(client.topic(topic), headers, "a routing key", wait);
  if (message === undefined) return;
  warn("unmatched", `No subscription of topic ${topic} matches ${message}, so it was dropped`);
}
