/**
 * The services that the examples of `docs/guide/retries.md` call. Each succeeds at the third try.
 */

let sends = 0;
let polls = 0;

export default function (request: Request): Response {
  if (new URL(request.url).pathname === "/send") {
    return new Response(null, { status: ++sends < 3 ? 503 : 204 });
  }
  return ++polls < 3 ? new Response(null, { status: 202 }) : new Response("contacts.csv");
}
