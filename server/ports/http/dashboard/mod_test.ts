import { assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { HttpNode } from "../../../../tests/cluster/http_port.ts";

Deno.test("/ serves the dashboard to browsers and a hint to other clients", async () => {
  await using node = await HttpNode.start();
  const program = await node.ask("GET /");
  assertEquals(program.headers.get("content-type"), "text/plain; charset=utf-8");
  assertStringIncludes(await program.text(), "/openapi.json");

  const accept = "text/html,application/xhtml+xml,*/*;q=0.8";
  const page = await node.ask("GET /", { headers: { accept } });
  assertEquals(page.headers.get("content-type"), "text/html; charset=utf-8");
  const policy = page.headers.get("content-security-policy")!;
  assertMatch(policy, /default-src 'none'; script-src 'self'; style-src 'self';/);
  assertEquals(/unsafe|https?:|\*/.test(policy), false, policy);
  const text = await page.text();
  const files = [...text.matchAll(/(?:href|src)="([^"]+)"/g)].map(([, file]) => file!);
  assertEquals(files, ["dashboard/icon.svg", "dashboard/main.css", "dashboard/main.js"]);
  assertEquals(/<script(?! type="module" src)|<style|style=| on\w+=/.test(text), false, "inline");

  for (const file of files) {
    const first = await node.ask(`GET /${file}`);
    const whole = await first.text();
    assertEquals(first.status, 200, file);
    // A cached file is not sent again, and a client without gzip gets the same content.
    const tag = first.headers.get("etag")!;
    const again = await node.ask(`GET /${file}`, { headers: { "if-none-match": tag } });
    assertEquals([again.status, await again.text()], [304, ""]);
    const plain = await node.ask(`GET /${file}`, { headers: { "accept-encoding": "identity" } });
    assertEquals(plain.headers.get("content-encoding"), null);
    assertEquals(await plain.text(), whole);
  }

  const missing = await node.ask("GET /dashboard/other.js");
  assertEquals([missing.status, (await missing.json()).name], [404, "unknownRequest"]);
  const headers = { "x-amz-target": "AmazonSQS.ListQueues" };
  const notSqs = await node.ask("GET /dashboard/", { headers });
  assertEquals(notSqs.headers.has("x-amzn-requestid"), false);
  const changed = await node.ask("PUT /", { body: "x" });
  assertEquals(changed.status, 405);
  await changed.body?.cancel();
  assertEquals(node.errors, []);
});
