/** A completion job runs only after success, unless the batch tolerates failed members. */

import { assertEquals, assertIsError, assertRejects, assertStringIncludes } from "@std/assert";
import {
  BatchFailedError,
  type CreateBatchOptions,
  ErrorCode,
  FlowMQError,
  UnrecoverableError,
} from "../mod.ts";
import { startTestBroker } from "./mod.ts";

const HOUR_MS = 3_600_000;

/** A sealed batch of two photos, with a worker for its completion job. */
async function start(options: Pick<CreateBatchOptions, "onFailure"> = {}) {
  const broker = await startTestBroker();
  const client = await broker.connect();
  for (const name of ["photos", "albums"]) {
    await client.createQueue(name, { resultTtlMs: 24 * HOUR_MS, partitions: 2 });
  }
  const [photos, albums] = [client.queue("photos"), client.queue("albums")];
  const completion = { queue: "albums", jobId: "trip" };
  const batch = await client.batches.create({ completion, expiresInMs: HOUR_MS, ...options });
  for (const jobId of ["a", "b"]) await batch.add("photos", jobId, { jobId });
  await batch.seal();
  const runs: unknown[][] = [];
  void albums.work(async (job) => {
    const members = await Array.fromAsync(client.batches.members(job.batchId!));
    runs.push(members.map(({ result }) => result).sort());
  });
  const workOnPhotos = async (maxJobs: number, broken?: string): Promise<void> => {
    await photos.work((job) => {
      if (job.text() === broken) throw new UnrecoverableError("Not a photo");
      return job.text();
    }, { maxJobs, onFailure() {} });
    await broker.advance(1_000);
  };
  const assertDeadLettered = async (end: string): Promise<void> => {
    await assertRejects(() => client.batches.wait(batch.id), BatchFailedError, end);
    await broker.idle();
    const { state, error } = await albums.job("trip");
    assertEquals([state, error, runs], ["failed", `The batch ${end}`, []]);
    assertEquals((await albums.deadLetters()).length, 1);
  };
  const dispose = { [Symbol.asyncDispose]: () => broker[Symbol.asyncDispose]() };
  return { broker, client, batch, runs, workOnPhotos, assertDeadLettered, ...dispose };
}

Deno.test("a failed member fails its batch, and two redrives finish the work", async () => {
  await using album = await start();
  const { broker, client, batch } = album;
  await album.workOnPhotos(2, "a");
  await album.assertDeadLettered("has failed: 1 of its members did not succeed");

  await client.queue("photos").redriveDeadLetters();
  await album.workOnPhotos(1);
  await client.queue("albums").redriveDeadLetters({ ids: [batch.id] });
  await broker.idle();
  assertEquals(album.runs, [["a", "b"]]);
  const { id, onFailure } = await client.batches.status("albums/jobs/trip");
  assertEquals([id, onFailure], [batch.id, "fail"]);
});

Deno.test("only a redrive that names it runs the completion job of an unsuccessful batch", async () => {
  await using album = await start();
  const { broker, client, batch } = album;
  const albums = client.queue("albums");
  await client.batches.cancel(batch.id);
  await album.assertDeadLettered("was canceled");

  for (const options of [{}, { limit: 1 }, { reason: "rejected" }, { to: "photos" }] as const) {
    const { moved, left, unlisted } = await albums.redriveDeadLetters(options);
    assertEquals([moved, left.map(({ id }) => id), unlisted], [0, ["albums.dead/0/0"], undefined]);
    assertStringIncludes(left[0]!.error.message, "To run it anyway, pass its id");
  }
  await albums.startRedrive();
  await broker.idle();
  const [background] = await albums.redrives();
  assertEquals([background!.state, background!.moved, background!.left], ["done", 0, 1]);
  assertEquals(album.runs, []);

  await albums.redriveDeadLetters({ ids: ["albums/jobs/trip"] });
  await broker.idle();
  assertEquals(album.runs.length, 1);
});

Deno.test("a bulk redrive moves a completion job that has run and failed", async () => {
  await using broker = await startTestBroker();
  const client = await broker.connect();
  const albums = client.queue("albums");
  await (await client.batches.create({ completion: { queue: "albums" } })).seal();
  await albums.work((job) => job.reject("Down"), { maxJobs: 1, onFailure() {} });
  await client.batches.cancel(
    (await client.batches.create({ completion: { queue: "albums" } })).id,
  );
  await broker.idle();
  const { moved, left } = await albums.redriveDeadLetters();
  assertEquals([moved, left.map(({ id }) => id)], [1, ["albums.dead/0/1"]]);
});

