import { AsyncLocalStorage } from "node:async_hooks";
import { assert, assertEquals, assertMatch, assertRejects } from "@std/assert";
import { ErrorCode, SettleOperation } from "../../lib/wire/mod.ts";
import { outcomeOf, runMicrotasks } from "../../lib/runtime/_testing.ts";
import { type Behavior, errorReply } from "../_server_testing.ts";
import { captureWarnings, FakeNetwork, startClient } from "../_testing.ts";
import { FlowMQError, QueueNotFoundError } from "../common/errors.ts";
import { muteFailures } from "../common/warnings.ts";
import type { Delivery } from "../consume/delivery.ts";
import { UnrecoverableError } from "./unrecoverable_error.ts";
import type { JobHandler, WorkOptions, WorkReport } from "./work_options.ts";

const nothing: WorkReport = { acked: 0, nacked: 0, rejected: 0, returned: 0, lost: 0, canceled: 0 };

const noStats = {
  published: 0,
  acked: 0,
  purged: 0,
  leased: 0,
  bytesPublished: 0,
  redelivered: 0,
  consumers: 0,
  nextOffset: 0,
  delayed: 0,
  dead: 0,
  expired: 0,
  dropped: 0,
  repeated: 0,
};

/**
 * Starts a worker for queue "orders" on a fake broker, which delivers only when the test calls it.
 */
async function startWorker(handler: JobHandler, options: WorkOptions = {}, partitions = 1) {
  const { network, server, client, queue } = await startClient({ partitions });
  const stop = new AbortController();
  const outcome = outcomeOf(queue.work(handler, { signal: stop.signal, ...options }));
  await runMicrotasks();
  const consumerId = server.requestsOf("attachConsumer")[0]!.consumerId;
  const deliver = async (...offsets: number[]) => {
    server.deliver(consumerId, 100, offsets.map((offset) => ({ offset, body: `job ${offset}` })));
    await runMicrotasks();
  };
  const { clock } = network;
  const settled = () =>
    server.settles.map(({ command: { operation, offsets, reason } }) => [
      operation,
      [...offsets],
      ...reason === undefined ? [] : [reason],
    ]);
  const end = async () => {
    stop.abort();
    await clock.advance(0);
    return outcome.value;
  };
  return { network, clock, server, client, queue, deliver, settled, end, outcome, stop };
}

/** A handler whose jobs the test completes. */
function heldJobs() {
  const jobs: { job: Delivery; signal: AbortSignal; done(): void; fail(error: unknown): void }[] =
    [];
  const handler: JobHandler = (job, signal) =>
    new Promise<void>((done, fail) => jobs.push({ job, signal, done, fail }));
  return { jobs, handler };
}

Deno.test("a handler that returns acks, one that throws nacks, and an unrecoverable error rejects", async () => {
  const failures: [string | undefined, number][] = [];
  const { server, client, deliver, settled, end } = await startWorker((job) => {
    if (job.offset === 1) throw new Error("no such user");
    if (job.offset === 2) return Promise.reject(new UnrecoverableError("this is no address"));
    if (job.offset === 4) throw undefined;
    return job.offset;
  }, {
    concurrency: 5,
    onFailure: (error, job) => failures.push([(error as Error | undefined)?.message, job.offset]),
  });
  assertEquals(server.requestsOf("attachConsumer")[0]!.prefetch, 5);
  await deliver(0, 1, 2, 3, 4);
  assertEquals(settled(), [
    [SettleOperation.ack, [0]],
    [SettleOperation.nack, [1], "no such user"],
    [SettleOperation.ack, [3]],
    [SettleOperation.nack, [4], "The handler threw undefined"],
    [SettleOperation.reject, [2], "this is no address"],
  ]);
  failures.sort(([, a], [, b]) => a - b);
  assertEquals(failures, [["no such user", 1], ["this is no address", 2], [undefined, 4]]);
  assertEquals(await end(), { ...nothing, acked: 2, nacked: 2, rejected: 1 });
  await client.close();
});

