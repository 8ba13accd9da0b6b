/**
 * Errors, `explain`, the status, policies and metrics show the same verdict, to those who may see
 * it.
 */

import {
  assertEquals,
  assertMatch,
  assertNotMatch,
  assertObjectMatch,
  assertRejects,
  assertStringIncludes,
} from "@std/assert";
import { flowmq } from "../../cli/_testing.ts";
import { Overviews } from "../../server/ports/http/common/overview.ts";
import { ErrorCode, FlowMQError } from "../../mod.ts";
import { fillMemory } from "../fill_memory.ts";
import { until } from "../waiting.ts";
import { HttpNode } from "./http_port.ts";

const memoryLimitBytes = 8 * 2 ** 30;
const SHOP = { pattern: "shop.*", memoryQuotaBytes: 100 << 10, maxMemoryBytes: 200 << 10 };
const VERDICT = { resource: "memory", owner: { kind: "tenant", name: "shop" } };

for (const [nodes, threads] of [[3, 1], [1, 2]] as const) {
  Deno.test(`every view names a blocked tenant until it recovers (nodes: ${nodes}, threads: ${threads})`, async () => {
    await using node = await HttpNode.start({ memoryLimitBytes, shards: 2, threads }, {}, nodes);
    await using client = await node.cluster.connect();
    const status = (...flags: string[]) =>
      flowmq(["cluster", "status", "--server", node.cluster.server(), ...flags]);
    await client.policies.set("shop", SHOP);
    const queues = [await client.createQueue("shop.a"), await client.createQueue("shop.b")];
    const { name } = queues.find(({ partitions }) => partitions[0]!.shard === 1)!;
    assertEquals((await fillMemory(client, name)).code, ErrorCode.diskFull);

    assertObjectMatch((await client.explain(name)).at(-1)!, {
      reason: "memoryFull",
      verdict: VERDICT,
    });
    await until("the status names the tenant, and succeeds", async () => {
      const { stdout, code } = await status();
      return code === 0 && /clients blocked[^]*Blocked tenant "shop".*--max-memory/.test(stdout);
    });
    const lines = (await status("--json")).stdout.trim().split("\n").map((one) => JSON.parse(one));
    const leader = lines.find(({ blocked }) => blocked.length > 0);
    assertObjectMatch(leader.blocked[0], VERDICT);
    const metrics = await (await fetch(`${node.open(leader.node)}/metrics`)).text();
    assertStringIncludes(metrics, 'flowmq_blocked{kind="tenant",owner="shop",resource="memory"} 1');
    assertStringIncludes(
      metrics,
      'flowmq_tenant_quota_bytes{policy="shop",resource="memory"} 102400',
    );
    await until(
      "the policy reports the use in the other shard",
      async () => (await client.policies.info("shop")).usage![0]!.used > 50_000,
    );

    await client.queue(name).purge();
    await until("the tenant is not blocked", async () => !/blocked/i.test((await status()).stdout));
  });
}

Deno.test("a tenant sees its own quota and verdict, and no other tenant's name", async () => {
  await using node = await HttpNode.start({ memoryLimitBytes });
  await using admin = await node.cluster.connect();
  await admin.users.add("admin", ["admin"]);
  await admin.policies.set("shop", SHOP);
  await admin.policies.set("bank", { pattern: "bank.*" });
  await admin.topics.create("shop.events");
  await fillMemory(admin, "shop.jobs");
  for (const [own, other] of [["shop", /bank/], ["bank", /shop/]] as const) {
    const { token } = await admin.users.add(own, [`monitor=${own}.*`]);
    const headers = { authorization: `Bearer ${token}` };
    for (const path of ["/metrics", "/v1/nodes", "/v1/policies"]) {
      const text = await (await node.ask(`GET ${path}`, { headers })).text();
      assertMatch(text, new RegExp(`policy(=|":)"${own}"`), path);
      assertNotMatch(text, other, path);
      assertEquals(text.includes('"tenant"'), own === "shop", path);
    }
  }
  const { token } = await admin.users.add("sender", ["publish=shop.*", "publish=topic:shop.*"]);
  await using sender = await node.cluster.connect(1, "test", { token });
  assertObjectMatch((await sender.explain("topic:shop.events")).at(-1)!, { verdict: VERDICT });
  const overviews = new Overviews(sender);
  await until(
    "a user without the monitor permission gets the finding",
    async () => (await overviews.cluster()).findings.some(({ kind }) => kind === "blocked"),
  );
});

Deno.test("explain and the errors of the client and of HTTP name a full queue", async () => {
  await using node = await HttpNode.start();
  await using client = await node.cluster.connect();
  await client.createQueue("jobs", { maxMessages: 1 });
  await client.queue("jobs").publish("a");
  assertEquals((await client.explain("jobs")).map(({ reason }) => reason), [
    "noConsumer",
    "queueFull",
  ]);
  for (const options of [{ failWhenFull: true }, { timeoutMs: 1_000 }]) {
    const error = await assertRejects(
      () => client.queue("jobs").publish("b", options),
      FlowMQError,
    );
    assertEquals([error.code, error.resource], [ErrorCode.queueFull, "queue"]);
  }
  const problem = await node.json("POST /v1/queues/jobs/messages?timeout=1s", { body: "b" });
  assertObjectMatch(problem, { name: "queueFull", resource: "queue" });
});

Deno.test("the status warns of quotas that are scaled down", async () => {
  await using node = await HttpNode.start({ memoryLimitBytes });
  const body = { pattern: "shop.*", memoryQuotaBytes: memoryLimitBytes };
  assertObjectMatch(await node.json("PUT /v1/policies/shop", { body }), body);
  await until("the status warns", async () => {
    const { stdout } = await flowmq(["cluster", "status", "--server", node.cluster.server()]);
    return /scaled down: policy "shop" gets .* instead of 8.00 GiB/.test(stdout);
  });
});
