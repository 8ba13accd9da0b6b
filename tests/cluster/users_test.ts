import { assertEquals, assertRejects } from "@std/assert";
import { type Client, connect, ErrorCode, FlowMQError, QueueNotFoundError } from "../../mod.ts";
import { hashToken } from "../../lib/wire/format/token_hash.ts";
import { sleep } from "../../cli/terminal/waiting.ts";
import { TestCluster } from "./test_cluster.ts";
import { until } from "../waiting.ts";
import { untilLoginRequired } from "./login_required.ts";

/** Three nodes and three shards, so every client reaches some shards through other nodes. */
const size = { shards: 3 };

/** A queue with a partition in every shard. */
const spread = { partitions: 3 };

/** Creates the first user, and returns a client for that user. */
async function secure(cluster: TestCluster): Promise<Client> {
  await using anonymous = await cluster.connect();
  const { token } = await anonymous.users.add("ann", ["admin"]);
  return await connect(cluster.server(), { token });
}

Deno.test("creating the first user turns on authentication without interrupting running work", async () => {
  await using cluster = await TestCluster.start(3, size);
  await using before = await cluster.connect(2);
  await before.createQueue("jobs", spread);
  await before.queue("jobs").publish("first");
  await using admin = await secure(cluster);
  const refused = await assertRejects(() => before.queue("jobs").publish("second"), FlowMQError);
  assertEquals(refused.code, ErrorCode.loginRequired);
  for (const id of cluster.nodes.keys()) {
    await untilLoginRequired(cluster.server(id));
  }
  const { token } = await admin.users.add("bob", ["consume=jobs"]);
  await using bob = await connect(cluster.server(3), { token });
  for await (const delivery of bob.queue("jobs").consume()) {
    assertEquals(delivery.text(), "first");
    await delivery.ack();
    break;
  }
});

Deno.test("the last admin cannot be removed, demoted or left without a token", async () => {
  await using cluster = await TestCluster.start(3, size);
  await using admin = await secure(cluster);
  const { users } = admin;
  const [ann] = await users.list();
  for (
    const change of [
      () => users.remove("ann"),
      () => users.edit("ann", ["monitor"]),
      () => users.removeToken("ann", ann!.tokens[0]!.hash),
    ]
  ) await assertRejects(change, FlowMQError, "ann is the only admin");
  // The second of two pipelined removals must see the first.
  await users.add("bob", ["admin"]);
  const removals = await Promise.allSettled([users.remove("bob"), users.remove("ann")]);
  assertEquals(removals.map(({ status }) => status), ["fulfilled", "rejected"]);
  assertEquals(await users.list(), [ann!]);
});

Deno.test("of two admins who remove themselves at once on different nodes, one remains", async () => {
  await using cluster = await TestCluster.start(3, size);
  await using ann = await secure(cluster);
  const { token } = await ann.users.add("bob", ["admin"]);
  await using bob = await connect(cluster.server(3), { token });
  await Promise.allSettled([ann.users.remove("ann"), bob.users.remove("bob")]);
  const lists = await Promise.all([ann, bob].map(({ users }) => users.list().catch(() => [])));
  assertEquals(lists.flat().length, 1);
});

Deno.test("a removed user can no longer publish or receive on any node", async () => {
  await using cluster = await TestCluster.start(3, size);
  await using admin = await secure(cluster);
  await admin.createQueue("jobs", spread);
  const { token } = await admin.users.add("bob", ["publish=jobs", "consume=jobs"]);
  const received: string[] = [];
  let isRemoved = false;
  let storedAfterRemoval = 0;
  const work = async (id: number): Promise<FlowMQError> => {
    await using bob = await connect(cluster.server(id), { token });
    const queue = bob.queue("jobs");
    const consuming = (async () => {
      for await (const delivery of queue.consume()) {
        received.push(delivery.text());
        await delivery.ack();
      }
    })();
    const refused = consuming.then(() => {}, () => {});
    try {
      for (;;) {
        const isLate = isRemoved;
        await queue.publish("work");
        if (isLate) storedAfterRemoval++;
        await sleep(1);
      }
    } catch (error) {
      if (!(error instanceof FlowMQError)) throw error;
      await refused;
      return error;
    }
  };
  const working = Promise.all([...cluster.nodes.keys()].map(work));
  await until("all have work", () => received.length > 100);
  await admin.users.remove("bob");
  isRemoved = true;
  for (let i = 0; i < 10; i++) await admin.queue("jobs").publish("too late");
  for (const { code } of await working) assertEquals(code, ErrorCode.loginFailed);
  assertEquals(storedAfterRemoval, 0);
  assertEquals(received.includes("too late"), false);
});