for (const cause of ["close()", "the signal option"]) {
  Deno.test(`shutdownSignal aborts at once after ${cause}, and the job can still be settled`, async () => {
    const { jobs, handler } = heldJobs();
    const { client, deliver, settled, end, stop } = await startWorker(handler, {
      concurrency: 2,
      maxJobs: 2,
    });
    await deliver(0, 1);
    const [early, late] = [jobs[0]!, jobs[1]!];
    const { shutdownSignal } = early.job;
    assert(!shutdownSignal.aborted, "reaching maxJobs is not a shutdown");
    if (cause === "close()") void client.close();
    else stop.abort();
    assert(shutdownSignal.aborted);
    assert(late.job.shutdownSignal.aborted, "also if it is first read after the shutdown began");
    assert(!early.signal.aborted);
    await early.job.release();
    early.done();
    late.done();
    assertEquals(await end(), { ...nothing, acked: 1, returned: 1 });
    assertEquals(settled(), [[SettleOperation.return, [0]], [SettleOperation.ack, [1]]]);
    await client.close();
  });
}

Deno.test("a settle by the handler stands, however the handler ends", async () => {
  const { client, deliver, settled, end } = await startWorker(async (job) => {
    if (job.offset === 0) await job.reject("by hand");
    if (job.offset === 1) void job.nack({ reason: "later" });
    if (job.offset === 2) {
      await job.ack();
      throw new Error("after the ack");
    }
  }, { concurrency: 3 });
  await deliver(0, 1, 2);
  assertEquals(settled(), [
    [SettleOperation.reject, [0], "by hand"],
    [SettleOperation.nack, [1], "later"],
    [SettleOperation.ack, [2]],
  ]);
  assertEquals(await end(), { ...nothing, acked: 1, nacked: 1, rejected: 1 });
  await client.close();
});

Deno.test("a job's signal aborts on timeout, and its failure reason reports the timeout", async () => {
  const { clock, client, deliver, settled, end } = await startWorker(
    (_job, signal) =>
      new Promise((_resolve, reject) => {
        signal.addEventListener("abort", () => reject(new Error("aborted")));
      }),
    { timeoutMs: 3_000 },
  );
  await deliver(0);
  await clock.advance(2_900);
  assertEquals(settled(), []);
  await clock.advance(200);
  assertEquals(settled(), [
    [SettleOperation.nack, [0], "The job timed out after 3000 ms: aborted"],
  ]);
  assertEquals(await end(), { ...nothing, nacked: 1 });
  await client.close();
});

Deno.test("a job that ignores its signal delays the next one only for a limited time", async () => {
  const { jobs, handler } = heldJobs();
  const { clock, client, deliver, settled, end } = await startWorker(handler, { timeoutMs: 1_000 });
  await deliver(0);
  await clock.advance(5_900);
  assertEquals([jobs[0]!.signal.aborted, settled()], [true, []]);
  await clock.advance(300);
  const [[operation, , reason]] = settled() as [[number, number[], string]];
  assertEquals(operation, SettleOperation.nack);
  assert(reason.includes("still running 5000 ms after its signal"), reason);
  await deliver(1);
  assertEquals(jobs.length, 2);
  jobs[1]!.done();
  jobs[0]!.fail(new Error("nobody waits for this"));
  await runMicrotasks();
  assertEquals(await end(), { ...nothing, acked: 1, nacked: 1 });
  await client.close();
});

Deno.test("a job's signal aborts when its lease is lost, and its message is not settled", async () => {
  const { jobs, handler } = heldJobs();
  const { clock, server, client, deliver, settled, end } = await startWorker(handler);
  await deliver(0);
  let isKnown = false;
  server.behavior.attachSession = () =>
    isKnown
      ? { kind: "done", term: 1, index: 1 }
      : errorReply(ErrorCode.sessionNotFound, "forgotten");
  server.dropConnections();
  await clock.advance(1_000);
  isKnown = true;
  assertEquals([jobs[0]!.signal.aborted, jobs[0]!.signal.reason.name], [true, "LeaseExpiredError"]);
  jobs[0]!.done();
  await runMicrotasks();
  assertEquals(settled(), []);
  assertEquals(await end(), { ...nothing, lost: 1 });
  await client.close();
});

Deno.test("leases are extended for as long as a job runs", async () => {
  const { jobs, handler } = heldJobs();
  const { clock, client, deliver, settled, end } = await startWorker(handler, { leaseMs: 30_000 });
  await deliver(0);
  // Longer than the default `extendForMs` of one hour, after which a consumer would stop extending.
  await clock.advance(3_700_000);
  const extensions = settled().length;
  assert(extensions > 360, `${extensions} extensions`);
  jobs[0]!.done();
  await runMicrotasks();
  assertEquals(settled().at(-1), [SettleOperation.ack, [0]]);
  assertEquals(await end(), { ...nothing, acked: 1 });
  await client.close();
});

