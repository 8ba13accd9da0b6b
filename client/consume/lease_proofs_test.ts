import { assertEquals, assertInstanceOf } from "@std/assert";
import {
  DeliverBuilder,
  encodePush,
  frameHeaderBytes,
  SettleOperation,
} from "../../lib/wire/mod.ts";
import { outcomeOf, runMicrotasks } from "../../lib/runtime/_testing.ts";
import { FakeNetwork } from "../_testing.ts";
import { LeaseExpiredError } from "../common/errors.ts";
import type { ConnectOptions } from "../common/options.ts";
import type { StandardSchema } from "../typed/standard_schema.ts";
import { loseLeases } from "./_consumer_testing.ts";
import type { Consumer } from "./consumer.ts";

const { ack, extend, return: release } = SettleOperation;

/** A client whose clocks can jump without running a timer, as they do in a stall. */
async function start(options: ConnectOptions = {}, partitions = 1) {
  const network = new FakeNetwork(1, partitions);
  network.addQueue("orders", partitions);
  const { clock, servers } = network;
  const server = servers[0]!;
  const ahead = { wallMs: 0, monotonicMs: 0 };
  const stalling = {
    now: () => clock.now() + ahead.wallMs,
    monotonic: () => clock.monotonic() + ahead.monotonicMs,
    setTimeout: clock.setTimeout.bind(clock),
    clearTimeout: clock.clearTimeout.bind(clock),
  };
  const client = await network.connect({
    ...options,
    runtime: { ...network.runtime, clock: stalling },
  });
  const consumerId = (at = 0) => server.requestsOf("attachConsumer")[at]!.consumerId;
  return {
    clock,
    server,
    client,
    queue: client.queue("orders"),
    consumerId,
    block: (ms: number) => void (ahead.wallMs += ms, ahead.monotonicMs += ms),
    suspend: (ms: number) => void (ahead.wallMs += ms),
    deliver: (...offsets: number[]) =>
      server.deliver(consumerId(), 100, offsets.map((offset) => ({ offset, body: "1" }))),
    settles: () => server.settles.map(({ command }) => [command.operation, ...command.offsets]),
    [Symbol.asyncDispose]: async () => {
      const closed = client.close({ timeoutMs: 1 });
      await clock.advance(100);
      await closed;
    },
  };
}

/** Collects the offsets that a consumer hands out. */
async function collect(consumer: Consumer): Promise<number[]> {
  const offsets: number[] = [];
  outcomeOf((async () => {
    for await (const { offset } of consumer) offsets.push(offset);
  })());
  await runMicrotasks();
  return offsets;
}

for (const stall of ["block", "suspend"] as const) {
  Deno.test(`after a ${stall}, a consumer hands out only the messages that it still leases`, async () => {
    await using rig = await start();
    const offsets = await collect(rig.queue.consume());
    rig.deliver(1, 2, 3);
    rig[stall](31_000);
    loseLeases(rig.server, [2]);
    await rig.clock.advance(100);
    const settles = rig.settles().map(([operation, ...all]) => [operation, ...new Set(all)]);
    assertEquals([offsets, settles], [[1, 3], [[extend, 1, 2, 3], [release, 2]]]);
  });
}

Deno.test("a worker starts no job whose lease ended while the previous handler blocked", async () => {
  await using rig = await start();
  const started: number[] = [];
  outcomeOf(rig.queue.work(({ offset }) => {
    if (started.push(offset) === 1) rig.block(31_000);
  }, { concurrency: 3 }));
  await runMicrotasks();
  loseLeases(rig.server, [2]);
  rig.deliver(1, 2, 3);
  await rig.clock.advance(100);
  assertEquals(started, [1, 3]);
});

