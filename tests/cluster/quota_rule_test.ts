/** An owner within its quota is never refused because of another owner. */

import { assert, assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { coreOf } from "../../client/internal.ts";
import { type Client, FlowMQError } from "../../mod.ts";
import { TestCluster } from "./test_cluster.ts";

const [KIB, MIB] = [1 << 10, 1 << 20];

/** 3 MiB for the state, and a disk that is reclaimed in small steps. */
const SETTINGS = {
  memoryLimitBytes: 16 * MIB,
  diskReserveBytes: MIB,
  storage: { segmentBytesMax: 256 * KIB, reserveBytes: 0 },
};

/** Calls `add` until it is refused. */
async function fill(
  cluster: TestCluster,
  add: (i: number) => Promise<unknown>,
): Promise<FlowMQError> {
  for (let count = 0; count < 10_000; count++) {
    // The node measures its use periodically, and these small budgets fill in a few requests.
    await cluster.advance(100);
    const error = await add(count).then(() => undefined, (error) => error);
    if (error === undefined) continue;
    assert(error instanceof FlowMQError, String(error));
    if (error.resource !== undefined) return error;
  }
  throw new Error("It never filled");
}

let nextKey = 0;

/** Publishes about 30 KiB of memory, or 100 kB of disk space. */
const USES = {
  memory: (_: TestCluster, client: Client, queue: string) =>
    client.queue(queue).publishBatch(
      Array.from({ length: 100 }, () => ({ body: "a", unique: `${nextKey++}`.padEnd(250, "k") })),
      { timeoutMs: 500 },
    ),
  disk: async (cluster: TestCluster, client: Client, queue: string) => {
    await client.queue(queue).publish(new Uint8Array(100_000), { timeoutMs: 500 });
    await cluster.sleep(100);
  },
};

const FIELDS = {
  memory: ["memoryQuotaBytes", "maxMemoryBytes", 1.5 * MIB],
  disk: ["diskQuotaBytes", "maxDiskBytes", 5 * MIB],
} as const;

async function useOf(client: Client, policy: string, resource: string): Promise<number> {
  const { quotas = [] } = await client.cluster.nodeStatus();
  return quotas.find((one) => one.policy === policy && one.resource === resource)!.used;
}

async function blocked(client: Client): Promise<string[]> {
  const { shards } = await client.cluster.nodeStatus();
  return shards.flatMap(({ blocked = [] }) =>
    blocked.map(({ resource, owner }) => `${resource} of ${owner.kind} ${owner.name}`)
  );
}

for (const resource of ["memory", "disk"] as const) {
  const [quotaField, maxField, bytes] = FIELDS[resource];
  const use = USES[resource];

  Deno.test(`a stated ${resource} quota is reserved against tenants and other queues`, async () => {
    await using cluster = await TestCluster.start(1, { ...SETTINGS, shards: 2 });
    await using client = await cluster.connect();
    await client.policies.set("bank", { pattern: "bank.*", [quotaField]: bytes });
    await client.policies.set("shop", { pattern: "shop.*" });
    const queues = ["shop.a", "other", "bank.a"];
    for (const name of queues) await client.createQueue(name);
    if (resource === "disk") cluster.disk(1).capacityBytes = cluster.disk(1).usedBytes + 14 * MIB;
    await cluster.advance(1_000);
    for (const name of queues) {
      assertEquals((await fill(cluster, () => use(cluster, client, name))).resource, resource);
    }
    const used = await useOf(client, "bank", resource);
    assert(used > 0.97 * bytes, `${used}`);
    const { stateBytes, stateBytesMax, isDiskLow } = await client.cluster.nodeStatus();
    assert(stateBytes! < 1.05 * stateBytesMax! && !isDiskLow);
  });

  Deno.test(`at a tenant's maximum of ${resource}, the error, the status and explain agree`, async () => {
    await using cluster = await TestCluster.start(1, { ...SETTINGS, memoryLimitBytes: 256 * MIB });
    await using client = await cluster.connect();
    await client.policies.set("shop", { pattern: "shop.*", [maxField]: bytes });
    await cluster.advance(1_000);
    const { message } = await fill(cluster, () => use(cluster, client, "shop.a"));
    const used = await useOf(client, "shop", resource);
    assert(used > 0.85 * bytes && used <= bytes, `${used}`);
    const fix = `Consume or purge "shop.a". Otherwise raise --max-${resource} of policy "shop"`;
    assertStringIncludes(message, fix);
    assertStringIncludes(
      (await client.explain("shop.a")).map(({ sentence }) => sentence).join(),
      fix,
    );
    assertEquals(await blocked(client), [`${resource} of tenant shop`]);
    await client.queue("shop.a").purge();
    await cluster.advanceUntil("it is admitted", async () => (await blocked(client)).length === 0);
    await use(cluster, client, "shop.a");
  });
}

Deno.test("a burst of publishes does not overshoot a tenant's maximum", async () => {
  await using cluster = await TestCluster.start(1, { memoryLimitBytes: 256 * MIB });
  await using client = await cluster.connect();
  await client.policies.set("shop", { pattern: "shop.*", maxMemoryBytes: MIB });
  const names = Array.from({ length: 60 }, (_, i) => `shop.${i}`);
  await Promise.all(names.map((name) => client.queue(name).publish("a")));
  await cluster.advance(1_000);
  await Promise.allSettled(names.map((name) => USES.memory(cluster, client, name)));
  const used = await useOf(client, "shop", "memory");
  assert(used > 0.5 * MIB && used < 1.05 * MIB, `${used}`);
});

Deno.test("one message in each of many queues does not overshoot a maximum of disk space", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  await client.policies.set("shop", { pattern: "shop.*", maxDiskBytes: 2 * MIB });
  const names = Array.from({ length: 60 }, (_, i) => `shop.${i}`);
  await Promise.all(names.map((name) => client.queue(name).publish("a")));
  await cluster.advance(1_000);
  const results = await Promise.allSettled(names.map((name) => USES.disk(cluster, client, name)));
  const { length } = results.filter(({ status }) => status === "fulfilled");
  assert(length >= 15 && length <= 25, `${length}`);
});

