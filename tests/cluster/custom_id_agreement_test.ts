/** If several jobs have one custom id, every operation acts on the job that `job()` reports. */

import { assertEquals, assertMatch, assertRejects } from "@std/assert";
import { flowmq } from "../../cli/_testing.ts";
import { ExitCode } from "../../cli/terminal/exit_codes.ts";
import { JobFailedError, type Queue } from "../../mod.ts";
import { until } from "../waiting.ts";
import { HttpNode } from "./http_port.ts";

const HOUR_MS = 3_600_000;

async function bodiesIn(queue: Queue): Promise<string[]> {
  return (await Array.fromAsync(queue.peek(), (message) => message.text())).sort();
}

Deno.test("all operations agree on which job a custom id names", async (t) => {
  await using node = await HttpNode.start({ listen: { hostname: "127.0.0.1", port: 0 } });
  await using client = await node.cluster.connect();
  const call = (command: string) =>
    flowmq([...command.split(" "), "--server", node.cluster.server()]);
  const http = async (what: string, body?: object) =>
    await (await node.ask(what, body && { body })).json();
  let count = 0;

  /** Creates a queue in which the jobs v1 and v2 have failed, in different partitions. */
  async function withFailures() {
    const queue = client.queue(`q${count++}`);
    await client.ensureQueue(queue.name, { resultTtlMs: HOUR_MS, partitions: 2 });
    let newest = "";
    for (const [at, key] of ["a", "b"].entries()) {
      newest = (await queue.publish(`v${at + 1}`, { key, jobId: "x" })).id;
      await queue.work((job) => job.reject(job.text()), { maxJobs: 1 });
      await until("it is a dead letter", async () => (await queue.deadLetters()).length > at);
      await node.cluster.sleep(2);
    }
    const older = (await queue.deadLetters())[0]!.id;
    return { queue, id: `${queue.name}/jobs/x`, newest, older };
  }

  await t.step("lookups", async () => {
    const { queue, id, newest } = await withFailures();
    const reports = {
      job: await client.job(id),
      message: (await client.message(id)).id,
      command: (await call(`job get ${id} --json`)).stdout,
      route: await http(`GET /v1/queues/${queue.name}/jobs/x`),
    };
    for (const report of Object.values(reports)) {
      assertMatch(JSON.stringify(report), RegExp(newest));
    }
    await assertRejects(() => client.waitForJob(id), JobFailedError, "v2");
    assertMatch((await call(`job wait ${id}`)).stderr.join("\n"), /v2/);
  });

  /** Each returns the dead letters that it reports as left, if it lists them. */
  const redrives: Record<string, (queue: Queue, id: string) => Promise<{ id: string }[] | void>> = {
    "client": async (queue, id) => [...(await queue.redriveDeadLetters({ ids: [id] })).left],
    "command": async ({ name }, id) => {
      const { code, stdout } = await call(`queue dlq redrive ${name} ${id} --json`);
      assertEquals(code, ExitCode.ok);
      return JSON.parse(stdout).left;
    },
    "route": async ({ name }, id) =>
      (await http(`POST /v1/queues/${name}/dead-letters:redrive`, { ids: [id] })).left,
    "background client": async (queue, id) => void await queue.startRedrive({ ids: [id] }),
    "background command": async ({ name }, id) =>
      void await call(`queue dlq redrive ${name} ${id} --background`),
    "background route": async ({ name }, id) =>
      void await http(`POST /v1/queues/${name}/redrives`, { ids: [id] }),
  };
  for (const [name, redrive] of Object.entries(redrives)) {
    await t.step(`redrive: ${name}`, async () => {
      const { queue, id, older } = await withFailures();
      const left = await redrive(queue, id);
      if (left !== undefined) assertEquals(left.map(({ id }) => id), [older]);
      await until("it is back", async () => (await bodiesIn(queue)).length > 0);
      assertEquals(await bodiesIn(queue), ["v2"]);
    });
  }

  await t.step("a repeated redrive does not run the older job after the newer one", async () => {
    const { queue, id, older } = await withFailures();
    await queue.redriveDeadLetters({ ids: [id] });
    await queue.work(() => {}, { maxJobs: 1 });
    const { moved, left } = await queue.redriveDeadLetters({ ids: [id] });
    assertEquals([moved, left.map(({ id }) => id)], [0, [id, older]]);
    assertMatch(left[1]!.error.message, /To run it anyway, pass its own id/);
    assertEquals(await queue.redriveDeadLetters({ ids: [older] }), { moved: 1, left: [] });
  });

  await t.step(
    "if the id names a job that has not failed, the error names a dead letter",
    async () => {
      const { queue, id } = await withFailures();
      await queue.publish("v3", { jobId: "x" });
      const { left } = await queue.redriveDeadLetters({ ids: [id] });
      const message = left.map(({ error }) => error.message).find((text) =>
        text.includes("To run")
      )!;
      const advised = /To run another job with this id, redrive (\S+)$/.exec(message)![1];
      const failed = await call(`queue dlq redrive ${queue.name} ${id}`);
      assertEquals(failed.code, ExitCode.notFound);
      assertMatch(failed.stderr.join("\n"), RegExp(`redrive ${advised}`));
      assertEquals((await call(`queue dlq redrive ${queue.name} ${advised}`)).code, ExitCode.ok);
      await until("it is back", async () => (await bodiesIn(queue)).length === 2);
    },
  );

  await t.step("without records, a redrive takes the last to fail", async () => {
    const { queue, id, older } = await withFailures();
    await client.editQueue(queue.name, { resultTtlMs: 0, acceptLoss: true });
    const { left } = await queue.redriveDeadLetters({ ids: [id] });
    assertEquals(left.map(({ id }) => id), [older]);
  });

  await t.step("deleting dead letters rejects a custom id", async () => {
    const { queue, id } = await withFailures();
    const what = `POST /v1/queues/${queue.name}/dead-letters:delete`;
    assertEquals((await http(what, { ids: [id] })).status, 400);
    assertEquals((await queue.deadLetters()).length, 2);
  });

  /** Each has the bodies that are still delayed afterward. */
  const changes: Record<string, [(id: string) => Promise<unknown>, string[]]> = {
    "promoteMessage": [(id) => client.promoteMessage(id), ["v1"]],
    "msg promote": [(id) => call(`msg promote ${id}`), ["v1"]],
    "promote route": [(id) => http(`POST /v1/queues/${id}:promote`), ["v1"]],
    "removeMessage": [(id) => client.removeMessage(id), ["v1"]],
    "msg rm": [(id) => call(`msg rm ${id}`), ["v1"]],
    "cancelJob": [(id) => client.cancelJob(id), []],
    "job cancel": [(id) => call(`job cancel ${id}`), []],
    "cancel route": [(id) => http(`POST /v1/queues/${id}:cancel`), []],
  };
  for (const [name, [change, expected]] of Object.entries(changes)) {
    await t.step(name, async () => {
      const queue = client.queue(`q${count++}`);
      await client.ensureQueue(queue.name, { resultTtlMs: HOUR_MS });
      await queue.publish("v1", { jobId: "x", delayMs: HOUR_MS });
      const { id } = await queue.publish("v2", { jobId: "x", delayMs: HOUR_MS });
      assertEquals((await queue.job("x")).messageId, id);
      await change(`${queue.name}/jobs/x`);
      const delayed = (await Array.fromAsync(queue.peek())).filter((one) =>
        one.state === "delayed"
      );
      assertEquals(delayed.map((one) => one.text()), expected);
    });
  }
});
