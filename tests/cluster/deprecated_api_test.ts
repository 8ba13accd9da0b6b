/**
 * Checks that programs written for 0.4.0 keep working with the deprecated names.
 *
 * @module
 */

import { assert, assertEquals, assertRejects, assertThrows } from "@std/assert";
import { type BatchStatus, Client, FlowMQError, type ListBatchesOptions } from "../../mod.ts";
import { repositoryRoot } from "../paths.ts";
import { DEPRECATED_METHODS } from "./deprecated_methods.ts";
import { addFormerNode } from "./former_node.ts";
import { TestCluster } from "./test_cluster.ts";

const completion = { queue: "albums" };

Deno.test("Client has every method of 0.4.0, and marks the aliases as deprecated", () => {
  const released = Deno.readTextFileSync(`${repositoryRoot}packaging/released/0.4.0.d.ts`);
  const members = /^declare class Client .*?^\}/ms.exec(released)![0];
  const methods = new Set(Array.from(members.matchAll(/^ {4}(\w+)[(<]/gm), ([, name]) => name!));
  assert(methods.has("batches"));
  const current = Client.prototype as unknown as Record<string, unknown>;
  assertEquals([...methods].filter((name) => typeof current[name] !== "function"), []);

  const source = Deno.readTextFileSync(`${repositoryRoot}client/client.ts`);
  const marked = Array.from(source.matchAll(/@deprecated Use .*\n {2}(\w+)\(/g), ([, n]) => n!);
  assertEquals(new Set([...marked, "batches"]), new Set<string>(DEPRECATED_METHODS));
});

Deno.test("the deprecated cluster methods work", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  await addFormerNode(client);
  await client.removeNode(2);
  await client.drainNode(1, { end: true });
  await assertRejects(() => client.drainNode(1), FlowMQError);
  await assertRejects(() => client.removeNode(1), FlowMQError);
  await client.finishUpgrade();
  await assertRejects(() => client.finishUpgrade({ signal: AbortSignal.abort() }));
  assertEquals((await client.nodes()).map(({ nodeId }) => nodeId), [1]);
  assertEquals((await client.nodeStatus(undefined, { nodeId: 1 })).nodeId, 1);
  assertEquals(await client.spreadQueues(), []);
  const shards = (await client.metadata()).shards.length + 1;
  await client.editCluster({ shards });
  assertEquals((await client.compareReplicas()).length, shards);
});

Deno.test("the deprecated topic methods work", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  const created = await client.createTopic("orders", { tags: { team: "shop" } });
  assertEquals(created.tags, { team: "shop" });
  assertEquals((await client.ensureTopic("orders", { autoDelete: true })).autoDelete, true);
  assertEquals((await client.editTopic("orders", { autoDelete: false })).autoDelete, false);
  assertEquals((await client.listTopics()).map(({ name }) => name), ["orders"]);
  assertEquals(await client.listTopics({ tags: { team: "mail" } }), []);
  await client.deleteTopic("orders");
  assertEquals(await client.topics.list(), []);
});

Deno.test("the deprecated batch methods work", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  const { id, ticket } = await client.createBatch({ completion });
  assertEquals(client.openBatch(ticket).id, id);
  assertThrows(() => client.openBatch("not a ticket"), TypeError);
  assertEquals((await client.batch(id)).state, "open");
  assertEquals((await client.cancelBatch(id)).state, "canceled");
  assertEquals((await client.waitForBatch(id)).state, "canceled");
  assertEquals((await client.batches("albums")).map(({ id }) => id), [id]);
  assertEquals(await client.batches("albums", { unfinished: true }), []);
});

Deno.test("batches() can be bound, destructured and spied on, like a method", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  const { id } = await client.batches.create({ completion });
  type List = (queue: string, options?: ListBatchesOptions) => Promise<BatchStatus[]>;
  const { batches } = client;
  const method: List = Client.prototype.batches;
  const lists: List[] = [batches, batches.bind(client), method.bind(client)];
  for (const list of lists) assertEquals((await list("albums"))[0]?.id, id);

  const calls: string[] = [];
  const spyOn = (target: { batches: List }, label: string) => {
    const original = target.batches;
    target.batches = function (...args) {
      calls.push(label);
      return original.apply(this, args);
    };
    return { [Symbol.dispose]: () => void (target.batches = original) };
  };
  using _prototypeSpy = spyOn(Client.prototype, "prototype");
  using _instanceSpy = spyOn(client, "instance");
  assertEquals((await client.batches("albums")).length, 1);
  assertEquals(calls, ["instance", "prototype"]);
  assertEquals((await client.batch(id)).id, id, "the other aliases do not depend on batches");
});
