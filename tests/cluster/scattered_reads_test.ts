/**
 * Reads of messages must not block the event loop. Fair queuing takes each message from another log
 * entry, and each may be a read of megabytes.
 */

import { assert, assertEquals } from "@std/assert";
import type { Queue } from "../../mod.ts";
import { TestCluster } from "./test_cluster.ts";

const KEYS = 100;
const READ_MS = 2;

/** Runs `consume` on a slow disk. Returns the most reads that blocked the event loop in a row. */
async function readsInARow(
  consume: (queue: Queue, reading: Promise<void>, cluster: TestCluster) => Promise<void>,
  batch = Array(4).fill(new Uint8Array(20_000)),
) {
  const storage = { recentBytesMax: 1, loadedBytesMax: 1, readAheadBytes: 4_096 };
  await using cluster = await TestCluster.start(1, { storage });
  await using client = await cluster.connect();
  await client.createQueue("jobs", { fairKeys: true, leaseMs: 600_000 });
  const queue = client.queue("jobs");
  for (let key = 0; key < KEYS; key++) {
    await queue.publishBatch(batch.map((body) => ({ body, key: `${key}` })));
  }
  const disk = cluster.disk(1);
  const read = disk.read.bind(disk);
  let [inARow, most] = [0, 0];
  const reading = Promise.withResolvers<void>();
  disk.read = (...args) => {
    reading.resolve();
    cluster.spend(READ_MS);
    if (inARow++ === 0) queueMicrotask(() => inARow = 0);
    most = Math.max(most, inARow);
    return read(...args);
  };
  await consume(queue, reading.promise, cluster);
  return most;
}

Deno.test("deliveries from many log entries pause between their reads", async () => {
  const most = await readsInARow(async (queue) => {
    const { acked } = await queue.work(() => {}, { drain: true, concurrency: 4 * KEYS });
    assertEquals(acked, 4 * KEYS);
  });
  assert(most > 0 && most < 20, `${most} reads`);
});

Deno.test("concurrent receives from many log entries pause, and still return every message", async () => {
  const most = await readsInARow(async ({ name }, _, cluster) => {
    // One client would merge its receives.
    const responses = await Promise.all([1, 2, 3, 4].map(async () => {
      await using client = await cluster.connect();
      return await client.queue(name).receive({ max: KEYS });
    }));
    assertEquals(responses.map(({ length }) => length), Array(4).fill(KEYS));
    assertEquals(new Set(responses.flat().map(({ id }) => id)).size, 4 * KEYS);
  });
  assert(most > 0 && most < 20, `${most} reads`);
});

Deno.test("deliveries of large messages to many connections pause between their reads", async () => {
  const most = await readsInARow(async (queue, _, cluster) => {
    await using clients = new AsyncDisposableStack();
    await queue.pause();
    const consumers = await Promise.all(Array.from(
      { length: 10 },
      async () => clients.use(await cluster.connect()).queue(queue.name).consume({ prefetch: 10 }),
    ));
    await queue.resume();
    await Promise.all(consumers.map(async (consumer) => {
      for (let i = 0; i < 10; i++) await consumer.next();
    }));
  }, [new Uint8Array(200_000)]);
  assert(most > 0 && most < 20, `${most} reads`);
});

Deno.test("receives of large messages pause between their reads", async () => {
  const most = await readsInARow(async ({ name }, _, cluster) => {
    const responses = await Promise.all([1, 2, 3, 4].map(async () => {
      await using client = await cluster.connect();
      return await client.queue(name).receive({ max: KEYS / 4 });
    }));
    assertEquals(responses.flat().length, KEYS);
  }, [new Uint8Array(100_000)]);
  assert(most > 0 && most < 20, `${most} reads`);
});

Deno.test("a receive that has paused leaves out the messages that were purged meanwhile", async () => {
  await readsInARow(async (queue, reading) => {
    const received = queue.receive({ max: 2 * KEYS });
    await reading;
    await queue.purge({ leased: true });
    const { length } = await received;
    assert(length > 0 && length < 2 * KEYS, `${length} messages`);
  });
});
