import { assertEquals, assertMatch, assertRejects } from "@std/assert";
import { flowmq } from "../../cli/_testing.ts";
import { ExitCode } from "../../cli/terminal/exit_codes.ts";
import { type Client, ErrorCode, type FlowMQError, QueueNotFoundError } from "../../mod.ts";
import { withDeadLetterHeaders } from "../../lib/wire/mod.ts";
import { TestCluster } from "./test_cluster.ts";
import { until } from "../waiting.ts";

/** Runs a command and returns its stderr as one string. */
type Call = (...words: string[]) => Promise<{ code: number; stdout: string; stderr: string }>;

async function withCluster(test: (client: Client, flowmq: Call) => Promise<void>): Promise<void> {
  await using cluster = await TestCluster.start(1, { shards: 2 });
  await using client = await cluster.connect();
  await test(client, async (...words) => {
    const { code, stdout, stderr } = await flowmq([...words, "--server", cluster.server()]);
    return { code, stdout, stderr: stderr.join("\n") };
  });
}

/** Fills `mail.dead`, from offset 0, with dead letters that name `queue` as their source. */
async function bury(client: Client, queue: string, count: number): Promise<void> {
  const messages = Array.from({ length: count }, (_, offset) => {
    const death = { queue, partition: 0, offset, deliveryCount: 1, atMs: 0 };
    return {
      body: `${offset}`,
      headers: withDeadLetterHeaders({}, { ...death, reason: "rejected" }),
    };
  });
  await client.queue("mail.dead").publishBatch(messages);
}

Deno.test("dead letters that cannot be redriven never block the others", async () => {
  await withCluster(async (client, flowmq) => {
    await client.createQueue("mail");
    await client.queue("mail.dead").publish("by hand");
    await bury(client, "removed", 1_500);
    await bury(client, "mail", 1_500);
    const { moved, left } = await client.queue("mail").redriveDeadLetters();
    assertEquals([moved, left.length], [1_500, 1_501]);
    assertEquals(left[0]!.id, "mail.dead/0/0");
    assertMatch(left[0]!.error.message, /its source queue is unknown/);
    assertEquals(left[1_500]!.error instanceof QueueNotFoundError, true);
    await until(
      "they are ready again",
      async () => (await client.queue("mail").info()).ready === 1_500,
    );
    assertEquals(
      (await client.queue("mail.dead").info()).ready,
      1_501,
      "the others are ready again",
    );

    const told = await flowmq("queue", "dlq", "redrive", "mail", "--json");
    assertEquals(told.code, ExitCode.usage);
    assertEquals(JSON.parse(told.stdout).moved, 0);
    assertEquals(JSON.parse(told.stdout).left.length, 1_501);
    assertMatch(
      told.stderr,
      /^1 message skipped \(mail.dead\/0\/0\): .* its source queue is unknown/,
    );
    assertMatch(told.stderr, /1,500 messages skipped \(.*, …\): queue "removed" not found/);
  });
});

Deno.test("a redrive moves only as many dead letters as the source queue has capacity for", async () => {
  await withCluster(async (client, flowmq) => {
    await client.createQueue("mail", { maxMessages: 30 });
    await bury(client, "mail", 100);
    const { moved, left } = await client.queue("mail").redriveDeadLetters();
    assertEquals([moved, left.length], [30, 70]);
    assertEquals((left[0]!.error as FlowMQError).code, ErrorCode.queueFull);
    const told = await flowmq("queue", "dlq", "redrive", "mail");
    assertEquals(told.code, ExitCode.refused);
    assertMatch(told.stderr, /70 messages skipped .* is full \(its limit is 30 messages\)/);
    // If consumers free capacity, all dead letters are redriven.
    const consumer = client.queue("mail").consume();
    const work = (async () => {
      let count = 0;
      for await (const delivery of consumer) {
        await delivery.ack();
        if (++count === 100) return;
      }
    })();
    await Promise.all([client.queue("mail").redriveDeadLetters(), work]);
    assertEquals((await client.queue("mail.dead").info()).ready, 0);
  });
});

