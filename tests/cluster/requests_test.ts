/** End-to-end tests of request/reply. */

import { assertEquals, assertRejects } from "@std/assert";
import {
  type Client,
  connect,
  type Delivery,
  ErrorCode,
  FlowMQError,
  QueueNotFoundError,
} from "../../mod.ts";
import { sleep } from "../../cli/terminal/waiting.ts";
import { RequestFailedError } from "../../client/request/request_failed.ts";
import { DeadLetterHeader, replyQueueOf } from "../../lib/wire/mod.ts";
import { HttpNode } from "./http_port.ts";
import { TestCluster } from "./test_cluster.ts";
import { until } from "../waiting.ts";

/** Starts a worker that replies with the result of `handle`. It stops when the client closes. */
function work(client: Client, queue: string, handle: (delivery: Delivery) => unknown): void {
  void (async () => {
    for await (const delivery of client.queue(queue).consume({ prefetch: 1_000 })) {
      void (async () => delivery.ack({ answer: await handle(delivery) }))();
    }
  })();
}

Deno.test("concurrent requests each get their own reply", async () => {
  await using cluster = await TestCluster.start(3);
  await using worker = await cluster.connect(1);
  await using client = await cluster.connect(2);
  await client.createQueue("jobs", { partitions: 3 });
  work(worker, "jobs", (delivery) => `answer to ${delivery.text()}`);
  const answers = await Promise.all(
    Array.from({ length: 2_000 }, (_, i) => client.queue("jobs").request(`request ${i}`)),
  );
  assertEquals(
    answers.map((answer) => answer.text()),
    answers.map((_, i) => `answer to request ${i}`),
  );
  assertEquals((await client.queues()).map(({ name }) => name), ["jobs"]);
});

Deno.test("a reply keeps its type, and comes from the request's own job", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  await client.createQueue("jobs");
  await client.createQueue("audit");
  const replies = ["12345678901234567890", "1.10", "", Uint8Array.of(49, 50), undefined, null, 7, [
    "7",
  ]];
  let audited = 0;
  void (async () => {
    for await (const delivery of client.queue("audit").consume()) {
      await delivery.ack({ answer: "audited" });
      audited++;
    }
  })();
  work(client, "jobs", async ({ value, headers }) => {
    await client.queue("audit").publish("priced", { headers });
    await until("the audit job is done", () => audited > (value as number));
    return replies[value as number];
  });
  for (const [at, reply] of replies.entries()) {
    assertEquals((await client.queue("jobs").request(at)).value, reply);
  }
});

Deno.test("a reply is stored together with its ack, and can be peeked", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  const queue = replyQueueOf("0".repeat(32));
  await client.createQueue(queue);
  await client.queue("jobs").publish("job");
  for await (const delivery of client.queue("jobs").consume()) {
    const { index } = await delivery.ack({
      publish: ["one", "two"].map((body) => ({ queue, body })),
    });
    const peeked = await Array.fromAsync(client.queue(queue).peek());
    assertEquals(peeked.map((one) => [one.text(), one.index]), [["one", index], ["two", index]]);
    break;
  }
});

Deno.test("replies stored with their ack can be replayed, dead-lettered and moved", async () => {
  await using cluster = await TestCluster.start(1, { shards: 2 });
  await using client = await cluster.connect();
  const [jobs, replies] = [client.queue("jobs"), client.queue(replyQueueOf("0".repeat(32)))];
  await client.createQueue(replies.name, { historyMs: 60_000 });
  await jobs.publish("job");
  for (const queue of [jobs, replies]) await queue.move({ shards: [0] });
  const peek = () => Array.fromAsync(replies.peek());
  for await (const delivery of jobs.consume()) {
    const publish = ["acked", "rejected", "moved"].map((body) => ({ queue: replies.name, body }));
    const { index } = await delivery.ack({ publish });
    assertEquals((await peek()).map((one) => one.index), [index, index, index]);
    break;
  }
  const { publishedAtMs } = (await peek())[2]!;
  for await (const delivery of replies.consume({ prefetch: 1 })) {
    if (delivery.text() === "acked") await delivery.ack();
    else if (delivery.text() === "rejected") await delivery.reject("no good");
    else break;
  }
  await replies.replay({ since: 0 });
  const deadLetters = () => Array.fromAsync(client.queue(`${replies.name}.dead`).peek());
  await until("the reply is replayed", async () => (await peek()).length === 2);
  await until("the reply is dead-lettered", async () => {
    return (await deadLetters().catch(() => [])).length === 1;
  });
  const dead = (await deadLetters())[0]!;
  assertEquals([dead.text(), dead.headers[DeadLetterHeader.partitionId]], ["rejected", undefined]);
  await replies.move({ shards: [1] });
  const moved = await peek();
  assertEquals(moved.map((one) => one.text()), ["moved", "acked"]);
  assertEquals(moved[0]!.publishedAtMs, publishedAtMs);
});

Deno.test("an aborted request does not reach a worker", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  await client.createQueue("jobs");
  const queue = client.queue("jobs");
  const count = async () => (await Array.fromAsync(queue.peek())).length;
  const controller = new AbortController();
  const request = queue.request("never mind", { signal: controller.signal });
  await until("the request is stored", async () => await count() === 1);
  controller.abort();
  await assertRejects(() => request, DOMException);
  await until("the request is removed", async () => await count() === 0);
});

