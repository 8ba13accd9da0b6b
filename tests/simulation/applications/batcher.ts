/**
 * An application that creates, fills, seals and cancels job batches. The consumers run their
 * members and completion jobs, and add further members with their acks.
 *
 * @module
 */

import {
  BatchFailedError,
  type BatchStatus,
  type Client,
  ErrorCode,
  FlowMQError,
  type JobBatch,
} from "../../../client/mod.ts";
import { drawOptionsWithoutWindow, isFeedsOnly } from "./without_window.ts";
import { type Application, trackPublish } from "./workload.ts";
import { UNCONSUMED_QUEUE } from "./workload_settings.ts";

/** Maximum number of batches that are being filled at once. */
const FILLING_MAX = 6;

/**
 * Runs batches until the workload winds down. It then cancels those that were left open, whereas
 * the sealed ones must complete by themselves.
 */
export async function runBatches(application: Application, client: Client): Promise<void> {
  const { random, workload } = application;
  const { settings } = workload;
  const batcher = new Batcher(application, client);
  let filling = 0;
  while (!workload.diligent) {
    if (filling < FILLING_MAX) {
      filling++;
      void batcher.attempt("run", () => batcher.run()).then(() => filling--);
    }
    if (random.chance(0.3)) {
      void batcher.attempt("list", () => batcher.list(random.pick(settings.queues).name));
    }
    await application.sleep(random.wait(4 * settings.jobs.pauseMs));
  }
  while (!application.closed) {
    for (const { name } of settings.queues) {
      await batcher.attempt("list", async () => {
        const open = (await batcher.list(name)).filter(({ state }) => state === "open");
        await Promise.all(open.map(({ id }) => batcher.cancel(id)));
      });
    }
    await application.sleep(500);
  }
}

class Batcher {
  readonly #application: Application;
  readonly #client: Client;
  #count = 0;

  constructor(application: Application, client: Client) {
    this.#application = application;
    this.#client = client;
  }

  async attempt(what: string, run: () => Promise<unknown>): Promise<void> {
    const { world } = this.#application;
    try {
      await run();
    } catch (error) {
      if (!(error instanceof FlowMQError)) throw error;
      if (error.code === ErrorCode.batchNotFound) {
        world.violated("a confirmed batch is found", error.message);
      }
      world.counters.add(`client: batch ${what}: ${error.name} ${error.code}`);
    }
  }

  /** Runs a batch once, or several times with one deduplication key, as a retried handler does. */
  async run(): Promise<void> {
    const application = this.#application;
    const { random, workload } = application;
    const { settings, cluster: { queueChecker } } = workload;
    const queue = random.pick(settings.queues).name;
    if (!settings.queues.every(({ name }) => queueChecker.has(name))) return;
    if (random.chance(0.6)) return await this.#runOnce(queue);
    const unique = `${application.lifeName}-key-${this.#count++}`;
    for (let left = random.integer(2, 4); left > 0 && !workload.diligent; left--) {
      const attempt = this.attempt("run", () => this.#runOnce(queue, unique));
      // Some attempts are still running when their retry starts.
      await (random.chance(0.3) ? application.sleep(random.wait(settings.jobs.pauseMs)) : attempt);
    }
  }

  /** Creates a batch, adds members, and seals, cancels or abandons it. */
  async #runOnce(queue: string, unique?: string): Promise<void> {
    const application = this.#application;
    const { random, workload } = application;
    const { settings, cluster: { queueChecker } } = workload;
    const name = `${application.lifeName}-completion-${this.#count++}`;
    const batch = await this.#client.batches.create({
      completion: { queue, body: `${name} `, priority: random.pick([0, 0, 5]) },
      unique,
      onFailure: random.pick(["fail", "continue", "cancel"] as const),
      expiresInMs: random.chance(0.15) ? Math.round(random.magnitude(100, 10_000)) : undefined,
    });
    if (batch.duplicate) {
      queueChecker.batches.duplicated(batch.id, queue, unique!);
      return await this.#seal(batch);
    }
    queueChecker.batches.created(batch.id, name);
    const isAbandoned = unique !== undefined && random.chance(0.4);
    const isDoomed = isAbandoned || random.chance(0.25);
    for (let left = random.integer(0, 3); left > 0 && !workload.diligent; left--) {
      for (let i = random.integer(1, 6); i > 0; i--) {
        const isStuck = isDoomed && random.chance(0.5);
        const target = isStuck ? UNCONSUMED_QUEUE : random.pick(settings.queues).name;
        if (!isFeedsOnly(application, target)) this.#add(batch, target);
        if (isAbandoned && random.chance(0.15)) return;
      }
      await application.sleep(random.wait(settings.jobs.pauseMs));
    }
    if (isAbandoned) return;
    // A doomed batch is never sealed, so that it is canceled in the end even if this process
    // crashes.
    if (isDoomed) return await this.cancel(batch.id);
    await this.#seal(batch);
    if (random.chance(0.1)) return await this.cancel(batch.id);
    if (random.chance(0.5)) return;
    const timeoutMs = Math.round(random.magnitude(100, 5_000));
    await this.#observe(() => this.#client.batches.wait(batch.id, { timeoutMs }).catch((error) => {
      if (error instanceof BatchFailedError) return error.batch;
      throw error;
    }));
  }

  async list(queue: string): Promise<BatchStatus[]> {
    const { batches } = this.#application.workload.cluster.queueChecker;
    const finished = batches.finished();
    const statuses = await this.#client.batches.list(queue);
    for (const status of statuses) batches.observed(status, finished);
    return statuses;
  }

  async cancel(id: string): Promise<void> {
    const { world, workload } = this.#application;
    workload.cluster.queueChecker.batches.canceling(id);
    const { state } = await this.#observe(() => this.#client.batches.cancel(id));
    if (state !== "open" && state !== "sealed") return;
    world.violated("a canceled batch has finished", `${id} is ${state}`);
  }

  async #seal(batch: JobBatch): Promise<void> {
    try {
      await this.#observe(() => batch.seal());
      this.#application.workload.cluster.queueChecker.batches.sealed(batch.id);
    } catch (error) {
      if (error instanceof FlowMQError) await this.cancel(batch.id);
      throw error;
    }
  }

  #add(batch: JobBatch, queue: string): void {
    const application = this.#application;
    const { queueChecker } = application.workload.cluster;
    const { lifeName } = application;
    const number = this.#count++;
    const id = `${lifeName}-${queue}-${number}`;
    const asked = queue === UNCONSUMED_QUEUE ? {} : drawOptionsWithoutWindow(application, queue);
    const record = queueChecker.publishing(queue, lifeName, number, id, asked);
    const receipts = batch.add(queue, `${id} `, asked).then((receipt) => {
      queueChecker.batches.added(batch.id, id);
      return [receipt];
    });
    void trackPublish(application, [record], receipts);
  }

  async #observe(request: () => Promise<BatchStatus>): Promise<BatchStatus> {
    const { batches } = this.#application.workload.cluster.queueChecker;
    const finished = batches.finished();
    const status = await request();
    batches.observed(status, finished);
    return status;
  }
}