Deno.test("after an abort, running jobs finish, and those that exceed the grace period are released", async () => {
  const { jobs, handler } = heldJobs();
  const options = { concurrency: 3, graceMs: 2_000 };
  const { clock, server, client, deliver, settled, outcome, stop } = await startWorker(
    handler,
    options,
  );
  await deliver(0, 1, 2);
  stop.abort("the process ends");
  await clock.advance(1_000);
  jobs[0]!.done();
  await clock.advance(900);
  assertEquals([settled(), outcome.value], [[[SettleOperation.ack, [0]]], undefined]);
  assertEquals(jobs[1]!.signal.aborted, false);
  await clock.advance(200);
  assertEquals(jobs[1]!.signal.reason, "the process ends");
  jobs[1]!.fail(new Error("aborted"));
  await clock.advance(4_000);
  assertEquals(outcome.value, undefined);
  await clock.advance(1_100);
  assertEquals(outcome.value, { ...nothing, acked: 1, returned: 2 });
  assertEquals(settled().length, 1);
  assertEquals(server.requestsOf("detachConsumer").length, 1);
  await client.close();
});

Deno.test("an ack is retried through an outage that exceeds every timeout", async () => {
  const { jobs, handler } = heldJobs();
  const { clock, server, client, deliver, settled, end } = await startWorker(handler);
  await deliver(0);
  server.stop();
  await clock.advance(1_000);
  jobs[0]!.done();
  await clock.advance(600_000);
  server.start();
  await clock.advance(6_000);
  assertEquals(settled(), [[SettleOperation.ack, [0]]]);
  assertEquals(await end(), { ...nothing, acked: 1 });
  await client.close();
});

/** Ways in which a worker ends a job although the cluster still has its lease. */
const FAILED_SETTLES: Record<string, [JobHandler, Behavior["settle"]]> = {
  "the handler's release times out": [(job) => job.release({ delayMs: 60_000 }), () => "silence"],
  "the worker's nack is rejected": [
    () => Promise.reject(new Error("failed")),
    () => errorReply(ErrorCode.invalidArgument, "rejected"),
  ],
};

for (const [cause, [handler, settle]] of Object.entries(FAILED_SETTLES)) {
  Deno.test(`a resent delivery does not run again after ${cause}`, async () => {
    const attempts: number[] = [];
    const { clock, server, client, deliver, end } = await startWorker((job, signal) => {
      attempts.push(job.deliveryCount);
      return job.deliveryCount === 1 ? handler(job, signal) : undefined;
    });
    const { settle: confirm } = server.behavior;
    server.behavior.settle = settle;
    await deliver(0);
    await clock.advance(60_000);
    server.behavior.settle = confirm;
    server.dropConnections();
    await clock.advance(1_000);
    // The cluster resends every leased delivery that an attach does not list.
    const { consumerId, held } = server.requestsOf("attachConsumer").at(-1)!;
    assertEquals(held, []);
    await deliver(0);
    server.deliver(consumerId, 100, [{ offset: 0, body: "job 0", deliveryCount: 2 }]);
    await clock.advance(0);
    assertEquals([attempts, await end()], [[1, 2], { ...nothing, lost: 1, acked: 1 }]);
    await client.close();
  });
}

Deno.test("a worker creates its queue unless create is false, and waits for the cluster", async () => {
  const network = new FakeNetwork(1);
  const client = await network.connect({ requestTimeoutMs: 1_000 });
  const missing = client.queue("missing").work(() => {}, { create: false });
  await assertRejects(() => missing, QueueNotFoundError);
  network.servers[0]!.stop();
  const stop = new AbortController();
  const outcome = outcomeOf(client.queue("jobs").work(() => {}, { signal: stop.signal }));
  await network.clock.advance(60_000);
  assertEquals(outcome, {});
  network.servers[0]!.start();
  await network.clock.advance(10_000);
  assertEquals(network.queues.has("jobs"), true);
  stop.abort();
  await network.clock.advance(0);
  assertEquals(outcome.value, nothing);
  await client.close();
});

