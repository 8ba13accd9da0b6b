/**
 * Creates the data of the fixtures, and probes the state that no listing shows. Only the generator
 * calls `fill()`. Both the generator and the test call `probe()`.
 *
 * Nothing here expires or becomes due within six hours, so the state does not change while it is
 * recorded or checked.
 *
 * @module
 */

import type { StoredSettings } from "../../format/settings.ts";
import type { Client, Delivery, Queue } from "../../mod.ts";
import { until } from "../waiting.ts";
import { asJson, type Facts } from "./state.ts";

export const DAY_MS = 86_400_000;

/** Each fixture has all data twice, under these name prefixes. A snapshot covers only the first. */
export const PREFIXES = ["snapshot", "log"] as const;

/** Values other than the defaults, by the level that has introduced the settings. */
const EXPLICIT: readonly Partial<StoredSettings>[] = [
  {
    partitions: 3,
    leaseMs: 45_000,
    maxMessages: 9_000,
    maxBytes: 90_000_000,
    overflow: "dropOldest",
    maxDeliveries: 7,
    backoffFirstMs: 250,
    backoffMaxMs: 90_000,
    backoffFactor: 3,
    backoffJitterPercent: 35,
    ttlMs: 30 * DAY_MS,
    deadLetterExpired: true,
    starvationLimit: 12,
    order: "key",
    keyRatePerSecond: 40,
    fairKeys: true,
    historyMs: 2 * DAY_MS,
  },
  {},
  {
    delayMs: DAY_MS,
    ratePerSecond: 7.5,
    deadLetterQueue: "graveyard",
    removeUnusedMs: 300 * DAY_MS,
    tags: { team: "billing", empty: "" },
    messageBytesMax: 4_096,
    receiveWaitMs: 1_500,
  },
  {
    rateBurst: 6,
    retroactiveTtl: true,
    retroactiveDelay: true,
    purgeDeduplication: true,
    resultTtlMs: 3 * DAY_MS,
    resultBytesMax: 2_048,
    maxConcurrency: 9,
    maxReady: 600,
    maxReadyBytes: 6_000_000,
    singleActiveConsumer: true,
    deadLetterOverflow: true,
    maxPriority: 5,
  },
  { maxResults: 300 },
  { keyHeader: "customer", uniqueHeader: "event" },
  { orderedDebounce: true },
];

/** A result that is large enough to be stored only in the log. */
const LARGE_RESULT = "result ".repeat(1_000);

/** The hash of "the password of bob". */
const PASSWORD_HASH = "sha256:c2FsdLJ8odbtR8icx3mhcY4+Vs8MwKgZ1T93l/1i5+AgsKAh";

type Named = (name: string) => string;

/**
 * Creates every kind of state that a feature level has.
 *
 * @returns The IDs that `probe()` needs.
 */
export async function fill(client: Client, level: number, prefix: string): Promise<Facts> {
  const named: Named = (name) => `${prefix}.${name}`;
  await fillSettings(client, level, named);
  await fillMessages(client, named);
  const leaseId = level >= 2 ? await fillLevel2(client, named) : undefined;
  const ids = level >= 3 ? await fillLevel3(client, named) : {};
  if (level >= 4) await fillLevel4(client, level, named);
  if (level >= 5) await fillLevel5(client, named);
  if (level >= 6) await client.topics.create(named("evicting"), { evictStalled: true });
  return { leaseId, ...ids };
}

async function fillSettings(client: Client, level: number, named: Named): Promise<void> {
  await client.createQueue(named("defaults"));
  await client.queue(named("implicit")).publish("created its queue");
  await client.createQueue(named("explicit"), Object.assign({}, ...EXPLICIT.slice(0, level + 1)));
  await client.queue(named("explicit")).publish("inherits", { key: "k", priority: 8 });
  await client.createQueue(named("edited"), { leaseMs: 5_000, maxDeliveries: 3 });
  await client.editQueue(named("edited"), { maxDeliveries: 10, keyConcurrency: 4 });
  await client.queue(named("deleted")).publish("deleted with its queue");
  await client.deleteQueue(named("deleted"));
}

