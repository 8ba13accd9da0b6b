/** The services that the examples of `docs/guide/workers.md` call. */

export default async function (request: Request): Promise<Response> {
  const { pathname } = new URL(request.url);
  // The body never ends, so only the handler's signal can end the job.
  if (pathname.startsWith("/render/")) return new Response(new ReadableStream());
  // The import must still be running when the page interrupts it.
  if (pathname === "/import") await new Promise((resolve) => setTimeout(resolve, 100));
  return new Response(null, { status: 204 });
}