for (const api of ["work", "consume", "batches"] as const) {
  Deno.test(`${api}() sends acks and extensions between handlers that block`, async () => {
    await using rig = await start({}, 2);
    const sentAtStart: number[][][] = [];
    const handle = () => {
      sentAtStart.push(rig.settles());
      rig.block(1_000);
    };
    outcomeOf((async () => {
      const leaseMs = 3_000;
      if (api === "work") return void await rig.queue.work(handle, { concurrency: 8, leaseMs });
      const consumer = rig.queue.consume({ leaseMs });
      for await (const one of api === "consume" ? consumer : consumer.batches(1)) {
        handle();
        outcomeOf<unknown>(one.ack());
      }
    })());
    await runMicrotasks();
    // The fake server would respond in the same turn, which no network does.
    rig.server.behavior.settle = () => "silence";
    rig.deliver(1, 2);
    rig.server.deliver(rig.consumerId(1), 101, [{ offset: 7, body: "x" }]);
    // Without responses, each wait lasts until the next sweep.
    await rig.clock.advance(300);
    const offsetsOf = (operation: number) =>
      sentAtStart.map((sent) =>
        sent.filter(([one]) => one === operation).flatMap(([, ...offsets]) => offsets)
      );
    assertEquals(offsetsOf(ack).map(({ length }) => length), [0, 1, 2]);
    assertEquals([2, 7].filter((offset) => offsetsOf(extend)[1]!.includes(offset)), [2, 7]);
  });
}

for (const api of ["work", "consume", "batches"] as const) {
  Deno.test(`blocking handlers of many ${api}() calls take turns and keep their leases`, async () => {
    await using rig = await start();
    const { server, clock } = rig;
    const [count, leaseMs] = [12, 3_000];
    const started: number[] = [];
    const expired: number[] = [];
    const expiresMs = new Map<number, number>();
    const nowMs = () => clock.monotonic() + 900 * started.length;
    const handle = (worker: number) => {
      started.push(worker);
      rig.block(900);
    };
    for (let worker = 0; worker < count; worker++) {
      outcomeOf((async () => {
        if (api === "work") return void await rig.queue.work(() => handle(worker), { leaseMs });
        const consumer = rig.queue.consume({ leaseMs });
        for await (const one of api === "consume" ? consumer : consumer.batches(1)) {
          handle(worker);
          outcomeOf<unknown>(one.ack());
        }
      })());
      await runMicrotasks();
    }
    // Frames are unread until the event loop has turned, and then arrive together.
    const unread: (() => void)[] = [];
    const send = (write: () => void) => {
      if (unread.push(write) > 1) return;
      clock.setTimeout(() => unread.splice(0).forEach((one) => one()), 5);
    };
    const lease = (worker: number, offset: number) => {
      expiresMs.set(offset, nowMs() + leaseMs);
      send(() => server.deliver(rig.consumerId(worker), 100, [{ offset, body: "1" }]));
    };
    const { settle } = server.behavior;
    server.behavior.settle = (received) => {
      const { operation, offsets } = received.command;
      for (const offset of offsets) {
        if (nowMs() >= expiresMs.get(offset)!) expired.push(offset);
        expiresMs.set(offset, nowMs() + leaseMs);
        if (operation === ack && offset < 2 * count) lease(offset % count, offset + count);
      }
      send(() => server.respond(received, settle(received)));
      return "silence";
    };
    const workers = Array.from({ length: count }, (_, worker) => worker);
    for (const worker of workers) lease(worker, worker);
    await clock.advance(1_000);
    assertEquals([expired, started], [[], [...workers, ...workers, ...workers]]);
  });
}

Deno.test("a consumer continues after a block even if no timer runs", async () => {
  await using rig = await start();
  const consumer = rig.queue.consume();
  await runMicrotasks();
  rig.deliver(1, 2);
  await consumer.next();
  rig.block(1_000);
  assertEquals(await collect(consumer), [2]);
});

Deno.test("a batch omits a prefetched message whose lease has ended", async () => {
  await using rig = await start();
  const batches = rig.queue.consume().batches(10);
  await runMicrotasks();
  rig.deliver(1, 2, 3);
  await runMicrotasks();
  rig.block(31_000);
  loseLeases(rig.server, [1]);
  const next = outcomeOf(batches.next());
  await rig.clock.advance(100);
  assertEquals(next.value?.value?.deliveries.map(({ offset }) => offset), [2, 3]);
});

