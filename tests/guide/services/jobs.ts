/**
 * The shop that `docs/guide/jobs.md` imports products from. Its third page fails once.
 *
 * @module
 */

let hasFailed = false;

export default function shop(request: Request): Response {
  if (new URL(request.url).searchParams.get("page") === "3" && !hasFailed) {
    hasFailed = true;
    return new Response(null, { status: 503 });
  }
  return Response.json(Array.from({ length: 50 }, (_, id) => ({ id })));
}
