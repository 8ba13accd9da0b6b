import {
  assert,
  assertEquals,
  assertMatch,
  assertNotMatch,
  assertStringIncludes,
} from "@std/assert";
import { NodeMemory } from "../../server/broker/common/node_memory.ts";
import { threadCounters } from "../../server/broker/common/thread_counters.ts";
import type { Clock } from "../../lib/runtime/runtime.ts";
import { memoryProblems } from "../../lib/health/memory.ts";
import { type Client, FlowMQError } from "../../mod.ts";
import { TestCluster } from "./test_cluster.ts";

/** Leaves 3 MiB for the state. */
const memoryLimitBytes = 16 << 20;

/** Calls `add` until it fails, and returns the message of its error. */
async function fill(cluster: TestCluster, add: (i: number) => Promise<unknown>): Promise<string> {
  for (let count = 0; count < 10_000; count++) {
    // The node measures its use periodically, and these small budgets fill in a few requests.
    await cluster.advance(100);
    const error = await add(count).then(() => undefined, (error) => error);
    if (error === undefined) continue;
    assert(error instanceof FlowMQError, String(error));
    return error.message;
  }
  throw new Error("It never filled");
}

/** Publishes batches whose deduplication keys last for a day. */
function deduplicated(client: Client, queue: string, count = 50): (i: number) => Promise<unknown> {
  return (i) =>
    client.queue(queue).publishBatch(
      Array.from({ length: count }, (_, j) => ({
        body: "a",
        unique: `${count}/${i}/${j}`,
        uniqueForMs: 86_400_000,
        uniqueDigest: `${i}/${j}`.padStart(64, "a"),
      })),
      { timeoutMs: 200 },
    );
}

/** Keeps only the deduplication keys. */
const FORGETFUL = { maxMessages: 1, overflow: "dropOldest", resultTtlMs: 0 } as const;

async function assertUsable(client: Client, length = 300): Promise<void> {
  await client.createQueue("bank.pay");
  await client.topics.create("bank.events");
  await client.topic("bank.events").subscribe("bank.pay");
  const batch = Array.from({ length }, (_, i) => ({ body: "a", unique: `${i}` }));
  await client.queue("bank.pay").publishBatch(batch, { timeoutMs: 1_000 });
}

async function usedFraction(client: Client): Promise<number> {
  const { stateBytes, stateBytesMax } = await client.cluster.nodeStatus();
  return stateBytes! / stateBytesMax!;
}

Deno.test("a tenant's deduplication keys in many queues and shards leave memory for others", async () => {
  await using cluster = await TestCluster.start(1, { memoryLimitBytes, shards: 2 });
  await using client = await cluster.connect();
  await client.policies.set("shop", { pattern: "shop.*", maxQueues: 100 });
  await client.policies.set("some", { pattern: "shop.1*", defaults: { leaseMs: 1_000 } });
  const names = Array.from({ length: 12 }, (_, i) => `shop.${i}`);
  for (const name of names) await client.createQueue(name, FORGETFUL);
  await cluster.advance(1_000);
  await fill(cluster, deduplicated(client, "shop.0", 500));
  for (const name of names) {
    assertMatch(await fill(cluster, deduplicated(client, name)), /the queues of its policy use/);
  }
  assert(await usedFraction(client) < 0.93);
  await assertUsable(client);
});

Deno.test("tenants that fill memory first leave another its guarantee", async () => {
  await using cluster = await TestCluster.start(1, { memoryLimitBytes });
  await using client = await cluster.connect();
  const tenants = ["lab.", "lab-", "lab/", "shop."];
  for (const [i, prefix] of tenants.entries()) {
    await client.policies.set(`p${i}`, { pattern: `${prefix}*` });
  }
  await cluster.advance(1_000);
  for (const prefix of tenants) {
    const before = await usedFraction(client);
    for (const name of [`${prefix}1`, `${prefix}2`]) {
      await client.createQueue(name, FORGETFUL);
      await fill(cluster, deduplicated(client, name, 100));
    }
    await cluster.advance(1_000);
    const gained = await usedFraction(client) - before;
    // The queues of a tenant leave a tenth of its capacity for its other queues.
    assert(gained > 0.85 / (2 * tenants.length), `${prefix} got ${gained}`);
  }
  assert(await usedFraction(client) < 1);
});

