import { assert, assertAlmostEquals, assertEquals, assertRejects } from "@std/assert";
import {
  connect,
  LeaseExpiredError,
  QueueNotFoundError,
  RequestTimeoutError,
  UnrecoverableError,
} from "../mod.ts";
import { outboxDatabase } from "./_testing.ts";
import { startMemoryNode } from "./memory_node.ts";
import { startTestBroker } from "./mod.ts";
import { realSleep } from "./real_time.ts";
import { TestClock } from "./test_clock.ts";

const MINUTE = 60_000;
const HOUR = 60 * MINUTE;
const DAY = 24 * HOUR;

function test(name: string, fn: () => Promise<void>): void {
  Deno.test({ name, permissions: "none", sanitizeOps: true, sanitizeResources: true, fn });
}

test("time runs normally, and idle() waits for handlers that do real I/O", async () => {
  await using broker = await startTestBroker();
  const queue = (await broker.connect()).queue("jobs");
  const done: string[] = [];
  void queue.work(async (job) => {
    await realSleep(10);
    done.push(job.text());
  });
  await queue.publishBatch([{ body: "a" }, { body: "b" }]);
  await queue.publish("tomorrow", { delayMs: DAY });
  await broker.idle();
  assertEquals(done, ["a", "b"]);
  await queue.publish("soon", { delayMs: 30 });
  while (done.length < 3) await realSleep(5);
  assertAlmostEquals(broker.now(), Date.now(), 1_000);
});

test("a delayed message is delivered when it is due, and not before", async () => {
  await using broker = await startTestBroker();
  const queue = (await broker.connect()).queue("jobs");
  const done: string[] = [];
  void queue.work((job) => void done.push(job.text()));
  await queue.publish("delay", { delayMs: DAY });
  await queue.publish("date", { at: new Date(broker.now() + 2 * DAY) });
  await broker.advance(DAY - MINUTE);
  assertEquals(done, []);
  await broker.advance(MINUTE);
  assertEquals(done, ["delay"]);
  await broker.advance(DAY);
  assertEquals(done, ["delay", "date"]);
});

test("ten attempts run with their backoff, and the job is then dead-lettered", async () => {
  await using broker = await startTestBroker();
  const client = await broker.connect();
  const queue = client.queue("jobs");
  await client.ensureQueue("jobs", {
    maxDeliveries: 10,
    backoffFirstMs: MINUTE,
    backoffMaxMs: DAY,
    backoffJitterPercent: 0,
  });
  const times: number[] = [];
  void queue.work(async () => {
    times.push(broker.now());
    await realSleep(2);
    throw new Error("down");
  }, { onFailure() {} });
  await queue.publish("x");
  await broker.advance(30 * DAY);
  const gaps = times.slice(1).map((ms, i) => Math.round((ms - times[i]!) / MINUTE));
  assertEquals(gaps, [1, 2, 4, 8, 16, 32, 64, 128, 256]);
  assertEquals((await queue.deadLetters()).length, 1);
});

test("a schedule fires at each due time, and a TTL expires", async () => {
  await using broker = await startTestBroker({ now: new Date("2030-01-01T00:00:00Z") });
  const client = await broker.connect();
  const reports = client.queue("reports");
  const fired: string[] = [];
  void reports.work(() => void fired.push(new Date(broker.now()).toISOString().slice(0, 16)));
  await client.ensureQueue("reports");
  await reports.schedules.add({ cron: "0 9 * * *", timeZone: "UTC", body: "sales" });
  const offers = client.queue("offers");
  await offers.publish("stale", { ttlMs: HOUR });
  await offers.publish("valid", { ttlMs: 4 * DAY });
  await broker.advance(3 * DAY);
  assertEquals(fired, ["2030-01-01T09:00", "2030-01-02T09:00", "2030-01-03T09:00"]);
  assertEquals((await offers.receive()).map((message) => message.text()), ["valid"]);
});

test("a lease that is not extended expires", async () => {
  await using broker = await startTestBroker();
  const queue = (await broker.connect()).queue("jobs");
  await queue.publish("x");
  await using consumer = queue.consume({ extendForMs: 0, leaseMs: MINUTE });
  const first = (await consumer.next()).value!;
  await broker.advance(MINUTE);
  await assertRejects(() => first.ack(), LeaseExpiredError);
  assertEquals((await consumer.next()).value!.deliveryCount, 2);
});