Deno.test("copies for many empty queues wait at a maximum of disk space, and drain", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  await client.policies.set("shop", { pattern: "shop.*", maxDiskBytes: 2 * MIB });
  await client.topics.create("shop.events");
  const names = Array.from({ length: 40 }, (_, i) => `shop.${i}`);
  for (const name of names) {
    await client.createQueue(name);
    await client.topic("shop.events").subscribe(name);
  }
  await cluster.advance(1_000);
  await client.topic("shop.events").publish(new Uint8Array(500_000));
  await cluster.advance(3_000);
  const { pendingCopies } = await client.topic("shop.events").info();
  assert(pendingCopies >= 25 && pendingCopies < 40, `${pendingCopies}`);
  await Promise.all(names.map((name) => client.queue(name).work(() => {}, { maxJobs: 1 })));
});

Deno.test("dead-letter queues are not created above a maximum, and their messages wait", async () => {
  await using cluster = await TestCluster.start(1, { memoryLimitBytes: 256 * MIB });
  await using client = await cluster.connect();
  await client.policies.set("shop", { pattern: "shop.*", maxMemoryBytes: MIB });
  await cluster.advance(1_000);
  const names: string[] = [];
  await fill(cluster, async (i) => {
    await client.createQueue(`shop.${i}`, { deadLetterExpired: true });
    const messages = [{ body: "expires", ttlMs: 60_000 }, { body: "stays" }];
    await client.queue(`shop.${i}`).publishBatch(messages, { timeoutMs: 500 });
    names.push(`shop.${i}`);
  });
  await cluster.advance(70_000);
  const used = await useOf(client, "shop", "memory");
  assert(used < 1.2 * MIB, `${used}`);
  await client.policies.set("shop", { pattern: "shop.*", maxMemoryBytes: 16 * MIB });
  await cluster.advance(5_000);
  for (const name of names) assertEquals((await client.queue(`${name}.dead`).info()).ready, 1);
});