Deno.test("a lease is checked again after a slow validation, which is not repeated", async () => {
  for (const isWorker of [false, true]) {
    await using rig = await start();
    let validations = 0;
    const validate = (value: unknown) => {
      validations++;
      rig.block(31_000);
      return { value };
    };
    const schema: StandardSchema = { "~standard": { version: 1, vendor: "test", validate } };
    const queue = rig.client.queue("orders", { schema });
    const offsets: number[] = isWorker ? [] : await collect(queue.consume());
    if (isWorker) outcomeOf(queue.work(({ offset }) => void offsets.push(offset)));
    await runMicrotasks();
    loseLeases(rig.server, [1]);
    for (const offset of [1, 2]) {
      rig.deliver(offset);
      await rig.clock.advance(300);
    }
    assertEquals([offsets, validations], [[2], 2]);
  }
});

Deno.test("a worker that was idle for many short leases starts a job without a round trip", async () => {
  await using rig = await start();
  outcomeOf(rig.queue.work(() => {}, { leaseMs: 300 }));
  await rig.clock.advance(3_099);
  rig.deliver(1);
  await runMicrotasks();
  assertEquals(rig.settles(), [[ack, 1]]);
});

Deno.test("the pongs of a node that relays prove nothing about the leader's deliveries", async () => {
  await using rig = await start();
  const offsets = await collect(rig.queue.consume({ leaseMs: 5_000 }));
  rig.server.behavior.other = ({ request }) =>
    request.kind === "pingLeader" ? "silence" : undefined;
  await rig.clock.advance(6_000);
  loseLeases(rig.server, [1]);
  rig.deliver(1);
  await rig.clock.advance(100);
  assertEquals([offsets, rig.settles()], [[], [[extend, 1], [release, 1]]]);
});

Deno.test("a notice of a late delivery, or of a shorter lease, shortens the proof", async () => {
  await using rig = await start();
  const consumer = rig.queue.consume({ extendForMs: 0 });
  await runMicrotasks();
  loseLeases(rig.server, [1, 2]);
  rig.server.leaseLeftMs = 0;
  rig.deliver(1);
  const next = outcomeOf(consumer.next());
  await rig.clock.advance(100);
  rig.server.leaseLeftMs = undefined;
  const notice = { consumerId: rig.consumerId(), partitionId: 100, leftMs: 30_000, leaseMs: 1_000 };
  rig.server.push(encodePush({ kind: "leaseNotice", ...notice }, 0));
  rig.deliver(2);
  rig.block(1_000);
  await rig.clock.advance(100);
  assertEquals([next, rig.settles()], [{}, [[extend, 1], [release, 1], [extend, 2], [release, 2]]]);
});

Deno.test("extensions follow the queue's lease duration, and a change does not age a message", async () => {
  await using rig = await start();
  await collect(rig.queue.consume({ extendForMs: 8_000 }));
  rig.deliver(1);
  await rig.clock.advance(200);
  const notice = { consumerId: rig.consumerId(), partitionId: 100, leftMs: 3_000, leaseMs: 3_000 };
  rig.server.push(encodePush({ kind: "leaseNotice", ...notice }, 0));
  await rig.clock.advance(20_000);
  assertEquals(rig.settles(), new Array(7).fill([extend, 1]));
  rig.server.dropConnections();
  await rig.clock.advance(100);
  const attaches = rig.server.requestsOf("attachConsumer");
  assertEquals(attaches.map((one) => [one.leaseMs, one.followsQueue]), [
    [30_000, true],
    [3_000, true],
  ]);
});

Deno.test("a long lease is in doubt once the session may have timed out", async () => {
  await using rig = await start({ sessionTimeoutMs: 5_000 });
  const offsets = await collect(rig.queue.consume({ leaseMs: 3_600_000 }));
  loseLeases(rig.server, [1]);
  rig.deliver(1);
  rig.block(5_000);
  await rig.clock.advance(100);
  assertEquals(offsets, []);
});

Deno.test("a lease in doubt delays neither other partitions nor ends a drain", async () => {
  await using rig = await start({}, 2);
  const offsets = await collect(rig.queue.consume({ drain: true }));
  const { settle } = rig.server.behavior;
  rig.server.behavior.settle = () => "silence";
  rig.server.leaseLeftMs = 0;
  rig.deliver(1);
  rig.server.leaseLeftMs = undefined;
  rig.deliver(2);
  rig.server.deliver(rig.consumerId(1), 101, [{ offset: 7, body: "x" }]);
  for (const at of [0, 1]) rig.server.drained(rig.consumerId(at), 100 + at);
  await rig.clock.advance(200);
  assertEquals(offsets, [7]);
  rig.server.respond(rig.server.settles[0]!, settle(rig.server.settles[0]!));
  await runMicrotasks();
  assertEquals(offsets, [7, 1, 2]);
});

