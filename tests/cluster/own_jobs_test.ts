/** A user who may only publish reads that user's own jobs, however they have reached the queue. */

import { assert, assertEquals, assertRejects } from "@std/assert";
import { Buffer } from "node:buffer";
import { AwsClient } from "npm:aws4fetch@1.0.20";
import { type Client, connect, ErrorCode, FlowMQError } from "../../mod.ts";
import { withDirectory, withNode } from "../../cli/_testing.ts";
import { hashToken } from "../../lib/wire/mod.ts";
import { coreOf } from "../../client/internal.ts";
import { formatAddress } from "../../lib/runtime/address.ts";
import { AmqpCluster } from "./amqp_cluster.ts";
import { HttpNode } from "./http_port.ts";
import { TestCluster } from "./test_cluster.ts";
import { until } from "../waiting.ts";

const ALLOW = ["publish=payslips", "publish=topic:pay", "consume=drafts"];
const WAIT = { timeoutMs: 20_000 };

/** An admin, and two users who may only publish to the queue `payslips`. */
async function logIn(server: string) {
  await using stack = new AsyncDisposableStack();
  await using stranger = await connect(server);
  const add = async (by: Client, name: string, allow: string[]) => {
    const { token, accessKeyId } = await by.users.add(name, allow, { sqs: true });
    return {
      token,
      accessKeyId: accessKeyId!,
      client: stack.use(await connect(server, { token })),
    };
  };
  const { client: admin, token } = await add(stranger, "root", ["admin"]);
  const logins = { ann: await add(admin, "ann", ALLOW), bob: await add(admin, "bob", ALLOW) };
  const [ann, bob] = [logins.ann.client, logins.bob.client];
  await admin.createQueue("payslips");
  const payslips = admin.queue("payslips");
  return Object.assign(stack.move(), {
    admin,
    token,
    logins,
    ann,
    bob,
    payslips,
    work: (maxJobs = 1) => payslips.work((job) => `paid ${job.text()}`, { maxJobs }),
    /** The users who can read a job. */
    async readersOf(id: string): Promise<string[]> {
      const readers: string[] = [];
      for (const [name, client] of Object.entries({ admin, ann, bob })) {
        await client.job(id).then(() => readers.push(name), (error) => {
          const hidden = id.includes("/jobs/") ? ErrorCode.jobNotFound : ErrorCode.permissionDenied;
          assertEquals(error.code, hidden);
        });
      }
      return readers;
    },
  });
}

async function assertDenied(call: Promise<unknown>): Promise<void> {
  const error = await assertRejects(() => call, FlowMQError, "the permission consume=payslips");
  assertEquals(error.code, ErrorCode.permissionDenied);
}

Deno.test("a publisher cannot read another's job by id, by custom id or as a duplicate", async () => {
  await using cluster = await TestCluster.start(1);
  await using users = await logIn(cluster.server());
  const { ann, bob, readersOf } = users;
  const { id } = await bob.queue("payslips").publish("bob", { jobId: "may", unique: "once" });
  const duplicate = await ann.queue("payslips").publish("ann", { unique: "once" });
  await assertDenied(ann.waitForJob(duplicate.id, WAIT));
  await users.work();
  for (const one of [id, "payslips/jobs/may"]) assertEquals(await readersOf(one), ["admin", "bob"]);

  await ann.queue("payslips").publish("ann", { jobId: "may" });
  await users.work();
  assertEquals(await ann.waitForJob("payslips/jobs/may", WAIT), "paid ann");
  assertEquals(await bob.waitForJob("payslips/jobs/may", WAIT), "paid bob");
});

Deno.test("the jobs of topics, acks, schedules and batches have their publishers", async () => {
  await using cluster = await TestCluster.start(1, { shards: 2 });
  await using users = await logIn(cluster.server());
  const { admin, ann, bob, readersOf } = users;
  await admin.topics.create("pay");
  await admin.topic("pay").subscribe("payslips");
  await Promise.all([
    ann.topic("pay").publish("", { jobId: "ann-copy" }),
    bob.topic("pay").publish("", { jobId: "copy" }),
  ]);
  await admin.queue("drafts").publish("");
  const [draft] = await bob.queue("drafts").receive();
  const publish = [{ queue: "payslips", body: "", jobId: "ack" }];
  await bob.queue("drafts").settle([{ operation: "ack", leaseId: draft!.leaseId, publish }]);
  await users.work(3);
  assertEquals(await readersOf("payslips/jobs/ann-copy"), ["admin", "ann"]);

  const batch = await bob.batches.create({ completion: { queue: "payslips" } });
  await batch.add("payslips", "");
  await batch.seal();
  await users.work(2);
  assertEquals((await Array.fromAsync(bob.batches.members(batch.id))).length, 1);
  await assertDenied(Array.fromAsync(ann.batches.members(batch.id)));

  await bob.queue("payslips").schedules.add({ id: "often", everyMs: 1_000 });
  await users.work();
  for (const id of ["payslips/jobs/copy", "payslips/jobs/ack", batch.id, "payslips/0/5"]) {
    assertEquals(await readersOf(id), ["admin", "bob"], id);
  }
});

