/**
 * Routed dead letters, limits on ready messages, single active and exclusive consumers, and queues
 * that end with their client or their last consumer.
 *
 * Most of them are settings of the queues that a run has anyway, so they add few messages to it.
 *
 * @module
 */

import { type Client, FlowMQError } from "../../../client/mod.ts";
import type { Random } from "../world/random.ts";
import type { Application } from "./workload.ts";
import type { QueuePlan, WorkloadSettings } from "./workload_settings.ts";

const DEAD_LETTER_TOPIC = "failed";

/** The queues that routed dead letters reach. */
export const ROUTE_TARGETS = ["rerouted", "rerouted-by-key"] as const;

/** `extra-1` is repeatedly created and deleted, so some dead letters for it are dropped. */
const ROUTES: readonly Partial<QueuePlan>[] = [
  { deadLetterTopic: DEAD_LETTER_TOPIC },
  { deadLetterTopic: DEAD_LETTER_TOPIC, deadLetterRoutingKey: "by-key" },
  { deadLetterForward: "rerouted" },
  { deadLetterForward: "rerouted-{routingKey}", deadLetterRoutingKey: "by-key" },
  { deadLetterForward: "rerouted-{localRoutingKey}", deadLetterRoutingKey: "by-key" },
  { deadLetterForward: "extra-1" },
  { discardDeadLetters: true },
];

export function withQueueOptions(settings: WorkloadSettings, random: Random): WorkloadSettings {
  const queues = settings.queues.map((queue) => ({
    ...queue,
    ...random.chance(0.7) && { deadLetterQueue: "", ...random.pick(ROUTES) },
    ...random.chance(0.4) && {
      // With `reject`, a limit below one batch would leave publishers waiting most of the time.
      maxReady: queue.overflow === "reject" ? random.integer(50, 500) : random.pick([0, 3, 50]),
    },
    deadLetterOverflow: queue.overflow === "dropOldest" && random.chance(0.5),
    singleActiveConsumer: random.chance(0.4),
    maxPriority: random.pick([15, 15, 0, 4]),
  }));
  return {
    ...settings,
    queues,
    rejectChance: Math.max(settings.rejectChance, 0.05),
    usesQueueOptions: true,
  };
}

/** Creates the destinations of routed dead letters. Idempotent. */
export async function createRouteTargets(client: Client): Promise<void> {
  for (const name of ROUTE_TARGETS) {
    await client.createQueue(name, { discardDeadLetters: true, acceptExisting: true });
  }
  await client.topics.create(DEAD_LETTER_TOPIC);
  await client.topic(DEAD_LETTER_TOPIC).subscribe("rerouted");
  await client.topic(DEAD_LETTER_TOPIC).subscribe("rerouted-by-key", { routingKey: "by-key" });
}

/** Creates temporary and auto-delete queues, and consumes each for a while. */
export async function useTemporaryQueues(application: Application, client: Client): Promise<void> {
  const { random, workload, world: { counters } } = application;
  while (!workload.diligent) {
    const name = `extra-temporary-${random.below(3)}`;
    const temporary = random.chance(0.7);
    try {
      await client.createQueue(name, { temporary, autoDelete: !temporary || random.chance(0.5) });
      const consumer = client.queue(name).consume({ exclusive: random.chance(0.5) });
      void application.sleep(random.wait(1_000)).then(() => consumer.close());
      await consumer.next();
    } catch (error) {
      if (!(error instanceof FlowMQError)) throw error;
      counters.add(`client: temporary queue: ${error.name} ${error.code}`);
    }
    await application.sleep(random.wait(1_000));
  }
}
