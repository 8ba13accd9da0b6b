import { assertEquals, assertMatch } from "@std/assert";
import { captureWarnings } from "../../client/_testing.ts";
import { forgetWarnings } from "../../client/common/warnings.ts";
import { insert, openSqlite } from "../outbox/databases.ts";
import { relayOf } from "../outbox/scenarios.ts";
import { TestCluster } from "./test_cluster.ts";

const [MINUTE, HOUR] = [60_000, 3_600_000];

function warningsOf(work: () => unknown): Promise<string[]> {
  forgetWarnings();
  return captureWarnings(work);
}

Deno.test("a message that expires before it is due is published with a warning", async (t) => {
  await using cluster = await TestCluster.start(1);
  await using admin = await cluster.connect();
  await admin.createQueue("fits", { ttlMs: 2 * HOUR });
  await admin.createQueue("late", { delayMs: HOUR });
  await using client = await cluster.connect();

  await t.step("a delay within the TTL has none", async () => {
    const warnings = await warningsOf(async () => {
      await client.queue("fits").publish("x", { delayMs: HOUR });
      await client.queue("late").publish("x", { delayMs: 0, ttlMs: MINUTE });
    });
    assertEquals(warnings, []);
  });

  const cases: Record<string, (queue: string) => Promise<unknown>> = {
    debounceMs: (queue) => client.queue(queue).publish("x", { unique: "u", debounceMs: HOUR }),
    "a batch": (queue) =>
      client.queue(queue).publishBatch([{ body: "x" }, { body: "x", delayMs: HOUR }]),
    async "a named producer"(queue) {
      await using producer = await client.queue(queue).producer("importer");
      await producer.publish("x", { at: new Date(cluster.now() + HOUR) });
    },
    async "an ack"(queue) {
      await client.queue("source").publish("x");
      const publish = [{ queue, body: "x", delayMs: HOUR }];
      await client.queue("source").work((job) => job.ack({ publish }), { maxJobs: 1 });
    },
  };
  for (const [queue, publish] of Object.entries(cases)) {
    await t.step(`${queue}, beyond the queue's TTL`, async () => {
      await admin.createQueue(queue, { ttlMs: MINUTE });
      const warnings = await warningsOf(() => publish(queue));
      assertMatch(warnings.join(), /due in 3\d{6} ms, but the queue's ttlMs is 60000/);
    });
  }

  await t.step("a TTL within the queue's delay", async () => {
    const publish = () => client.queue("late").publish("x", { ttlMs: MINUTE });
    assertMatch((await warningsOf(publish)).join(), /3600000 ms, but its ttlMs is 60000/);
  });

  await t.step("an outbox row with deliver_at beyond its ttl_ms", async () => {
    using db = openSqlite();
    const deliver_at = Math.ceil(cluster.now()) + HOUR;
    await insert(db, { queue: "rows", body: "x", deliver_at, ttl_ms: MINUTE });
    const warnings = await warningsOf(() => client.relay(relayOf(db, { drain: true })));
    assertMatch(warnings.join(), /"rows" that expires before it is due/);
  });
});

Deno.test("a debounce warns if it loses its key's order, and the advice restores it", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  const queue = client.queue("sync");
  const publish = (key: string) =>
    warningsOf(async () => {
      await queue.publish("update", { key, unique: key, debounceMs: HOUR });
      await queue.publish("delete", { key });
    });
  await client.ensureQueue("sync", { order: "key" });
  assertMatch(String(await publish("a")), /can overtake. Set the queue's orderedDebounce/);
  await queue.purge();
  await client.ensureQueue("sync", { order: "key", orderedDebounce: true });
  assertEquals(await publish("b"), []);
  const order: string[] = [];
  await queue.work((job) => void order.push(job.text()), { maxJobs: 2 });
  assertEquals(order, ["update", "delete"]);
});
