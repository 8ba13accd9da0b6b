/**
 * Checks deliveries by what AMQP clients know. No program publishes a message twice, so every
 * second delivery needs a cause: a requeue, or a consumer that is gone.
 *
 * @module
 */

import type { AmqpStage, Link } from "./amqp_stage.ts";

export interface SeenDelivery {
  readonly link: Link;
  /** `committed` is settled, and followed by the response to a synchronous method. */
  state: "unacked" | "requeued" | "settled" | "committed";
}

export class DeliveryLedger {
  readonly #stage: AmqpStage;
  /** By `QUEUE ID`: whether a queue must get the message, or only may. */
  readonly #expected = new Map<string, boolean>();
  readonly #deliveries = new Map<string, SeenDelivery[]>();
  readonly #consumers = new Map<string, Set<Link>>();

  constructor(stage: AmqpStage) {
    this.#stage = stage;
  }

  /** Records a message for a queue: when it is sent, and again when it is confirmed. */
  expect(queue: string, id: string, isConfirmed: boolean): void {
    const name = `${queue} ${id}`;
    this.#expected.set(name, isConfirmed || this.#expected.get(name) === true);
  }

  consuming(queue: string, link: Link): void {
    this.#consumers.set(queue, (this.#consumers.get(queue) ?? new Set()).add(link));
  }

  delivered(queue: string, id: string, link: Link, redelivered: boolean): SeenDelivery {
    const stage = this.#stage;
    const name = `${queue} ${id}`;
    const earlier = this.#deliveries.get(name) ?? [];
    // A node that was cut off may send a delivery late, after the next one was made elsewhere.
    const before = earlier.findLast((one) => !one.link.isCutOff) ?? earlier.at(-1);
    const what = `${link.name} got ${name}` +
      (before === undefined ? "" : `, which was ${before.state} at ${before.link.name}`);
    const delivery: SeenDelivery = { link, state: "unacked" };
    stage.world.note(`${what}, redelivered ${redelivered}`);
    stage.world.counters.add(before === undefined ? "amqp: deliveries" : "amqp: redeliveries");
    stage.check(this.#expected.has(name), "a queue gets only its messages", what);
    if (before === undefined) {
      const mayBeLost = this.#consumers.get(queue)!.values().some(({ isDoomed }) => isDoomed);
      stage.check(!redelivered || mayBeLost, "a first delivery is not marked as redelivered", what);
    } else if (!link.isCutOff) {
      stage.check(redelivered, "a second delivery is marked as redelivered", what);
      stage.check(
        mayReturn(before),
        "nothing is redelivered while its consumer is connected",
        what,
      );
    }
    this.#deliveries.set(name, [...earlier, delivery]);
    return delivery;
  }

  /** The messages that were confirmed or delivered, and that no consumer has settled. */
  get outstanding(): string[] {
    return [...this.#expected].filter(([name, isConfirmed]) => {
      const deliveries = this.#deliveries.get(name);
      return deliveries?.every(({ state }) => state === "unacked" || state === "requeued") ??
        isConfirmed;
    }).map(([name]) => name);
  }
}

function mayReturn({ link, state }: SeenDelivery): boolean {
  if (state === "requeued" || link.isCutOff) return true;
  if (state === "committed") return false;
  return link.isDoomed || state === "unacked" && !link.client.isOpen;
}
