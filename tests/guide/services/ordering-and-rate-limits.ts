/**
 * An API that throttles its first request.
 *
 * @module
 */

let requests = 0;

export default (): Response =>
  ++requests === 1
    ? new Response(null, { status: 429, headers: { "retry-after": "1" } })
    : new Response(null, { status: 204 });
