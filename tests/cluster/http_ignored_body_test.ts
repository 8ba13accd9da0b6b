/** A deletion over HTTP ignores a body only if it cannot be meant to limit the deletion. */

import { assertEquals } from "@std/assert";
import { HttpNode } from "./http_port.ts";

Deno.test("a deletion ignores a harmless body, and rejects a dry run, a condition or a filter", async () => {
  await using node = await HttpNode.start();
  const queue = "/v1/queues/jobs";
  const send = async (route: string, body: object | string): Promise<string> => {
    const response = await node.ask(route, { body });
    await response.body?.cancel();
    return response.ok
      ? `${response.headers.get("flowmq-warning")?.split(";")[0]}`
      : `${response.status}`;
  };
  for (const body of ["a", "b", "c"]) await node.json(`POST ${queue}/messages`, { body });
  const harmless: [string, object | string][] = [
    [`POST ${queue}/messages/0/0:cancel`, { id: "jobs/0/0", reason: "only a test ".repeat(20) }],
    [`DELETE ${queue}/messages/0/1`, "reason=only+a+test"],
    [`POST ${queue}:purge`, { force: true }],
    [`DELETE ${queue}`, { reason: "unused", dryRun: false, actor: { name: "ada" } }],
  ];
  const limiting = [
    { dryRun: true },
    { options: { dry_run: true } },
    { ifEmpty: true },
    { queueId: 7 },
    { id: "jobs/0/2" },
    ["jobs/0/2"],
    "reason=x&dry-run=1",
    "{dryRun: true}",
    { reason: "x".repeat(5_000), dryRun: true },
  ];
  for (const [route] of harmless) {
    for (const body of limiting) assertEquals(await send(route, body), "400", route);
  }
  assertEquals(await send(`POST ${queue}:purge`, { reason: "expired" }), "400");
  assertEquals((await node.json(`GET ${queue}`))["ready"], 3);
  for (const [route, body] of harmless) {
    assertEquals(await send(route, body), "body-ignored", route);
  }
});
