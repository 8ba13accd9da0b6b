/** Calls that destroy data do not ignore an option that may be meant to limit them. */

import { assertEquals, assertRejects } from "@std/assert";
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
  for (const options of [true, "ifEmpty", ["a/0/0"], { options: { ifEmpty: true } }]) {
    await assertRejects(() => client.deleteQueue("jobs", options as object), TypeError, "Cannot");
  }
  assertEquals((await queue.info()).ready, 1);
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
  for (const call of calls) await assertRejects(call, TypeError, 'option "dryRun"', String(call));
  assertEquals((await queue.info()).ready, 1);
});
