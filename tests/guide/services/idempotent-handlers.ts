/**
 * A payment API that honors idempotency keys. Its first response is lost after the charge.
 *
 * @module
 */

const charges = new Map<string, unknown>();
let requests = 0;

export default async (request: Request): Promise<Response> => {
  if (request.method === "GET") return Response.json([...charges.values()]);
  const key = request.headers.get("idempotency-key") ?? crypto.randomUUID();
  const charge = await request.json();
  if (!charges.has(key)) charges.set(key, charge);
  return new Response(null, { status: ++requests === 1 ? 504 : 200 });
};