Deno.test("a new tenant gets the free memory that is also guaranteed to others", async () => {
  await using cluster = await TestCluster.start(1, { memoryLimitBytes });
  await using client = await cluster.connect();
  await client.createQueue("old", FORGETFUL);
  await fill(cluster, deduplicated(client, "old", 500));
  for (const name of ["bank", "shop"]) await client.policies.set(name, { pattern: `${name}.*` });
  await cluster.advance(1_000);
  // About 180 KiB are free, and one batch may take half of that.
  await assertUsable(client, 150);
});

Deno.test("guarantees are measured once per check, and not for policies that refine a tenant", () => {
  let [measured, bytes] = [0, 100];
  const memory = new NodeMemory({
    runtime: { clock: { monotonic: () => 0 } as Clock, memoryBytes: () => 0 },
    limitBytes: memoryLimitBytes,
    thread: 0,
    counters: threadCounters(1),
    stateBytes: () => 0,
    tenantBytes: () => (measured++, bytes),
    log: { debug() {}, info() {}, warn() {}, error() {} },
    changed() {},
  });
  memory.setPolicies(
    Object.entries({ "lab.*": 0, "shop.*": 10, "shop.eu.*": 0, "*": 0 }).map(
      ([pattern, maxQueues], i) => ({
        name: `p${i}`,
        pattern,
        defaults: {},
        limits: {},
        maxQueues,
      }),
    ),
  );
  for (let i = 0; i < 10; i++) assertEquals(memory.usage(1_000, i % 2, 0).reserved, 150);
  assertEquals(measured, 2 + 10, "each call measures only its own tenant");
  bytes = 300;
  memory.check();
  assertEquals(memory.usage(1_000, 0, 0).reserved, 0);
});

Deno.test("a tenant's queues and subscriptions leave memory for those of others", async () => {
  await using cluster = await TestCluster.start(1, { memoryLimitBytes });
  await using client = await cluster.connect();
  await client.policies.set("shop", { pattern: "shop.*" });
  await client.createQueue("shop.in");
  await client.topics.create("shop.events");
  await cluster.advance(1_000);
  const headers = (i: number) => ({ a: `${i}`.padEnd(3_000, "a") });
  const subscribe = (i: number) =>
    client.topic("shop.events").subscribe("shop.in", { headers: headers(i) });
  const message = await fill(cluster, subscribe);
  assertMatch(message, /their definitions use .* queues of its policy.* Delete unused/);
  assertNotMatch(message, /not listed here/);
  await fill(cluster, (i) => client.createQueue(`shop.${i}`));
  await assertUsable(client);
  await client.deleteQueue("shop.in");
  await client.createQueue("shop.again");
});

Deno.test("a large queue leaves room within its tenant, even after others have grown", async () => {
  await using cluster = await TestCluster.start(1, { memoryLimitBytes });
  await using client = await cluster.connect();
  await client.policies.set("shop", { pattern: "shop.*" });
  for (const name of ["shop.large", "shop.out", "bank"]) await client.createQueue(name, FORGETFUL);
  await cluster.advance(1_000);
  await fill(cluster, deduplicated(client, "shop.large", 500));
  await fill(cluster, deduplicated(client, "bank"));
  await client.queue("shop.out").publish("a", { timeoutMs: 200 });
});

Deno.test("a tenant's schedules in many queues leave rows for others", async () => {
  await using cluster = await TestCluster.start(1, {
    limits: { machine: { schedulesPerShard: 200 } },
  });
  await using client = await cluster.connect();
  await client.policies.set("shop", { pattern: "shop.*" });
  await cluster.advance(1_000);
  const add = (queue: string, i: number) =>
    client.queue(queue).schedules.ensure(`s${i}`, { cron: "@daily" });
  for (let n = 0; n < 15; n++) {
    await client.createQueue(`shop.${n}`);
    assertMatch(await fill(cluster, (i) => add(`shop.${n}`, i)), /the queues of a policy have/);
  }
  await client.createQueue("bank");
  for (let i = 0; i < 10; i++) await add("bank", i);
});

