/**
 * Workers and consumers of one process whose handlers block the event loop, in virtual time.
 *
 * @module
 */

import { assert, assertEquals } from "@std/assert";
import { captureWarnings } from "../../../client/_testing.ts";
import type { StandardSchema } from "../../../client/typed/standard_schema.ts";
import { connect, type Delivery, type Queue } from "../../../mod.ts";
import type { Clock, Dialer } from "../../../lib/runtime/runtime.ts";
import { Random } from "../world/random.ts";
import { Machine } from "../world/world.ts";
import { ScenarioHarness } from "./harness.ts";

const SEEDS = 40;
const APIS = ["work", "consume", "batches", "shared loops"] as const;
const BACKLOG = 400;

const schema: StandardSchema = {
  "~standard": { version: 1, vendor: "test", validate: (value) => ({ value }) },
};

/**
 * Connects a client that can block. Virtual time cannot pass inside a handler, so the client's
 * clock runs ahead, and its events and later writes wait until the cluster has caught up.
 */
async function connectBlocking(stage: ScenarioHarness) {
  const { world, world: { timeline }, cluster: { network, nodes } } = stage;
  const machine = new Machine(world, "10.0.2.1");
  network.add(machine);
  const process = machine.spawn("blocking client", world.random.fork());
  let blockedUntilMs = 0;
  const aheadMs = () => Math.max(0, blockedUntilMs - world.nowMs);
  const clock: Clock = {
    now: () => process.clock.now() + Math.round(aheadMs()),
    monotonic: () => process.clock.monotonic() + aheadMs(),
    setTimeout: (callback, ms) => process.clock.setTimeout(callback, ms + aheadMs()),
    clearTimeout: (id) => process.clock.clearTimeout(id),
  };
  const dialer: Dialer = {
    async connect(address, signal) {
      const stream = await network.dialer(process).connect(address, signal);
      return {
        remoteAddress: stream.remoteAddress,
        read: (buffer) => stream.read(buffer),
        close: () => stream.close(),
        async write(bytes) {
          if (aheadMs() > 0) await new Promise<void>((wake) => timeline.after(aheadMs(), wake));
          return await stream.write(bytes);
        },
      };
    },
  };
  const runtime = { clock, dialer, random: process.random.next };
  const servers = nodes.map((node) => `${node.machine.name}:7400`);
  const client = await stage.wait(connect(servers, { runtime }));
  const block = (ms: number): void => {
    const untilMs = blockedUntilMs = world.nowMs + aheadMs() + ms;
    process.pause();
    timeline.after(aheadMs(), () => untilMs === blockedUntilMs && process.resume());
  };
  return { client, block, nowMs: () => world.nowMs + aheadMs() };
}

async function read(
  queue: Queue,
  api: typeof APIS[number],
  prefetch: number,
  timeoutMs: number,
  handle: (deliveries: readonly Delivery[]) => void,
): Promise<unknown> {
  const options = { concurrency: prefetch, timeoutMs };
  if (api === "work") return await queue.work((job) => handle([job]), options);
  const consumer = queue.consume({ prefetch });
  const loop = async () => {
    for await (const one of api === "batches" ? consumer.batches(3) : consumer) {
      handle("deliveries" in one ? one.deliveries : [one]);
      await one.ack().catch(() => {});
    }
  };
  return await Promise.all(api === "shared loops" ? [loop(), loop(), loop()] : [loop()]);
}

