import { assertEquals, assertStringIncludes } from "@std/assert";
import { OriginGuard } from "./guard.ts";

/**
 * Runs a request through a guard, and returns the status and which origins may read the response.
 */
async function ask(
  headers: Record<string, string>,
  { url = "http://10.0.0.5:7401/v1/queues", method = "GET", isOpen = true } = {},
): Promise<string> {
  const guard = new OriginGuard({
    origins: ["https://app.example"],
    names: ["MQ1.example"],
    isOpen: () => isOpen,
  });
  const request = new Request(url, { method, headers });
  const response = await guard.handle(request, () => Promise.resolve(new Response("told")));
  const shared = response.headers.get("access-control-allow-origin");
  const kept = response.headers.get("cross-origin-resource-policy");
  return [response.status, shared ?? kept].filter((one) => one !== null).join(" ");
}

/** What a browser sends over plain HTTP. */
const plain = { "accept-language": "en", "accept-encoding": "gzip, deflate" };
const deno = { "accept-language": "*", "accept-encoding": "gzip,br" };
const node = {
  "accept-language": "*",
  "accept-encoding": "gzip, deflate",
  "sec-fetch-mode": "cors",
};

Deno.test("Guard allows non-browser clients with any host name", async () => {
  for (const headers of [{}, deno, node]) {
    assertEquals(await ask(headers, { url: "http://mq.example:7401/" }), "200");
  }
});

Deno.test("Guard allows same-origin requests", async () => {
  const own = { origin: "http://10.0.0.5:7401", ...plain };
  assertEquals(await ask(own, { method: "POST" }), "200 same-origin");
  assertEquals(await ask(plain), "200 same-origin");
  const behindProxy = { url: "http://mq1.example/", method: "POST" };
  assertEquals(await ask({ origin: "https://mq1.example" }, behindProxy), "200 same-origin");
  assertEquals(await ask({ "sec-fetch-site": "none" }), "200 same-origin");
});

Deno.test("Guard rejects cross-origin requests", async () => {
  for (const origin of ["https://evil.example", "null", "http://10.0.0.5:8080"]) {
    for (const method of ["GET", "POST", "OPTIONS"]) {
      assertEquals(await ask({ origin }, { method }), "403");
      assertEquals(await ask({ origin, "sec-fetch-site": "cross-site" }, { method }), "403");
    }
  }
  for (const site of ["cross-site", "same-site"]) {
    const image = {
      "sec-fetch-site": site,
      "sec-fetch-mode": "no-cors",
      "sec-fetch-dest": "image",
    };
    assertEquals(await ask(image), "403");
    const frame = { ...image, "sec-fetch-mode": "navigate", "sec-fetch-dest": "iframe" };
    assertEquals(await ask(frame), "403");
    const link = { ...frame, "sec-fetch-dest": "document" };
    assertEquals(await ask(link), "200 same-origin");
    assertEquals(await ask(link, { method: "POST" }), "403");
  }
});

Deno.test("Guard allows configured origins and responds to their preflight requests", async () => {
  const origin = "https://app.example";
  assertEquals(await ask({ origin, "sec-fetch-site": "cross-site" }), `200 ${origin}`);
  const question = { origin, "access-control-request-method": "PUT" };
  assertEquals(await ask(question, { method: "OPTIONS" }), `204 ${origin}`);
});

Deno.test("Guard rejects DNS rebinding", async () => {
  const url = "http://evil.example:7401/v1/queues";
  const origin = "http://evil.example:7401";
  assertEquals(await ask(plain, { url }), "403");
  assertEquals(await ask({ origin, ...plain }, { url, method: "POST" }), "403");
  assertEquals(await ask({ "sec-fetch-site": "same-origin" }, { url }), "403");
  // Allowed if the cluster requires authentication, because the attacking page has no token.
  assertEquals(await ask(plain, { url, isOpen: false }), "200 same-origin");
  // Allowed over HTTPS, because the browser would reject the node's certificate for the attacker's
  // name.
  assertEquals(await ask(plain, { url: url.replace("http", "https") }), "200 same-origin");
  for (const host of ["localhost", "[::1]", "broker", "mq1.example", "app.example"]) {
    assertEquals(await ask(plain, { url: `http://${host}:7401/` }), "200 same-origin", host);
  }
});

Deno.test("Guard's error explains how to allow an origin", async () => {
  const guard = new OriginGuard({ origins: [], names: [], isOpen: () => true });
  const request = new Request("http://10.0.0.5:7401/", {
    headers: { origin: "https://a.example" },
  });
  const response = await guard.handle<Response>(request, () => Promise.reject(new Error("asked")));
  const { detail } = await response.json();
  assertStringIncludes(detail, "start the node with --http-origin https://a.example");
});