Deno.test("a job outlasts an election, but is aborted if its lease stays in doubt", async () => {
  await using rig = await start();
  const stop = new AbortController();
  let aborted: unknown;
  const report = outcomeOf(rig.queue.work(async (_job, signal) => {
    await new Promise((resolve) => signal.addEventListener("abort", resolve));
    aborted = signal.reason;
  }, { leaseMs: 1_000, signal: stop.signal }));
  await runMicrotasks();
  rig.deliver(1);
  await runMicrotasks();
  // Time in which the client did not run says nothing about the cluster.
  rig.block(60_000);
  rig.server.stop();
  await rig.clock.advance(5_000);
  rig.server.start();
  await rig.clock.advance(7_000);
  assertEquals(aborted, undefined);

  rig.server.stop();
  await rig.clock.advance(11_500);
  assertInstanceOf(aborted, LeaseExpiredError);
  rig.server.start();
  await rig.clock.advance(3_000);
  stop.abort();
  await rig.clock.advance(100);
  assertEquals([report.value?.lost, rig.settles().at(-1)], [1, [release, 1]]);
});

Deno.test("receive() releases the messages of a response that has outlasted their lease", async () => {
  await using rig = await start();
  const builder = new DeliverBuilder({ shard: 0, term: 1, consumerId: 0, partitionId: 100 });
  builder.add(1, 1, 1, 1, 0, new Uint8Array([0, 65]), 0, 2);
  const deliveries = builder.finish().subarray(frameHeaderBytes);
  rig.server.behavior.other = ({ request }) => {
    if (request.kind !== "receive") return undefined;
    rig.suspend(30_000);
    return { kind: "received", endsAtMs: 1, deliveries };
  };
  assertEquals(await rig.queue.receive({ waitMs: 0 }), []);
  await runMicrotasks();
  assertEquals(rig.settles(), [[release, 1]]);
  assertEquals((await rig.queue.receive({ waitMs: 0, leaseMs: 1 })).length, 1);
});

Deno.test("a stopped consumer detaches when an extension finds its last lease lost", async () => {
  await using rig = await start();
  const consumer = rig.queue.consume({ leaseMs: 3_000 });
  await runMicrotasks();
  rig.deliver(1);
  await consumer.next();
  consumer.stop();
  loseLeases(rig.server, [1]);
  await rig.clock.advance(2_000);
  assertEquals(rig.server.requestsOf("detachConsumer").length, 1);
});

Deno.test("messages that are checked again after validation keep their order", async () => {
  await using rig = await start();
  const validate = (value: unknown) => ({ value });
  const schema: StandardSchema = { "~standard": { version: 1, vendor: "test", validate } };
  const batches = rig.client.queue("orders", { schema }).consume().batches(10);
  await runMicrotasks();
  rig.deliver(1, 2);
  rig.server.leaseLeftMs = 0;
  rig.deliver(3);
  await runMicrotasks();
  const { settle } = rig.server.behavior;
  rig.server.behavior.settle = () => "silence";
  const offsets: number[] = [];
  outcomeOf((async () => {
    for await (const { deliveries } of batches) {
      offsets.push(...deliveries.map((one) => one.offset));
    }
  })());
  await rig.clock.advance(10);
  rig.server.respond(rig.server.settles[0]!, settle(rig.server.settles[0]!));
  await rig.clock.advance(100);
  assertEquals(offsets, [1, 2, 3]);
});

Deno.test("a prefetched message with a long lease outlasts the session timeout", async () => {
  await using rig = await start({ sessionTimeoutMs: 5_000 });
  const consumer = rig.queue.consume({ leaseMs: 300_000 });
  await runMicrotasks();
  rig.deliver(1);
  await rig.clock.advance(12_000);
  const offsets = await collect(consumer);
  await rig.clock.advance(100);
  assertEquals(offsets, [1]);
});
