import { assertEquals } from "@std/assert";
import { BLOCKED_PORTS } from "./endpoint.ts";

Deno.test("BLOCKED_PORTS are the ports that fetch() blocks", async () => {
  // The proxy answers every request, so no other port is dialed.
  await using proxy = Deno.serve(
    { hostname: "127.0.0.1", port: 0, onListen() {} },
    () => new Response(null, { status: 204 }),
  );
  using client = Deno.createHttpClient({ proxy: { url: `http://127.0.0.1:${proxy.addr.port}` } });
  const neighbors = BLOCKED_PORTS.flatMap((port) => [port, port + 1]);
  const blocked: number[] = [];
  for (const port of new Set(neighbors)) {
    await fetch(`http://127.0.0.1:${port}/`, { client }).catch((error: Error) => {
      if (!error.message.includes("blocked")) throw error;
      blocked.push(port);
    });
  }
  assertEquals(blocked, BLOCKED_PORTS);
});