Deno.test("a dead-lettered request fails with its error, and can be redriven later", async () => {
  await using cluster = await TestCluster.start(3);
  await using worker = await cluster.connect(1);
  await using client = await cluster.connect(2);
  await client.createQueue("jobs", { maxDeliveries: 2, backoffFirstMs: 0 });
  const queue = client.queue("jobs");
  let isMended = false;
  const answered: string[] = [];
  void (async () => {
    for await (const delivery of worker.queue("jobs").consume()) {
      const text = delivery.text();
      if (isMended) {
        await delivery.ack({ answer: "late" });
        answered.push(text);
      } else if (text === "bad") await delivery.reject(new Error("no such customer"));
      else await delivery.nack({ reason: "too hard" });
    }
  })();
  const rejected = await assertRejects(() => queue.request("bad"), RequestFailedError);
  assertEquals(
    [rejected.reason, rejected.detail, rejected.deliveryCount],
    ["rejected", "no such customer", 1],
  );
  const failed = await assertRejects(() => queue.request("hard"), RequestFailedError);
  assertEquals(
    [failed.reason, failed.detail, failed.deliveryCount],
    ["maxDeliveries", "too hard", 2],
  );
  const letters = await queue.deadLetters();
  assertEquals(letters.map((letter) => new TextDecoder().decode(letter.body)), ["bad", "hard"]);
  assertEquals(letters.map((letter) => [letter.id, letter.text(), letter.value]), [
    ["jobs.dead/0/0", "bad", "bad"],
    ["jobs.dead/0/1", "hard", "hard"],
  ]);
  assertEquals(structuredClone(letters[0]!).id, (await client.message(letters[0]!.id)).id);
  // No caller waits for these replies anymore.
  isMended = true;
  assertEquals((await queue.redriveDeadLetters()).moved, 2);
  await until("both are done", () => answered.length === 2);
  assertEquals((await queue.request("next")).text(), "late");
  assertEquals((await client.queues()).map(({ name }) => name), ["jobs", "jobs.dead"]);
});

Deno.test("a request over HTTP returns the worker's reply", async () => {
  await using node = await HttpNode.start();
  await using worker = await node.cluster.connect();
  await worker.createQueue("prices");
  work(worker, "prices", (delivery) => {
    const { key, headers } = delivery;
    return delivery.text() === "" ? new Uint8Array(3) : { key, headers: headers["a"], price: 7 };
  });
  const ask = "POST /v1/queues/prices/requests";
  const answer = await node.ask(`${ask}?key=k&header=a:b`, { body: "table 7" });
  assertEquals([answer.status, answer.headers.get("content-type")], [200, "application/json"]);
  assertEquals(await answer.json(), { key: "k", headers: "b", price: 7 });
  const bytes = await node.ask(ask);
  assertEquals(bytes.headers.get("content-type"), "application/octet-stream");
  assertEquals(bytes.headers.get("flowmq-headers"), null);
  assertEquals(await bytes.bytes(), new Uint8Array(3));

  const nobody = await node.ask("POST /v1/queues/others/requests?timeout=300ms", { body: "x" });
  assertEquals([nobody.status, (await nobody.json()).name], [504, "requestTimeout"]);
  void (async () => {
    for await (const delivery of worker.queue("others").consume()) await delivery.reject("no");
  })();
  const failed = await node.ask("POST /v1/queues/others/requests", { body: "x" });
  assertEquals([failed.status, (await failed.json()).name], [502, "requestFailed"]);
  assertEquals(node.errors, []);
});

Deno.test("a request needs publish, a reply needs consume, and other users cannot read replies", async () => {
  await using cluster = await TestCluster.start(1);
  await using first = await cluster.connect();
  const { token } = await first.users.add("admin", ["admin"]);
  await using stack = new AsyncDisposableStack();
  const logIn = async (token: string) => stack.use(await connect(cluster.server(), { token }));
  const admin = await logIn(token);
  const user = async (name: string, ...allow: string[]) =>
    logIn((await admin.users.add(name, allow)).token);
  const asker = await user("asker", "publish=jobs");
  const worker = await user("worker", "consume=jobs");
  const stranger = await user("stranger", "publish", "consume", "manage", "monitor");

  await admin.createQueue("jobs");
  let replyTo = "";
  work(worker, "jobs", (delivery) => {
    replyTo = delivery.headers["flowmq-reply-to"]!;
    return delivery.text().length;
  });
  assertEquals((await asker.queue("jobs").request<number>("four")).value, 4);
  const { partitions: [partition] } = await admin.queue(replyTo).info();
  for (const client of [stranger, worker]) {
    const queue = client.queue(replyTo);
    for (
      const tried of [
        () => queue.consume().next(),
        () => queue.publish("4"),
        () => queue.receive(),
        () => queue.info(),
        () => client.deleteQueue(replyTo),
        () => client.createQueue(replyTo),
      ]
    ) {
      const error = await assertRejects(tried, FlowMQError);
      assertEquals(error.code, ErrorCode.permissionDenied, String(tried));
    }
  }
  assertEquals(partition!.ready, 0);
  assertEquals((await stranger.queues()).map(({ name }) => name), ["jobs"]);
  // The reply queue is deleted when its client closes.
  await asker.close();
  await assertRejects(() => admin.queue(replyTo).info(), QueueNotFoundError);
});

Deno.test("requests survive the loss of the leader", async () => {
  await using cluster = await TestCluster.start(3);
  const leader = await cluster.leader();
  const [second, third] = [1, 2, 3].filter((id) => id !== leader) as [number, number];
  await using worker = await cluster.connect(second);
  await using client = await cluster.connect(third);
  await client.createQueue("jobs");
  const queue = client.queue("jobs");
  work(worker, "jobs", async (delivery) => {
    if (delivery.text() === "0") await cluster.stopNode(leader);
    return `answer to ${delivery.text()}`;
  });
  const asked = Array.from({ length: 100 }, async (_, i) => {
    if (i > 0) await sleep(i * 20);
    return (await queue.request(String(i))).text();
  });
  assertEquals(await Promise.all(asked), asked.map((_, i) => `answer to ${i}`));
});
