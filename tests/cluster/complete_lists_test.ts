import { assertEquals, assertRejects } from "@std/assert";
import { QueueNotFoundError } from "../../mod.ts";
import { TestCluster } from "./test_cluster.ts";

Deno.test("deadLetters() lists all dead letters, also after their queue is deleted", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  const mails = client.queue("mails");
  await mails.publishBatch(Array(250).fill({ body: "x" }));
  await mails.work((job) => job.reject("invalid"), { maxJobs: 250, concurrency: 50 });
  await cluster.advance(1_000);
  await client.deleteQueue("mails");
  assertEquals((await mails.deadLetters()).length, 250);
  assertEquals((await mails.deadLetters({ limit: 3 })).length, 3);
});

Deno.test("the dead letters of a misspelled queue are an error, not an empty result", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  const queue = client.queue("mials");
  await assertRejects(() => queue.deadLetters(), QueueNotFoundError, '"mials"');
  await assertRejects(() => queue.redriveDeadLetters(), QueueNotFoundError, '"mials"');
  await assertRejects(() => queue.purgeDeadLetters(), QueueNotFoundError, '"mials"');
});

Deno.test("the last page of jobs has no cursor, even if it is full", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  for (const partitions of [1, 3]) {
    const queue = client.queue(`jobs-${partitions}`);
    await client.createQueue(queue.name, { partitions });
    await queue.publishBatch(Array.from({ length: 12 }, (_, i) => ({ body: "x", key: `${i}` })));
    const options = { state: "waiting", pageSize: 6 } as const;
    const first = await queue.jobPage(options);
    const last = await queue.jobPage({ ...options, cursor: first.cursor });
    assertEquals([first.jobs.length, last.jobs.length, last.cursor], [6, 6, undefined]);
  }
});
