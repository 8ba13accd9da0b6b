/** The shop of `docs/recipes/choosing-retries.md`. It is unavailable for the first valid event. */

let validEvents = 0;

export default async function (request: Request): Promise<Response> {
  const { order } = await request.json();
  if (order === undefined) return new Response(null, { status: 422 });
  return new Response(null, { status: ++validEvents === 1 ? 503 : 204 });
}
