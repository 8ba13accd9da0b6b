import { assertEquals, assertMatch, assertRejects } from "@std/assert";
import { Client } from "../../../../../client/client.ts";
import type { ClientCore } from "../../../../../client/cluster/core.ts";
import { QueueTables } from "../../../../../client/cluster/queue_tables.ts";
import { type QueueInfo, QueueNotFoundError } from "../../../../../client/mod.ts";
import { queueSettings } from "../../../../../format/settings.ts";
import { deduplicationWarning, forgetQueue, isFifo, queueInfo } from "./fifo.ts";

/** A client whose responses and clock the test controls. */
class FakeCluster {
  nowMs = 0;
  asked = 0;
  revision = 1;
  answer = (): Promise<QueueInfo> => Promise.resolve({ revision: this.revision } as QueueInfo);
  readonly tables = new QueueTables();
  readonly client = new Client(this as unknown as ClientCore);
  readonly queues = {
    refresh: () => {
      this.asked++;
      return this.answer();
    },
  };
  /** Waiting does not advance the clock, but timeouts still fire. */
  readonly runtime = {
    clock: { setTimeout: (callback: () => void) => setTimeout(callback, 1), clearTimeout },
  };

  async revisionAt(nowMs: number): Promise<number> {
    this.nowMs = nowMs;
    return (await queueInfo(this.client, "orders")).revision;
  }
}

Deno.test("queue info is refreshed once per second in the background", async () => {
  const cluster = new FakeCluster();
  const first = await Promise.all([0, 0, 0].map((nowMs) => cluster.revisionAt(nowMs)));
  assertEquals(first, [1, 1, 1]);
  cluster.revision = 2;
  assertEquals(await cluster.revisionAt(999), 1);
  assertEquals(cluster.asked, 1);
  assertEquals(await cluster.revisionAt(1_000), 1);
  assertEquals(cluster.asked, 2);
  assertEquals(await cluster.revisionAt(1_000), 2);
  assertEquals(cluster.asked, 2);
});

Deno.test("a request that finds a stale entry waits for fresh queue info", async () => {
  const cluster = new FakeCluster();
  await cluster.revisionAt(0);
  cluster.revision = 2;
  assertEquals(await cluster.revisionAt(1_500), 2);
  cluster.revision = 3;
  forgetQueue(cluster.client, "orders");
  assertEquals(await cluster.revisionAt(1_500), 3);
  cluster.answer = () => Promise.reject(new QueueNotFoundError("orders"));
  await assertRejects(() => cluster.revisionAt(5_000), QueueNotFoundError);
  await assertRejects(() => cluster.revisionAt(5_000), QueueNotFoundError);
});

Deno.test("cached queue info is used while the catalog is unavailable", async () => {
  const cluster = new FakeCluster();
  await cluster.revisionAt(0);
  cluster.answer = () => new Promise(() => {});
  assertEquals(await cluster.revisionAt(30_000), 1);
  assertEquals(await cluster.revisionAt(59_999), 1);
  assertEquals(cluster.asked, 2);
});

Deno.test("a FIFO queue needs both a FIFO name and ordering", () => {
  const isIt = (name: string, order: "fifo" | "key") =>
    isFifo({ name, settings: { order } } as QueueInfo);
  assertEquals(isIt("orders.fifo", "key"), true);
  assertEquals(isIt("orders.fifo", "fifo"), false);
  assertEquals(isIt("orders", "key"), false);
});

Deno.test("a misspelled DeduplicationScope gets a warning", () => {
  for (const scope of ["queue", "messageGroup", "messagegroup"]) {
    const sqsAttributes = { DeduplicationScope: scope };
    const settings = queueSettings({ order: "key", partitions: 1, sqsAttributes });
    const warning = deduplicationWarning({ name: "a.fifo", settings }) ?? "";
    assertMatch(warning, scope === "messagegroup" ? /invalid .* "messagegroup"/ : /^$/);
  }
});