Deno.test("a user who loses a permission gets no more messages from that queue, but keeps the others", async () => {
  await using cluster = await TestCluster.start(3, size);
  await using admin = await secure(cluster);
  for (const name of ["jobs", "news"]) await admin.createQueue(name, spread);
  const { token } = await admin.users.add("bob", ["consume"]);
  await using bob = await connect(cluster.server(2), { token });
  const received: string[] = [];
  const consume = async (name: string) => {
    for await (const delivery of bob.queue(name).consume()) {
      await delivery.ack();
      received.push(delivery.text());
    }
  };
  const jobs = consume("jobs");
  void consume("news").catch(() => {});
  const refused = assertRejects(
    () => jobs,
    FlowMQError,
    'bob is not allowed to consume from "jobs"',
  );
  await admin.queue("jobs").publish("job 1");
  await until("the first job has come", () => received.length === 1);
  await admin.users.edit("bob", ["consume=news"]);
  for (let i = 0; i < 10; i++) await admin.queue("jobs").publish("job 2");
  await admin.queue("news").publish("news 1");
  await refused;
  await until("the news have come", () => received.length === 2);
  assertEquals(received, ["job 1", "news 1"]);
});

Deno.test("a publisher whose user is edited constantly loses and duplicates nothing", async () => {
  await using cluster = await TestCluster.start(3, size);
  await using admin = await secure(cluster);
  const { token } = await admin.users.add("shop", ["publish"]);
  await using client = await connect(cluster.server(), { token });
  const orders = client.queue("orders");
  let isOver = false;
  let count = 0;
  const publishing = (async () => {
    while (!isOver) await Promise.all([0, 1, 2].map(() => orders.publish(`${count++}`)));
  })();
  for (const queue of ["o*", "ord*", "orders"]) {
    await admin.users.edit("shop", [`publish=${queue}`]);
  }
  const denied = await assertRejects(() => client.queue("mails").publish("x"), FlowMQError);
  assertEquals(denied.code, ErrorCode.permissionDenied);
  isOver = true;
  await publishing;
  const found = [];
  for await (const delivery of admin.queue("orders").consume({ drain: true })) {
    found.push(Number(delivery.text()));
    await delivery.ack();
  }
  assertEquals(found.sort((a, b) => a - b), Array.from({ length: count }, (_, i) => i));
});

Deno.test("a new leader authorizes the same users", async () => {
  await using cluster = await TestCluster.start(3);
  await using admin = await secure(cluster);
  await admin.createQueue("jobs");
  const { token } = await admin.users.add("bob", ["publish=jobs"]);
  const leader = await leaderOf(admin);
  const other = leader === 1 ? 2 : 1;
  await using bob = await connect(cluster.server(other), { token });
  await bob.queue("jobs").publish("before");
  await cluster.stopNode(leader);
  await bob.queue("jobs").publish("after");
  const taking = bob.queue("jobs").consume().next();
  await assertRejects(() => taking, FlowMQError, 'bob is not allowed to consume from "jobs"');
  await assertRejects(() => bob.users.list(), FlowMQError, "this requires the permission admin");
});

Deno.test("a user who may use but not manage a queue can ensure its current settings", async () => {
  await using cluster = await TestCluster.start(1);
  await using admin = await secure(cluster);
  await admin.createQueue("jobs", { leaseMs: 5_000, maxDeliveries: 3 });
  const { token } = await admin.users.add("app", ["publish=jobs*"]);
  await using app = await connect(cluster.server(), { token });
  for (const settings of [{}, { leaseMs: 5_000 }, { maxDeliveries: 3, historyMs: 0 }]) {
    assertEquals((await app.ensureQueue("jobs", settings)).settings.leaseMs, 5_000);
  }
  assertEquals((await app.ensureQueue("jobs.new")).name, "jobs.new");
  const lacks = "this requires the permission manage=";
  await assertRejects(() => app.ensureQueue("jobs", { leaseMs: 6_000 }), FlowMQError, lacks);
  await assertRejects(() => app.ensureQueue("jobs.old", { leaseMs: 5 }), FlowMQError, "leaseMs");
  await assertRejects(() => app.ensureQueue("jobs.old", { leaseMs: 500 }), FlowMQError, lacks);
  await assertRejects(() => app.editQueue("jobs.old", {}), QueueNotFoundError);
  assertEquals((await admin.queues()).map(({ name }) => name), ["jobs", "jobs.new"]);
});

Deno.test("without automatic queue creation, a user who may only use queues creates none", async () => {
  await using cluster = await TestCluster.start(1, { autoCreate: false });
  await using admin = await secure(cluster);
  const { token } = await admin.users.add("app", ["publish"]);
  await using app = await connect(cluster.server(), { token });
  await assertRejects(() => app.ensureQueue("jobs"), QueueNotFoundError);
  await admin.createQueue("jobs");
  await app.ensureQueue("jobs");
  const accepting = { acceptExisting: true };
  await assertRejects(() => app.createQueue("mail", accepting), QueueNotFoundError);
  assertEquals((await admin.createQueue("mail", accepting)).name, "mail");
});

/** The node that leads shard 0. */
async function leaderOf(client: Client): Promise<number> {
  let leader = 0;
  await until("shard 0 has a leader", async () => {
    leader = (await client.cluster.metadata()).shards[0]!.leader;
    return leader !== 0;
  });
  return leader;
}

Deno.test("a client that connects before the first admin exists waits for that user", async () => {
  const token = "fmq_first";
  await using cluster = await TestCluster.start(1, { adminTokenHash: hashToken(token) });
  await using admin = await connect(cluster.server(), { token });
  await admin.users.add("shop", ["publish"]);
  assertEquals((await admin.users.list()).map(({ name }) => name), ["admin", "shop"]);
});