Deno.test("a tenant's custom job ids in many queues leave memory for those of others", async () => {
  await using cluster = await TestCluster.start(1, { memoryLimitBytes });
  await using client = await cluster.connect();
  await client.policies.set("shop", { pattern: "shop.*" });
  await cluster.advance(1_000);
  const add = (queue: string, i: number) =>
    client.queue(queue).publishBatch(
      Array.from({ length: 50 }, (_, j) => ({ body: "a", jobId: `${i}-${j}-`.padEnd(100, "a") })),
      { timeoutMs: 200 },
    );
  for (const name of ["shop.1", "shop.2", "shop.3", "bank"]) {
    await client.createQueue(name, { resultTtlMs: 60_000 });
    if (name !== "bank") assertMatch(await fill(cluster, (i) => add(name, i)), /share of memory/);
  }
  for (let i = 0; i < 5; i++) await add("bank", i);
});

Deno.test("errors, the status and explain name deduplication keys, and a command that frees them", async () => {
  await using cluster = await TestCluster.start(1, { memoryLimitBytes });
  await using client = await cluster.connect();
  await client.createQueue("large", FORGETFUL);
  await fill(cluster, deduplicated(client, "large", 500));
  const texts = [
    await fill(cluster, deduplicated(client, "large")),
    memoryProblems([await client.cluster.nodeStatus()])[0]!.message,
    (await client.explain("large")).find(({ reason }) => reason === "memoryFull")!.sentence,
  ];
  for (const text of texts) {
    assertMatch(text, /Deduplication keys use .* in "large"/);
    const command = "flowmq queue edit large --purge-deduplication && flowmq queue purge large";
    assertEquals(text.split(command).length, 2, text);
  }
  await client.queue("large").purge();
  assert(await usedFraction(client) > 0.8);
  await client.editQueue("large", { purgeDeduplication: true });
  await client.queue("large").purge();
  await cluster.advance(1_000);
  assert(await usedFraction(client) < 0.1);
});

Deno.test("an error blames the queues that fill memory, and names only visible ones", async () => {
  await using cluster = await TestCluster.start(1, { memoryLimitBytes });
  await using admin = await cluster.connect();
  await admin.users.add("admin", ["admin"]);
  const { token } = await admin.users.add("bank", ["manage=bank.*", "publish=bank.*"]);
  await using bank = await cluster.connect(1, "test", { token });
  await bank.createQueue("bank.pay");
  await admin.createQueue("secret", FORGETFUL);
  await fill(cluster, deduplicated(admin, "secret", 500));
  await cluster.advance(1_000);
  const publish = (client: Client) => fill(cluster, deduplicated(client, "bank.pay", 2_000));
  const tags = Object.fromEntries(Array.from({ length: 20 }, (_, i) => [`t${i}`, "a".repeat(200)]));
  const errors = [
    await publish(bank),
    await fill(cluster, (i) => bank.createQueue(`bank.${i}`, { tags })),
  ];
  assertMatch(errors[0]!, /waits for memory that other queues have/);
  assertMatch(
    errors[1]!,
    /more queues or subscriptions: queues use .* Free memory in the largest queues/,
  );
  assert(!errors.join().includes("secret"));
  assertStringIncludes(await publish(admin), 'Largest queues: "secret"');
});

for (const shards of [1, 4]) {
  for (const pattern of ["shop.*", "other.*"]) {
    Deno.test(`an error advises deleting empty queues with a history (${shards} shards, policy ${pattern})`, async () => {
      await using cluster = await TestCluster.start(1, { memoryLimitBytes, shards });
      await using client = await cluster.connect();
      await client.policies.set("shop", { pattern });
      await cluster.advance(1_000);
      const create = (i: number) =>
        client.createQueue(`shop.${i}`, { partitions: 16, historyMs: 86_400_000 });
      const error = await fill(cluster, create);
      assertStringIncludes(error, "Delete unused queues");
      assertNotMatch(error, /purge|Other queues/);
      for (let i = 0; i < 20; i++) await client.deleteQueue(`shop.${i}`);
      await cluster.advance(1_000);
      await create(0);
    });
  }
}

