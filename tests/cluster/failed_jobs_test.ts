/** What the dashboard needs for failed jobs: stack traces, search, and deleting a selection. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { type Client, UnrecoverableError } from "../../mod.ts";
import { until } from "../waiting.ts";
import { HttpNode } from "./http_port.ts";

async function reject(client: Client, name: string, bodies: string[]): Promise<void> {
  const queue = client.queue(name);
  await queue.publishBatch(bodies.map((body) => ({ body })));
  for await (const delivery of queue.consume({ drain: true })) {
    await delivery.reject(`Cannot send ${delivery.offset}`);
  }
  await until("all arrive", async () => (await queue.deadLetters()).length === bodies.length);
}

/** Searches a queue's dead letters, following the cursor through all pages. */
async function search(node: HttpNode, queue: string, query = "") {
  const letters: { id: string; body: string }[] = [];
  const scanned: number[] = [];
  for (let cursor = "";;) {
    const page = await node.json(`GET /v1/queues/${queue}/dead-letters:search?${query}${cursor}`);
    letters.push(...page["deadLetters"] as typeof letters);
    scanned.push(page["scanned"] as number);
    if (page["cursor"] === undefined) break;
    cursor = `&cursor=${page["cursor"]}`;
  }
  return { ids: letters.map(({ id }) => id), bodies: letters.map(({ body }) => body), scanned };
}

Deno.test("work() stores the stack of a thrown error beside the unchanged reason", async () => {
  await using node = await HttpNode.start();
  await using client = await node.cluster.connect();
  await client.createQueue("jobs", { maxDeliveries: 1 });
  const jobs = client.queue("jobs");
  await jobs.publishBatch(["cause", "final", "long", "text"].map((body) => ({ body })));
  const connectToBank = () => new RangeError("no route");
  await jobs.work(function charge(job) {
    if (job.text() === "cause") throw new TypeError("cannot charge", { cause: connectToBank() });
    if (job.text() === "final") throw new UnrecoverableError("no card");
    throw job.text() === "long" ? new Error("é".repeat(2_000)) : "only a string";
  }, { drain: true, onFailure() {} });
  await until("all arrive", async () => (await jobs.deadLetters()).length === 4);
  const deaths = Object.fromEntries(
    (await jobs.deadLetters()).map((one) => [one.text(), one.death!]),
  );
  const { cause, final, long, text } = deaths;
  assertEquals([cause!.detail, final!.detail], ["cannot charge: no route", "no card"]);
  assertMatch(
    cause!.stack!,
    /^TypeError\n +at .*charge[^]*\nCaused by: RangeError\n +at connectToBank/,
  );
  assertMatch(final!.stack!, /^UnrecoverableError\n +at .*failed_jobs_test/);
  assert(cause!.stack!.length + cause!.detail!.length <= 1_024);
  assertEquals([long!.stack, text!.stack], [undefined, undefined]);
  assertEquals((await search(node, "jobs", "text=CONNECTTOBANK")).bodies, ["cause"]);

  await jobs.redriveDeadLetters();
  await until("all are back", async () => (await jobs.info()).ready === 4);
  for await (const { headers } of jobs.peek()) {
    assertEquals(Object.keys(headers), ["flowmq-job-id"]);
  }
});

