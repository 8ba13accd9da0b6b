/**
 * Simulated consumers, which handle messages one at a time or in batches.
 *
 * @module
 */

import {
  BatchSettleError,
  type Client,
  type ConsumerBatch,
  type Delivery,
  FlowMQError,
  JobCanceledError,
} from "../../../client/mod.ts";
import { deadLetterQueueOf } from "../../../server/queue/mod.ts";
import type { SeenDelivery } from "../checkers/queue_checker.ts";
import { answerOf, reportStart, runJob } from "./job_handler.ts";
import { ROUTE_TARGETS } from "./queue_options.ts";
import { drawOptionsWithoutWindow, isFeedsOnly } from "./without_window.ts";
import type { Application } from "./workload.ts";
import { SHARED_DEAD_QUEUE } from "./workload_settings.ts";
import { nameInBody } from "../model/message_name.ts";

/** Consumes from a changing selection of queues. */
export async function consume(application: Application, client: Client): Promise<void> {
  const { random, workload } = application;
  const { settings } = workload;
  let incarnations = 0;
  for (;;) {
    const names = settings.queues.map(({ name }) => name);
    const fed = settings.queues.flatMap(({ feeds }) => feeds.map(({ queue }) => queue));
    const routed = settings.usesQueueOptions ? ROUTE_TARGETS : [];
    const all = workload.diligent || settings.deadLettersAreConsumed
      ? [...names, ...names.map((name) => deadLetterQueueOf(name)), SHARED_DEAD_QUEUE, ...routed]
      : names;
    // During wind-down (`diligent`), every queue gets a consumer, so that all queues drain.
    const queues = workload.diligent
      ? [...new Set([...all, ...fed])]
      : random.shuffle(all).slice(0, random.integer(1, all.length));
    const name = `${application.lifeName}/${++incarnations}`;
    await Promise.all(queues.map((queue) => consumeFrom(application, client, queue, name)));
    if (workload.diligent && application.closed) return;
    await application.sleep(random.between(1, 200));
  }
}

async function consumeFrom(
  application: Application,
  client: Client,
  queue: string,
  name: string,
): Promise<void> {
  const { random, workload, world } = application;
  const { settings } = workload;
  const drain = !workload.diligent && random.chance(0.1);
  const consumer = client.queue(queue).consume({
    prefetch: random.integer(1, settings.prefetchMax),
    drain,
    // Sometimes consume one partition only. Partition 0 is the only one that every queue has.
    ...(!workload.diligent && random.chance(0.05) ? { partitions: [0] } : {}),
    // Without automatic extension, a slow application loses its leases.
    ...(random.chance(0.5) ? { extendForMs: 0 } : {}),
    ...(random.chance(settings.ownLeaseChance)
      ? { leaseMs: Math.round(random.magnitude(500, 10_000)) }
      : {}),
    ...(settings.usesQueueOptions && !workload.diligent && random.chance(0.2)
      ? { exclusive: true }
      : {}),
  });
  const wasDiligent = workload.diligent;
  // Consumers switch queues after a while, so that every queue gets consumed.
  const lifeMs = wasDiligent ? Infinity : random.between(1_000, 30_000);
  if (!wasDiligent) {
    void application.sleep(lifeMs).then(() => consumer.close());
  }
  const isLeft = async (work: Promise<void>): Promise<boolean> => {
    if (random.chance(0.5)) await work;
    return !workload.diligent && random.chance(settings.closeChance);
  };
  const batchMax = random.chance(settings.batchChance) ? random.integer(1, 50) : 0;
  const see = (delivery: Delivery): SeenDelivery =>
    reportStart(application, batchMax === 0 ? "consume()" : "batches()", name, delivery).seen;
  try {
    if (batchMax === 0) {
      for await (const delivery of consumer) {
        const work = handle(application, queue, name, delivery, see(delivery));
        if (await isLeft(work)) break;
      }
    } else {
      for await (const batch of consumer.batches(batchMax)) {
        const seen = batch.deliveries.map(see);
        if (await isLeft(handleBatch(application, queue, name, batch, seen))) break;
      }
    }
    if (drain) world.counters.add("client: consumers drained");
  } catch (error) {
    if (!(error instanceof FlowMQError)) throw error;
    world.counters.add(`client: consume: ${error.name} ${error.code}`);
    await application.sleep(100);
    // During wind-down, every queue needs a consumer, even a queue that is still being created.
    if (wasDiligent && !application.closed) {
      return consumeFrom(application, client, queue, name);
    }
  }
}

