/**
 * Migrating from BullMQ. Each BullMQ call is a comment above its FlowMQ equivalent.
 *
 *     flowmq dev
 *     deno run -A from_bullmq.ts
 */

// import { Queue, UnrecoverableError, Worker } from "bullmq";
import { connect, UnrecoverableError } from "http://127.0.0.1:7401/client.js";

// const connection = { host: "127.0.0.1", port: 6379 };
await using client = await connect();

// const queue = new Queue("mails", {
//   connection,
//   defaultJobOptions: { attempts: 5, backoff: { type: "exponential", delay: 1_000 } },
// });
await client.ensureQueue("mails", { maxDeliveries: 5, backoffFirstMs: 1_000, backoffFactor: 2 });
const queue = client.queue("mails");

// await queue.add("welcome", { to: "ada" });
await queue.publish({ name: "welcome", to: "ada" });

// await queue.add("reminder", { to: "ada" }, { delay: 1_000, jobId: "reminder-ada" });
await queue.publish({ name: "reminder", to: "ada" }, { delayMs: 1_000, unique: "reminder-ada" });

// await queue.add("password", { to: "bob" }, { priority: 1 }); Among prioritized jobs, the lowest
// number runs first.
await queue.publish({ name: "password", to: "bob" }, { priority: 9 }); // The highest number runs first.

// await queue.addBulk([{ name: "welcome", data: { to: "bob" } }, { name: "welcome", data: {} }]);
await queue.publishBatch([{ body: { name: "welcome", to: "bob" } }, { body: { name: "welcome" } }]);

// await queue.upsertJobScheduler("digest", { pattern: "0 7 * * *", tz: "Europe/Berlin" }, {
//   name: "digest",
//   data: { to: "all" },
// });
await queue.schedules.ensure("digest", {
  cron: "0 7 * * *",
  timeZone: "Europe/Berlin",
  body: { name: "digest", to: "all" },
});

let count = 0;
const end = new AbortController();

// const worker = new Worker("mails", async (job) => {
//   if (job.data.to === undefined) throw new UnrecoverableError("missing recipient");
//   console.log(job.name, job.data.to, job.attemptsMade);
// }, { connection, concurrency: 5 });
// worker.on("failed", (job, error) => console.error(job?.id, error.message));
const working = queue.work((job) => {
  if (++count === 5) end.abort();
  const mail = job.value as { readonly name: string; readonly to?: string };
  if (mail.to === undefined) throw new UnrecoverableError("missing recipient");
  console.log(mail.name, mail.to, job.deliveryCount - 1);
}, {
  concurrency: 5,
  signal: end.signal,
  onFailure: (error, job) => console.error(job.id, (error as Error).message),
});

// process.on("SIGTERM", () => worker.close());
Deno.addSignalListener("SIGTERM", () => end.abort());
await working;

// for (const job of await queue.getFailed()) console.log(job.id, job.failedReason);
for (const { death } of await queue.deadLetters()) console.log("failed:", death?.detail);
