/**
 * A mail API that fails its first request.
 *
 * @module
 */

let requests = 0;

export default (): Response => new Response(null, { status: ++requests === 1 ? 503 : 204 });
