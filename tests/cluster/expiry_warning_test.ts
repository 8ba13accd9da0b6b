import { assertEquals, assertMatch } from "@std/assert";
import { captureWarnings } from "../../client/_testing.ts";
import { forgetWarnings } from "../../client/common/warnings.ts";
import { TestCluster } from "./test_cluster.ts";

const HOUR = 3_600_000;

function warningsOf(work: () => unknown): Promise<string[]> {
  forgetWarnings();
  return captureWarnings(work);
}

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