Deno.test("a worker ends with the error if it lacks a permission, and with its counts if the client is closed", async () => {
  const { server, client, queue } = await startClient();
  server.behavior.attachConsumer = () => errorReply(ErrorCode.permissionDenied, "may not consume");
  const error = await assertRejects(() => queue.work(() => {}), FlowMQError, "may not consume");
  assertEquals(error.code, ErrorCode.permissionDenied);
  server.behavior.attachConsumer = () => ({ kind: "done", term: 1, index: 1 });
  const outcome = outcomeOf(queue.work(() => {}));
  await runMicrotasks();
  await client.close();
  assertEquals(outcome.value, nothing);
  await assertRejects(() => queue.work(() => {}), FlowMQError, "closed");
});

Deno.test("a draining worker ends when nothing is ready, and a handler can stop the worker at any job", async () => {
  const { clock, server, client, queue, deliver, outcome } = await startWorker(() => {}, {
    drain: true,
  });
  // The queue reports ready messages but delivers none, as under a rate limit.
  let ready = 6;
  server.behavior.other = ({ request }) =>
    request.kind === "queueStats" && request.partitionIds.length > 0
      ? { kind: "queueStatsReply", partitions: [{ ...noStats, partitionId: 100, ready }] }
      : undefined;
  await deliver(0);
  await clock.advance(3_000);
  assertEquals(outcome.value, undefined);
  ready = 0;
  await clock.advance(1_000);
  assertEquals(outcome.value, { ...nothing, acked: 1 });
  const stop = new AbortController();
  const next = outcomeOf(queue.work((job) => {
    if (job.offset === 5) stop.abort();
  }, { concurrency: 3, signal: stop.signal }));
  await runMicrotasks();
  const { consumerId } = server.requestsOf("attachConsumer").at(-1)!;
  server.deliver(consumerId, 100, [4, 5, 6].map((offset) => ({ offset, body: "x" })));
  await clock.advance(0);
  assertEquals(next.value, { ...nothing, acked: 2 });
  await client.close();
});

Deno.test("invalid worker options are rejected", async () => {
  const { client, queue } = await startClient();
  const cannot = (options: object, text: string) =>
    assertRejects(() => queue.work(() => {}, options), Error, text);
  await cannot({ concurrency: 0 }, "concurrency: it must be an integer from 1 to 65536, but is 0");
  await cannot({ concurrency: "5" }, 'but is the string "5"');
  await cannot({ concurency: 5 }, "did you mean concurrency?");
  await cannot({ timeoutMs: -1 }, "timeoutMs");
  await cannot({ maxJobs: 0 }, "maxJobs: it must be a positive integer, but is 0");
  await cannot({ leaseMs: 5 }, "leaseMs");
  await cannot({ signal: 1 }, "not an AbortSignal");
  await cannot({ onFailure: "log" }, "onFailure that is not a function");
  await assertRejects(() => queue.work(undefined as never), TypeError, "handler that is not a");
  await assertRejects(() => queue.work(async function* () {}), TypeError, "generator function");
  await client.close();
});

Deno.test("a worker with concurrency 1 leases one message, whichever partitions have messages", async () => {
  const { jobs, handler } = heldJobs();
  const { clock, server, client, end } = await startWorker(handler, {}, 4);
  const attached = () =>
    server.requestsOf("attachConsumer").map(({ partitionId, prefetch }) => [partitionId, prefetch]);
  assertEquals(attached().length, 1);
  const [[first]] = attached() as [[number, number]];
  // The fake broker's polls first report no messages, then one partition with messages.
  const other = [100, 101, 102, 103].find((id) => id !== first)!;
  let full: number[] = [];
  server.behavior.other = ({ request }) => {
    if (request.kind !== "awaitMessages") return undefined;
    if (full.length > 0 || request.waitMs === 0) {
      return { kind: "messagesAwaited", partitions: full };
    }
    return "silence";
  };
  full = [other];
  const { consumerId } = server.requestsOf("attachConsumer")[0]!;
  server.drained(consumerId, first);
  await clock.advance(1_000);
  assertEquals(attached().at(-1), [other, 1]);
  assertEquals(server.requestsOf("detachConsumer").map(({ partitionId }) => partitionId), [first]);
  assertEquals(jobs, []);
  await end();
  await client.close();
});

Deno.test("a new worker creates a queue that another client deleted after this one used it", async () => {
  const { network, server, client, queue } = await startClient();
  await queue.publish("cached");
  network.queues.delete("orders");
  const stop = new AbortController();
  const work = queue.work(() => {}, { signal: stop.signal });
  await runMicrotasks();
  const attached = server.requestsOf("attachConsumer").map(({ partitionId }) => partitionId);
  stop.abort();
  await work;
  await client.close();
  assertEquals(attached, [200]);
});

