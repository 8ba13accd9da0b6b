import { assert, assertEquals, assertMatch, assertRejects } from "@std/assert";
import { AwsClient } from "npm:aws4fetch@1.0.20";
import { type LogFields, type Logger, silentLogger } from "../../server/broker/common/logger.ts";
import { connect } from "../../mod.ts";
import { until } from "../waiting.ts";
import { HttpNode } from "./http_port.ts";
import { TestCluster } from "./test_cluster.ts";

/** Collects the audit lines of all nodes. */
function recorder(): { lines: LogFields[]; log: Logger; take(): string[] } {
  const lines: LogFields[] = [];
  return {
    lines,
    log: { ...silentLogger, info: (message, fields) => message === "audit" && lines.push(fields!) },
    take: () =>
      lines.splice(0).map((line) =>
        ["user", "action", "target", "outcome"].map((name) => `${line[name]}`).join(" ")
      ),
  };
}

for (const threads of [1, 2]) {
  Deno.test(`each action is logged once in a cluster with ${threads} thread(s) per node`, async () => {
    const { lines, log, take } = recorder();
    await using cluster = await TestCluster.start(3, { shards: 3, threads, log });
    const follower = await cluster.leader() % 3 + 1;
    await using anonymous = await cluster.connect(follower);
    const { token } = await anonymous.users.add("ann", ["admin"]);
    // Creating the first user closes anonymous connections, so the logged outcome may be unknown,
    // and the client's retry as that user may be logged first.
    await until("the first request is logged", () => lines.some(({ user }) => user === null));
    assertMatch(take().sort().at(-1)!, /^null setUser user:ann (success|unknown)$/);
    await using ann = await connect(cluster.server(follower), { token });
    const { token: bobs } = await ann.users.add("bob", ["publish=jobs"]);
    await using bob = await connect(cluster.server(follower), { token: bobs });
    await ann.createQueue("jobs");
    await ann.createQueue("jobs");
    await bob.queue("jobs").publish("private");
    await ann.queue("jobs").pause();
    await assertRejects(() => bob.deleteQueue("jobs"));
    await ann.queue("jobs").purge();
    await ann.deleteQueue("jobs");
    await assertRejects(() => ann.deleteQueue("jobs"));
    await until("the threads have logged", () => lines.length >= 7);

    for (const { client } of lines) assertMatch(client as string, /^127\.[\d.]+:\d+$/);
    for (const secret of [token, bobs, "private"]) assert(!JSON.stringify(lines).includes(secret));
    assertEquals(take().sort(), [
      "ann createQueue queue:jobs success",
      "ann deleteQueue queue:jobs failed",
      "ann deleteQueue queue:jobs success",
      "ann editQueue queue:jobs success",
      "ann purgePartition queue:jobs success",
      "ann setUser user:bob success",
      "bob deleteQueue queue:jobs denied",
    ]);
  });
}

Deno.test("the HTTP API and SQS log the user and the address of the caller", async () => {
  const { lines, log, take } = recorder();
  await using node = await HttpNode.start({ log });
  await using admin = await node.cluster.connect();
  const { token } = await admin.users.add("ann", ["admin"]);
  const key = await admin.users.add("bob", ["manage=jobs"], { sqs: true });
  take();
  const http = async (what: string, body?: object): Promise<number> => {
    const response = await node.ask(what, { body, headers: { authorization: `Bearer ${token}` } });
    await response.body?.cancel();
    return response.status;
  };
  const aws = new AwsClient({
    accessKeyId: key.accessKeyId!,
    secretAccessKey: key.token,
    service: "sqs",
    region: "us-east-1",
  });
  const sqsDelete = async (queue: string): Promise<void> => {
    const body = new URLSearchParams({ Action: "DeleteQueue", QueueUrl: `${node.url}/0/${queue}` });
    const headers = { "content-type": "application/x-www-form-urlencoded" };
    await (await aws.fetch(node.url, { method: "POST", headers, body: `${body}` })).body?.cancel();
  };
  // The HTTP port publishes through a shared client and manages queues through another. The shared
  // one must find the recreated queue.
  for (const step of ["PUT", "DELETE", "PUT"]) {
    await http(`${step} /v1/queues/jobs`);
    if (step === "PUT") assertEquals(await http("POST /v1/queues/jobs/messages", {}), 201);
  }
  await sqsDelete("other");
  await sqsDelete("jobs");

  for (const { client } of lines) assertMatch(client as string, /^http 127\.[\d.]+:\d+$/);
  assertEquals(take().filter((line) => !line.includes("editQueue")), [
    "ann createQueue queue:jobs success",
    "ann deleteQueue queue:jobs success",
    "ann createQueue queue:jobs success",
    "bob deleteQueue queue:other denied",
    "bob deleteQueue queue:jobs success",
  ]);
});

Deno.test("a change of a policy is logged with its limits, and a repetition is not", async () => {
  const { lines, log, take } = recorder();
  await using cluster = await TestCluster.start(1, { log });
  await using anonymous = await cluster.connect();
  const { token } = await anonymous.users.add("ann", ["admin"]);
  await using ann = await connect(cluster.server(), { token });
  take();
  const policy = { pattern: "shop.*", limits: { maxMessages: 9 }, maxQueues: 2 };
  for (let i = 0; i < 2; i++) await ann.policies.set("shop", policy);
  for (let i = 0; i < 2; i++) await ann.policies.delete("shop");
  assertMatch(JSON.stringify(lines[0]), /shop\.\*.*maxMessages=9.*maxQueues=2/);
  assertEquals(take(), [
    "ann setPolicy policy:shop success",
    "ann deletePolicy policy:shop success",
  ]);
});
