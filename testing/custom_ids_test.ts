/** A custom job id is never accepted and lost. */

import { assertEquals, assertRejects } from "@std/assert";
import { ErrorCode, FlowMQError } from "../mod.ts";
import { startTestBroker } from "./mod.ts";

async function codeOf(promise: Promise<unknown>): Promise<number> {
  return (await assertRejects(() => promise, FlowMQError)).code;
}

Deno.test("a queue without records finds and cancels an unfinished job by its custom id", async () => {
  await using broker = await startTestBroker();
  const client = await broker.connect();
  await client.createQueue("mail", { resultTtlMs: 0 });
  const mail = client.queue("mail");
  for (const jobId of ["running", "purged"]) await mail.publish("", { jobId });
  await mail.receive();
  await mail.purge();
  for (const jobId of ["canceled", "kept"]) await mail.publish("", { jobId });
  assertEquals((await mail.job("running")).state, "running");
  assertEquals(await client.cancelJob("mail/jobs/canceled"), "canceledWaiting");
  for (const id of ["purged", "canceled"]) {
    assertEquals(await codeOf(mail.job(id)), ErrorCode.noJobRecords);
    assertEquals(await codeOf(mail.waitForJob(id)), ErrorCode.noJobRecords);
  }
  assertEquals(await codeOf(mail.waitForJob("kept")), ErrorCode.noJobRecords);

  await client.editQueue("mail", { resultTtlMs: 60_000 });
  await mail.work(() => "sent", { maxJobs: 1 });
  assertEquals(await mail.waitForJob("kept"), "sent");
});

Deno.test("a job in transit has another error code than a job that does not exist", async () => {
  await using broker = await startTestBroker();
  const client = await broker.connect();
  await client.createQueue("full", { resultTtlMs: 60_000, maxMessages: 1 });
  await client.queue("full").publish("");
  await client.queue("first").publish("");
  const publish = [{ queue: "full", body: "", jobId: "reminder" }];
  await client.queue("first").work((job) => job.ack({ publish }), { maxJobs: 1 });
  const codes = ["reminder", "other"].map((id) => codeOf(client.cancelJob(`full/jobs/${id}`)));
  await broker.advance(5_000);
  assertEquals(await Promise.all(codes), [ErrorCode.jobInTransit, ErrorCode.jobNotFound]);
});
