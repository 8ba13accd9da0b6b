/**
 * An SMS vendor whose response depends on the recipient.
 *
 * @module
 */

const seen = new Set<string>();

function throttled(retryAfter: string): Response {
  return new Response("Too many requests", { status: 429, headers: { "retry-after": retryAfter } });
}

export default async (request: Request): Promise<Response> => {
  const { to } = await request.json() as { to: string };
  const isFirst = !seen.has(to);
  seen.add(to);
  if (to.startsWith("acme")) return throttled("600");
  if (to === "bob" && isFirst) return throttled("1");
  if (to === "cleo" && isFirst) return throttled(new Date(Date.now() + 2_000).toUTCString());
  if (to === "dan" && isFirst) return new Response("Try again later", { status: 503 });
  if (to === "eve") return new Response("Invalid number", { status: 400 });
  return new Response("Queued", { status: 202 });
};
