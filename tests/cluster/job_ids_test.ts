import { assert, assertEquals, assertRejects } from "@std/assert";
import { withDirectory, withNode } from "../../cli/_testing.ts";
import { coreOf } from "../../client/client.ts";
import { queueSettings } from "../../server/queue/mod.ts";
import { until } from "../waiting.ts";
import { type Client, connect, ErrorCode, FlowMQError, parseMessageId } from "../../mod.ts";

const settings = { resultTtlMs: 3_600_000, maxDeliveries: 1 };

async function assertNamesNothing(client: Client, id: string): Promise<void> {
  const lookup = await assertRejects(() => client.job(id), FlowMQError, "recreated, restored");
  assertEquals(lookup.code, ErrorCode.jobNotFound);
  await assertRejects(() => client.cancelJob(id), FlowMQError, "recreated, restored");
  assertEquals((await client.message(id)).state, "unpublished");
}

Deno.test("a recreated queue continues after the ids of the deleted one", () =>
  withNode(async (_, server) => {
    await using client = await connect(server);
    await client.ensureQueue("reports", settings);
    const old = await client.queue("reports").publish("first customer");
    for (const id of ["reports/0/1", "reports/0/2"]) {
      await client.deleteQueue("reports");
      await client.ensureQueue("reports", settings);
      assertEquals((await client.queue("reports").publish("second customer")).id, id);
      await assertNamesNothing(client, old.id);
    }
    assertEquals((await client.queue("other").publish("first")).id, "other/0/0");
  }));

Deno.test("after a restore, saved jobs keep their ids and discarded ids name nothing", () =>
  withNode((call, server) =>
    withDirectory(async (directory) => {
      await using client = await connect(server);
      await client.ensureQueue("reports", settings);
      const queue = client.queue("reports");
      const saved = await queue.publish("saved");
      await call(`backup ${directory}/all`);
      const lost = await queue.publish("lost");
      assertEquals((await call(`restore ${directory}/all --replace`)).code, 0);
      const later = await queue.publish("later");
      await assertNamesNothing(client, lost.id);
      await queue.work((job) => job.text(), { maxJobs: 2 });
      assertEquals(await client.waitForJob(saved.id), "saved");
      assertEquals(await client.waitForJob(later.id), "later");
      const { stdout } = await call("queue info reports --json");
      assert(/"published":2,/.test(stdout), stdout);
    })
  ));

Deno.test("restoring one queue does not change the offsets of unrelated queues", () =>
  withNode((call, server) =>
    withDirectory(async (directory) => {
      await using client = await connect(server);
      const publish = async (name: string) => (await client.queue(name).publish("x")).offset;
      await publish("reports");
      await call(`backup ${directory}/all`);
      await publish("recreated");
      await client.deleteQueue("recreated");
      assertEquals((await call(`restore ${directory}/all --queue reports --replace`)).code, 0);
      await client.createQueue("recreated");
      assertEquals([await publish("new"), await publish("recreated")], [0, 1]);
      assert(await publish("reports") > 1e9);
    })
  ));

Deno.test("another cluster reuses no job id or lease id of the one that a backup is from", () =>
  withDirectory(async (directory) => {
    const ids: string[] = [];
    let leaseId = "";
    await withNode(async (call, server) => {
      await using client = await connect(server);
      const queue = client.queue("reports");
      await client.ensureQueue("reports", settings);
      await queue.publish("saved");
      await call(`backup ${directory}/all`);
      leaseId = (await queue.receive())[0]!.leaseId;
      await client.ensureQueue("newer", settings);
      for (const name of ["reports", "newer"]) {
        ids.push((await client.queue(name).publish("lost")).id);
      }
    });
    await withNode(async (call, server) => {
      await using client = await connect(server);
      const queue = client.queue("reports");
      await call(`restore ${directory}/all`);
      await client.ensureQueue("newer", settings);
      for (const name of ["reports", "newer"]) await client.queue(name).publish("later");
      for (const id of ids) await assertNamesNothing(client, id);
      const [saved] = await queue.receive();
      await queue.settle([{ leaseId, operation: "ack" }]).catch(() => {});
      assertEquals((await client.job(saved!.id)).state, "running");
    });
  }));

Deno.test("a job keeps its id through redrives after a restore of a backup that is years old", () =>
  withNode(async (_, server) => {
    await using client = await connect(server);
    const stage = { kind: "stageQueue", name: "unused", paused: false, replace: false } as const;
    await coreOf(client).shards.request("stage", {
      ...stage,
      settings: queueSettings(),
      restoration: "r",
      usedIds: { offset: 0, partitionId: 0, atMs: 0 },
    });
    await client.ensureQueue("reports", { ...settings, partitions: 2 });
    const queue = client.queue("reports");
    const { id } = await queue.publish("again");
    assert(parseMessageId(id)!.offset > 1e14);
    for (let round = 0; round < 2; round++) {
      const [message] = await queue.receive({ waitMs: 10_000 });
      assertEquals(message!.jobId, id);
      await queue.settle([{ leaseId: message!.leaseId, operation: "reject" }]);
      await until(
        "it is a dead letter",
        async () => (await Array.fromAsync(client.queue("reports.dead").peek())).length > 0,
      );
      await queue.redriveDeadLetters();
    }
    await queue.work(() => "done", { maxJobs: 1 });
    assertEquals(await client.waitForJob(id), "done");
  }));

Deno.test("a lease from one restore of a backup is lost after a later restore of it", () =>
  withDirectory(async (directory) => {
    await withNode(async (call) => {
      await call("queue add reports");
      await call(`backup ${directory}/all`);
    });
    const leaseIds: string[] = [];
    for (const body of ["first", "second"]) {
      await withNode(async (call, server) => {
        await using client = await connect(server);
        const queue = client.queue("reports");
        await call(`restore ${directory}/all`);
        await queue.publish(body);
        leaseIds.push((await queue.receive())[0]!.leaseId);
        if (body === "first") return;
        const [result] = await queue.settle([{ leaseId: leaseIds[0]!, operation: "ack" }]);
        assertEquals([result!.status, (await queue.info()).leased], ["leaseLost", 1]);
      });
    }
  }));
