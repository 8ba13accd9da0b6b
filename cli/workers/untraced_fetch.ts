/**
 * `fetch()` without Deno's automatic tracing.
 *
 * With `OTEL_DENO=true`, every `fetch()` exports its whole URL in a span, and appends that span to
 * the request's `traceparent`. A webhook's URL may be a credential, and its request already has the
 * message's `traceparent`. Deno has no option to exempt a request.
 *
 * @module
 */

/** The methods that `fetch()` calls. A span that does not record is not propagated either. */
const UNRECORDED_SPAN = {
  isRecording: (): boolean => false,
  updateName(): void {},
  setAttribute(): void {},
  setStatus(): void {},
  end(): void {},
};

export function untracedFetch(
  url: URL,
  init: RequestInit & { client: Deno.HttpClient },
): Promise<Response> {
  const tracers = Object.getPrototypeOf(Deno.telemetry.tracerProvider.getTracer("flowmq"));
  const { startSpan } = tracers;
  tracers.startSpan = (): object => UNRECORDED_SPAN;
  try {
    // `fetch()` starts its span before it returns, so no other code sees the replacement.
    return fetch(url, init);
  } finally {
    tracers.startSpan = startSpan;
  }
}
