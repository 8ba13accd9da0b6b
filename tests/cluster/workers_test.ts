/**
 * Job distribution and outcomes for workers on a real cluster.
 *
 * @module
 */

import { assert, assertEquals, assertMatch, assertRejects } from "@std/assert";
import * as z from "npm:zod@4";
import { type Delivery, MessageInvalidError, RequestFailedError } from "../../mod.ts";
import { captureWarnings } from "../../client/_testing.ts";
import { until } from "../waiting.ts";
import { TestCluster } from "./test_cluster.ts";

/** Publishes jobs to all partitions of a queue, evenly. */
function jobs(count: number, partitions = 1) {
  return Array.from(
    { length: count },
    (_, i) => ({ body: `${i}`, key: `key ${i % (8 * partitions)}` }),
  );
}

Deno.test("a worker with concurrency 1 leases one job at a time across partitions, and completes all", async () => {
  await using cluster = await TestCluster.start(1, { shards: 3 });
  await using client = await cluster.connect();
  await client.createQueue("jobs", { partitions: 6 });
  const queue = client.queue("jobs");
  await queue.publishBatch(jobs(60, 6));
  const stop = new AbortController();
  const done = new Set<string>();
  let leasedMax = 0;
  const report = queue.work(async (job) => {
    const { leased } = await queue.info();
    leasedMax = Math.max(leasedMax, leased);
    done.add(job.text());
    if (done.size === 60) stop.abort();
  }, { signal: stop.signal });
  const counts = await report;
  assertEquals(
    [done.size, counts],
    [60, { acked: 60, nacked: 0, rejected: 0, returned: 0, lost: 0, canceled: 0 }],
  );
  assertEquals(leasedMax, 1);
  const { acked, dead, leased } = await queue.info();
  assertEquals([acked, dead, leased], [60, 0, 0]);
});

Deno.test("an idle worker gets its share, and all concurrent jobs can come from one partition", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  await client.createQueue("jobs", { partitions: 4, order: "fifo" });
  const queue = client.queue("jobs");
  const stop = new AbortController();
  const running = [0, 0];
  const most = [0, 0];
  const handler = (worker: number) => async () => {
    most[worker] = Math.max(most[worker]!, ++running[worker]!);
    await cluster.sleep(400);
    running[worker]!--;
  };
  const other = await cluster.connect();
  const reports = [client, other].map((one, i) =>
    one.queue("jobs").work(handler(i), { concurrency: 6, signal: stop.signal })
  );
  // One key puts all jobs in one partition.
  await queue.publishBatch(Array.from({ length: 60 }, (_, i) => ({ body: `${i}`, key: "one" })));
  await cluster.advanceUntil("all jobs are done", async () => (await queue.info()).acked === 60);
  stop.abort();
  const [first, second] = await Promise.all(reports);
  assertEquals(most, [6, 6]);
  assertEquals(first!.acked + second!.acked, 60);
  assert(Math.min(first!.acked, second!.acked) >= 20, `${first!.acked} and ${second!.acked}`);
  await other.close();
});

Deno.test("failed jobs are retried or dead-lettered, and none is lost when a worker stops", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  await client.createQueue("jobs", {
    order: "fifo",
    maxDeliveries: 3,
    backoffFirstMs: 0,
    partitions: 2,
  });
  const queue = client.queue("jobs");
  await queue.publishBatch(jobs(20));
  const stop = new AbortController();
  const seen: string[] = [];
  const first = queue.work(async (job: Delivery, signal) => {
    seen.push(job.text());
    if (job.text() === "3") throw new Error("no such user");
    if (seen.length === 9) stop.abort();
    // The jobs that are running at shutdown exceed the grace period.
    if (seen.length > 6) {
      await new Promise((_resolve, reject) =>
        signal.addEventListener("abort", () => reject(signal.reason))
      );
    }
  }, { concurrency: 4, signal: stop.signal, graceMs: 100 });
  const counts = await first;
  assert(counts.returned > 0, JSON.stringify(counts));
  const { leased, dead } = await queue.info();
  assertEquals([leased, dead], [0, 0]);
  const again = new AbortController();
  const second = queue.work((job) => {
    if (job.text() === "3") throw new Error("no such user");
  }, { concurrency: 4, signal: again.signal });
  await until("all jobs have ended", async () => {
    const { acked, dead } = await queue.info();
    return acked === 19 && dead === 1;
  });
  again.abort();
  assertEquals((await second).returned, 0);
  await until("the dead letter is there", async () => (await queue.deadLetters()).length === 1);
  const [letter] = await queue.deadLetters();
  assertEquals([letter!.death!.reason, letter!.death!.detail], ["maxDeliveries", "no such user"]);
});

