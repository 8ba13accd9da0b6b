/** A deletion over HTTP ignores no body, because it may be meant to limit the deletion. */

import { assertEquals } from "@std/assert";
import { HttpNode } from "./http_port.ts";

Deno.test("a deletion rejects any body but empty JSON", async () => {
  await using node = await HttpNode.start();
  const queue = "/v1/queues/jobs";
  for (const body of ["a", "b", "c"]) await node.json(`POST ${queue}/messages`, { body });
  const routes = [
    `POST ${queue}/messages/0/0:cancel`,
    `DELETE ${queue}/messages/0/1`,
    `POST ${queue}:purge`,
    `DELETE ${queue}`,
  ];
  const bodies = [
    { dryRun: true },
    { reason: "unused" },
    ["jobs/0/2"],
    "reason=x&dry-run=1",
    { reason: "x".repeat(5_000) },
  ];
  for (const route of routes) {
    for (const body of bodies) assertEquals((await node.ask(route, { body })).status, 400, route);
  }
  assertEquals((await node.json(`GET ${queue}`))["ready"], 3);
  for (const route of routes) {
    const { ok, headers } = await node.ask(route, { body: {} });
    assertEquals([ok, headers.get("flowmq-warning")], [true, null], route);
  }
});
