/**
 * Scenario tests for a queue that moves between shards while a client uses every settle operation.
 *
 * @module
 */

import { assertEquals } from "@std/assert";
import type { Delivery } from "../../../client/mod.ts";
import { HEALTHY_NETWORK } from "../world/network.ts";
import { searchSize } from "../../search_size.ts";
import { type ScenarioClient, ScenarioHarness } from "./harness.ts";

/**
 * The target shards of the two partitions in each move. Some moves return to a shard that already
 * has the client's session.
 */
const MOVES = [[1, 1], [0, 0], [1, 2], [0, 1], [2, 0], [0, 1]];

/** Request timeout, in virtual milliseconds. */
const PATIENCE_MS = 15_000;

const LEASE_MS = 5_000;

/** Settles messages, choosing the operation by message number. */
class Worker {
  /** How many messages are done, and how many copies were published with their acks. */
  readonly counts = { done: 0, copies: 0 };
  readonly failures: unknown[] = [];
  /** By partition: the newest message received. */
  readonly #newest = new Map<number, number>();
  readonly #release = Promise.withResolvers<void>();

  async consume(deliveries: AsyncIterable<Delivery>): Promise<void> {
    for await (const delivery of deliveries) {
      const { partition, offset, deliveryCount } = delivery;
      if (deliveryCount === 1) {
        if (offset < (this.#newest.get(partition) ?? 0)) this.failures.push(`${offset} is late`);
        this.#newest.set(partition, offset);
      }
      this.#settle(delivery).catch((error) => this.failures.push(error));
    }
  }

  /** Resumes the messages that it has kept leased since the start. */
  release(): void {
    this.#release.resolve();
  }

  async #settle(delivery: Delivery): Promise<void> {
    const number = Number(/^message-(\d+)/.exec(delivery.text())![1]);
    if (number < 4) await this.#release.promise;
    const way = number % 5;
    if (way === 1 && delivery.deliveryCount === 1) return void await delivery.nack({ delayMs: 5 });
    if (way === 2) {
      await delivery.ack({ publish: [{ queue: "copies", body: `copy-${number} ` }] });
      this.counts.copies++;
    } else if (way === 3) await delivery.reject("a test");
    else await delivery.ack();
    this.counts.done++;
  }
}

/** Moves a queue repeatedly while it is in use, with a fault during each move. */
async function useMovingQueue(
  seed: number,
  injectFault: (stage: ScenarioHarness, user: ScenarioClient) => void,
): Promise<void> {
  const stage = new ScenarioHarness(seed, { shards: 3 });
  const { cluster: { nodes, network, queueChecker }, world } = stage;
  const latencyMs = world.random.magnitude(0.1, 10);
  network.settings = { ...HEALTHY_NETWORK, latencyMs, jitterMs: 2 * latencyMs };
  await stage.start();
  const user = await stage.connect(nodes, { name: "user", requestTimeoutMs: PATIENCE_MS });
  const { client: mover } = await stage.connect(nodes, { name: "mover" });
  const { client } = user;
  await stage.wait(client.createQueue("orders", { partitions: 2, leaseMs: LEASE_MS }));
  const worker = new Worker();
  const { counts, failures } = worker;
  const consuming = worker.consume(client.queue("orders").consume({ prefetch: 20 }));
  let published = 0;
  const publish = async (ms: number) => {
    for (let passedMs = 0; passedMs < ms; passedMs += 3) {
      published++;
      void stage.publish(client, "orders", PATIENCE_MS);
      await stage.pass(3);
    }
  };
  const beganMs = world.nowMs;
  for (const shards of MOVES) {
    const moved = mover.queue("orders").move({ shards });
    await publish(world.random.below(50));
    injectFault(stage, user);
    await publish(world.random.below(50));
    await stage.wait(moved);
  }
  // By then the leases of the messages that are held have been extended.
  await stage.pass(Math.max(0, beganMs + 1.5 * LEASE_MS - world.nowMs));
  worker.release();
  // A message that the client missed would be redelivered when its lease expires.
  await stage.pass(LEASE_MS / 2);
  assertEquals([failures, counts.done], [[], published], `seed ${seed}`);
  assertEquals(queueChecker.inFlight(), 0);
  assertEquals((await stage.wait(client.queue("copies").info())).published, counts.copies);
  await stage.wait(Promise.all([client.close(), mover.close(), consuming]));
  await stage.end();
}

Deno.test("every settle on a moving queue gets a response, and every message is delivered", async () => {
  for (let seed = 1; seed <= searchSize(6); seed++) await useMovingQueue(seed, () => {});
});

Deno.test("settles and deliveries on a moving queue survive connection resets", async () => {
  for (let seed = 1; seed <= searchSize(3); seed++) {
    await useMovingQueue(seed, (stage, { machine }) => stage.reset(machine));
  }
});

Deno.test("settles and deliveries on a moving queue survive failovers", async () => {
  for (let seed = 1; seed <= searchSize(3); seed++) {
    await useMovingQueue(seed, (stage) => {
      const node = stage.world.random.pick(stage.cluster.nodes);
      node.kill();
      void stage.pass(300).then(() => node.start());
    });
  }
});
