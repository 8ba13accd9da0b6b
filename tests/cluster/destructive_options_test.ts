/** Calls that destroy data do not ignore an option that may be meant to limit them. */

import { assertEquals, assertRejects } from "@std/assert";
import { forgetWarnings } from "../../client/common/warnings.ts";
import { TestCluster } from "./test_cluster.ts";

Deno.test("a call that deletes or moves all messages rejects unknown options", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  const queue = client.queue("jobs");
  await queue.publish("a");
  const calls = [
    (options: object) => client.deleteQueue("jobs", options),
    (options: object) => queue.purge(options),
    (options: object) => queue.purgeDeadLetters(options),
    (options: object) => queue.redriveDeadLetters(options),
    (options: object) => queue.startRedrive(options),
  ];
  for (const call of calls) {
    for (const options of [{ dryRun: true }, { olderThanMs: 5 }, { id: "jobs/0/0" }]) {
      await assertRejects(() => call(options), TypeError, "Cannot");
    }
  }
  assertEquals(await queue.purge({ dryRun: false, force: true } as object), 1);
  await client.deleteQueue("jobs", { ifExists: true } as object);
});

Deno.test("a call that removes one thing rejects a dry run", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  const queue = client.queue("jobs");
  const { id } = await queue.publish("a");
  await queue.schedules.ensure("daily", { cron: "@daily" });
  const options: object = { dryRun: true };
  const calls = [
    () => client.removeMessage(id, options),
    () => client.cancelJob(id, options),
    () => client.cluster.removeNode(2, options),
    () => client.cluster.finishUpgrade(options),
    () => client.cluster.edit({ shards: 2, ...options }),
    () => client.cluster.drainNode(1, options),
    () => client.users.remove("ada", options),
    () => client.users.removeToken("ada", "ab", options),
    () => queue.schedules.remove("daily", options),
  ];
  for (const call of calls) await assertRejects(call, TypeError, "no dry run", String(call));
  assertEquals((await queue.info()).ready, 1);
});

Deno.test("a destructive call ignores options that cannot limit it", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  const shared = { create: true, failWhenFull: true, timeoutMs: 60_000 };
  for (const name of ["a", "b", "c", "d"]) await client.queue(name).publish("x", shared);
  const queue = client.queue("a");
  assertEquals(await queue.purge(shared), 1);
  assertEquals(await queue.purgeDeadLetters(shared), 0);
  assertEquals((await queue.redriveDeadLetters(shared)).moved, 0);
  await assertRejects(() => queue.redriveDeadLetters({ max: 5 } as object), TypeError);

  const remove = client.deleteQueue.bind(client) as (name: string, rest: unknown) => Promise<void>;
  for (const options of [true, "ifEmpty", ["a/0/0"], { ifEmtpy: 1 }, { unlessBusy: true }]) {
    await assertRejects(() => remove("a", options), TypeError, "Cannot delete");
  }
  await Promise.all(["a", "b"].map(remove));
  await remove("c", "c");
  await remove("d", { ...shared, reason: "unused", requestId: "7" });
  assertEquals(await client.queues(), []);
});

Deno.test("a deletion rejects a nested condition, and warns once about an ignored option", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  await client.queue("jobs").publish("a");
  const nested: object = { options: { ifEmpty: true } };
  await assertRejects(() => client.deleteQueue("jobs", nested), TypeError, '"options"');
  const actor: Record<string, unknown> = {};
  actor["self"] = actor;
  const warnings: string[] = [];
  const { warn } = console;
  forgetWarnings();
  console.warn = (text: string) => warnings.push(text);
  try {
    assertEquals(await client.queue("jobs").purge({ force: true } as object), 1);
    await client.deleteQueue("jobs", { reason: "cleanup", actor } as object);
  } finally {
    console.warn = warn;
  }
  assertEquals(warnings.join().match(/(?<=a call to )[^:]+/g), ["purge", "delete a queue"]);
});