Deno.test("reports of memory rank a tenant's many queues above another's larger queue", async () => {
  await using cluster = await TestCluster.start(1, { memoryLimitBytes });
  await using admin = await cluster.connect();
  await admin.users.add("admin", ["admin"]);
  const { token } = await admin.users.add("shop", [
    "monitor=shop.*",
    "manage=shop.*",
    "publish=shop.*",
    "consume=shop.*",
  ]);
  await using shop = await cluster.connect(1, "test", { token });
  await admin.policies.set("lab", { pattern: "lab.*" });
  const names = Array.from({ length: 40 }, (_, i) => `lab.${i}`);
  for (const name of names) await admin.createQueue(name, FORGETFUL);
  await shop.createQueue("shop.orders", { order: "key" });
  await cluster.advance(1_000);
  await fill(cluster, (i) => deduplicated(admin, names[i % names.length]!)(i));
  // The default quota would make it a major owner too.
  await admin.policies.set("shop", { pattern: "shop.*", memoryQuotaBytes: 1_024 });
  await cluster.advance(1_000);
  const reports = async (client: Client): Promise<string[]> => [
    await fill(cluster, (i) =>
      client.queue("shop.orders").publishBatch(
        Array.from({ length: 50 }, (_, j) => ({ body: "a", key: `${i}/${j}` })),
        { timeoutMs: 200 },
      )),
    memoryProblems([await client.cluster.nodeStatus()])[0]!.message,
    (await client.explain("shop.orders")).find(({ reason }) => reason === "memoryFull")!.sentence,
  ];
  for (const text of await reports(admin)) {
    assertMatch(text, /Largest queues: "lab.\*" of policy "lab" \(.*, mostly deduplication keys;/);
    assertMatch(text, /flowmq queue edit lab.\d+ --purge-deduplication/);
    assertNotMatch(text, /or purge/);
  }
  for (const text of await reports(shop)) {
    assertMatch(text, /An admin can see which/);
    assertNotMatch(text, /lab|purge/);
  }
});

Deno.test("a tenant has one share across threads", () => {
  const counters = threadCounters(2);
  const policies = [{ name: "shop", pattern: "shop.*", defaults: {}, limits: {}, maxQueues: 0 }];
  const [first, second] = [0, 1].map((thread) => {
    const memory = new NodeMemory({
      runtime: { clock: { monotonic: () => 0 } as Clock, memoryBytes: () => 0 },
      limitBytes: memoryLimitBytes,
      thread,
      counters,
      stateBytes: () => 1 << 20,
      tenantBytes: () => (thread + 1) << 10,
      log: { debug() {}, info() {}, warn() {}, error() {} },
      changed() {},
    });
    memory.setPolicies(policies);
    return memory;
  });
  second!.check();
  assertEquals([first!.measureState(), first!.measureTenant(0)], [2 << 20, 3 << 10]);
});

Deno.test("connections borrow only memory that is neither used nor reserved", () => {
  const MIB = 1 << 20;
  let residentBytes = 0;
  const memory = new NodeMemory({
    runtime: { clock: { monotonic: () => 0 } as Clock, memoryBytes: () => residentBytes },
    limitBytes: 2_048 * MIB,
    thread: 0,
    counters: threadCounters(1),
    stateBytes: () => 0,
    tenantBytes: () => 0,
    log: { debug() {}, info() {}, warn() {}, error() {} },
    changed() {},
  });
  assert(memory.hasSpare(1_000 * MIB));
  memory.setPolicies([{ name: "a", pattern: "a.*", defaults: {}, limits: {}, maxQueues: 0 }]);
  assertEquals([memory.hasSpare(1_100 * MIB), memory.hasSpare(1_200 * MIB)], [true, false]);
  residentBytes = 800 * MIB;
  memory.check();
  assert(!memory.hasSpare(500 * MIB));
});
