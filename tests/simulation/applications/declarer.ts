/**
 * Declares and edits the settings of one queue, like programs that restart while an operator tunes
 * their queue. `../model/declaration_model.ts` checks the outcome.
 *
 * @module
 */

import { type Client, FlowMQError } from "../../../client/mod.ts";
import type { Application } from "./workload.ts";

const QUEUE = "extra-declared";

export async function declareAndEdit(application: Application, client: Client): Promise<void> {
  const { random, workload, world: { counters } } = application;
  while (!workload.diligent) {
    const change = {
      leaseMs: 1_000 * random.integer(1, 4),
      ...random.chance(0.5) && { maxDeliveries: random.integer(1, 4) },
      acceptLoss: random.chance(0.5),
    };
    try {
      if (random.chance(0.03)) await client.deleteQueue(QUEUE);
      else if (random.chance(0.3)) await client.editQueue(QUEUE, change);
      else await client.ensureQueue(QUEUE, change);
    } catch (error) {
      if (!(error instanceof FlowMQError)) throw error;
      counters.add(`client: declaration: ${error.name} ${error.code}`);
    }
    await application.sleep(random.wait(1_000));
  }
}
