/**
 * Runs one sample as the noisy tenant, checks the cluster, and cleans up.
 *
 * @module
 */

import { sleep } from "../../../cli/terminal/waiting.ts";
import { ifQueueExists } from "../../../client/internal.ts";
import { blockedOwners } from "../../../lib/health/quotas.ts";
import type { Verdict } from "../../../format/resources.ts";
import { PROGRESS_BYTES } from "../../../server/queue/features/job_table.ts";
import { until, within } from "../../waiting.ts";
import type { CalmTenant } from "../calm_tenant.ts";
import type { SharedCluster, Tenant } from "../shared_cluster.ts";
import { consumePart, deleteAll, followAdvice } from "./advice.ts";
import { Application, backlogOf, Caller, heavy, LARGE_BODY, type Sample } from "./application.ts";
import {
  growthOf,
  isChargeAccurate,
  type Memory,
  type MemoryMeter,
  MIB,
  NOISE_BYTES,
} from "./memory_meter.ts";
import { asRejection, type Bound, Repetition, ROUND_NOISE_BYTES } from "./repetition.ts";

export const LIMIT_MIB = 512;

/** Threads publish their sums, and idle connections return their buffers, within this time. */
const SETTLE_SECONDS = 8;

export interface Stage {
  readonly cluster: SharedCluster;
  readonly meter: MemoryMeter;
  readonly noisy: Tenant;
  readonly calm: Tenant;
  readonly calmLoad: CalmTenant;
  readonly bound: Bound;
  /** The measurement at the start of the previous trial. */
  baseline?: Memory[];
  /** The last measurement, unless memory has changed by more than its noise. */
  recent?: Memory[] | undefined;
}

export class Trial {
  count = 0;
  end = "failed";
  /** On a node that charged wrongly, or else on the one that grew most. */
  growth: Memory = { live: 0, charged: 0, state: 0 };
  isChargeAccurate = true;
  peakMiB = 0;
  /** Whether the next trial can use the same cluster. */
  isClean = false;
  refusal: string | undefined;
  readonly failures: string[] = [];
  #before: Memory[] = [];
  readonly #stage: Stage;
  readonly #app: Application;

  constructor(stage: Stage, node: number) {
    this.#stage = stage;
    this.#app = new Application(stage.noisy, node);
  }

