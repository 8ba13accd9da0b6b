/** A user who may only publish reads that user's own jobs, however they have reached the queue. */

import { assertEquals, assertRejects } from "@std/assert";
import { type Client, connect, ErrorCode, FlowMQError } from "../../mod.ts";
import { withDirectory, withNode } from "../../cli/_testing.ts";
import { TestCluster } from "./test_cluster.ts";
import { until } from "../waiting.ts";

const ALLOW = ["publish=payslips", "publish=topic:pay", "consume=drafts"];
const WAIT = { timeoutMs: 20_000 };

/** An admin, and two users who may only publish to the queue `payslips`. */
async function logIn(server: string) {
  await using stack = new AsyncDisposableStack();
  await using stranger = await connect(server);
  const add = async (by: Client, name: string, allow: string[]) => {
    const { token } = await by.users.add(name, allow);
    return { token, client: stack.use(await connect(server, { token })) };
  };
  const { client: admin, token } = await add(stranger, "root", ["admin"]);
  const { client: ann } = await add(admin, "ann", ALLOW);
  const { client: bob } = await add(admin, "bob", ALLOW);
  await admin.createQueue("payslips");
  const payslips = admin.queue("payslips");
  return Object.assign(stack.move(), {
    admin,
    token,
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
