import { assertEquals, assertRejects } from "@std/assert";
import { FlowMQError } from "../mod.ts";
import { startTestBroker } from "./mod.ts";

Deno.test("the lookup of a failed job points to its dead letter after its record has expired", async () => {
  await using broker = await startTestBroker();
  const client = await broker.connect();
  const mail = client.queue("mail");
  const { id } = await mail.publish("a");
  await mail.work((job) => job.reject("Down"), { maxJobs: 1, onFailure() {} });
  await broker.advance(3 * 86_400_000);
  await assertRejects(() => client.job(id), FlowMQError, "flowmq queue dlq ls mail");
  assertEquals((await mail.deadLetters()).length, 1);
});