Deno.test("seal() throws after a failed add(), until the caller states the count", async () => {
  await using broker = await startTestBroker();
  const client = await broker.connect();
  const batch = await client.batches.create({ completion: { queue: "albums" } });
  const addInvalid = () => assertRejects(() => batch.add("photos", "b", { priority: -1 }));
  await batch.add("photos", "a");
  const cause = await addInvalid();
  for (let attempt = 0; attempt < 2; attempt++) {
    const error = await assertRejects(() => batch.seal(), FlowMQError, "This process has added 1");
    assertEquals([error.code, error.cause], [ErrorCode.batchInDoubt, cause]);
  }
  // This count includes a member that is still pending, and then fails.
  const adding = addInvalid();
  await assertRejects(() => batch.seal({ count: 2 }), FlowMQError, "an add() failed");
  await adding;
  assertEquals((await client.batches.status(batch.id)).state, "open");

  await batch.add("photos", "b");
  assertEquals((await batch.seal({ count: 2 })).total, 2);
});

for (const onFailure of ["fail", "continue"] as const) {
  Deno.test(`wait() and explain() report members behind a blocked key: ${onFailure}`, async () => {
    await using broker = await startTestBroker();
    const client = await broker.connect();
    await client.createQueue("photos", { maxDeliveries: 1 });
    const photos = client.queue("photos");
    const batch = await client.batches.create({ completion: { queue: "albums" }, onFailure });
    for (const body of ["broken", "blocked"]) await batch.add(photos, body, { key: "k" });
    await batch.add(photos, "slow", { delayMs: 60_000 });
    await batch.seal();
    let outcome: unknown;
    const waiting = client.batches.wait(batch.id).catch((error) => error).then((one) =>
      outcome = one
    );
    void photos.work((job) => {
      if (job.text() === "broken") throw new Error("Down");
    }, { onFailure() {} });
    await broker.advance(10_000);
    assertEquals(outcome, undefined);

    await broker.advance(60_000);
    const fix = "To list it, run: flowmq queue dlq ls photos";
    if (onFailure === "fail") assertIsError(outcome, BatchFailedError, fix);
    else assertEquals(outcome, undefined);
    for (const target of [batch.id, "albums"]) {
      const [{ reason, sentence } = {}] = await client.explain(target);
      assertEquals(reason, "keyDeadLetter");
      assertStringIncludes(sentence!, "is sealed: 1 pending, 1 failed");
      assertStringIncludes(sentence!, fix);
    }

    await client.queue("photos.dead").purge();
    await broker.advance(120_000);
    await waiting;
    const { state, succeeded } = await client.batches.status(batch.id);
    assertEquals([state, succeeded], [onFailure === "fail" ? "failed" : "completed", 2]);
  });
}

Deno.test("a canceled member fails its batch", async () => {
  await using album = await start();
  await album.client.cancelJob("photos/jobs/a");
  await album.workOnPhotos(1);
  await album.assertDeadLettered("has failed: 1 of its members did not succeed");
});

Deno.test('onFailure: "continue" runs the completion job after a failed member', async () => {
  await using album = await start({ onFailure: "continue" });
  await album.workOnPhotos(2, "a");
  assertEquals((await album.client.batches.wait(album.batch.id)).failed, 1);
  assertEquals(album.runs, [["b", undefined]]);
});

for (const onFailure of ["fail", "cancel", "continue"] as const) {
  Deno.test(`a canceled or expired batch does not run its completion job: ${onFailure}`, async () => {
    await using canceled = await start({ onFailure });
    await canceled.client.batches.cancel(canceled.batch.id);
    await canceled.assertDeadLettered("was canceled");

    await using expired = await start({ onFailure });
    await expired.broker.advance(2 * HOUR_MS);
    await expired.assertDeadLettered("has expired");
  });
}

Deno.test("a topic or a feedsOnly queue accepts no batch member, by any method", async () => {
  await using broker = await startTestBroker();
  const client = await broker.connect();
  await client.createQueue("copies");
  await client.createQueue("hub", { feeds: [{ queue: "copies" }], feedsOnly: true });
  await client.topics.ensure("events");
  await client.topic("events").subscribe("copies");
  const batch = await client.batches.create({ completion: { queue: "albums" } });
  const batchTicket = batch.ticket;
  await batch.add("photos", "a");
  await using consumer = client.queue("photos").consume();
  const member = (await consumer.next()).value!;
  const assertRefused = (add: () => Promise<unknown>) =>
    assertRejects(add, TypeError, "Add a member to each target queue");
  await assertRefused(() => client.topic("events").publish("a", { batchTicket }));
  for (const queue of ["topic:events", "hub"]) {
    await using producer = await client.queue(queue).producer("importer");
    await assertRefused(() => batch.add(queue, "a"));
    await assertRefused(() => producer.publish("a", { batchTicket }));
    await assertRefused(() =>
      client.queue(queue).publishBatch([{ body: "a" }, { body: "b", batchTicket }])
    );
    await assertRefused(() => member.ack({ publish: [{ queue, body: "a", joinBatch: true }] }));
  }
  await member.ack();
  await batch.seal({ count: 1 });
  await client.batches.wait(batch.id);
  assertEquals(await Array.fromAsync(client.queue("copies").peek()), []);
});
