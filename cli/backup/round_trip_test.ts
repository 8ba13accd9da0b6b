import { assert, assertEquals } from "@std/assert";
import type { Client, PeekedMessage } from "../../mod.ts";
import { TestCluster } from "../../tests/cluster/test_cluster.ts";
import { flowmq, SMALL_FILES, withDirectory } from "../_testing.ts";
import { until } from "../../tests/waiting.ts";

const QUEUES = ["orders", "mails"];

/**
 * The fields that a restore must preserve. Log positions change, and delays resume from the time of
 * the restore.
 */
function factsOf(message: PeekedMessage): unknown {
  const { id, state, deliveryCount, publishedAtMs, key, headers, options, body } = message;
  return { id, state, deliveryCount, publishedAtMs, key, headers, options, body };
}

/** All messages of a queue, by partition. */
async function messagesIn(client: Client, queue: string): Promise<Map<number, PeekedMessage[]>> {
  const all = await Array.fromAsync(client.queue(queue).peek({ pageSize: 1_000 }));
  return Map.groupBy(all, ({ partition }) => partition);
}

Deno.test("a backup of a busy cluster restores every message, into different shard counts", async () => {
  await using old = await TestCluster.start(3, { shards: 3, storage: SMALL_FILES });
  await using client = await old.connect();
  await client.createQueue("orders", { partitions: 4, order: "key" });
  await client.createQueue("mails", { partitions: 2 });
  let published = 0;
  let isOver = false;
  const publish = async (name: string, first: number) => {
    for (let at = first; !isOver; at += 20) {
      await client.queue(name).publishBatch(Array.from({ length: 20 }, (_, i) => ({
        body: `${name} ${at + i} `.repeat(1 + i % 5),
        key: `k${(at + i) % 31}`,
        headers: { number: `${at + i}` },
        ...(i % 7 === 0 ? { priority: 3, ttlMs: 7_200_000 } : {}),
        ...(i % 11 === 0 ? { delayMs: 3_600_000 } : {}),
      })));
      published += 20;
    }
  };
  const publishing = QUEUES.map((name) => publish(name, 0));
  await withDirectory(async (directory) => {
    const path = `${directory}/all.backup`;
    await until("there is much to write", () => Promise.resolve(published >= 2_000));
    const backup = await flowmq(["backup", path, "--json", "--server", old.server()]);
    assertEquals(backup.stderr, []);
    isOver = true;
    await Promise.all(publishing);
    for (const shards of [1, 5]) {
      await using other = await TestCluster.start(1, { shards, storage: SMALL_FILES });
      const restored = await flowmq(["restore", path, "--json", "--server", other.server()]);
      assertEquals(restored.stderr, []);
      const { messages } = JSON.parse(restored.stdout);
      assertEquals(messages, JSON.parse(backup.stdout).messages);
      await using there = await other.connect();
      let compared = 0;
      for (const name of QUEUES) {
        const before = await messagesIn(client, name);
        for (const [partition, after] of await messagesIn(there, name)) {
          // Nothing was consumed, so the restored messages are a prefix of the original partition.
          const same = before.get(partition)!.slice(0, after.length);
          for (const [at, message] of after.entries()) {
            assertEquals(factsOf(message), factsOf(same[at]!));
            compared++;
          }
        }
      }
      assertEquals(compared, messages);
      assert(messages >= 2_000);
    }
  });
});

Deno.test("a queue with history can be restored again after its restored copy was used", async () => {
  await withDirectory(async (directory) => {
    const path = `${directory}/all.backup`;
    const names = ["first", "second", "third"];
    for (const [round, name] of names.entries()) {
      await using cluster = await TestCluster.start(1);
      const call = (...words: string[]) =>
        flowmq([...words, "--json", "--server", cluster.server()]);
      if (round > 0) assertEquals((await call("restore", path)).stderr, []);
      await using client = await cluster.connect(1, name);
      await client.ensureQueue("jobs", { historyMs: 3_600_000 });
      // Session ids are log indexes, so the clusters have some of them in common.
      await Promise.all(Array.from({ length: 30 }, async () => {
        await using publisher = await cluster.connect(1, name);
        await publisher.queue("jobs").publish(name);
      }));
      if (round > 0) await Deno.remove(path);
      assertEquals((await call("backup", path)).stderr, []);
      const messages = await Array.fromAsync(client.queue("jobs").peek());
      assertEquals(messages.length, 30 * (round + 1));
      for (const message of messages) {
        const { happenings } = await client.messageHistory(message.id);
        assert(JSON.stringify(happenings).includes(`"${message.text()}"`), message.id);
      }
    }
  });
});
