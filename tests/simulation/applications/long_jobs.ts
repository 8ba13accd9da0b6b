/**
 * The consumers of runs with freezes. Their leases are short and some of their jobs are long, so
 * that a freeze loses leases in the socket, in the prefetch buffer and in running handlers. A
 * handler that has lost its lease runs on until the client notifies it.
 *
 * @module
 */

import { type Client, type Delivery, FlowMQError } from "../../../client/mod.ts";
import type { ConsumerApi, TrackedLease } from "../checkers/lease_checker.ts";
import { answerOf, ignoreRefusal, reportStart } from "./job_handler.ts";
import type { Application } from "./workload.ts";

/** How often a handler looks whether it has been notified. */
const POLL_MS = 100;

/** Consumes one queue after another, each with a random API, until the workload winds down. */
export async function runLongJobs(application: Application, client: Client): Promise<void> {
  const { random, workload, world } = application;
  while (!workload.diligent) {
    try {
      await new Round(application, client).run();
    } catch (error) {
      if (!(error instanceof FlowMQError)) throw error;
      world.counters.add(`client: long jobs: ${error.name} ${error.code}`);
    }
    await application.sleep(random.between(1, 200));
  }
}

/** The life of one worker or consumer. */
class Round {
  readonly #application: Application;
  readonly #queue: ReturnType<Client["queue"]>;
  readonly #api: ConsumerApi;
  readonly #leaseMs: number;
  readonly #stop = new AbortController();
  /** The leases of the running handlers. */
  readonly #running = new Set<TrackedLease>();

  constructor(application: Application, client: Client) {
    const { random, workload } = application;
    this.#application = application;
    this.#queue = client.queue(random.pick(workload.settings.queues).name);
    this.#api = random.pick(["work()", "work()", "consume()", "batches()"] as const);
    this.#leaseMs = Math.round(random.magnitude(400, 2_000));
  }

  async run(): Promise<void> {
    void this.#stopLater();
    const count = this.#application.random.pick([1, 4, 10]);
    await (this.#api === "work()" ? this.#work(count) : this.#consume(count));
  }

  /** Stopping notifies all handlers, which would hide a missing notification. */
  async #stopLater(): Promise<void> {
    const application = this.#application;
    const untilMs = application.world.nowMs + application.random.between(2_000, 10_000);
    const isDue = () => application.workload.diligent || application.world.nowMs >= untilMs;
    const hasLostLease = () => this.#running.values().some((one) => one.endedAtMs !== undefined);
    while (!isDue() || hasLostLease()) await application.sleep(POLL_MS);
    this.#stop.abort();
  }

  async #work(concurrency: number): Promise<void> {
    const application = this.#application;
    let aborted = 0;
    const handle = async (job: Delivery, signal: AbortSignal): Promise<unknown> => {
      await this.#handle([job], () => signal.aborted);
      if (signal.aborted && !this.#stop.signal.aborted) aborted++;
      signal.throwIfAborted();
      return answerOf(application, job);
    };
    const { lost, canceled } = await this.#queue.work(handle, {
      concurrency,
      leaseMs: this.#leaseMs,
      signal: this.#stop.signal,
      graceMs: 2_000,
      create: false,
      onFailure: () => {},
    });
    application.world.counters.add("leases: jobs that workers counted as lost", lost);
    if (lost + canceled >= aborted) return;
    application.world.violated(
      "a worker counts its lost jobs",
      `${application.lifeName}: ${aborted} signals aborted, ${lost} lost, ${canceled} canceled`,
    );
  }

  async #consume(prefetch: number): Promise<void> {
    const consumer = this.#queue.consume({ prefetch, leaseMs: this.#leaseMs });
    this.#stop.signal.addEventListener("abort", () => void consumer.close());
    const isNotified = (delivery: Delivery) => !delivery.isHeld;
    if (this.#api === "consume()") {
      for await (const delivery of consumer) {
        await this.#handle([delivery], isNotified);
        await this.#ack(delivery);
      }
    } else {
      for await (const { deliveries } of consumer.batches(3)) {
        await this.#handle(deliveries, isNotified);
        await Promise.all(deliveries.map((delivery) => this.#ack(delivery)));
      }
    }
  }

  async #ack(delivery: Delivery): Promise<void> {
    const answer = answerOf(this.#application, delivery);
    await delivery.ack(delivery.resultBytesMax > 0 ? { answer } : {}).catch(ignoreRefusal);
  }

  async #handle(
    deliveries: readonly Delivery[],
    isNotified: (delivery: Delivery) => boolean,
  ): Promise<void> {
    const application = this.#application;
    const { random, world, workload: { cluster: { queueChecker: { leases } } } } = application;
    const started = deliveries.flatMap((delivery) => {
      const { lease } = reportStart(application, this.#api, application.lifeName, delivery);
      return lease === undefined ? [] : [{ delivery, lease }];
    });
    for (const { lease } of started) this.#running.add(lease);
    await application.sleep(random.chance(0.3) ? random.between(0, 2 * this.#leaseMs) : 10);
    for (const { delivery, lease } of started) {
      if (lease.endedAtMs !== undefined) {
        const pending = { what: `the notification of ${lease.name}` };
        application.waits.add(pending);
        while (!isNotified(delivery)) {
          leases.runsOn(lease);
          await application.sleep(POLL_MS);
        }
        application.waits.delete(pending);
        world.counters.add(`leases: handlers notified in ${this.#api}`);
      }
      this.#running.delete(lease);
    }
  }
}