async function fillMessages(client: Client, named: Named): Promise<void> {
  await client.createQueue(named("plain"), { partitions: 2 });
  const plain = client.queue(named("plain"));
  await plain.publish("with everything", {
    key: "a key",
    headers: { color: "blue", größe: "☃" },
    ttlMs: DAY_MS,
    priority: 7,
    unique: "only once",
  });
  await plain.publish(Uint8Array.of(0, 255, 128, 10, 13));
  await plain.publish("");
  await plain.publishBatch([0, 3, 9].map((priority) => ({ body: `p${priority}`, priority })));
  for (const key of ["a", "b", "c"]) await plain.publish(`key ${key}`, { key });
  await plain.publish("delayed", { delayMs: DAY_MS });
  await plain.publish("at a time", { at: Date.now() + 2 * DAY_MS });
  {
    await using producer = await plain.producer("importer");
    await producer.publish("the first of its producer");
  }
  await plain.schedules.add({ id: "leap", cron: "0 3 29 2 *", timeZone: "Asia/Tokyo" });
  await plain.schedules.add({ id: "utc", cron: "30 6 29 2 *", body: "digest", priority: 2 });
  // Level 0 reads the question mark as every day, and later levels as no restriction.
  await plain.schedules.add({ id: "question", cron: "0 3 ? 7 MON" });
  await plain.schedules.add({ id: "paused", everyMs: 30 * DAY_MS, body: "tick", ttlMs: 900 });
  await plain.schedules.pause("paused");

  await client.createQueue(named("failing"), {
    maxDeliveries: 2,
    backoffFirstMs: DAY_MS / 2,
    backoffMaxMs: DAY_MS,
  });
  const failing = client.queue(named("failing"));
  await failing.publishBatch(["rejected", "exhausted", "backs off"].map((body) => ({ body })));
  await settle(failing, 4, (delivery) => {
    if (delivery.text() === "rejected") return delivery.reject("no good");
    if (delivery.text() === "exhausted") return delivery.nack({ delayMs: 0, reason: "twice" });
    return delivery.nack({ reason: "later" });
  });
  await until("both dead letters exist", async () => (await failing.deadLetters()).length === 2);

  await client.createQueue(named("history"), { historyMs: DAY_MS });
  const history = client.queue(named("history"));
  await history.publishBatch(["first", "second"].map((body) => ({ body })));
  await settle(history, 2, (delivery) => {
    return delivery.ack({ publish: [{ queue: named("implicit"), body: "published by an ack" }] });
  });
  await untilReady(client.queue(named("implicit")), 3);

  await client.createQueue(named("paused"), { maxMessages: 3, overflow: "dropOldest" });
  const paused = client.queue(named("paused"));
  await paused.publish("purged");
  await paused.purge();
  for (let i = 0; i < 5; i++) await paused.publish(`${i}`);
  await paused.pause();

  await client.createQueue(named("ordered"), { order: "key" });
  const ordered = client.queue(named("ordered"));
  for (let i = 0; i < 4; i++) await ordered.publish(`${i}`, { key: `k${i % 2}` });
  // The consumer stays open, so that its message is still leased when the node stops.
  await ordered.consume({ prefetch: 1, leaseMs: DAY_MS }).next();
}

/** Returns the ID of a sessionless lease. */
async function fillLevel2(client: Client, named: Named): Promise<string> {
  await client.createQueue(named("windows"));
  const windows = client.queue(named("windows"));
  await windows.publish("acked in its window", { unique: "window", uniqueForMs: DAY_MS });
  await settle(windows, 1, (delivery) => delivery.ack());
  await windows.publish("received");
  const [received] = await windows.receive({ leaseMs: DAY_MS });
  await windows.schedules.add({ id: "late", everyMs: 30 * DAY_MS, delayMs: 500, unique: "run" });

  await client.createQueue(named("copies"));
  await client.createQueue(named("full"), { maxBytes: 1 });
  await client.queue(named("full")).publish("first");
  await client.createQueue(named("hub"), {
    feeds: [
      { queue: named("copies"), headers: { color: "red" } },
      { queue: named("full"), key: "k" },
    ],
    feedsOnly: true,
  });
  const hub = client.queue(named("hub"));
  await hub.publish("copied", { headers: { color: "red" } });
  await hub.publish("matches no feed");
  await untilReady(client.queue(named("copies")), 1);
  // This copy stays in transit, because its target is full.
  await hub.publish("in transit", { key: "k" });
  return received!.leaseId;
}