Deno.test("a worker does not use its partition ids in a cluster that has replaced its own", async () => {
  await captureWarnings(async () => {
    const { network, clock, server, client, end } = await startWorker(() => {}, {}, 3);
    // In the new cluster, the same ids belong to another queue, which has messages.
    const { partitions, ...orders } = network.queues.get("orders")!;
    network.queues.clear();
    network.queues.set("other", { ...orders, name: "other", partitions });
    network.clusterId = "cluster-2";
    server.behavior.other = ({ request }) =>
      request.kind === "awaitMessages"
        ? { kind: "messagesAwaited", partitions: partitions.map(({ id }) => id) }
        : undefined;
    server.dropConnections();
    const before = server.requestsOf("attachConsumer").length;
    await clock.advance(10_000);
    assertEquals(server.requestsOf("attachConsumer").slice(before), []);
    // The queue comes back with the same id, but with other partitions.
    const renumbered = partitions.map((partition) => ({ ...partition, id: partition.id + 50 }));
    network.queues.set("orders", { ...orders, partitions: renumbered });
    await clock.advance(1_000);
    const attached = server.requestsOf("attachConsumer").slice(before);
    assert(attached.length > 0 && attached.every(({ partitionId }) => partitionId >= 150));
    await end();
    await client.close();
  });
});

/** A handler that returns normally when its signal is aborted. */
const returnsOnAbort: JobHandler = (_job, signal) =>
  new Promise<void>((resolve) => signal.addEventListener("abort", () => resolve()));

Deno.test("a job that returns after its timeout has failed", async () => {
  const { clock, client, deliver, settled, end } = await startWorker(returnsOnAbort, {
    timeoutMs: 1_000,
  });
  await deliver(0);
  await clock.advance(1_200);
  assertEquals(settled(), [[SettleOperation.nack, [0], "The job timed out after 1000 ms"]]);
  assertEquals(await end(), { ...nothing, nacked: 1 });
  await client.close();
});

Deno.test("a job that returns after the grace period is released, unless it acks explicitly", async () => {
  const { clock, client, deliver, settled, stop, outcome } = await startWorker(
    async (job, signal) => {
      await returnsOnAbort(job, signal);
      if (job.offset === 1) await job.ack();
    },
    { graceMs: 1_000, concurrency: 2 },
  );
  await deliver(0, 1);
  stop.abort();
  await clock.advance(1_200);
  assertEquals(settled(), [[SettleOperation.ack, [1]]]);
  assertEquals(outcome.value, { ...nothing, acked: 1, returned: 1 });
  await client.close();
});

Deno.test("an aborted job is reported as lost if no node confirms its release", async () => {
  const { clock, server, client, deliver, stop, outcome } = await startWorker(returnsOnAbort, {
    graceMs: 0,
  });
  await deliver(0);
  server.stop();
  stop.abort();
  await clock.advance(6_000);
  assertEquals(outcome.value, { ...nothing, lost: 1 });
  await Promise.all([client.close({ timeoutMs: 1 }), clock.advance(100)]);
});

Deno.test("maxJobs limits how many jobs start, and only a shutdown limits their time", async () => {
  const { jobs, handler } = heldJobs();
  const { clock, server, client, deliver, stop, outcome } = await startWorker(handler, {
    maxJobs: 2,
    concurrency: 5,
  });
  assertEquals(server.requestsOf("attachConsumer")[0]!.prefetch, 2);
  await deliver(0, 1, 2);
  await clock.advance(120_000);
  assertEquals(jobs.map(({ signal }) => signal.aborted), [false, false]);
  jobs[0]!.done();
  stop.abort();
  await clock.advance(19_900);
  assertEquals(jobs[1]!.signal.aborted, false);
  await clock.advance(5_200);
  assertEquals([jobs.length, outcome.value], [2, { ...nothing, acked: 1, returned: 1 }]);
  await client.close();
});

