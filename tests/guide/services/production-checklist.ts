/** A billing API that requires an idempotency key, and fails the first request with each key. */

const seenKeys = new Set<string>();

export default function billingApi(request: Request): Response {
  const key = request.headers.get("Idempotency-Key");
  if (key === null) return new Response("Idempotency-Key is missing", { status: 400 });
  const status = seenKeys.has(key) ? 201 : 503;
  seenKeys.add(key);
  return new Response(null, { status });
}