Deno.test("a search returns each dead letter once, the newest first, in bounded requests", async () => {
  await using node = await HttpNode.start();
  await using client = await node.cluster.connect();
  await client.createQueue("jobs");
  assertEquals(await search(node, "jobs"), { ids: [], bodies: [], scanned: [0] });
  // Small dead letters, a gap in the offsets, dead letters that fill a page each, and small ones
  // again.
  const dead = client.queue("jobs.dead");
  const publish = (count: number, body: (i: number) => string) =>
    dead.publishBatch(Array.from({ length: count }, (_, i) => ({ body: body(i) })));
  await publish(3_000, () => "purged");
  await dead.purge();
  await publish(6_000, (i) => `job ${i}`);
  await publish(20, (i) => `${"x".repeat(900_000)} Needle ${i}`);
  await publish(10, (i) => `late ${i}`);
  const all = await search(node, "jobs", "max=1000");
  assertEquals(all.ids, Array.from({ length: 6_030 }, (_, i) => `jobs.dead/0/${9_029 - i}`));
  const found = await search(node, "jobs", "text=needle%200");
  assertEquals([found.ids, found.bodies], [["jobs.dead/0/9000"], ["x".repeat(200)]]);
  assertEquals(found.scanned, [29, 5_000, 1_001], "limited by bytes, then by count");
  const invalid = await node.json("GET /v1/queues/jobs/dead-letters:search?cursor=abc");
  assertEquals(invalid["status"], 400);
});

Deno.test("a search merges the partitions of a dead-letter queue", async () => {
  await using node = await HttpNode.start();
  await using client = await node.cluster.connect();
  await client.createQueue("failed", { partitions: 3, forDeadLetters: true });
  const bodies = Array.from({ length: 12 }, (_, i) => `${i}`);
  for (const body of bodies) {
    await client.queue("failed").publish(body, { key: body });
    await node.cluster.advance(3);
  }
  assertEquals((await search(node, "failed", "max=5")).bodies, bodies.toReversed());
});

Deno.test("search and delete cover only the queue's own letters, and report what is left", async () => {
  await using node = await HttpNode.start();
  await using client = await node.cluster.connect();
  await client.createQueue("mail", { deadLetterQueue: "failed" });
  await client.createQueue("sms", { deadLetterQueue: "failed" });
  await reject(client, "mail", ["m0", "m1", "m2"]);
  await reject(client, "sms", ["s0"]);
  await client.queue("sms").publish("waiting");
  assertEquals((await search(node, "mail")).bodies, ["m2", "m1", "m0"]);
  assertEquals((await search(node, "mail", "text=send%201")).bodies, ["m1"]);
  assertEquals((await search(node, "mail", "message=mail/0/2")).ids, ["failed/0/2"]);

  await client.queue("failed").receive({ max: 1 });
  const remove = (ids: string[], headers = {}) =>
    node.json("POST /v1/queues/mail/dead-letters:delete", { body: { ids }, headers });
  const others = ["failed/0/0", "failed/0/3", "failed/0/99", "failed/7/0", "sms/0/1"];
  const { deleted, left } = await remove(["failed/0/1", "failed/0/1", ...others]);
  assertEquals([deleted, (left as { id: string }[]).map(({ id }) => id).sort()], [1, others]);
  assertEquals((await search(node, "failed")).bodies, ["s0", "m2", "m0"]);
  assertEquals((await client.queue("sms").info()).ready, 1);
  assertEquals((await remove(["nonsense"]))["status"], 400);

  await client.users.add("root", ["admin"]);
  const as = async (allow: string) => ({
    authorization: `Bearer ${(await client.users.add(allow, [allow])).token}`,
  });
  assertEquals((await remove(["failed/0/2"], await as("consume")))["status"], 403);
  const headers = await as("monitor");
  const refused = await node.json("GET /v1/queues/mail/dead-letters:search", { headers });
  assertEquals(refused["status"], 403);
});

Deno.test("a redrive of a few dead letters by id does not scan the others", async () => {
  await using node = await HttpNode.start();
  await using client = await node.cluster.connect();
  await client.createQueue("jobs");
  const dead = client.queue("jobs.dead");
  await dead.publishBatch(Array.from({ length: 10_000 }, (_, i) => ({ body: `${i}` })));
  const logIndex = async () => (await dead.publish("marker")).index;
  const before = await logIndex();
  const ids = ["jobs.dead/0/9999", "jobs.dead/0/5000", "jobs.dead/0/77777"];
  const { moved, left } = await client.queue("jobs").redriveDeadLetters({ ids, to: "jobs" });
  assertEquals([moved, left.map(({ id }) => id)], [2, ["jobs.dead/0/77777"]]);
  const commands = await logIndex() - before;
  assert(commands < 20, `${commands} commands: a scan takes 40`);
});