test("a consumer keeps its lease for extendForMs, and no longer", async () => {
  await using broker = await startTestBroker();
  const queue = (await broker.connect()).queue("jobs");
  await queue.publishBatch([{ body: "kept" }, { body: "lost" }]);
  await using consumer = queue.consume();
  const [kept, lost] = [(await consumer.next()).value!, (await consumer.next()).value!];
  await broker.advance(50 * MINUTE, { jobWaitMs: 0 });
  await kept.ack();
  await broker.advance(HOUR, { jobWaitMs: 0 });
  await assertRejects(() => lost.ack(), LeaseExpiredError);
});

test("a running job keeps its lease and its session, while other jobs run", async () => {
  await using broker = await startTestBroker();
  const queue = (await broker.connect()).queue("jobs");
  const gate = Promise.withResolvers<void>();
  const started: string[] = [];
  const stop = new AbortController();
  const worker = queue.work(async (job) => {
    started.push(job.text());
    if (job.text() === "slow") await gate.promise;
  }, { concurrency: 2, signal: stop.signal });
  await queue.publish("slow");
  await queue.publish("later", { delayMs: 2 * DAY });
  await broker.advance(30 * DAY, { jobWaitMs: 20 });
  assertEquals(started, ["slow", "later"]);
  await assertRejects(() => broker.idle({ timeoutMs: 5 }), Error, 'queue "jobs" still has');
  gate.resolve();
  await broker.idle();
  stop.abort();
  assertEquals(await worker, {
    acked: 2,
    nacked: 0,
    rejected: 0,
    returned: 0,
    lost: 0,
    canceled: 0,
  });
});

test("the timeouts of jobs and requests follow the clock", async () => {
  await using broker = await startTestBroker();
  const client = await broker.connect();
  const startMs = broker.now();
  let abortedMs = 0;
  void client.queue("jobs").work(async (_job, signal) => {
    await new Promise((resolve) => signal.addEventListener("abort", resolve));
    abortedMs ||= broker.now() - startMs;
  }, { timeoutMs: HOUR, onFailure() {} });
  await client.queue("jobs").publish("x");
  const request = client.queue("unserved").request("x", { timeoutMs: HOUR });
  const rejected = assertRejects(() => request, RequestTimeoutError);
  await broker.advance(3 * HOUR, { jobWaitMs: 0 });
  await rejected;
  assert(abortedMs >= HOUR && abortedMs < 1.6 * HOUR, `aborted after ${abortedMs} ms`);
});

test("a jump neither closes connections nor fails long polls", async () => {
  await using broker = await startTestBroker();
  const client = await broker.connect();
  await client.ensureQueue("jobs");
  let isPolling = true;
  const polls = (async () => {
    let count = 0;
    for (; isPolling; count++) await client.queue("jobs").receive({ waitMs: 20_000 });
    return count;
  })();
  const consumer = client.queue("other").consume({ extendForMs: 0, leaseMs: DAY, create: true });
  await client.queue("other").publish("x");
  const delivery = (await consumer.next()).value!;
  await broker.advance(23 * HOUR);
  await delivery.ack();
  await broker.advance(3_650 * DAY);
  isPolling = false;
  await broker.advance(MINUTE);
  const count = await polls;
  assert(count > 2 && count < 200, `${count} polls`);
});

test("idle() waits for a worker that serves more partitions than it has slots", async () => {
  await using broker = await startTestBroker();
  const client = await broker.connect();
  await client.ensureQueue("jobs", { partitions: 8 });
  let count = 0;
  void client.queue("jobs").work(() => void count++, { concurrency: 2 });
  for (let i = 1; i <= 16; i++) {
    await client.queue("jobs").publish("x", { key: `key ${i}` });
    await broker.idle();
    assertEquals(count, i);
  }
});