Deno.test("dead letters are redriven by ID, and a limit counts only those that move", async () => {
  await withCluster(async (client, flowmq) => {
    await client.createQueue("mail");
    await client.queue("mail.dead").publish("by hand");
    await bury(client, "mail", 10);
    const one = await flowmq("queue", "dlq", "redrive", "mail", "mail/0/7", "3", "mail/0/99");
    assertEquals([one.code, one.stdout], [ExitCode.notFound, "redrove 2 messages of queue mail\n"]);
    assertMatch(one.stderr, /^1 message skipped \(mail\/0\/99\): .* dead letter does not exist/);
    await until(
      "both are ready again",
      async () => (await client.queue("mail").info()).ready === 2,
    );
    const bodies = await Array.fromAsync(client.queue("mail").peek(), (message) => message.text());
    assertEquals(bodies.sort(), ["2", "7"]);
    const { moved, left } = await client.queue("mail").redriveDeadLetters({ limit: 1 });
    assertEquals([moved, left.length], [1, 1]);
    await assertRejects(
      () => client.queue("mail").redriveDeadLetters({ ids: ["7"] }),
      TypeError,
      "invalid id",
    );
    const wrong = await flowmq("queue", "dlq", "redrive", "mail", "seven");
    assertEquals(wrong.code, ExitCode.usage);
  });
});

Deno.test("dead letters that wait for capacity are listed, counted and explained", async () => {
  await withCluster(async (client, flowmq) => {
    await client.createQueue("mail.dead", { maxMessages: 3 });
    await client.queue("mail").publishBatch(
      Array.from({ length: 10 }, (_, i) => ({ body: `${i}`, priority: i === 9 ? 5 : 0 })),
    );
    for (const count of [3, 7]) {
      await using consumer = client.queue("mail").consume({ prefetch: 1 });
      for (let i = 0; i < count; i++) await (await consumer.next()).value!.reject("no such user");
      await until(
        "three are dead",
        async () => (await client.queue("mail.dead").info()).ready === 3,
      );
    }
    const full = 'Queue "mail.dead" is full: its limit is 3 messages';
    await until(
      "it says what is in the way",
      async () => (await client.queue("mail.dead").incoming()).obstacle === full,
    );
    const listed = await flowmq("queue", "dlq", "ls", "mail", "--json");
    const records = listed.stdout.trim().split("\n").map((line) => JSON.parse(line));
    assertEquals(records.length, 10);
    assertEquals(records.filter(({ arrived }) => arrived === false).length, 7);
    const { offset, obstacle, message, reason, detail, body } = records[9];
    assertEquals(
      [offset, obstacle, message, reason, detail, body],
      [undefined, full, "mail/0/8", "rejected", "no such user", "8"],
    );
    const table = await flowmq("queue", "dlq", "ls", "mail");
    assertMatch(table.stdout, /- +mail\/0\/8 +rejected/);
    assertMatch(table.stderr, /7 dead letters in transit to queue mail.dead, .*is full/);
    const sentence =
      /mail\/0\/8 was dead-lettered \(rejected: "no such user"\) and is in transit to "mail.dead"/;
    assertMatch((await flowmq("explain", "mail/0/8")).stdout, sentence);
    const got = await flowmq("msg", "get", "mail/0/8");
    assertEquals(got.code, ExitCode.notFound);
    assertMatch(got.stderr, sentence);
    assertMatch((await flowmq("queue", "info", "mail")).stdout, /7 dead letters in transit/);
    const { incoming } = JSON.parse((await flowmq("queue", "info", "mail.dead", "--json")).stdout);
    assertEquals(incoming, { count: 7, obstacle: full });
    const purge = await flowmq("queue", "dlq", "purge", "mail");
    assertMatch(purge.stdout, /purged 10 dead letters/);
    assertEquals((await client.queue("mail.dead").incoming()).count, 0);
    assertEquals((await client.queue("mail.dead").info()).published, 3);
  });
});

Deno.test("a message that cannot be removed does not block the removal of others", async () => {
  await withCluster(async (client, flowmq) => {
    await client.queue("mail").publishBatch([{ body: "a" }, { body: "b" }, { body: "c" }]);
    await using consumer = client.queue("mail").consume({ prefetch: 1 });
    await consumer.next();
    const told = await flowmq("msg", "rm", "mail/0/0", "mail/0/1", "mail/0/9", "mail/0/2");
    assertEquals(
      [told.code, told.stdout],
      [ExitCode.refused, "removed mail/0/1\nremoved mail/0/2\n"],
    );
    assertMatch(told.stderr, /could not remove mail\/0\/0: .*\n.*could not remove mail\/0\/9: /);
  });
});
