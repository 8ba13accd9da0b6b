/**
 * Values passed to the client from another realm, as under Jest with jsdom, in Electron and in
 * `node:vm`.
 *
 * @module
 */

import { assertEquals } from "@std/assert";
import { runInNewContext } from "node:vm";
import { formatAddress } from "../../lib/runtime/address.ts";
import { type Client, connect, type Delivery } from "../../mod.ts";
import { TestCluster } from "./test_cluster.ts";

/** Evaluates code in another realm. */
// deno-lint-ignore no-explicit-any
function foreign(code: string): any {
  return runInNewContext(`(${code})`);
}

async function nextOf(client: Client, queue: string): Promise<Delivery> {
  for await (const delivery of client.queue(queue).consume(foreign("{ partitions: [0] }"))) {
    await delivery.ack(
      foreign("{ publish: [{ queue: 'next', create: true, body: new Uint8Array([2]) }] }"),
    );
    return delivery;
  }
  throw new Error("the consumer has ended");
}

Deno.test("the client accepts options, bytes, dates and arrays from another realm", async () => {
  assertEquals(foreign("new Uint8Array(1)") instanceof Uint8Array, false);
  await using cluster = await TestCluster.start(1);
  await using client = await connect([formatAddress(cluster.address(1))]);
  await client.ensureQueue("jobs", foreign("{ historyMs: 60_000 }"));
  const queue = client.queue("jobs");
  const options = foreign("{ headers: { color: 'blue' }, at: new Date(Date.now() - 1_000) }");
  await queue.publish(foreign("new Uint8Array([104, 105])"), options);
  const delivery = await nextOf(client, "jobs");
  assertEquals([delivery.text(), delivery.headers], ["hi", { color: "blue" }]);
  assertEquals((await nextOf(client, "next")).body, new Uint8Array([2]));

  await queue.publishBatch(foreign("[{ body: new Uint8Array(3) }, { body: 'text' }]"));
  const { count } = await queue.replay(foreign("{ since: new Date(Date.now() - 60_000) }"));
  assertEquals(count, 1);
  await queue.schedules.add(foreign("{ everyMs: 1_000_000, body: new Uint8Array([7]) }"));
  const [schedule] = await queue.schedules.list();
  assertEquals(schedule!.bodyBytes, 1);
  const { user } = await client.users.add("root", foreign("['admin']"));
  assertEquals(user.allow, ["admin"]);
});