test("idle() includes a cancellation, and advance() expires a batch", async () => {
  await using broker = await startTestBroker();
  const client = await broker.connect();
  const states: string[] = [];
  void client.queue("done.dead").work(async (job) => {
    states.push((await client.batches.status(job.batchId!)).state);
  });
  const started = Promise.withResolvers<string>();
  void client.queue("jobs").work(async (job, signal) => {
    started.resolve(job.id);
    await new Promise((resolve) => signal.addEventListener("abort", resolve));
    states.push("aborted");
  });
  const completion = { queue: "done", body: "x" };
  const batch = await client.batches.create({ completion, expiresInMs: DAY });
  await batch.add("jobs", "x");
  await client.cancelJob(await started.promise);
  await broker.idle();
  assertEquals(states, ["aborted"]);
  await broker.advance(DAY);
  assertEquals(states, ["aborted", "expired"]);
});

test("brokers have separate data and clocks, and concurrent advances add up", async () => {
  await using one = await startTestBroker();
  await using other = await startTestBroker();
  await (await one.connect()).queue("jobs").publish("x");
  await Promise.all([one.advance(DAY), one.advance(DAY)]);
  const client = await other.connect();
  await assertRejects(() => client.queue("jobs").info(), QueueNotFoundError);
  assertAlmostEquals(one.now() - other.now(), 2 * DAY, MINUTE);
});

test("close() aborts running jobs and pending calls, and later calls fail", async () => {
  const broker = await startTestBroker();
  const queue = (await broker.connect()).queue("jobs");
  const started = Promise.withResolvers<AbortSignal>();
  const worker = queue.work((_job, signal) => new Promise(() => started.resolve(signal)));
  await queue.publish("x");
  const signal = await started.promise;
  const advanced = assertRejects(() => broker.advance(DAY), Error, "is closed");
  await broker.close();
  await Promise.all([advanced, worker, broker.close()]);
  assert(signal.aborted);
  await assertRejects(() => broker.connect(), Error, "is closed");
});

test("invalid arguments are rejected", async () => {
  await assertRejects(() => startTestBroker({ now: 0 }), RangeError, "2020 or later, but is 0");
  await assertRejects(() => startTestBroker({ now: new Date("never") }), RangeError, "NaN");
  await using broker = await startTestBroker();
  for (const ms of [-1, NaN, Infinity, "5" as unknown as number]) {
    await assertRejects(() => broker.advance(ms), RangeError, "advance()");
  }
  await assertRejects(() => broker.advance(1, { jobWaitMs: -1 }), RangeError, "jobWaitMs");
  await assertRejects(() => broker.idle({ timeout: 1 } as object), TypeError, "timeoutMs");
});

test("the memory of acked messages is freed", async () => {
  const clock = new TestClock(Date.now());
  clock.keepAlive(clock, true);
  const { node, disk, dialer } = await startMemoryNode(clock);
  const runtime = { clock: clock.forClients, dialer, random: Math.random };
  const client = await connect("test-broker.invalid", { runtime });
  const queue = client.queue("jobs");
  await client.ensureQueue("jobs");
  const consumer = queue.consume();
  for (let i = 0; i < 200; i++) {
    await queue.publish(new Uint8Array(256 << 10));
    await (await consumer.next()).value!.ack();
    clock.jump(20);
  }
  assert(disk.usedBytes < 16 << 20, `${disk.usedBytes} bytes are in use`);
  await client.close();
  await node.stop();
  await clock.close();
});

Deno.test("idle() waits for the completion job of a batch", async () => {
  await using broker = await startTestBroker();
  const client = await broker.connect();
  let completions = 0;
  void client.queue("parts").work(() => {});
  void client.queue("done").work(() => void completions++);
  for (let round = 1; round <= 10; round++) {
    const batch = await client.batches.create({ completion: { queue: "done", body: "" } });
    await Promise.all([1, 2, 3].map((part) => batch.add("parts", part)));
    await batch.seal();
    await broker.idle();
    assertEquals(completions, round);
  }
});

test("advance() reports a batch's outcomes before it moves on", async () => {
  await using broker = await startTestBroker();
  const client = await broker.connect();
  const startMs = broker.now();
  const ends: [string, number][] = [];
  void client.queue("parts").work(() => {});
  void client.queue("done").work(async (job) => {
    const { state } = await client.batches.status(job.batchId!);
    ends.push([state, Math.round((broker.now() - startMs) / HOUR)]);
  });
  const completion = { queue: "done", body: "x" };
  const batch = await client.batches.create({ completion, expiresInMs: 25 * HOUR });
  for (const part of [1, 2, 3]) await batch.add("parts", part, { delayMs: DAY });
  await batch.seal();
  await broker.advance(2 * DAY);
  assertEquals(ends, [["completed", 24]]);
});

