import { assertEquals, assertRejects } from "@std/assert";
import { ApiError, endpoint, loginReason, send, storeToken } from "./request.ts";

Deno.test("a 401 for a request from before the login does not bring back the login form", async () => {
  const problem = { name: "unauthenticated", detail: "No token" };
  using stack = new DisposableStack();
  const { fetch } = globalThis;
  stack.defer(() => globalThis.fetch = fetch);
  globalThis.fetch = () => Promise.resolve(Response.json(problem, { status: 401 }));
  const request = () => assertRejects(() => send(endpoint("GET /v1/whoami")), ApiError);
  const early = request();
  storeToken("new");
  await early;
  assertEquals(loginReason.value, undefined);
  await request();
  assertEquals(loginReason.value, "No token");
});