  async run(sample: Sample, hasBacklog: boolean): Promise<void> {
    const { cluster, calmLoad, noisy } = this.#stage;
    cluster.resetPeaks();
    await this.#check("the run", async () => {
      this.#stage.baseline ??= await this.#measure();
      if (hasBacklog) await despiteElections(() => this.#fillBacklog());
      await this.#repeat(new Repetition(this.#app, sample));
    });
    await this.#check("the cleanup", async () => {
      await within("the connections are closed", this.#app.disconnect());
      const kept = hasBacklog ? backlogOf(noisy) : "";
      await deleteAll(cluster.admin, (name) => name.includes(noisy.name) && name !== kept);
      this.isClean = !this.#hasGrown && this.refusal === undefined || await this.#isFreed();
    });
    this.peakMiB = Math.max(...cluster.memoryMiB("VmHWM"));
    if (this.peakMiB > LIMIT_MIB) this.failures.push(`a node used ${this.peakMiB} MiB`);
    for (const error of new Set(calmLoad.takeErrors())) {
      this.failures.push(`the other tenant: ${error}`);
    }
  }

  get #hasGrown(): boolean {
    return Math.max(this.growth.live, this.growth.charged) > NOISE_BYTES;
  }

  async #check(what: string, check: () => Promise<unknown>): Promise<void> {
    await check().catch((error) => this.failures.push(`${what}: ${error.message}`));
  }

  #measure(recent?: Memory[]): Promise<Memory[]> {
    const { meter, cluster, noisy } = this.#stage;
    return within("the nodes report their memory", meter.measure(cluster, noisy.httpUrls, recent));
  }

  /** Waits for the end of a snapshot, whose copy of the state would later count as shrinkage. */
  async #baseline(): Promise<Memory[]> {
    const stage = this.#stage;
    let memory = await this.#measure(stage.recent);
    for (let seconds = 0; seconds < SETTLE_SECONDS; seconds++) {
      const growths = growthOf(stage.baseline ?? memory, memory);
      if (growths.every(({ live, charged }) => live - charged < 2 * NOISE_BYTES)) break;
      await sleep(1_000);
      memory = await this.#measure();
    }
    stage.recent = undefined;
    return stage.baseline = memory;
  }

  /** Memory that is freed during the next trial would hide its growth. */
  async #isFreed(): Promise<boolean> {
    for (let seconds = 0; seconds < SETTLE_SECONDS; seconds++) {
      const isFreed = growthOf(this.#before, await this.#measure()).every(({ live, charged }) =>
        charged < NOISE_BYTES && live - Math.min(0, charged) < 2 * NOISE_BYTES
      );
      if (isFreed) return true;
      await sleep(1_000);
    }
    return false;
  }

  /** Creates the sample's queue, and then publishes to another until the tenant is refused. */
  async #fillBacklog(): Promise<void> {
    const app = this.#app;
    const backlog = await app.backlog();
    await until("the tenant can create a queue", () =>
      app.queue().then(() => true, async () => {
        await this.#stage.cluster.admin.queue(backlog.name).purge();
        return false;
      }));
    let caller = new Caller(app);
    await within(
      "the backlog is full",
      (async () => {
        for (let count = 10;; count = Math.min(4 * count, 1_000)) {
          const error = await caller.publish(backlog, heavy(app, count)).then(
            () => {},
            asRejection,
          );
          if (count > 100) this.#stage.recent = undefined;
          if (error === undefined) continue;
          if (error.kind !== "refused" && error.kind !== "interrupted") throw error;
          if (count < 50 && error.message.startsWith("diskFull")) return;
          [caller, count] = [new Caller(app), 10];
        }
      })(),
      300,
    );
  }

  async #repeat(repetition: Repetition): Promise<void> {
    const before = this.#before = await this.#baseline();
    const { end, after } = await repetition.run(this.#stage.bound, before, () => this.#measure());
    const { rejection } = repetition;
    [this.end, this.count] = [end, repetition.count];
    const verdicts = rejection?.kind === "refused" ? await this.#checkStatus(repetition) : [];
    await this.#check(
      "the other tenant",
      () => within("it is served", despiteElections(() => this.#useAllPorts())),
    );
    await this.#checkCharge(before, after);
    if (end === "no growth" && this.growth.live < ROUND_NOISE_BYTES) this.#stage.recent = after;
    if (rejection?.kind === "refused") {
      // Without an error message, as for a nack, the user consults the status.
      const text = this.refusal = rejection.message ||
        verdicts.map(({ problem, fix }) => `${problem}. ${fix}`).join(". ");
      await this.#check("the advice", () => this.#recover(repetition, text));
    } else if (rejection !== undefined) throw rejection;
    if (repetition.count === 0) {
      throw new Error(`The sample never succeeded: ${repetition.lastRejection?.message}`);
    }
  }

  async #checkStatus(repetition: Repetition): Promise<Verdict[]> {
    const { cluster: { admin, local }, noisy } = this.#stage;
    let verdicts: Verdict[] = [];
    const namesOwner = async (): Promise<boolean> => {
      const nodes = await Promise.all(
        local.nodes.map(({ id }) => admin.cluster.nodeStatus(undefined, { nodeId: id })),
      );
      verdicts = blockedOwners(nodes).filter(({ owner }) => owner.name.includes(noisy.name));
      // Requests in flight can cause a refusal that ends with them, so the owner fills the gap.
      if (verdicts.length === 0) await repetition.untilRefused();
      return verdicts.length > 0;
    };
    await this.#check("the status", () => until("it names the owner", namesOwner, SETTLE_SECONDS));
    return verdicts;
  }

  /** Passes a large message through new connections, to the node that the noisy tenant uses. */
  async #useAllPorts(): Promise<void> {
    const { calm } = this.#stage;
    await using app = new Application(calm, this.#app.node);
    const isStrained = this.end !== "no growth";
    const { name } = await app.createQueue({}, isStrained ? app.freshName() : calm.name);
    await app.http(`POST /v1/queues/${name}/messages`, isStrained ? LARGE_BODY : "a");
    const channel = await app.connectAmqp();
    await channel.call("basic.consume", { queue: name });
    const { deliveryTag } = await channel.expect("basic.deliver");
    await channel.send("basic.ack", { deliveryTag });
    await channel.call("connection.close");
    if (isStrained) await app.request({ kind: "deleteQueue", name });
  }

  async #checkCharge(before: Memory[], after: Memory[]): Promise<void> {
    let growths = growthOf(before, after);
    const reserved = growths.every((one) => isChargeAccurate(one, 0)) ? 0 : await this.#reserved();
    const isWrong = (one: Memory): boolean => !isChargeAccurate(one, reserved);
    for (let i = 0; i < SETTLE_SECONDS && growths.some(isWrong); i += 2) {
      await sleep(2_000);
      growths = growthOf(before, await this.#measure());
    }
    const wrong = growths.find(isWrong);
    this.growth = wrong ?? growths.reduce((a, b) => b.live > a.live ? b : a);
    if (wrong === undefined) return;
    this.isChargeAccurate = false;
    const figures = growths.map(({ live, charged }) => `${inMiB(charged)} for ${inMiB(live)}`);
    this.failures.push(`the nodes charged ${figures.join(", ")} MiB`);
  }

  /** The memory that the tenant's leases reserve for the progress of their jobs. */
  async #reserved(): Promise<number> {
    const { cluster: { admin }, noisy } = this.#stage;
    const withJobs = (await admin.queues())
      .filter(({ name, settings }) => name.includes(noisy.name) && settings.resultTtlMs > 0);
    let leased = 0;
    for (const { name } of withJobs) {
      leased += (await ifQueueExists(admin.queue(name).info(), undefined))?.leased ?? 0;
    }
    return leased * PROGRESS_BYTES;
  }

  async #recover(repetition: Repetition, text: string, isFirst = true): Promise<void> {
    const succeeds = async (): Promise<boolean> => await repetition.retry() === undefined;
    // Refilling a purged backlog is slow, so consuming a part of it comes first.
    const backlog = backlogOf(this.#stage.noisy);
    if (text.includes(`Consume or purge "${backlog}"`)) {
      await consumePart(this.#stage.cluster.admin, backlog);
      if (await until("the request succeeds", succeeds, 2).then(() => true, () => false)) return;
    }
    const advice = await followAdvice(text, this.#stage.cluster, this.#app);
    if (advice === undefined) throw new Error("The error has none that advice.ts can follow");
    await until("the request succeeds", succeeds, SETTLE_SECONDS).catch(() => {
      const next = repetition.lastRejection?.message ?? "";
      // A sample may publish before its own request, and that refusal has its own advice.
      if (isFirst && /^(overloaded|ServiceUnavailable)/.test(text) && next.startsWith("diskFull")) {
        return this.#recover(repetition, next, false);
      }
      throw new Error(`After '${advice}': ${next}`);
    });
  }
}

/** A busy machine causes elections, after which every client retries. */
export async function despiteElections(action: () => Promise<void>): Promise<void> {
  await action().catch((error) => {
    if (asRejection(error).kind !== "interrupted") throw error;
    return action();
  });
}

export function inMiB(bytes: number): string {
  return (bytes / MIB).toFixed(1);
}