test("advance() and idle() keep the pace of a rate-limited redrive", async () => {
  await using broker = await startTestBroker();
  const queue = (await broker.connect()).queue("jobs");
  let calls = 0;
  void queue.work(() => {
    if (++calls <= 30) throw new UnrecoverableError("down");
  }, { onFailure() {} });
  await queue.publishBatch(Array.from({ length: 30 }, () => ({ body: "x" })));
  await broker.idle();
  await queue.startRedrive({ ratePerSecond: 1 });
  await broker.advance(20_000);
  assert(calls >= 49 && calls < 60, `${calls} calls`);
  await broker.idle();
  assertEquals(calls, 60);
});

test("a schedule reports the runs that its deduplication key has skipped", async () => {
  await using broker = await startTestBroker({ now: new Date("2030-01-01T00:00:30Z") });
  const client = await broker.connect();
  await client.createQueue("reports");
  const { schedules } = client.queue("reports");
  await schedules.add({ id: "often", cron: "* * * * *", body: "x", unique: "report" });
  await broker.advance(3 * MINUTE);
  const [{ fired, skipped } = {}] = await schedules.list();
  assertEquals([fired, skipped], [3, 2]);
});

test("idle() moves the clock past rate limits, and advance(0) does not", async () => {
  await using broker = await startTestBroker();
  const client = await broker.connect();
  const messages = Array.from({ length: 4 }, () => ({ body: "x", key: "k" }));
  for (const limit of ["ratePerSecond", "keyRatePerSecond"]) {
    await client.ensureQueue(limit, { [limit]: 1 / 60 });
    const queue = client.queue(limit);
    await queue.publishBatch(messages);
    await queue.publish("tomorrow", { delayMs: DAY });
    const startMs = broker.now();
    let count = 0;
    void queue.work(() => void count++);
    await broker.advance(0);
    assertEquals(count, 1);
    await broker.idle();
    assertEquals(count, 4);
    assertAlmostEquals(broker.now() - startMs, 3 * MINUTE, MINUTE / 2);
  }
});

test("idle() moves the clock past cooldowns, unless skipCooldowns is false", async () => {
  await using broker = await startTestBroker();
  const client = await broker.connect();
  for (const scope of ["key", "queue"] as const) {
    await client.ensureQueue(scope, { fairKeys: true });
    await client.queue(scope).publish("x", { key: "k" });
    const startMs = broker.now();
    let calls = 0;
    void client.queue(scope).work(async (job) => {
      if (++calls === 1) await job.cooldown({ forMs: 10 * MINUTE, scope });
    });
    await broker.idle({ skipCooldowns: false });
    assertEquals([calls, broker.now() - startMs < 5 * MINUTE], [1, true]);
    await broker.idle();
    assertEquals([calls, broker.now() - startMs >= 10 * MINUTE], [2, true]);
  }
});

test("idle() waits for the messages in added partitions", async () => {
  await using broker = await startTestBroker();
  const client = await broker.connect();
  const queue = client.queue("jobs");
  const messages = Array.from({ length: 9 }, (_, i) => ({ body: "x", key: `k${i}` }));
  await queue.publishBatch(messages);
  await client.editQueue("jobs", { partitions: 4 });
  await queue.publishBatch(messages);
  let count = 0;
  void queue.work(() => void count++);
  await broker.idle();
  assertEquals(count, 18);
});

test("a relay with a slow database keeps up with idle() and advance()", async () => {
  const db = outboxDatabase();
  const insert = (delayMs: number) =>
    db.exec(`INSERT INTO flowmq_outbox (queue, body, delay_ms) VALUES ('jobs', 'x', ${delayMs})`);
  await using broker = await startTestBroker();
  const client = await broker.connect();
  const errors: unknown[] = [];
  let isHung = false;
  void client.relay({
    dialect: "sqlite",
    query: async (text, values) => {
      await (isHung ? new Promise(() => {}) : realSleep(2));
      return db.prepare(text).all(...values as string[]);
    },
    onError: (error) => void errors.push(error),
  });
  let runs = 0;
  void client.queue("jobs").work(() => void (runs++, insert(HOUR)));
  await broker.idle();
  insert(0);
  await broker.idle();
  assertEquals(runs, 1);
  await broker.advance(6.5 * HOUR, { jobWaitMs: 30_000 });
  assertEquals([runs, errors], [7, []]);
  isHung = true;
  await assertRejects(() => broker.idle({ timeoutMs: 5 }), Error, "relay is waiting");
  await broker.close();
  db.close();
});

