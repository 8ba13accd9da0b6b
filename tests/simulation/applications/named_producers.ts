/**
 * Applications that publish as named producers. They resume from their last sequence number after a
 * crash, a timeout or a takeover of their name.
 *
 * @module
 */

import { type Client, FlowMQError, type NamedProducer } from "../../../client/mod.ts";
import { numberedName } from "../model/producer_model.ts";
import { drawOptionsWithoutWindow } from "./without_window.ts";
import { type Application, trackPublish } from "./workload.ts";

/** Maximum number of in-flight messages per producer. */
const UNDER_WAY_MAX = 50;

/** Reopens a named producer repeatedly until the workload winds down. */
export async function publishNumbered(application: Application, client: Client): Promise<void> {
  const { random, workload, world: { counters }, name, lifeName } = application;
  const { settings } = workload;
  const place = Number(name.slice(name.indexOf("-") + 1));
  const producerName = settings.producersShareName ? "producer" : name;
  const { name: queue } = settings.queues[
    settings.producersShareName ? 0 : place % settings.queues.length
  ]!;
  for (let opened = 1; !workload.diligent; opened++) {
    try {
      const options = { create: settings.create, timeoutMs: settings.requestTimeoutMs };
      const producer = await client.queue(queue).producer(producerName, options);
      counters.add("client: named producers opened");
      await publishFrom(application, producer, queue, `${lifeName}-${opened}`);
      await producer.close();
    } catch (error) {
      if (!(error instanceof FlowMQError)) throw error;
      counters.add(`client: named producers: ${error.name} ${error.code}`);
    }
    await application.sleep(random.wait(500));
  }
}

/** Publishes until a publish fails or the workload winds down, or stops earlier at random. */
async function publishFrom(
  application: Application,
  producer: NamedProducer,
  queue: string,
  name: string,
): Promise<void> {
  const { random, workload, world, lifeName } = application;
  const { settings, cluster: { queueChecker } } = workload;
  const first = producer.nextSequence;
  let hasEnded = false;
  // Start up to three sequence numbers early, to check that stored messages are not stored again.
  let sequence = Math.max(0, first - random.below(4));
  while (!hasEnded && !workload.diligent && !random.chance(0.01)) {
    if (application.publishing < UNDER_WAY_MAX) {
      const id = numberedName(`${name}-${queue}`, sequence);
      if (sequence < first) {
        const receipt = await producer.publish(`${id} `, { sequence });
        if (receipt !== undefined) {
          const what = `${id} of ${first} is reported at ${receipt.offset}`;
          world.violated("a named producer's message is stored only once", what);
        }
        world.counters.add("client: sequence numbers already stored");
      } else {
        // All of the producer's messages go to one partition, so keys are unnecessary.
        const { key: _, ...asked } = drawOptionsWithoutWindow(application, queue);
        const record = queueChecker.publishing(queue, lifeName, sequence, id, asked);
        const options = random.chance(0.5) ? { ...asked, sequence } : asked;
        const receipt = producer.publish(`${id} `, options);
        void trackPublish(application, [record], receipt.then((one) => [one!])).then(() => {
          if (record.state !== "confirmed") hasEnded = true;
        });
      }
      sequence++;
    }
    await application.sleep(random.wait(4 * settings.publishPauseMs / settings.batchMax));
  }
}
