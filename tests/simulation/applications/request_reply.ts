/**
 * Simulated request/reply applications: requesters and responders.
 *
 * @module
 */

import {
  type Client,
  type Delivery,
  FlowMQError,
  RequestTimeoutError,
} from "../../../client/mod.ts";
import { deadLetterQueueOf } from "../../../server/queue/mod.ts";
import type { Application } from "./workload.ts";

/** The queue that carries the requests. No other application uses it. */
const QUEUE = "requests";

/**
 * Timeout of the request made after the faults end. It must outlast the session of a crashed
 * worker, up to 30 seconds, since that worker may hold the request.
 */
const LAST_REQUEST_MS = 100_000;

/** Sends requests until the workload winds down, then sends one more, which must get a reply. */
export async function makeRequests(application: Application, client: Client): Promise<void> {
  const { random, workload, world } = application;
  const underWayMax = random.pick([1, 10, 100]);
  const pauseMs = random.magnitude(10, 1_000);
  let count = 0;
  const ask = async (timeoutMs: number): Promise<unknown> => {
    const id = `${application.lifeName}-request-${count++}`;
    const { requests } = workload;
    requests.asks(id, timeoutMs);
    try {
      const answer = await client.queue(QUEUE).request(`${id} `, { timeoutMs });
      requests.answered(id, answer.text());
    } catch (error) {
      if (!(error instanceof FlowMQError)) throw error;
      requests.failed(id, error);
      return error;
    }
    return undefined;
  };
  const askSoon = async () => {
    application.publishing++;
    await ask(Math.round(random.magnitude(100, 10_000)));
    application.publishing--;
  };
  while (!workload.diligent) {
    for (let i = random.below(10); i >= 0 && application.publishing < underWayMax; i--) {
      void askSoon();
    }
    await application.sleep(random.wait(pauseMs));
  }
  const error = await ask(LAST_REQUEST_MS);
  // A request that was never published is no violation: request/reply is unavailable until all
  // nodes have connected to each other.
  if (error instanceof RequestTimeoutError && error.maybeApplied) {
    world.violated("a request to healthy workers gets a reply", error.message);
  }
}

/** Replies to requests, and misbehaves like the other consumers. */
export async function serveRequests(application: Application, client: Client): Promise<void> {
  await Promise.all([
    take(application, client, QUEUE, (delivery) => answer(application, delivery)),
    take(application, client, deadLetterQueueOf(QUEUE), async (delivery) => {
      await delivery.ack();
    }),
  ]);
}

async function take(
  application: Application,
  client: Client,
  queue: string,
  handle: (delivery: Delivery) => Promise<void>,
): Promise<void> {
  const { random, workload, world } = application;
  while (!application.closed) {
    const consumer = client.queue(queue).consume({ prefetch: random.integer(1, 100) });
    const isDiligent = workload.diligent;
    if (!isDiligent) {
      void application.sleep(random.between(1_000, 20_000)).then(() => consumer.close());
    }
    try {
      for await (const delivery of consumer) {
        const work = handle(delivery).catch((error) => {
          if (!(error instanceof FlowMQError)) throw error;
          world.counters.add(`client: reply: ${error.name} ${error.code}`);
        });
        if (random.chance(0.2)) await work;
      }
    } catch (error) {
      if (!(error instanceof FlowMQError)) throw error;
    }
    await application.sleep(200);
  }
}

async function answer(application: Application, delivery: Delivery): Promise<void> {
  const { random, workload } = application;
  const { settings, requests } = workload;
  const id = delivery.text().trim();
  const text = requests.seen(id);
  if (!workload.diligent) {
    await application.sleep(random.wait(settings.workMs));
    if (random.chance(settings.forgetChance)) return;
    if (random.chance(settings.nackChance)) return void await delivery.nack({ delayMs: 10 });
    if (random.chance(0.05)) {
      requests.rejects(id);
      return void await delivery.reject("no good");
    }
  }
  await delivery.ack({ answer: text });
}