test("a transfer to a full queue continues when a job frees capacity", async () => {
  await using broker = await startTestBroker();
  const client = await broker.connect();
  await client.ensureQueue("full", { maxMessages: 1 });
  await client.queue("full").publish("first", { delayMs: DAY });
  const startMs = broker.now();
  const minutes: number[] = [];
  void client.queue("full").work(() => {
    minutes.push(Math.floor((broker.now() - startMs + MINUTE / 2 - DAY) / MINUTE));
  });
  void client.queue("jobs").work((job) =>
    job.ack({ publish: [{ queue: "full", body: "second" }] })
  );
  await client.queue("jobs").publish("x");
  await broker.advance(2 * DAY);
  assertEquals(minutes, [0, 0]);
});

test("a relay retries a blocked queue after its backoff, not after pollMs", async () => {
  const db = outboxDatabase();
  db.exec("INSERT INTO flowmq_outbox (queue, body) VALUES ('jobs', 'x')");
  await using broker = await startTestBroker();
  const client = await broker.connect();
  let failures = 0;
  void client.relay({
    dialect: "sqlite",
    query: (text, values) => db.prepare(text).all(...values as string[]),
    create: false,
    pollMs: HOUR,
    onError: () => void failures++,
  });
  for (let i = 0; i < 2_000 && failures < 3; i++) await realSleep(10);
  assert(failures >= 3, `${failures} attempts`);
  await broker.close();
  db.close();
});

test("a publish to a full queue continues when a job frees capacity", async () => {
  await using broker = await startTestBroker();
  const client = await broker.connect();
  await client.ensureQueue("full", { maxMessages: 1, delayMs: HOUR });
  const queue = client.queue("full");
  const startMs = broker.now();
  const hours: number[] = [];
  void queue.work(() => void hours.push(Math.round((broker.now() - startMs) / HOUR)));
  const published = (async () => {
    for (let i = 0; i < 6; i++) await queue.publish("x", { timeoutMs: DAY });
  })();
  published.catch(() => {});
  await broker.advance(12 * HOUR, { jobWaitMs: 30_000 });
  assertEquals(hours, [1, 2, 3, 4, 5, 6]);
  await published;
});

test("batches.wait() resolves before the clock moves far past the end of the batch", async () => {
  await using broker = await startTestBroker();
  const client = await broker.connect();
  void client.queue("members").work(() => {});
  const batch = await client.batches.create({ completion: { queue: "done", body: "x" } });
  await batch.add("members", "x", { delayMs: 10 * HOUR });
  await batch.seal();
  const startMs = broker.now();
  const finishedMs = client.batches.wait(batch.id).then(() => broker.now());
  await broker.advance(DAY, { jobWaitMs: 30_000 });
  assertAlmostEquals(await finishedMs - startMs, 10 * HOUR, 5 * MINUTE);
});

test("a relay continues when a job frees capacity in a full queue", async () => {
  const db = outboxDatabase();
  await using broker = await startTestBroker();
  const client = await broker.connect();
  await client.ensureQueue("full", { maxMessages: 1, delayMs: HOUR });
  await client.queue("full").publish("x");
  db.exec("INSERT INTO flowmq_outbox (queue, body) VALUES ('full', 'x'), ('full', 'x')");
  // The backoff is at its maximum, so that it outlasts the test in real time.
  db.exec("UPDATE flowmq_outbox SET attempts = 10");
  const startMs = broker.now();
  const hours: number[] = [];
  void client.queue("full").work(() => {
    hours.push(Math.round((broker.now() - startMs) / HOUR * 10) / 10);
  });
  void client.relay({
    dialect: "sqlite",
    query: (text, values) => db.prepare(text).all(...values as string[]),
    onError() {},
  });
  await broker.advance(4 * HOUR, { jobWaitMs: 30_000 });
  assertEquals(hours, [1, 2, 3]);
  await broker.close();
  db.close();
});