Deno.test("a worker continues when its queue grows, moves or is recreated", async () => {
  await using cluster = await TestCluster.start(1, { shards: 2 });
  await using client = await cluster.connect();
  const queue = client.queue("jobs");
  const stop = new AbortController();
  const done = new Set<string>();
  const report = queue.work((job) => void done.add(job.text()), {
    concurrency: 2,
    signal: stop.signal,
  });
  const publish = async (name: string) => {
    const bodies = Array.from({ length: 40 }, (_, i) => `${name} ${i}`);
    await queue.publishBatch(bodies.map((body, i) => ({ body, key: `${i}` })));
    await until(
      `what was published ${name} is done`,
      () => bodies.every((body) => done.has(body)),
    );
  };
  // The worker has created the queue.
  await publish("at first");
  await client.editQueue("jobs", { partitions: 5 });
  await publish("after growth");
  await queue.move();
  await publish("after a move");
  await client.deleteQueue("jobs");
  await client.createQueue("jobs", { partitions: 3 });
  await publish("to the new queue");
  stop.abort();
  assertEquals((await report).acked, 160);
});

Deno.test("drain waits for messages that a rate limit or a key holds back, but not for delayed or paused ones", async () => {
  await using cluster = await TestCluster.start(1, { shards: 2 });
  await using client = await cluster.connect();
  const settings = {
    rate: { ratePerSecond: 4, partitions: 2 },
    keyRate: { keyRatePerSecond: 2 },
    backoff: { order: "key", backoffFirstMs: 600 },
  } as const;
  const drained = Promise.all(
    Object.entries(settings).map(async ([name, own]) => {
      await client.createQueue(name, own);
      const queue = client.queue(name);
      await queue.publishBatch(Array.from({ length: 4 }, () => ({ body: "job", key: "one" })));
      await queue.publish("later", { delayMs: 3_600_000 });
      const { acked } = await queue.work((job) => {
        if (name === "backoff" && job.offset === 0 && job.deliveryCount === 1) {
          throw new Error("once");
        }
      }, { drain: true });
      assertEquals([name, acked, (await queue.info()).ready], [name, 4, 0]);
      await queue.pause();
      await queue.publish("paused");
      assertEquals((await queue.work(() => {}, { drain: true })).acked, 0);
    }),
  );
  await drained;
});

Deno.test("a worker does not create a deleted queue again, and resumes when it exists", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  await client.createQueue("ordered", { order: "key" });
  const queue = client.queue("ordered");
  const report = queue.work(() => {}, { maxJobs: 1 });
  await until("the worker is attached", async () => (await queue.info()).consumers === 1);
  const warnings = await captureWarnings(async () => {
    await client.deleteQueue("ordered");
    await cluster.advance(4_000);
  });
  assertEquals(await client.queues(), []);
  assertMatch(warnings.join(), /"ordered" was deleted/);
  await client.createQueue("ordered", { order: "key" });
  await queue.publish("job");
  assertEquals((await report).acked, 1);
});

Deno.test("onFailure gets messages that fail the schema, and has the queue's type", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  await client.queue("jobs").publishBatch([{ body: "text" }, { body: 7 }]);
  const failures: [boolean, unknown][] = [];
  const report = await client.queue("jobs", { schema: z.number() }).work((job) => job.reject(), {
    maxJobs: 2,
    onFailure: (error, job) => failures.push([error instanceof MessageInvalidError, job.value]),
  });
  assertEquals<unknown>([report.rejected, failures], [2, [[true, "text"], [false, 7]]]);
});

Deno.test("an oversized reply dead-letters its job at once, and a reply after the ack causes a warning", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  const queue = client.queue("jobs");
  const report = queue.work(async (job) => {
    if (job.text() === "large") return new Uint8Array(2 << 20);
    await job.ack();
    return "too late";
  }, { maxJobs: 2 });
  const failure = await assertRejects(() => queue.request("large"), RequestFailedError);
  assertEquals([failure.reason, failure.deliveryCount], ["rejected", 1]);
  const warnings = await captureWarnings(() => {
    queue.request("acked").catch(() => {});
    return report;
  });
  assertMatch(warnings.join(), /job\.ack\(\{ answer \}\)/);
});
