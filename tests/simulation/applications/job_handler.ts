/**
 * What consumers and workers do in runs with job records, cancellations or batches: they report
 * progress, save checkpoints, start cooldowns, return results, and wait for their cancellation
 * signals.
 *
 * @module
 */

import { type Client, type Delivery, FlowMQError, JobCanceledError } from "../../../client/mod.ts";
import { parseMessageId } from "../../../client/common/message_id.ts";
import type { ConsumerApi, TrackedLease } from "../checkers/lease_checker.ts";
import type { SeenDelivery } from "../checkers/queue_checker.ts";
import { nameOfMessage } from "../model/message_name.ts";
import type { Application } from "./workload.ts";

/** Reports to the checkers that the client has handed a delivery to the application. */
export function reportStart(
  { machine, workload: { cluster: { queueChecker } } }: Application,
  api: ConsumerApi,
  consumer: string,
  delivery: Delivery,
): { readonly seen: SeenDelivery; readonly lease: TrackedLease | undefined } {
  const { queue, partition, offset, term, index, deliveryCount } = delivery;
  const id = nameOfMessage(delivery.text(), delivery.headers);
  const seen = { id, partition, offset, term, index, deliveryCount };
  queueChecker.delivered(queue, consumer, seen);
  return { seen, lease: queueChecker.started(machine, api, queue, seen) };
}

/** Runs `work()` on one queue after another until the workload winds down. */
export async function runWorkers(application: Application, client: Client): Promise<void> {
  const { random, workload, world } = application;
  const { settings } = workload;
  const handle = async (job: Delivery, signal: AbortSignal): Promise<unknown> => {
    const { queue, deliveryCount } = job;
    reportStart(application, "work()", application.lifeName, job);
    await runJob(application, job, signal);
    signal.throwIfAborted();
    if (deliveryCount === 1 && random.chance(0.1)) {
      const scope = random.chance(0.1) ? "queue" : "key";
      await job.cooldown({ forMs: random.below(1_000), scope });
      if (random.chance(0.2)) await client.queue(queue).liftCooldowns().catch(ignoreRefusal);
      return undefined;
    }
    if (random.chance(settings.nackChance)) throw new Error(`attempt ${deliveryCount} failed`);
    return answerOf(application, job);
  };
  while (!workload.diligent) {
    const stop = new AbortController();
    void application.sleep(random.between(1_000, 10_000)).then(() => stop.abort());
    try {
      const { acked, canceled } = await client.queue(random.pick(settings.queues).name).work(
        handle,
        {
          concurrency: random.pick([1, 4, 20]),
          signal: stop.signal,
          graceMs: 2_000,
          create: false,
          onFailure: () => {},
        },
      );
      world.counters.add("client: jobs acked by workers", acked);
      world.counters.add("client: jobs canceled in workers", canceled);
    } catch (error) {
      if (!(error instanceof FlowMQError)) throw error;
      world.counters.add(`client: work: ${error.name} ${error.code}`);
    }
    await application.sleep(random.between(1, 200));
  }
}

/**
 * Works on a job for a while. If it is canceled meanwhile, the handler often runs on until its
 * signal aborts, which must happen unless it has lost the lease.
 */
export async function runJob(
  application: Application,
  delivery: Delivery,
  signal: AbortSignal,
): Promise<void> {
  const { random, workload: { settings, cluster: { queueChecker: { jobs } } } } = application;
  const isSlow = settings.jobs.cancelers > 0 && random.chance(0.1);
  jobs.delivered(delivery, parseMessageId(delivery.jobId)!, isSlow);
  jobs.resumed(delivery);
  const onAbort = () => {
    if (signal.reason instanceof JobCanceledError) jobs.notified(delivery, "signal");
  };
  signal.addEventListener("abort", onAbort);
  const steps = delivery.resultBytesMax > 0 ? random.pick([0, 0, 1, 3]) : 0;
  for (let step = 0; step < steps && delivery.resultBytesMax > 0; step++) {
    const value = { job: delivery.id, attempt: delivery.deliveryCount, step };
    jobs.progressing(delivery, value);
    delivery.progress(value);
    await application.sleep(random.wait(settings.workMs / steps));
  }
  for (let step = 0; !signal.aborted && random.chance(0.2); step++) {
    const value = { job: delivery.id, attempt: delivery.deliveryCount, step };
    await delivery.saveCheckpoint(value).then(() => jobs.saved(delivery, value), ignoreRefusal);
  }
  if (isSlow) await application.sleep(random.wait(500));
  // Jobs that take no time are acked in one request.
  else if (steps === 0 && random.chance(0.5)) await application.sleep(random.wait(settings.workMs));
  if (jobs.isCanceledWhileLeased(delivery) && random.chance(0.7)) {
    const pending = { what: `the cancellation signal of ${delivery.id}` };
    application.waits.add(pending);
    while (!signal.aborted && (delivery.isHeld || delivery.isCanceled)) {
      await application.sleep(100);
    }
    application.waits.delete(pending);
  }
  signal.removeEventListener("abort", onAbort);
}

export function ignoreRefusal(error: unknown): void {
  if (!(error instanceof FlowMQError)) throw error;
}

/** Draws a result that is unique to the delivery. Call it right before the ack. */
export function answerOf({ random, workload }: Application, delivery: Delivery): unknown {
  const { id, deliveryCount } = delivery;
  const answer = random.pick([`${id} #${deliveryCount}`, { id, deliveryCount }, undefined]);
  // The client sends no result until it has learned that the queue keeps records.
  if (delivery.resultBytesMax > 0) workload.cluster.queueChecker.jobs.answering(delivery, answer);
  return answer;
}
