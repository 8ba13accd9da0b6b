/**
 * The load on a FlowMQ cluster in Kubernetes, which prints the outcome of each step of a test.
 *
 * @module
 */

import { assertEquals } from "@std/assert";
import { type Client, connect, type ConnectOptions } from "../../mod.ts";
import { Workload } from "../process/workload.ts";
import { until } from "../waiting.ts";
import { type AmqpAccess, AmqpLoad } from "./amqp_load.ts";

/** For each of the two publishers. */
const RATE_PER_SECOND = 250;

const seconds = (ms: number): string => `${(ms / 1_000).toFixed(1)} s`;

export class Load {
  readonly #clients: readonly Client[];
  readonly #workload: Workload;
  readonly #amqp: AmqpLoad | undefined;

  private constructor(clients: Client[], workload: Workload, amqp: AmqpLoad | undefined) {
    this.#clients = clients;
    this.#workload = workload;
    this.#amqp = amqp;
  }

  /** @param amqp Adds RabbitMQ clients, on the existing queue `amqp`. */
  static async start(server: string, options: ConnectOptions, amqp?: AmqpAccess): Promise<Load> {
    const clients: Client[] = [];
    const workload = await Workload.start(async () => {
      clients.push(await connect(server, options));
      return clients.at(-1)!;
    }, { ratePerSecond: RATE_PER_SECOND });
    const load = new Load(clients, workload, amqp && new AmqpLoad(amqp, "amqp"));
    await load.#progressed();
    return load;
  }

  /** Runs a step, and prints its longest time without a confirmed publish. */
  async step(name: string, action: () => Promise<unknown>): Promise<void> {
    const { history } = this.#workload;
    const startMs = performance.now();
    const before = history.totals.confirmed;
    this.#amqp?.gaps.restart();
    await action();
    await this.#progressed();
    console.log(
      `  ${name}: ${seconds(performance.now() - startMs)}, ` +
        `${history.totals.confirmed - before} confirmed, ` +
        `longest pause ${seconds(history.longestGapMs(startMs))}` +
        (this.#amqp === undefined ? "" : ` (AMQP ${seconds(this.#amqp.gaps.longestMs())})`),
    );
  }

  /** Stops the load, prints the totals, and fails if a message is lost or was stored twice. */
  async finish(): Promise<void> {
    const amqp = this.#amqp;
    const { history } = this.#workload;
    await Promise.all([this.#workload.finish(), amqp?.stopPublishing()]);
    await this.#workload[Symbol.asyncDispose]();
    await Promise.all(this.#clients.map((client) => client.close()));
    const { confirmed, unconfirmed, redelivered } = history.totals;
    console.log(
      `  FlowMQ clients: ${confirmed} confirmed, ${history.lost} lost, ` +
        `${redelivered} redelivered, ${unconfirmed} publishes failed`,
    );
    assertEquals(history.check(), []);
    assertEquals(unconfirmed, 0, `${history.firstError}`);
    if (amqp === undefined) return;
    await until("the AMQP consumer has every message", () => amqp.missing === 0).catch(() => {});
    await amqp.stopConsuming();
    console.log(
      `  AMQP clients: ${amqp.confirmed} confirmed, ${amqp.missing} lost, ` +
        `${amqp.duplicated} duplicated`,
    );
    assertEquals(amqp.missing, 0);
  }

  async #progressed(): Promise<void> {
    await this.#workload.progressed();
    const amqp = this.#amqp;
    if (amqp === undefined) return;
    const before = amqp.confirmed;
    await until("an AMQP publish was confirmed", () => amqp.confirmed > before);
  }
}