async function fillLevel3(client: Client, named: Named): Promise<Facts> {
  await client.createQueue(named("invoices"));
  await client.topics.create(named("defaults"));
  await client.topics.create(named("orders"), { fallback: named("copies"), tags: { a: "b" } });
  const [orders, invoices] = [client.topic(named("orders")), client.queue(named("invoices"))];
  await orders.subscribe(named("invoices"), { pattern: "order.paid.*" });
  await orders.publish("one coffee", { routingKey: "order.paid.eu" });
  await untilReady(invoices, 1);
  await invoices.publish("reindex", { unique: "doc", debounceMs: DAY_MS, priority: 15 });
  await client.createQueue(named("to-topic"), {
    deadLetterTopic: named("orders"),
    deadLetterRoutingKey: "order.failed",
    autoDelete: true,
  });
  await client.createQueue(named("forwards"), { deadLetterForward: named("copies") });
  await client.createQueue(named("discards"), { discardDeadLetters: true });

  await client.createQueue(named("jobs"), { resultTtlMs: DAY_MS });
  const jobs = client.queue(named("jobs"));
  const completed = await jobs.publish("cat.jpg");
  await jobs.work(() => ({ url: "/cat.jpg" }), { maxJobs: 1 });
  const canceled = await jobs.publish("dog.jpg");
  await client.cancelJob(canceled.id);

  await client.createQueue(named("albums"));
  const batch = await client.batches.create({
    completion: { queue: named("albums"), body: "album" },
  });
  await batch.add(named("jobs"), "beach.jpg");
  await batch.seal();
  return { jobIds: [completed.id, canceled.id], batchId: batch.id };
}

async function fillLevel4(client: Client, level: number, named: Named): Promise<void> {
  await client.policies.set(named("shop"), {
    pattern: named("shop.*"),
    defaults: { maxDeliveries: 5 },
    limits: { maxBytes: 2 ** 30 },
    maxQueues: 50,
    ...(level >= 5 && {
      memoryQuotaBytes: 1 << 20,
      maxMemoryBytes: 8 << 20,
      diskQuotaBytes: 2 << 20,
      maxDiskBytes: 64 << 20,
    }),
  });
  await client.topics.create(named("limited"), { maxPendingBytes: 1 << 20 });
  await client.createQueue(named("shop.reports"), {
    resultTtlMs: DAY_MS,
    deletionProtection: true,
  });
  const reports = client.queue(named("shop.reports"));
  await reports.publish("report", { jobId: "done" });
  await reports.work(() => LARGE_RESULT, { maxJobs: 1 });
  await reports.publish("report", { jobId: "waiting" });
}

async function fillLevel5(client: Client, named: Named): Promise<void> {
  const imports = client.queue(named("imports"));
  await imports.publishBatch([{ body: "rejected" }, { body: "released" }]);
  await imports.work(async (job) => {
    await job.saveCheckpoint({ of: job.text() });
    await (job.text() === "rejected" ? job.reject("no good") : job.release());
  }, { maxJobs: 2 });
  await until("the dead letter exists", async () => (await imports.deadLetters()).length === 1);

  await client.createQueue(named("hooks"), { fairKeys: true });
  const hooks = client.queue(named("hooks"));
  await hooks.publishBatch(["limited", "other"].map((key) => ({ key, body: key })));
  await hooks.cooldown({ key: "limited", forMs: DAY_MS });
  await hooks.cooldown({ forMs: DAY_MS / 2 });
}