Deno.test("the batches that waiting dead letters keep count toward a maximum of disk space", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  await client.policies.set("shop", { pattern: "shop.*", maxDiskBytes: 8 * MIB });
  await client.createQueue("shop.a.dead", { maxMessages: 1 });
  // The eviction of job records would add further log entries.
  await client.createQueue("shop.a", { deadLetterExpired: true, resultTtlMs: 0 });
  await cluster.advance(1_000);
  const queue = client.queue("shop.a");
  let batches = 0;
  const { message } = await fill(cluster, async () => {
    assert(++batches < 35, "the maximum does not hold");
    const batch = [{ body: new Uint8Array(300_000) }, { body: "expires", ttlMs: 50 }];
    await queue.publishBatch(batch, { timeoutMs: 500 });
    const { leaseId } = (await queue.receive())[0]!;
    await queue.settle([{ leaseId, operation: "ack" }]);
    await cluster.sleep(300);
  });
  assert(batches > 20, `${batches}`);
  assertStringIncludes(message, 'wait for "shop.a.dead"');
  const written = () => cluster.nodes.get(1)!.status().shards[0]!.lastIndex;
  const before = written();
  await cluster.advance(20_000);
  assert(written() < before + 3, "rejected transfers are written to the log");
  await client.queue("shop.a.dead").purge();
  await queue.publish(new Uint8Array(300_000));
});

Deno.test("a batch that is estimated above a small quota is stored", async () => {
  await using cluster = await TestCluster.start(1, SETTINGS);
  await using client = await cluster.connect();
  await client.policies.set("shop", { pattern: "shop.*", maxMemoryBytes: 100 * KIB });
  await cluster.advance(1_000);
  const batch = Array.from({ length: 1_000 }, () => ({ body: "a", priority: 1 }));
  await client.queue("shop.a").publishBatch(batch, { timeoutMs: 2_000 });
});

Deno.test("a node that starts far above its budget drains, and its margin is bounded", async () => {
  await using cluster = await TestCluster.start(1);
  {
    await using client = await cluster.connect();
    for (let i = 0; i < 500; i++) await USES.memory(cluster, client, "large");
  }
  await cluster.stopNode(1);
  await cluster.startNode(1, { memoryLimitBytes: 48 * MIB });
  await using client = await cluster.connect();
  await client.queue("large").info();
  await cluster.advance(1_000);
  const before = await client.cluster.nodeStatus();
  assert(before.stateBytes! > 1.4 * before.stateBytesMax!);
  await client.createQueue("small");
  await client.queue("small").publish("a");
  const publish = [{ queue: "small", body: "b" }];
  await Promise.all([
    client.queue("large").work((job) => job.ack({ publish }), { maxJobs: 50 }),
    client.queue("small").work(() => {}, { maxJobs: 51 }),
  ]);
  await fill(cluster, (i) => client.queue(`small-${i}`).publish("a", { timeoutMs: 500 }));
  const after = await client.cluster.nodeStatus();
  assert(after.stateBytes! - before.stateBytes! < before.stateBytesMax! / 10);
});

const LEAKS = {
  sessions: () => ({ kind: "openSession", clientName: "a", timeoutMs: 60_000 } as const),
  "named producers": (i: number) => ({ ...LEAKS.sessions(), producer: `shop.${i}` }),
  "long polls": (
    waitId: number,
    partition: number,
  ) => ({ kind: "awaitMessages", waitId, partitions: [partition], waitMs: 20_000 } as const),
};

for (const [what, requestOf] of Object.entries(LEAKS)) {
  Deno.test(`a user's leaked ${what} are refused, and leave the other tenant its quota`, async () => {
    await using cluster = await TestCluster.start(1, SETTINGS);
    await using admin = await cluster.connect();
    await admin.users.add("admin", ["admin"]);
    const login = async (name: string) => {
      await admin.policies.set(name, { pattern: `${name}.*` });
      const allow = ["manage", "publish", "consume"].map((verb) => `${verb}=${name}.*`);
      return await cluster.connect(1, name, { token: (await admin.users.add(name, allow)).token });
    };
    await using shop = await login("shop");
    await using bank = await login("bank");
    const { partitions: [partition] } = await shop.createQueue("shop.a");
    await cluster.advance(1_000);
    const connection = await coreOf(shop).cluster.acquire(0, new AbortController().signal);
    const errors: string[] = [];
    for (let i = 0; i < 7_000; i++) {
      connection.request(requestOf(i, partition!.id), 0).catch(({ message }) =>
        errors.push(message)
      );
    }
    await cluster.advanceUntil("some are refused", () => errors.length > 2_000);
    assertMatch(errors[0]!, /User "shop" has reached its share of memory/);
    assertEquals(await blocked(admin), ["memory of user shop"]);
    await fill(cluster, () => USES.memory(cluster, bank, "bank.a"));
    assert(await useOf(admin, "bank", "memory") > 0.95 * 0.75 * MIB);
    await bank.queue("bank.a").work(() => {}, { maxJobs: 1 });
  });
}