Deno.test("a message that arrives after the stop is released before a long job lets its lease expire", async () => {
  const { jobs, handler } = heldJobs();
  const { clock, client, deliver, settled, stop, outcome } = await startWorker(handler, {
    concurrency: 2,
    leaseMs: 3_000,
    graceMs: Infinity,
  });
  await deliver(0);
  stop.abort();
  await deliver(0, 1);
  await clock.advance(2_900);
  const others = settled().filter(([operation]) => operation !== SettleOperation.extend);
  assertEquals(others, [[SettleOperation.return, [1]]]);
  jobs[0]!.done();
  await clock.advance(0);
  assertEquals([jobs.length, outcome.value], [1, { ...nothing, acked: 1 }]);
  await client.close();
});

Deno.test("close() waits for the whole grace period, and running jobs can publish", async () => {
  const { jobs, handler } = heldJobs();
  const { clock, client, queue, deliver, outcome } = await startWorker(async (job, signal) => {
    await handler(job, signal);
    await queue.publish("next");
  }, { graceMs: 120_000 });
  await deliver(0);
  const closing = client.close();
  await assertRejects(() => queue.work(() => {}), FlowMQError, "closed");
  await clock.advance(100_000);
  assertEquals(jobs[0]!.signal.aborted, false);
  jobs[0]!.done();
  await clock.advance(100);
  await closing;
  assertEquals(outcome.value, { ...nothing, acked: 1 });
  await assertRejects(() => queue.publish("late"), FlowMQError, "closed");
});

Deno.test("close() with a timeout releases unfinished jobs within it", async () => {
  const { jobs, handler } = heldJobs();
  const { clock, server, client, deliver, outcome } = await startWorker(handler);
  await deliver(0);
  const closing = outcomeOf(client.close({ timeoutMs: 4_000 }).then(() => "closed"));
  await clock.advance(2_900);
  assertEquals(jobs[0]!.signal.aborted, false);
  await clock.advance(1_000);
  assertEquals([closing.value, outcome.value], ["closed", { ...nothing, returned: 1 }]);
  assertEquals(server.requestsOf("detachConsumer").length, 1);
});

Deno.test("a second close() with a timeout shortens the first", async () => {
  const { clock, client, deliver, outcome } = await startWorker(heldJobs().handler);
  await deliver(0);
  const calls = [client.close(), client.close({ timeoutMs: 1_000 })];
  const closing = outcomeOf(Promise.all(calls).then(() => "closed"));
  await clock.advance(1_000);
  assertEquals([closing.value, outcome.value], ["closed", { ...nothing, returned: 1 }]);
  await client.close({ timeoutMs: 1_000 });
  assertEquals(clock.timerCount, 0);
});

async function failuresLogged(work: () => Promise<void>): Promise<string[]> {
  muteFailures(false);
  return await captureWarnings(work).finally(() => muteFailures(true));
}

Deno.test("without onFailure, failed attempts are logged once per second, and all are counted", async () => {
  const { clock, client, deliver } = await startWorker((job) => {
    if (job.offset === 3) return job.nack({ reason: "busy" });
    throw new TypeError("no such user");
  }, { concurrency: 5 });
  const lines = await failuresLogged(async () => {
    await deliver(0, 1, 2);
    await clock.advance(1_000);
    await deliver(3);
    await client.close();
  });
  assertEquals(lines, [
    "FlowMQ job orders/0/0 failed: no such user",
    "FlowMQ job orders/0/2 failed: no such user (and 1 more since the last line)",
    "FlowMQ job orders/0/3 failed: busy",
  ]);
});

Deno.test("onFailure sees nack() and reject(), and replaces the log", async () => {
  const down = new Error("the API is down");
  const settles: ((job: Delivery) => unknown)[] = [
    (job) => job.nack({ reason: down, delayMs: 5 }),
    (job) => job.reject("invalid"),
    (job) => job.nack(),
    (job) => job.release({ reason: "not yet" }),
    (job) => job.nack({ delayMs: NaN }),
  ];
  const errors: unknown[] = [];
  const { client, deliver, settled } = await startWorker((job) => settles[job.offset]!(job), {
    onFailure: (error) => errors.push(error),
  });
  const lines = await failuresLogged(async () => {
    for (const offset of settles.keys()) await deliver(offset);
  });
  assertEquals([lines, errors.length, errors[0], errors[1]], [[], 4, down, "invalid"]);
  assertMatch(String(errors[2]), /nacked the job without a reason/);
  assertMatch(String(errors[3]), /RangeError: Cannot use delayMs: .* but is NaN/);
  assertEquals(settled().at(-1)!.slice(0, 2), [SettleOperation.nack, [4]]);
  await client.close();
});