Deno.test("a job keeps its publisher through a move, a redrive and a replay", async () => {
  await using cluster = await TestCluster.start(1, { shards: 2 });
  await using users = await logIn(cluster.server());
  const { admin, bob, payslips, readersOf } = users;
  await admin.editQueue("payslips", { historyMs: 60_000 });
  const { id } = await bob.queue("payslips").publish("bob");
  await payslips.work((job) => job.reject("no"), { maxJobs: 1 });
  for (const shard of [0, 1, 0]) await payslips.move({ shards: [shard] });
  assertEquals(await readersOf(id), ["admin", "bob"]);
  await until("it is a dead letter", async () => (await payslips.deadLetters()).length > 0);
  await payslips.redriveDeadLetters();
  await users.work();
  assertEquals(await bob.waitForJob(id, WAIT), "paid bob");
  await payslips.replay({ since: new Date(0) });
  await users.work();
  for (const one of [id, "payslips/0/1", "payslips/0/2"]) {
    assertEquals(await readersOf(one), ["admin", "bob"], one);
  }
});

Deno.test("a restore keeps the publishers of jobs, and of copies that wait in a topic", () =>
  withNode((call, server) =>
    withDirectory(async (directory) => {
      await using users = await logIn(server);
      const { admin, ann, bob, token, readersOf } = users;
      const { id } = await bob.queue("payslips").publish("bob");
      await users.work();
      await admin.editQueue("payslips", { maxMessages: 1 });
      await admin.topics.create("pay");
      await admin.topic("pay").subscribe("payslips");
      await bob.queue("payslips").publish("fills the queue");
      await ann.topic("pay").publishBatch(Array.from({ length: 2_000 }, () => ({ body: "" })));
      await bob.topic("pay").publish("", { jobId: "last" });
      await Deno.writeTextFile(`${directory}/token`, token, { mode: 0o600 });
      const flags = `--queue payslips --token-file ${directory}/token`;
      assertEquals((await call(`backup ${directory}/all ${flags}`)).code, 0);
      await admin.topics.delete("pay", { force: true });
      await admin.queue("payslips").purge();
      assertEquals((await call(`restore ${directory}/all --replace --force ${flags}`)).code, 0);
      for (const one of [id, "payslips/jobs/last"]) {
        assertEquals(await readersOf(one), ["admin", "bob"], one);
      }
    })
  ));

Deno.test("a client that published before the cluster had users reads its later jobs", async () => {
  await using cluster = await TestCluster.start(1);
  const token = "fmq_early-0123456789abcdefghij";
  await using early = await connect(cluster.server(), { token });
  await early.queue("early").publish("opens the session");
  const addToken = { hash: hashToken(token), createdAtMs: 0 };
  const user = { name: "early", create: true, allow: ["admin"], addToken };
  await coreOf(early).shards.request("add a user", { kind: "setUser", ...user });
  const addUser = async (by: Client, name: string, allow: string[]) =>
    connect(cluster.server(), { token: (await by.users.add(name, allow)).token });
  await using admin = await addUser(early, "root", ["admin"]);
  await admin.users.edit("early", ["publish"]);
  await using other = await addUser(admin, "other", ["publish"]);
  const { id } = await early.queue("early").publish("mine", { unique: "a", uniqueForMs: 1_000 });
  await admin.queue("early").work((job) => job.text(), { maxJobs: 2 });
  assertEquals(await early.waitForJob(id, WAIT), "mine");
  await assertRejects(() => other.job(id), FlowMQError, "another publisher");
});

Deno.test("jobs that arrive over HTTP and SQS have their publishers", async () => {
  await using node = await HttpNode.start();
  await using users = await logIn(node.cluster.server());
  const bearer = (token: string) => ({ headers: { authorization: `Bearer ${token}` } });
  let offset = 0;
  for (const [name, { token, accessKeyId }] of Object.entries(users.logins)) {
    await node.ask("POST /v1/queues/payslips/messages", { ...bearer(token), body: "http" });
    const aws = new AwsClient({ accessKeyId, secretAccessKey: token, service: "sqs" });
    const sent = await aws.fetch(node.url, {
      headers: {
        "content-type": "application/x-amz-json-1.0",
        "x-amz-target": "AmazonSQS.SendMessage",
      },
      body: JSON.stringify({ QueueUrl: `${node.url}/000000000000/payslips`, MessageBody: "sqs" }),
    });
    assertEquals(sent.status, 200, await sent.text());
    for (const at of [offset++, offset++]) {
      assertEquals(await users.readersOf(`payslips/0/${at}`), ["admin", name]);
      const route = `GET /v1/queues/payslips/messages/0/${at}/job`;
      const { status } = await node.ask(route, bearer(users.logins.ann.token));
      assertEquals(status, name === "ann" ? 200 : 403);
    }
  }
});

Deno.test("jobs that arrive over AMQP have their publishers", async () => {
  await using amqp = await AmqpCluster.start();
  await using users = await logIn(formatAddress(amqp.cluster.nodes.get(1)!.clientAddress));
  for (const [offset, [name, { token }]] of Object.entries(users.logins).entries()) {
    const channel = await (await amqp.connect(1, { password: token })).createConfirmChannel();
    channel.sendToQueue("payslips", Buffer.from(name));
    await channel.waitForConfirms();
    assertEquals(await users.readersOf(`payslips/0/${offset}`), ["admin", name]);
  }
});

Deno.test("jobs in added partitions have their publishers", async () => {
  await using cluster = await TestCluster.start(1, { shards: 2 });
  await using users = await logIn(cluster.server());
  const { admin, bob, readersOf } = users;
  await admin.editQueue("payslips", { order: "key" });
  const publish = () =>
    Promise.all([..."abcd"].map((key) => bob.queue("payslips").publish("", { key })));
  const before = await publish();
  await admin.editQueue("payslips", { partitions: 3 });
  const after = await publish();
  assert(after.some(({ partition }) => partition > 0));
  await users.work(8);
  for (const { id } of [...before, ...after]) assertEquals(await readersOf(id), ["admin", "bob"]);
});
