import { assertEquals, assertMatch } from "@std/assert";
import { withNode } from "../../_testing.ts";
import { ExitCode } from "../../terminal/exit_codes.ts";

Deno.test("flowmq job get and job wait report results and failures by exit code", async () => {
  await withNode(async (call) => {
    await call("queue add mail --result-ttl 1h --max-result-bytes 100");
    await call("pub mail first");
    await call("pub mail second");
    assertMatch((await call("job get mail/0/0")).stdout, /state +waiting\nattempts +0\n$/);
    assertEquals((await call("job wait mail/0/0 --max-wait 20ms")).code, ExitCode.nothingCame);
    await call("job cancel mail/0/1");
    await call("sub mail --count 1 --exec cat");
    assertEquals((await call("job wait mail/0/0")).stdout, "first\n");
    const canceled = await call("job wait mail/0/1 --json");
    assertEquals([canceled.code, JSON.parse(canceled.stdout).state], [ExitCode.failed, "canceled"]);
    assertEquals((await call("job get mail/0/2")).code, ExitCode.notFound);
  });
});

Deno.test("the commands show a retrying job, the job that it blocks, and its dead letter", async () => {
  await withNode(async (call, _, cluster) => {
    await using client = await cluster.connect();
    const settings = { order: "key", resultTtlMs: 3_600_000, historyMs: 3_600_000 } as const;
    await client.createQueue("mail", settings);
    const queue = client.queue("mail");
    await queue.publish("first", { key: "ann", jobId: "welcome" });
    await queue.publish("second", { key: "ann" });
    await using consumer = queue.consume();
    const first = (await consumer.next()).value!;
    await first.saveCheckpoint({ page: 2 });
    await first.nack({ reason: "refused\x1b[2J", delayMs: 600_000 });

    const { stdout } = await call("job get mail/0/0");
    assertMatch(stdout, /state +retrying\n[^]*checkpoint +\{"page":2\}\ndue +\d/);
    assertMatch(stdout, /\nattempt +started +outcome +error\n1 +\S+Z +failed +refused/);
    assertEquals(stdout.includes("\x1b[2J"), false);
    const { state, attemptHistory } = JSON.parse((await call("job get mail/0/0 --json")).stdout);
    assertEquals(state, "delayed");
    assertMatch(attemptHistory[0].startedAt, /Z$/);
    assertMatch((await call("job get mail/0/1")).stdout, /waiting, blocked by offset 0 with/);
    const { block } = JSON.parse((await call("job get mail/0/1 --json")).stdout);
    assertEquals([block.by, block.id], ["returned", "mail/0/0"]);
    assertMatch(
      (await call("queue info mail")).stdout,
      /1 delayed \(1 retrying\)[^]*failed attempts per second[^]*job records: 0 completed/,
    );
    assertMatch(
      (await call("explain mail")).stdout,
      /1 job is retrying.* flowmq job ls mail --state retrying\n/,
    );

    await call("msg promote mail/0/0");
    await (await consumer.next()).value!.reject("no such user");
    assertMatch(
      (await call("queue dlq ls mail")).stdout,
      /custom id[^]*mail\/0\/0 +welcome +rejected/,
    );
    const { jobId } = JSON.parse((await call("queue dlq ls mail --json")).stdout);
    assertEquals(jobId, "mail/jobs/welcome");
  });
});
