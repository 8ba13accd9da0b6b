import { assertEquals, assertRejects } from "@std/assert";
import {
  type BatchMembersOptions,
  type Client,
  connect,
  ErrorCode,
  FlowMQError,
} from "../../mod.ts";
import { until } from "../waiting.ts";
import { HttpNode } from "./http_port.ts";
import { TestCluster } from "./test_cluster.ts";

const completion = { queue: "done" };
const records = { resultTtlMs: 3_600_000 };

function list(client: Client, id: string, options?: BatchMembersOptions) {
  return Array.fromAsync(client.batches.members(id, options));
}

async function assertCode(promise: Promise<unknown>, code: number): Promise<void> {
  assertEquals((await assertRejects(() => promise, FlowMQError)).code, code);
}

/** Runs a batch of one member in each queue, whose result is the name of its queue. */
async function runBatch(client: Client, ...queues: string[]): Promise<string> {
  const batch = await client.batches.create({ completion });
  for (const queue of queues) {
    await batch.add(queue, "");
    await client.queue(queue).work(() => queue, { maxJobs: 1 });
  }
  await batch.seal();
  return (await client.batches.wait(batch.id)).id;
}

Deno.test("the members of a batch", async (t) => {
  await using cluster = await TestCluster.start(1, { shards: 2 });
  await using client = await cluster.connect();

  await t.step("have their ids, results and errors, also after a redrive and a move", async () => {
    for (const queue of ["parents", "children"]) await client.createQueue(queue, records);
    const parents = client.queue("parents");
    const batch = await client.batches.create({ completion, onFailure: "continue" });
    await batch.add("parents", "good", { unique: "u" });
    await batch.add("parents", "duplicate", { unique: "u" });
    await parents.publish("stranger");
    await batch.add("parents", "bad");
    await batch.seal();
    await parents.work((job) => {
      if (job.text() === "bad") return job.reject("broken");
      const publish = [{ queue: "children", body: "", joinBatch: true }];
      return job.ack({ answer: { size: 7 }, publish });
    }, { maxJobs: 3 });
    await client.queue("children").work(() => "small", { maxJobs: 2 });
    await client.batches.wait(batch.id);
    await until("it is dead", async () => (await parents.deadLetters()).length === 1);
    const [failed] = await list(client, batch.id, { state: "failed" });
    assertEquals([failed!.id, failed!.error], ["parents/0/3", "broken"]);
    await parents.redriveDeadLetters();
    for (const queue of [parents, client.queue("done")]) {
      await queue.move({ shards: [1 - (await queue.info()).partitions[0]!.shard] });
    }
    const members = await list(client, batch.id);
    assertEquals(members.map(({ id, state, result, error }) => [id, state, result ?? error]), [
      ["children/0/0", "completed", "small"],
      ["parents/0/0", "completed", { size: 7 }],
      ["parents/0/3", "waiting", undefined],
    ]);
    assertEquals(await list(client, batch.ticket, { after: "children/0/0", limit: 1 }), [
      members[1],
    ]);
    assertEquals(await list(client, batch.id, { queue: "parents" }), members.slice(1));
    await assertRejects(() => list(client, batch.id, { after: "3" }), TypeError, "after must be");
    await assertCode(list(client, "done/0/9"), ErrorCode.batchNotFound);
  });

  await t.step("span partitions and pages, and count as canceled with their batch", async () => {
    await client.createQueue("many", { ...records, partitions: 2 });
    const batch = await client.batches.create({ completion });
    const added = await Promise.all(
      Array.from({ length: 2_100 }, (_, i) => batch.add("many", "", { key: `${i}` })),
    );
    await until(
      "all are reported",
      async () => (await client.batches.status(batch.id)).total === 2_100,
    );
    const { pending, canceled } = await client.batches.cancel(batch.id);
    assertEquals([pending, canceled], [0, 2_100]);
    await until(
      "all are canceled",
      async () => (await client.queue("many").info()).purged === 2_100,
    );
    added.sort((a, b) => a.partition - b.partition || a.offset - b.offset);
    assertEquals(
      (await list(client, batch.id)).map(({ id, state }) => `${id} ${state}`),
      added.map(({ id }) => `${id} canceled`),
    );
  });

  await t.step("are never left out silently when their records are missing", async () => {
    await client.createQueue("kept", records);
    await client.createQueue("plain", { resultTtlMs: 0 });
    const id = await runBatch(client, "kept", "plain");
    await assertCode(list(client, id), ErrorCode.noJobRecords);
    await client.editQueue("plain", records);
    await assertCode(list(client, id), ErrorCode.jobRecordExpired);
    assertEquals((await list(client, id, { queue: "kept" })).length, 1);

    await client.createQueue("brief", { resultTtlMs: 1 });
    const open = await client.batches.create({ completion });
    await open.add("brief", "");
    await client.queue("brief").work(() => 1, { maxJobs: 1 });
    await cluster.advance(1_100);
    await until(
      "its record expires",
      async () => (await list(client, open.id))[0]?.state === "unrecorded",
    );
    await open.seal();
    await until("the list expires", async () => {
      await cluster.advance(500);
      return await list(client, open.id).then(
        () => false,
        ({ code }) => code === ErrorCode.jobRecordExpired,
      );
    });
  });

  await t.step("need a permission on the completion queue and on their own", async () => {
    for (const queue of ["public", "secret"]) await client.createQueue(queue, records);
    const id = await runBatch(client, "public", "secret");
    await client.users.add("admin", ["admin"]).then(async ({ token }) => {
      await using admin = await connect(cluster.server(), { token });
      const as = async (name: string, allow: string[]) =>
        await connect(cluster.server(), { token: (await admin.users.add(name, allow)).token });
      await using worker = await as("worker", ["consume=done", "consume=public", "manage=secret"]);
      await assertCode(list(worker, id), ErrorCode.permissionDenied);
      await assertCode(list(worker, id, { queue: "secret" }), ErrorCode.permissionDenied);
      assertEquals((await list(worker, id, { queue: "public" }))[0]!.result, "public");
      await using stranger = await as("stranger", ["consume=public"]);
      await assertCode(list(stranger, id, { queue: "public" }), ErrorCode.permissionDenied);
    });
  });
});

Deno.test("HTTP lists the members of a batch in pages of bounded size", async () => {
  await using node = await HttpNode.start();
  await using client = await node.cluster.connect();
  await client.createQueue("parts", { ...records, resultBytesMax: 1 << 20 });
  const batch = await client.batches.create({ completion });
  await Promise.all([1, 2, 3].map(() => batch.add("parts", "")));
  await batch.seal();
  await client.queue("parts").work(() => "x".repeat(600_000), { maxJobs: 3 });
  await client.batches.wait(batch.id);
  const page = async (query: string) => {
    const response = await node.ask(`GET /v1/queues/done/batches/0/0/members${query}`);
    const { members, next } = await response.json();
    return [response.status, members?.map((one: { result: string }) => one.result.length), next];
  };
  assertEquals(await page(""), [200, [600_000, 600_000], "parts/0/1"]);
  assertEquals(await page("?after=parts/0/1"), [200, [600_000], undefined]);
  assertEquals(await page("?limit=1"), [200, [600_000], "parts/0/0"]);
  assertEquals(await page("?member-queue=other"), [200, [], undefined]);
  assertEquals(await page("?after=1"), [400, undefined, undefined]);
  await client.editQueue("parts", { resultTtlMs: 0, acceptLoss: true });
  assertEquals(await page(""), [409, undefined, undefined]);
});
