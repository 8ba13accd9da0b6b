import { assertEquals, assertMatch, assertRejects } from "@std/assert";
import { type Call, withDirectory, withNode } from "../../cli/_testing.ts";
import {
  type Client,
  connect,
  ErrorCode,
  FlowMQError,
  JobCanceledError,
  type Queue,
} from "../../mod.ts";
import { until } from "../waiting.ts";
import { ExitCode } from "../../cli/terminal/exit_codes.ts";
import { captureWarnings } from "../../client/_testing.ts";

const settings = { resultTtlMs: 3_600_000, partitions: 3, maxDeliveries: 1 };

function withQueue(
  test: (client: Client, queue: Queue, call: Call) => Promise<void>,
): Promise<void> {
  return withNode(async (call, server) => {
    await using client = await connect(server);
    await client.ensureQueue("mail", settings);
    await test(client, client.queue("mail"), call);
  });
}

async function assertCode(action: () => Promise<unknown>, code: ErrorCode): Promise<void> {
  assertEquals((await assertRejects(action, FlowMQError)).code, code);
}

Deno.test("the creator awaits a job that an ack or a topic publishes later", () =>
  withQueue(async (client, queue) => {
    await assertCode(() => queue.job("from-ack"), ErrorCode.jobNotFound);
    await assertCode(() => client.cancelJob("mail/jobs/from-ack"), ErrorCode.jobNotFound);
    const results = Promise.all([queue.waitForJob("from-ack"), client.waitForJob("mail/jobs/17")]);
    await client.queue("first").publish("x");
    await client.queue("first").work(
      (job) => job.ack({ publish: [{ queue: "mail", body: "a", jobId: "from-ack" }] }),
      { maxJobs: 1 },
    );
    await client.topics.ensure("events");
    await client.topic("events").subscribe("mail");
    await client.topic("events").publish("t", { jobId: 17 });
    await queue.work((job) => `${job.text()} ${job.jobId}`, { maxJobs: 2 });
    assertEquals(await results, ["a mail/jobs/from-ack", "t mail/jobs/17"]);
  }));

Deno.test("canceling a custom id cancels every unfinished job that has it", () =>
  withQueue(async (client, queue) => {
    for (const key of "abcde") await queue.publish("x", { jobId: "twice", key });
    const other = await queue.publish("y", { jobId: "other" });
    assertEquals(await client.cancelJob("mail/jobs/twice"), "canceledWaiting");
    assertEquals(await client.cancelJob("mail/jobs/twice"), "alreadyCanceled");
    await assertRejects(() => queue.waitForJob("twice"), JobCanceledError);
    assertEquals(await Array.fromAsync(queue.peek(), ({ id }) => id), [other.id]);
  }));

Deno.test("a custom id follows a debounced job, but not a duplicate or copied headers", () =>
  withQueue(async (_, queue) => {
    const debounced = { jobId: "doc", unique: "doc", debounceMs: 60_000 };
    await queue.publish("old", debounced);
    const { id } = await queue.publish("new", debounced);
    await queue.publish("duplicate", { jobId: "copy", unique: "doc" });
    const [waiting] = await Array.fromAsync(queue.peek());
    await queue.publish("unrelated", { headers: waiting!.headers, unique: "other" });
    const { messageId, state } = await queue.job("doc");
    assertEquals([messageId, state], [id, "delayed"]);
    await assertCode(() => queue.job("copy"), ErrorCode.jobNotFound);
  }));

Deno.test("a custom id survives redrives, a restore and a move", () =>
  withQueue((client, queue, call) =>
    withDirectory(async (directory) => {
      await queue.publish("x", { jobId: "order-17" });
      for (const redrive of ["queue dlq redrive mail", "queue dlq redrive mail --background"]) {
        await queue.work((job) => job.reject("no"), { maxJobs: 1 });
        assertEquals((await queue.job("order-17")).state, "failed");
        await until("it is a dead letter", async () =>
          (await Array.fromAsync(client.queue("mail.dead").peek())).length > 0);
        assertEquals((await call(redrive)).code, 0);
        await until("it is back", async () =>
          (await queue.job("order-17")).state === "waiting");
      }
      await call(`backup ${directory}/all`);
      assertEquals((await call(`restore ${directory}/all --replace`)).code, 0);
      assertEquals((await call("queue move mail")).code, 0);
      await call("sub mail --count 1 --exec cat");
      assertEquals((await call("job wait mail/jobs/order-17")).stdout, "x\n");
    })
  ));

Deno.test("custom ids need job records and a valid value", () =>
  withQueue(async (client, queue, call) => {
    await call("pub plain x --job-id a");
    await assertCode(() => client.waitForJob("plain/jobs/a"), ErrorCode.noJobRecords);
    for (const jobId of ["a/b", "..", "x".repeat(129)]) {
      assertEquals((await call(`pub mail x --job-id ${jobId}`)).code, ExitCode.usage);
    }
    // Programs for 0.4.0 could pass any value.
    const warnings = await captureWarnings(async () =>
      void await queue.publish("x", { jobId: "a/b" })
    );
    assertMatch(String(warnings), /without its invalid job id "a\/b"/);
    await call("pub mail x --job-id a");
    assertEquals(
      (await call("job cancel mail/jobs/a")).stdout,
      "canceled mail/jobs/a, which was waiting\n",
    );
  }));

Deno.test("a schedule's job is found by its custom id, which may be an integer", async () => {
  await withQueue(async (_client, queue) => {
    await queue.schedules.add({ id: "tick", everyMs: 1_000, body: "tick", jobId: 17 });
    await queue.work(() => "done", { maxJobs: 1 });
    await queue.schedules.remove("tick");
    assertEquals((await queue.job(17)).id, "mail/jobs/17");
  });
});