/** Creates users, which enables authentication. Returns the token of an administrator. */
export async function addUsers(
  client: Client,
  level: number,
  connect: (token: string) => Promise<Client>,
): Promise<string> {
  const { token } = await client.users.add("ann", ["admin"]);
  await using admin = await connect(token);
  await admin.users.add("bob", ["publish=log.*", "consume=snapshot.plain"]);
  await admin.users.addToken("bob", { label: "ci", endsAt: Date.now() + 100 * DAY_MS });
  if (level >= 2) await admin.users.addToken("bob", { sqs: true });
  if (level >= 4) await admin.users.setPassword("bob", PASSWORD_HASH);
  if (level >= 5) {
    await admin.users.setLimits("bob", { maxConnections: 20, maxChannels: 30, maxConsumers: 40 });
  }
  return token;
}

/** Uses the data of `fill()`, and returns the results. It changes the data. */
export async function probe(
  client: Client,
  level: number,
  prefix: string,
  ids: Facts,
): Promise<Facts> {
  const queue = (name: string) => client.queue(`${prefix}.${name}`);
  const results: Facts = {};
  const plain = queue("plain");
  const again = await plain.publish("another body", { key: "a key", unique: "only once" });
  results["isDuplicate"] = again.duplicate;
  {
    await using producer = await plain.producer("importer");
    results["nextSequence"] = producer.nextSequence;
  }
  results["replayed"] = (await queue("history").replay({ since: 0 })).count;
  results["replayedBodies"] = await bodiesOf(queue("history"), 2);
  await queue("failing").redriveDeadLetters();
  results["redriven"] = (await bodiesOf(queue("failing"), 2)).sort();
  if (level >= 2) {
    const windows = queue("windows");
    const repeated = await windows.publish("again", { unique: "window", uniqueForMs: DAY_MS });
    results["isInWindow"] = repeated.duplicate;
    const { leaseId } = ids;
    if (typeof leaseId === "string") {
      results["leaseAck"] = await windows.settle([{ leaseId, operation: "ack" }]);
    }
    results["afterTransit"] = await bodiesOf(queue("full"), 2);
  }
  if (level >= 3) {
    results["jobs"] = await Promise.all((ids["jobIds"] as string[]).map((id) => client.job(id)));
    await queue("invoices").publish("reindex again", { unique: "doc", debounceMs: DAY_MS });
    results["debounced"] = await Array.fromAsync(queue("invoices").peek(), (one) => one.text());
    results["members"] = await bodiesOf(queue("jobs"), 1);
    results["completion"] = await bodiesOf(queue("albums"), 1);
    results["batchState"] = (await client.batches.status(`${ids["batchId"]}`)).state;
  }
  if (level >= 4) {
    const reports = queue("shop.reports");
    results["customIds"] = [await reports.job("done"), await reports.job("waiting")];
    const { maxDeliveries, maxBytes } = (await client.createQueue(`${prefix}.shop.new`)).settings;
    results["underPolicy"] = { maxDeliveries, maxBytes };
  }
  if (level >= 5) {
    await queue("imports").redriveDeadLetters();
    const checkpoints: unknown[] = results["checkpoints"] = [];
    await queue("imports").work((job) => void checkpoints.push(job.checkpoint), { maxJobs: 2 });
    results["duringCooldown"] = (await queue("hooks").receive({ waitMs: 0 })).length;
  }
  return asJson(results);
}

/** Acks `count` messages, and returns their bodies. */
async function bodiesOf(queue: Queue, count: number): Promise<string[]> {
  const bodies: string[] = [];
  await settle(queue, count, (delivery) => {
    bodies.push(delivery.text());
    return delivery.ack();
  });
  return bodies;
}

/** Calls `handle` for `count` deliveries, one at a time. */
export async function settle(
  queue: Queue,
  count: number,
  handle: (delivery: Delivery) => Promise<unknown>,
): Promise<void> {
  await using consumer = queue.consume({ prefetch: 1 });
  for (let i = 0; i < count; i++) await handle((await consumer.next()).value!);
}

function untilReady(queue: Queue, count: number): Promise<void> {
  const what = `${queue.name} has ${count} ready messages`;
  return until(what, async () => (await queue.info()).ready === count);
}