Deno.test("actions with a queueId leave the messages of a recreated queue alone", async () => {
  await using node = await HttpNode.start();
  await using client = await node.cluster.connect();
  await client.createQueue("jobs");
  const dead = client.queue("jobs.dead");
  let first = 0;
  const fill = async () => {
    first = (await dead.publish("a")).offset;
    await dead.publishBatch([{ body: "b" }, { body: "c" }, { body: "d" }]);
    const { deadLetters } = await node.json("GET /v1/queues/jobs/dead-letters:search");
    const { messages } = await node.json("GET /v1/queues/jobs.dead/messages");
    const { message } = await node.json(`GET /v1/queues/jobs.dead/messages/0/${first}`);
    const shown = [deadLetters, messages, message].flat() as { queueId: number }[];
    const queueIds = [...new Set(shown.map(({ queueId }) => queueId))];
    assertEquals(queueIds.length, 1);
    return queueIds[0];
  };
  const act = async (queueId: number | undefined) => {
    const letters = "POST /v1/queues/jobs/dead-letters";
    const messages = "/v1/queues/jobs.dead/messages/0";
    const { deleted } = await node.json(`${letters}:delete`, {
      body: { ids: [`jobs.dead/0/${first}`], queueId },
    });
    const { moved } = await node.json(`${letters}:redrive`, {
      body: { ids: [`jobs.dead/0/${first + 1}`], to: "jobs", queueId },
    });
    const removed = await node.json(`DELETE ${messages}/${first + 2}?queueId=${queueId}`);
    const promoted = await node.json(`POST ${messages}/${first + 3}:promote?queueId=${queueId}`);
    return [
      deleted,
      moved,
      removed["removal"] ?? removed["status"],
      promoted["promotion"] ?? promoted["status"],
    ];
  };
  const old = await fill();
  await client.deleteQueue("jobs.dead");
  const current = await fill();
  assertEquals(await act(old), [0, 0, 404, 404]);
  assertEquals((await dead.info()).ready, 4);
  assertEquals(await act(current), [1, 1, "removed", "ready"]);
});

Deno.test("a search finds text that JSON has escaped", async () => {
  await using node = await HttpNode.start();
  await using client = await node.cluster.connect();
  await client.queue("jobs.dead").publish('{"n":"M\\u00fcller"}');
  const { deadLetters } = await node.json(
    "GET /v1/queues/jobs/dead-letters:search?text=m%C3%BCller",
  );
  assertEquals((deadLetters as unknown[]).length, 1);
});

Deno.test("a purge with a cutoff spares later dead letters, also when it is repeated", async () => {
  await using node = await HttpNode.start();
  await using client = await node.cluster.connect();
  await client.createQueue("mail", { deadLetterQueue: "failed" });
  await reject(client, "mail", ["old"]);
  const { deadLetters } = await node.json("GET /v1/queues/mail/dead-letters:search");
  const [{ died }] = deadLetters as [{ died: string }];
  const purge = () => node.json(`POST /v1/queues/mail/dead-letters:purge?until=${died}`);
  assertEquals(await purge(), { purged: 1 });
  await reject(client, "mail", ["new"]);
  assertEquals(await purge(), { purged: 0 });
});

Deno.test("a repeated request with a redriveId starts no second redrive", async () => {
  await using node = await HttpNode.start();
  await using client = await node.cluster.connect();
  await reject(client, "mail", ["a"]);
  const start = () => node.json("POST /v1/queues/mail/redrives", { body: { redriveId: "once" } });
  assertEquals((await start()).id, "once");
  await until("it is back", async () => (await client.queue("mail").info()).ready === 1);
  const { state, moved } = await start();
  assertEquals([state, moved, (await client.queue("mail").redrives()).length], ["done", 1, 1]);
});
