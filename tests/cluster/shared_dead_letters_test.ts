import { assertEquals, assertMatch } from "@std/assert";
import { flowmq } from "../../cli/_testing.ts";
import { ExitCode } from "../../cli/terminal/exit_codes.ts";
import type { Client, DeadLetter } from "../../mod.ts";
import { TestCluster } from "./test_cluster.ts";
import { until } from "../waiting.ts";

/**
 * Publishes messages, rejects every message of the queue, and waits for the expected number of dead
 * letters.
 */
async function kill(
  client: Client,
  queue: string,
  bodies: readonly string[],
  count = bodies.length,
): Promise<void> {
  await client.queue(queue).publishBatch(bodies.map((body) => ({ body })));
  for await (const delivery of client.queue(queue).consume({ drain: true })) {
    await delivery.reject("no such address");
  }
  await until(
    `${count} messages of ${queue} are dead`,
    async () => (await client.queue(queue).deadLetters()).length === count,
  );
}

const bodiesOf = (letters: readonly DeadLetter[]) =>
  letters.map(({ body }) => new TextDecoder().decode(body));

Deno.test("queues that share a dead-letter queue each list, redrive and purge their own dead letters", async () => {
  await using cluster = await TestCluster.start(1, { shards: 2 });
  await using client = await cluster.connect();
  const call = async (...words: string[]) => {
    const { code, stdout, stderr } = await flowmq([...words, "--server", cluster.server()]);
    return { code, stdout, stderr: stderr.join("\n") };
  };
  const made = await call("queue", "add", "mail", "--dead-letter-queue", "morgue");
  assertEquals(made.code, ExitCode.ok, made.stderr);
  await client.createQueue("sms", { deadLetterQueue: "morgue" });
  assertEquals((await client.queue("morgue").info()).settings.forDeadLetters, true);
  await kill(client, "mail", ["m1", "m2"]);
  await kill(client, "sms", ["s1", "s2", "s3"]);
  await client.queue("morgue").publish("by hand");

  assertEquals(bodiesOf(await client.queue("mail").deadLetters()), ["m1", "m2"]);
  assertEquals(bodiesOf(await client.queue("sms").deadLetters({ limit: 2 })), ["s1", "s2"]);
  assertEquals((await client.queue("morgue").deadLetters()).length, 6);
  const listed = await call("queue", "dlq", "ls", "mail", "--json");
  assertEquals(listed.stdout.trim().split("\n").map((line) => JSON.parse(line).message), [
    "mail/0/0",
    "mail/0/1",
  ]);
  assertEquals(
    (await call("queue", "dlq", "ls", "morgue", "--json")).stdout.match(/\n/g)?.length,
    6,
  );

  // A message is not dead-lettered twice: a reject here is retried, and an ack discards it.
  for await (const delivery of client.queue("morgue").consume()) {
    if (delivery.text() !== "by hand") continue;
    if (delivery.deliveryCount === 1) await delivery.reject();
    else {
      await delivery.ack();
      break;
    }
  }

  assertEquals((await client.queue("mail").redriveDeadLetters()).moved, 2);
  await until("they are back", async () => (await client.queue("mail").info()).ready === 2);
  assertEquals((await client.queue("morgue").info()).ready, 3);
  const one = await call("queue", "dlq", "redrive", "sms", "sms/0/1");
  assertEquals(one.stdout, "redrove 1 message of queue sms\n");

  await kill(client, "mail", ["m3"], 3);
  assertEquals(await client.queue("sms").purgeDeadLetters(), 2);
  assertEquals(bodiesOf(await client.queue("morgue").deadLetters()), ["m1", "m2", "m3"]);
  // A redrive of the shared queue returns each message to its source.
  assertEquals((await client.queue("morgue").redriveDeadLetters()).moved, 3);
  await until("they are back", async () => (await client.queue("mail").info()).ready === 3);
  assertMatch((await call("queue", "info", "mail")).stdout, /dead-letter queue morgue/);
});

Deno.test("dead letters in transit to a full shared queue are counted for their source queue", async () => {
  await using cluster = await TestCluster.start(1, { shards: 2 });
  await using client = await cluster.connect();
  await client.createQueue("morgue", { maxMessages: 1 });
  for (const queue of ["mail", "sms"]) {
    await client.createQueue(queue, { deadLetterQueue: "morgue" });
  }
  await kill(client, "mail", ["m1"]);
  await client.queue("sms").publishBatch([{ body: "s1" }, { body: "s2" }]);
  for await (const delivery of client.queue("sms").consume({ drain: true })) {
    await delivery.reject();
  }
  const dying = async (queue: string) =>
    JSON.parse(
      (await flowmq(["queue", "info", queue, "--json", "--server", cluster.server()])).stdout,
    )
      .dying;
  await until("it is known what they wait for", async () => (await dying("sms"))?.obstacle);
  assertEquals((await dying("sms")).count, 2);
  assertEquals(await dying("mail"), undefined);
  const { stdout } = await flowmq(["explain", "sms/0/1", "--server", cluster.server()]);
  assertMatch(stdout, /is in transit to "morgue"/);
});