/** With `hasShortLeases`, some queues have leases that every block of the others outlasts. */
async function run(seed: number, hasShortLeases: boolean): Promise<void> {
  const random = new Random(seed);
  const pick = <T>(values: readonly T[]): T => values[random.below(values.length)]!;
  const stage = new ScenarioHarness(seed, { nodes: 1 });
  await stage.start();
  const { client: admin } = await stage.connect(stage.cluster.nodes, {});
  const readers = Array.from({ length: random.integer(2, 4) }, (_, i) => {
    const isShort = hasShortLeases && i % 2 === 1;
    return {
      name: `jobs-${i}`,
      api: pick(APIS),
      prefetch: pick([1, 5, 100]),
      hasSchema: random.chance(0.3),
      leaseMs: hasShortLeases && !isShort ? 30_000 : pick([3_000, 3_500]),
      // A prefetched message has the limit of a job that has waited.
      blockMs: !hasShortLeases ? pick([5, 300, 900]) : isShort ? 5 : 4_000,
      isShort,
      starts: 0,
    };
  });
  for (const { name, leaseMs, isShort } of readers) {
    const settings = { leaseMs, maxDeliveries: isShort ? 3 : 1, backoffFirstMs: 100 };
    await stage.wait(admin.createQueue(name, settings));
    const messages = Array.from({ length: BACKLOG }, (_, i) => ({ body: `"${name}-${i}"` }));
    await stage.wait(admin.queue(name).publishBatch(messages));
  }
  const { client, block, nowMs } = await connectBlocking(stage);
  const started = new Set<string>();
  const overlapping: string[] = [];
  let isOver = false;
  for (const reader of readers) {
    const { name, hasSchema } = reader;
    const queue = hasSchema ? client.queue(name, { schema }) as Queue : client.queue(name);
    read(queue, reader.api, reader.prefetch, 2 * reader.blockMs + 1_000, (deliveries) => {
      if (isOver) return;
      for (const delivery of deliveries) {
        started.add(delivery.text());
        // A start long after the last event means that another handler has blocked since the claim.
        const isAfterBlock = nowMs() - stage.world.nowMs > 200;
        if (isAfterBlock || !delivery.isHeld || !delivery.verify()) overlapping.push(delivery.id);
      }
      reader.starts++;
      block(reader.blockMs);
    }).catch(() => {});
    if (random.chance(0.3)) await stage.pass(random.between(0, 5));
  }
  await stage.pass(hasShortLeases ? 60_000 : 20_000);
  isOver = true;
  const label = `seed ${seed}: ${JSON.stringify(readers)}`;
  assertEquals(overlapping, [], label);
  for (const { name, starts, isShort } of readers) {
    assert(starts >= 3, `${name} starves in ${label}`);
    const { dead } = await stage.wait(admin.queue(name).info());
    if (dead === 0) continue;
    // A short lease can also expire between the start of a job and its ack.
    assert(isShort, `${name} has lost a lease in ${label}`);
    const letters = await stage.wait(admin.queue(`${name}.dead`).receive({ max: dead }));
    assertEquals(letters.map((one) => one.text()).filter((body) => !started.has(body)), [], label);
  }
}

Deno.test("blocking handlers start on running leases, keep them, and take turns", async () => {
  for (let seed = 1; seed <= SEEDS; seed++) await run(seed, false);
});

Deno.test("a consumer whose leases expire in every block of another one makes progress", async () => {
  await captureWarnings(async () => {
    for (let seed = 1; seed <= SEEDS; seed++) await run(seed, true);
  });
});

Deno.test("a consumer that finds a lost lease in its own turn recovers before the next block", async () => {
  await captureWarnings(async () => {
    for (const seed of [12, 38, 185]) await run(seed, true);
  });
});

Deno.test("a job that loses its lease between validation and start uses no attempt", async () => {
  await captureWarnings(() => run(108, true));
});

Deno.test("a block of another handler during a job's validation does not time the job out", async () => {
  const stage = new ScenarioHarness(1, { nodes: 1 });
  await stage.start();
  const { client, block } = await connectBlocking(stage);
  await stage.wait(client.createQueue("jobs", { maxDeliveries: 1 }));
  await stage.wait(client.queue("jobs").publish(1));
  const validation = Promise.withResolvers<{ value: unknown }>();
  const slowSchema = {
    "~standard": { ...schema["~standard"], validate: () => validation.promise },
  };
  const working = client.queue("jobs", { schema: slowSchema })
    .work(() => {}, { timeoutMs: 1_000, maxJobs: 1 });
  await stage.pass(200);
  block(4_000);
  await stage.pass(4_200);
  validation.resolve({ value: 1 });
  assertEquals((await stage.wait(working)).acked, 1);
});
