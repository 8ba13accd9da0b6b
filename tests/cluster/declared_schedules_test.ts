/** Schedules that applications declare at every startup. */

import { assert, assertEquals, assertRejects } from "@std/assert";
import { FlowMQError, QueueNotFoundError } from "../../mod.ts";
import { HttpNode } from "./http_port.ts";
import { TestCluster } from "./test_cluster.ts";

Deno.test("declaring a schedule at every startup is idempotent, and a changed declaration updates it", async () => {
  await using cluster = await TestCluster.start(3);
  await using client = await cluster.connect();
  await using other = await cluster.connect(2);
  const { schedules } = client.queue("reports");
  const hourly = { everyMs: 3_600_000, body: "sales" };
  // Two programs start at the same time, and the queue does not exist yet.
  const both = await Promise.all(
    [client, other].map((one) => one.queue("reports").schedules.ensure("hourly", hourly)),
  );
  assertEquals(both.map(({ created }) => created).sort(), [false, true]);
  const [{ schedule: first }] = both as [typeof both[0]];

  const asked = { delayMs: 5, unique: "u", uniqueUntil: "delivery", priority: 3 } as const;
  const more = await schedules.ensure("hourly", { ...hourly, body: "more", ...asked });
  assertEquals([more.created, more.schedule], [false, { ...first, ...asked, bodyBytes: 4 }]);
  await schedules.pause("hourly");
  const cron = { cron: "0 6 * * *", body: "more" };
  const { schedule } = await schedules.ensure("hourly", cron);
  assertEquals([schedule.paused, schedule.timing], [true, { cron: cron.cron, timeZone: "UTC" }]);
  assertEquals(await schedules.list(), [schedule]);

  const adding = schedules.add({ id: "hourly", ...hourly });
  const { code } = await assertRejects(() => adding, FlowMQError);
  assertEquals(code, 51);
  await assertRejects(() => schedules.ensure("x", { ...cron, ...{ at: 5 } }), TypeError, "at");
  await assertRejects(() => schedules.ensure("x", { ...cron, uniqueUntil: "delivery" }), TypeError);

  await other.deleteQueue("reports");
  await assertRejects(() => schedules.ensure("x", { ...cron, create: false }), QueueNotFoundError);
  const headers = { tenant: undefined as never };
  assertEquals((await schedules.ensure("x", { ...cron, headers })).created, true);
});

Deno.test("adding a schedule without an id returns an identical one, also for concurrent calls", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  await client.createQueue("billing");
  const { schedules } = client.queue("billing");
  const monthly = { cron: "0 9 1 * *", body: "bill" };
  const starts = await Promise.all([1, 2, 3].map(() => schedules.add(monthly)));
  assertEquals(starts.map(({ created }) => created), [true, false, false]);
  const { id } = starts[0]!.schedule;
  assertEquals((await schedules.list()).map((one) => one.id), [id]);
  assertEquals((await schedules.add({ ...monthly, cron: "0 9 1 * ?" })).schedule.id, id);

  assertEquals((await schedules.add({ ...monthly, id: "second" })).created, true);
  await schedules.ensure(id, { ...monthly, body: "other" });
  assertEquals((await schedules.add(monthly)).schedule.id, "second");
  await schedules.remove("second");
  assertEquals((await schedules.add(monthly)).created, true);
  assertEquals((await schedules.list()).length, 2);

  const zoned = { everyMs: 1_000, timeZone: "Asia/Tokyo" };
  await assertRejects(() => schedules.add(zoned), TypeError, "an interval has no time zone");
});

Deno.test("adding a schedule finds one that is stored without a type mark", async () => {
  await using node = await HttpNode.start();
  await using client = await node.cluster.connect();
  await client.createQueue("billing");
  const monthly = { cron: "0 9 1 * *", body: '{"bill":"all"}' };
  await node.json("PUT /v1/queues/billing/schedules/monthly", { body: monthly });
  for (const id of [undefined, "monthly"]) {
    const { schedule, created } = await client.queue("billing").schedules.add({ ...monthly, id });
    assertEquals([schedule.id, created], ["monthly", false]);
  }
});

Deno.test("ensureQueue() keeps the partitions that an operator has added, and applies other settings", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  await client.createQueue("jobs", { partitions: 4 });
  const { settings } = await client.ensureQueue("jobs", { partitions: 2, maxDeliveries: 3 });
  assertEquals([settings.partitions, settings.maxDeliveries], [4, 3]);
  await assertRejects(() => client.ensureQueue("jobs", { partitions: 0 }), FlowMQError);
  await assertRejects(
    () => client.editQueue("jobs", { partitions: 2 }),
    FlowMQError,
    "Cannot reduce",
  );
  assertEquals((await client.ensureQueue("jobs", { partitions: 5 })).settings.partitions, 5);
});

Deno.test("a schedule with a deduplication key builds no backlog, and delivers with its options", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  await client.createQueue("index");
  const queue = client.queue("index");
  const asked = { key: "k", headers: { a: "b" }, priority: 4, ttlMs: 60_000, unique: "u" };
  await queue.schedules.ensure("often", { everyMs: 1_000, body: "index", ...asked });
  const hasFiredThrice = async () => (await queue.schedules.list())[0]!.fired > 2;
  await cluster.advanceUntil("it has fired three times", hasFiredThrice, 500);
  const { ready, repeated } = await queue.info();
  assertEquals(ready, 1);
  assert(repeated >= 2);

  const until1 = { everyMs: 1_000, body: "again", unique: "v", uniqueUntil: "delivery" } as const;
  await queue.schedules.ensure("often", until1);
  const [old, next, after] = await Array.fromAsync({ length: 3 }, async () => {
    const [message] = await queue.receive({ waitMs: 20_000 });
    return message!;
  });
  const { key, headers, options } = old!;
  assertEquals(
    [old!.text(), key, headers["a"], headers["flowmq-schedule"]],
    ["index", "k", "b", "often"],
  );
  assertEquals([options.priority, options.ttlMs, options.unique], [4, 60_000, "u"]);
  // The first message is still being processed.
  assertEquals([next!.text(), after!.text()], ["again", "again"]);
});