Deno.test("a job is not acked if its handler catches the error of an invalid retry", async () => {
  const retries: ((job: Delivery) => unknown)[] = [
    (job) => job.nack({ delayMs: NaN }),
    (job) => job.release({ checkpoint: new Date() }),
    (job) => job.cooldown({ forMs: NaN }),
  ];
  const { client, deliver, settled } = await startWorker(async (job) => {
    try {
      await retries[job.offset]!(job);
    } catch {
      // A program would log the error here.
    }
  });
  for (const offset of retries.keys()) await deliver(offset);
  assertEquals(
    settled().map((settle) => settle.slice(0, 2)),
    retries.map((_retry, offset) => [SettleOperation.nack, [offset]]),
  );
  await client.close();
});

Deno.test("an async onFailure may fail, and the worker waits for it", async () => {
  const logged = Promise.withResolvers<void>();
  const { client, deliver, end, outcome } = await startWorker(() => Promise.reject("failed"), {
    onFailure: () => logged.promise,
  });
  await deliver(0);
  assertEquals(await end(), undefined);
  const warnings = await failuresLogged(async () => {
    logged.reject(new Error("the log is down"));
    await runMicrotasks();
  });
  assertMatch(warnings.join(), /failed: failed. onFailure threw: the log is down/);
  assertEquals(outcome.value, { ...nothing, nacked: 1 });
  await client.close();
});

Deno.test("onFailure gets an error thrown after the handler has settled the message", async () => {
  const errors: unknown[] = [];
  const { client, deliver, end } = await startWorker(async (job) => {
    await (job.offset === 0 ? job.ack() : job.nack());
    throw `after ${job.offset}`;
  }, { concurrency: 2, onFailure: (error) => errors.push(error) });
  await deliver(0, 1);
  assertEquals(await end(), { ...nothing, acked: 1, nacked: 1 });
  assertEquals(errors.toSorted(), ["after 0", "after 1"]);
  await client.close();
});

Deno.test("a job fails if its ack cannot publish, whether or not the handler awaits the ack", async () => {
  const errors: unknown[] = [];
  const { clock, client, deliver, settled, end } = await startWorker(async (job) => {
    const ack = job.ack({ publish: [{ queue: "missing", body: "next", create: false }] });
    if (job.offset === 1) await ack.catch(() => {});
  }, { onFailure: (error) => errors.push(error) });
  for (const offset of [0, 1]) {
    await deliver(offset);
    await clock.advance(0);
  }
  assertEquals(settled().map(([operation]) => operation), Array(2).fill(SettleOperation.nack));
  assertEquals(await end(), { ...nothing, nacked: 2 });
  assertEquals(errors.map((error) => error instanceof QueueNotFoundError), [true, true]);
  await client.close();
});

Deno.test("handlers and onFailure run in the async context of work(), and jobs do not share one", async () => {
  const storage = new AsyncLocalStorage<string>();
  const { server, client, queue } = await storage.run("connect", () => startClient());
  const seen: (string | undefined)[] = [];
  const working = storage.run("work", () =>
    queue.work(() => {
      seen.push(storage.getStore());
      storage.enterWith("job");
      throw new Error("failed");
    }, { concurrency: 2, onFailure: () => seen.push(storage.getStore()) }));
  await runMicrotasks();
  const { consumerId } = server.requestsOf("attachConsumer")[0]!;
  server.deliver(consumerId, 100, [0, 1, 2].map((offset) => ({ offset, body: "x" })));
  await runMicrotasks();
  await Promise.all([client.close(), working]);
  assertEquals(seen, Array(6).fill("work"));
});

Deno.test("a slot moves on at once when its partition has nothing more to deliver", async () => {
  const { clock, server, client, end } = await startWorker(() => {}, {}, 2);
  const { consumerId, partitionId: first } = server.requestsOf("attachConsumer")[0]!;
  const other = first === 100 ? 101 : 100;
  server.behavior.other = ({ request }) => {
    if (request.kind !== "awaitMessages") return undefined;
    return request.partitions.includes(other)
      ? { kind: "messagesAwaited", partitions: [other] }
      : "silence";
  };
  server.deliver(consumerId, first, [{ offset: 0, body: "x" }]);
  await runMicrotasks();
  await clock.advance(2);
  assertEquals(server.requestsOf("attachConsumer").at(-1)!.partitionId, other);
  await end();
  await client.close();
});
