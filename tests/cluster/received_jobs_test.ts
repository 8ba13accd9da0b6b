import {
  assert,
  assertEquals,
  assertRejects,
  assertStringIncludes,
  assertThrows,
} from "@std/assert";
import { type Client, connect, ErrorCode, FlowMQError, type LeaseSettle } from "../../mod.ts";
import { HttpNode } from "./http_port.ts";
import { sqs } from "./sqs_client.ts";

/** The next messages of a queue, as text. */
async function textsOf(client: Client, queue: string, count: number): Promise<string[]> {
  const texts: string[] = [];
  while (texts.length < count) {
    const messages = await client.queue(queue).receive({ max: 100, waitMs: 20_000 });
    assert(messages.length > 0);
    texts.push(...messages.map((message) => message.text()));
  }
  return texts;
}

Deno.test("jobs with sessionless leases", async (t) => {
  await using node = await HttpNode.start({ shards: 2 });
  await using client = await node.cluster.connect();
  const lease = async (queue: string, options = {}) =>
    (await client.queue(queue).receive({ waitMs: 20_000, ...options }))[0]!;
  const ack = (leaseId: string, queue: string, body: string): LeaseSettle => {
    return { leaseId, operation: "ack", publish: [{ queue, body }] };
  };
  const settle = async (queue: string, ...settles: LeaseSettle[]) =>
    (await client.queue(queue).settle(settles)).map(({ status }) => status);

  await t.step("an ack publishes once, and only with its lease", async () => {
    await client.queue("in").publishBatch(["a", "b", "c"].map((body) => ({ body })));
    const [a, b, c] = await client.queue("in").receive({ max: 3 });
    const twice = [ack(a!.leaseId, "out", "a"), ack(a!.leaseId, "out", "a again")];
    assertEquals(await settle("in", ...twice), ["ok", "gone"]);
    await client.cancelJob(b!.id);
    await settle("in", { leaseId: c!.leaseId, operation: "release" });
    const late = [ack(b!.leaseId, "out", "b"), ack(c!.leaseId, "out", "stale")];
    assertEquals(await settle("in", ...late), ["canceled", "leaseLost"]);

    const { leaseId } = await lease("in", { shared: true });
    const nack = { ...ack(leaseId, "out", "nack"), operation: "nack" } as const;
    await assertRejects(() => settle("in", nack), TypeError, "applies only to ack");
    const publish = [{ queue: "missing", body: "", create: false }];
    const missing = { leaseId, operation: "ack", publish } as const;
    const error = await assertRejects(
      () => settle("in", { leaseId, operation: "ack" }, missing),
      FlowMQError,
    );
    assertEquals(error.code, ErrorCode.queueNotFound);
    // A shared lease stays valid while the message waits.
    await settle("in", { leaseId, operation: "release" });
    assertEquals(await settle("in", ack(leaseId, "out", "c")), ["ok"]);
    assertEquals(await textsOf(client, "out", 2), ["a", "c"]);
  });

  await t.step("an HTTP ack adds members to its batch, and stores its result", async () => {
    await client.createQueue("folders", { resultTtlMs: 60_000, maxDeliveries: 1 });
    const batch = await client.batches.create({ completion: { queue: "done", body: "" } });
    const { id } = await batch.add("folders", "photos");
    await batch.seal();
    const response = await node.ask("POST /v1/queues/folders/messages:receive");
    await response.body!.cancel();
    const header = (name: string) => response.headers.get(`flowmq-${name}`);
    assertEquals(["job-id", "batch-id", "last-attempt"].map(header), [id, batch.id, "true"]);
    const request = (...publish: object[]) =>
      node.json("POST /v1/queues/folders/messages:settle", {
        body: [{ leaseId: header("lease"), operation: "ack", answer: 2, publish }],
      });
    assertStringIncludes(`${(await request({ queue: "files" }))["detail"]}`, "publish[0]");
    const publish = [
      { queue: "files", body: "member", key: "k", joinBatch: true },
      { queue: "out", bodyBase64: "b3RoZXI=" },
    ];
    assert("results" in await request(...publish));
    const { status, name } = await request(...publish);
    assertEquals([status, name], [409, "messageGone"]);
    assertEquals(await client.waitForJob(id), 2);
    assertEquals(await textsOf(client, "out", 1), ["other"]);

    const { messages } = await node.json("POST /v1/queues/files/messages:receive?max=9&wait=20s");
    const [{ leaseId, key, batchId, isLastAttempt }] = messages as [Record<string, string>];
    assertEquals<unknown>([key, batchId, isLastAttempt], ["k", batch.id, false]);
    assertEquals((await client.batches.status(batch.id)).state, "sealed");
    await settle("files", { leaseId: leaseId!, operation: "ack" });
    const { state, succeeded, total } = await client.batches.wait(batch.id, { timeoutMs: 20_000 });
    assertEquals([state, succeeded, total], ["completed", 2, 2]);
  });

  await t.step("a release is not an attempt, and a dead letter has no last attempt", async () => {
    await client.createQueue("flaky", { maxDeliveries: 2 });
    await client.ensureQueue("flaky.dead");
    await client.queue("flaky").publish("job");
    const seen: boolean[] = [];
    for (const operation of ["release", "nack", "nack"] as const) {
      const { leaseId, isLastAttempt } = await lease("flaky");
      seen.push(isLastAttempt);
      await settle("flaky", { leaseId, operation, delayMs: 0 });
    }
    assertEquals([...seen, (await lease("flaky.dead")).isLastAttempt], [false, false, true, false]);
  });

  await t.step("an HTTP result can have the queue's maximum size", async () => {
    await client.createQueue("large", { resultTtlMs: 60_000, resultBytesMax: 1 << 20 });
    const { id } = await client.queue("large").publish("job");
    const { leaseId } = await lease("large");
    const request = (bytes: number) =>
      node.json("POST /v1/queues/large/messages:settle", {
        body: [{ leaseId, operation: "ack", answerBase64: new Uint8Array(bytes).toBase64() }],
      });
    const { status, detail } = await request((1 << 20) + 1);
    assertEquals(status, 413);
    assertStringIncludes(`${detail}`, "resultBytesMax");
    assert("results" in await request(1 << 20));
    assertEquals((await client.waitForJob(id) as Uint8Array).length, 1 << 20);
  });

  await t.step("user JSON keeps its numbers over HTTP", async () => {
    await client.createQueue("exact", { resultTtlMs: 60_000 });
    const post = async (path: string, body: string) =>
      await (await node.ask(`POST /v1/queues/${path}`, { body })).text();
    const object = '{"id":1790000000000000123,"list":[1.0,1e400,-0,2]}';
    const tooLarge = ["9007199254740993", "-1E400"];
    for (const value of [object, ...tooLarge, "1.0", "-0", "null"]) {
      const { id, offset } = await client.queue("exact").publish("job");
      const { leaseId } = await lease("exact");
      await post("exact/messages:progress", `{"leaseId":"${leaseId}","progress": ${value}}`);
      const peeked = await (await node.ask(`GET /v1/queues/exact/messages/0/${offset}`)).text();
      assertStringIncludes(peeked, `"progress":${value}`);
      const publish = `[{"queue":"copy","body":${
        JSON.stringify(value)
      },"options":{"priority":1.0}}]`;
      await post(
        "exact/messages:settle",
        `[{"leaseId":"${leaseId}","operation":"ack","answer":${value},"publish":${publish}}]`,
      );
      const job = await (await node.ask(`GET /v1/queues/exact/messages/0/${offset}/job`)).text();
      assertStringIncludes(job, `"progress":${value},`);
      assertStringIncludes(job, `"result":${value},`);
      const result = await client.waitForJob(id);
      if (value === object) assertThrows(() => JSON.stringify(result), RangeError, "value.id");
      else assertEquals(result, tooLarge.includes(value) ? value : JSON.parse(value));
      assertEquals(await textsOf(client, "copy", 1), [value]);
    }
    const { ticket } = JSON.parse(await post("copy/batches", JSON.stringify({ body: object })));
    await client.batches.open(ticket).seal({ count: 0 });
    assertEquals(await textsOf(client, "copy", 1), [object]);
    await client.queue("exact").publish("job");
    const { leaseId } = await lease("exact");
    const deep = `${"[".repeat(20_000)}1.0${"]".repeat(20_000)}`;
    const report = `{"leaseId":"${leaseId}","progress":${deep}}`;
    assertStringIncludes(await post("exact/messages:progress", report), '"status":400');
    const ack = `[{"leaseId":"${leaseId}","operation":"ack","answer":${deep}}]`;
    assertStringIncludes(await post("exact/messages:settle", ack), '"status":400');
    const many = `[{"leaseId":"1.0.1","operation":"ack","answer":[${Array(140_000).fill("1.0")}]}]`;
    assertStringIncludes(await post("exact/messages:settle", many), "the limit is 131072");
  });

  await t.step("a member's key is scoped to its batch", async () => {
    const completion = { queue: "keyed" };
    const keyed = await client.batches.create({ completion, unique: "album" });
    const plain = await client.batches.create({ completion });
    const join = ({ ticket }: typeof keyed) =>
      node.json(`POST /v1/queues/members/messages?join=${ticket}&unique=photo`, { body: "x" });
    const offsets = [];
    for (const batch of [keyed, plain, keyed]) offsets.push((await join(batch))["offset"]);
    assertEquals(offsets, [0, 1, 0]);
  });

  await t.step("an SQS MessageId has the offset, and a delete stores no result", async () => {
    const { QueueUrl } = await sqs(node.url, "CreateQueue", { QueueName: "aws" });
    await client.ensureQueue("aws", { resultTtlMs: 60_000 });
    await client.queue("aws").publishBatch(
      Array.from({ length: 17 }, () => ({ body: "", delayMs: 60_000 })),
    );
    const { MessageId } = await sqs(node.url, "SendMessage", { QueueUrl, MessageBody: "job" });
    const offset = parseInt(`${MessageId}`.replaceAll("-", "").slice(-15), 16);
    await sqs(node.url, "DeleteMessage", { QueueUrl, ReceiptHandle: (await lease("aws")).leaseId });
    const { state, hasResult } = await client.job(`aws/0/${offset}`);
    assertEquals([offset, state, hasResult], [17, "completed", false]);
  });

  await t.step("an ack needs permission to publish to each queue", async () => {
    await client.queue("in").publish("d");
    const { leaseId } = await lease("in");
    const { token: admins } = await client.users.add("admin", ["admin"]);
    await using admin = await connect(node.cluster.server(), { token: admins });
    const { token } = await admin.users.add("worker", ["consume=in", "publish=out"]);
    const request = (queue: string) =>
      node.json("POST /v1/queues/in/messages:settle", {
        headers: { authorization: `Bearer ${token}` },
        body: [{ leaseId, operation: "ack", publish: [{ queue, body: "d", joinBatch: true }] }],
      });
    const { status, detail } = await request("files");
    assertEquals(status, 403);
    assertStringIncludes(`${detail}`, "requires the permission publish=files");
    assert("results" in await request("out"));
  });
  assertEquals(node.errors, []);
});
