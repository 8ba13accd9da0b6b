/**
 * An application that moves queues between shards while they are in use.
 *
 * @module
 */

import { type Client, FlowMQError, type MovedPartition } from "../../../client/mod.ts";
import type { Application } from "./workload.ts";
import { UNCONSUMED_QUEUE } from "./workload_settings.ts";

/** Moves queues, sometimes without waiting for completion. Cancels some moves midway. */
export async function moveQueues(application: Application, client: Client): Promise<void> {
  const { random, workload } = application;
  const { settings, cluster } = workload;
  const { shards, shardsLater = 0 } = cluster.settings;
  // Some of these shards may not exist yet.
  const shardCount = Math.max(shards, shardsLater);
  const names = [...settings.queues.map(({ name }) => name), "extra-0", "extra-1"];
  if (settings.jobs.batchers > 0) names.push(UNCONSUMED_QUEUE);
  while (!workload.diligent) {
    const where = random.chance(0.1)
      ? {}
      : { shards: Array.from({ length: 3 }, () => random.below(shardCount)) };
    const queue = client.queue(random.pick(names));
    const moving = attempt(application, "move", (signal) => queue.move({ ...where, signal }));
    if (random.chance(0.3)) {
      await application.sleep(random.magnitude(1, 3_000));
      await attempt(application, "cancelMove", (signal) => queue.cancelMove({ signal }));
    }
    await moving;
    await application.sleep(random.wait(settings.movePauseMs));
  }
}

/** Runs a move or a cancellation with a random timeout. */
async function attempt(
  application: Application,
  what: "move" | "cancelMove",
  ask: (signal: AbortSignal) => Promise<MovedPartition[]>,
): Promise<void> {
  const { random, world } = application;
  const timeout = new AbortController();
  const reason = new FlowMQError("It takes too long", { code: 0 });
  void application.sleep(random.magnitude(50, 10_000)).then(() => timeout.abort(reason));
  try {
    const { length } = await ask(timeout.signal);
    world.counters.add(`client: ${what}: done`);
    world.counters.add(`client: ${what}: partitions that have moved`, length);
  } catch (error) {
    if (!(error instanceof FlowMQError)) throw error;
    world.counters.add(`client: ${what}: ${error.name} ${error.code}`);
  }
}
