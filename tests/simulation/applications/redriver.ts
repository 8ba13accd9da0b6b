/**
 * Applications that redrive dead letters to their source queues.
 *
 * @module
 */

import { type Client, FlowMQError, type Queue } from "../../../client/mod.ts";
import type { Application } from "./workload.ts";

/** Starts a background redrive and sometimes cancels it. */
async function redriveInBackground(
  { random, world: { counters } }: Application,
  queue: Queue,
): Promise<void> {
  const ratePerSecond = random.pick([undefined, 1, 50]);
  const { id } = await queue.startRedrive({ ratePerSecond });
  counters.add("client: redrives started");
  if (random.chance(0.8)) return;
  const { state } = await queue.cancelRedrive(id);
  counters.add(`client: redrives cancelled: ${state}`);
}

/** Redrives or deletes dead letters until the workload winds down. Consumers drain the rest. */
export async function redrive(application: Application, client: Client): Promise<void> {
  const { random, workload, world: { counters } } = application;
  const { queues, deletesDeadLetters } = workload.settings;
  while (!workload.diligent) {
    try {
      const queue = client.queue(random.pick(queues).name);
      if (deletesDeadLetters && random.chance(0.25)) {
        await queue.purgeDeadLetters();
        counters.add("client: dead letters purged");
      } else if (random.chance(0.5)) await redriveInBackground(application, queue);
      else {
        const { moved } = await queue.redriveDeadLetters({
          limit: random.pick([1, 10, undefined]),
          reason: random.pick([undefined, undefined, "rejected"] as const),
        });
        counters.add("client: dead letters redriven", moved);
      }
    } catch (error) {
      if (!(error instanceof FlowMQError)) throw error;
      counters.add(`client: redrive: ${error.name} ${error.code}`);
    }
    await application.sleep(random.wait(2_000));
  }
}