/** Processes and settles one message. */
async function handle(
  application: Application,
  queue: string,
  name: string,
  delivery: Delivery,
  seen: SeenDelivery,
): Promise<void> {
  const { random, workload, world } = application;
  const { settings, cluster } = workload;
  const { counters } = world;
  const { areUsed: usesJobs } = settings.jobs;
  try {
    // A job batch has up to three generations of members.
    const addsMembers = delivery.batchId !== undefined && seen.id.split(">").length < 3 &&
      random.chance(0.3);
    if (workload.diligent) {
      if (addsMembers) return await forward(application, queue, name, delivery, seen);
      await delivery.ack(resultOf(application, delivery));
      return cluster.queueChecker.acked(queue, name, seen);
    }
    if (usesJobs) await runJob(application, delivery, delivery.cancelSignal);
    else await application.sleep(random.wait(settings.workMs));
    if (random.chance(settings.forgetChance)) return;
    if (random.chance(settings.nackChance)) {
      const options = random.chance(0.3) ? { delayMs: random.below(2_000) } : {};
      const reason = usesJobs && random.chance(0.7) ? `${name} failed` : undefined;
      const { failure } = await delivery.nack({ ...options, reason });
      if (failure !== undefined) throw failure;
      return counters.add("client: nacks confirmed");
    }
    if (random.chance(settings.releaseChance)) {
      const { failure } = await delivery.release({ delayMs: random.below(2_000), reason: "busy" });
      if (failure !== undefined) throw failure;
      return counters.add("client: releases confirmed");
    }
    if (random.chance(settings.rejectChance)) {
      await delivery.reject("no good");
      return counters.add("client: rejections confirmed");
    }
    if (random.chance(settings.extendChance)) {
      await delivery.extendLease();
      await application.sleep(random.wait(settings.workMs));
    }
    if (addsMembers || !seen.id.includes(">") && random.chance(settings.forwardChance)) {
      return await forward(application, queue, name, delivery, seen);
    }
    await delivery.ack(resultOf(application, delivery));
    cluster.queueChecker.acked(queue, name, seen);
    if (random.chance(0.01)) {
      await delivery.ack();
      counters.add("client: second acks confirmed");
    }
  } catch (error) {
    if (!(error instanceof FlowMQError)) throw error;
    counters.add(`client: settle: ${error.name} ${error.code}`);
    if (error instanceof JobCanceledError) cluster.queueChecker.jobs.notified(delivery, "settle");
    // A refused ack leaves the message leased, and during wind-down the consumer never closes.
    if (workload.diligent && delivery.isHeld) await delivery.nack();
  }
}

/** The option with which an ack stores a result, if the queue keeps any. */
function resultOf(application: Application, delivery: Delivery): { readonly answer?: unknown } {
  return delivery.resultBytesMax > 0 ? { answer: answerOf(application, delivery) } : {};
}

/** Processes a batch: rejects a few messages and settles the rest together. */
async function handleBatch(
  application: Application,
  queue: string,
  name: string,
  batch: ConsumerBatch,
  seen: readonly SeenDelivery[],
): Promise<void> {
  const { random, workload, world: { counters } } = application;
  const { settings, cluster: { queueChecker } } = workload;
  const isCareless = !workload.diligent;
  const bad = new Set(batch.deliveries.filter(() => isCareless && random.chance(0.02)));
  const isReturned = isCareless && random.chance(settings.nackChance);
  try {
    if (isCareless) await application.sleep(random.wait(settings.workMs));
    const rejected = [...bad].map((delivery) => delivery.reject("no good"));
    const settled = isReturned ? batch.nack({ delayMs: random.below(2_000) }) : batch.ack();
    await Promise.all([settled, ...rejected]);
    counters.add("client: batches settled");
    if (isReturned) return;
    for (const [i, delivery] of batch.deliveries.entries()) {
      if (!bad.has(delivery)) queueChecker.acked(queue, name, seen[i]!);
    }
  } catch (error) {
    if (!(error instanceof FlowMQError)) throw error;
    counters.add(`client: settle a batch: ${error.name} ${error.code}`);
    if (!(error instanceof BatchSettleError) || isReturned) return;
    for (const [i, delivery] of batch.deliveries.entries()) {
      const isAcked = !bad.has(delivery) && !error.failures.has(delivery);
      if (isAcked) queueChecker.acked(queue, name, seen[i]!);
    }
  }
}

/** Acks a message and atomically publishes one to three new messages with the ack. */
async function forward(
  application: Application,
  queue: string,
  name: string,
  delivery: Delivery,
  seen: SeenDelivery,
): Promise<void> {
  const { random, workload } = application;
  const { settings, cluster: { queueChecker } } = workload;
  const publish = Array.from({ length: random.integer(1, 3) }, (_, i) => {
    const target = random.pick(settings.queues).name;
    // Another application may forward the same message, so the id includes the consumer and the
    // delivery count.
    const id = queueChecker.newId(
      `${nameInBody(seen.id)}>${i}/${target}/${name}/${seen.deliveryCount}`,
    );
    const joinBatch = delivery.batchId !== undefined && random.chance(0.8) &&
      !isFeedsOnly(application, target);
    const options = drawOptionsWithoutWindow(application, target);
    return { queue: target, body: `${id} `, create: false, id, joinBatch, ...options };
  });
  try {
    const messages = publish.map(({ id: _, ...message }) => message);
    await delivery.ack({ publish: messages, ...resultOf(application, delivery) });
  } catch (error) {
    if (error instanceof FlowMQError && !error.maybeApplied) {
      for (const { id } of publish) queueChecker.notForwarded(id);
    }
    throw error;
  }
  queueChecker.acked(queue, name, seen);
  for (const { id, joinBatch } of publish) {
    queueChecker.forwarded(id);
    if (joinBatch) queueChecker.joined(queue, seen, delivery.batchId!, id);
  }
}
