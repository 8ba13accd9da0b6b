/**
 * The AMQP programs of a scenario. Each checks what only it can see, and reports its messages to
 * the ledger.
 *
 * @module
 */

import type { FieldTable } from "../../../../server/ports/amqp/codec/mod.ts";
import type { Random } from "../../world/random.ts";
import type { AmqpClient, AmqpMessage } from "./amqp_client.ts";
import type { AmqpStage, Link } from "./amqp_stage.ts";
import { DeliveryLedger, type SeenDelivery } from "./delivery_ledger.ts";

const REPLY_TO = "amq.rabbitmq.reply-to";

/** An exchange, a routing key, and the queues that get the message. */
const ROUTES: readonly (readonly [string, string, readonly string[]])[] = [
  ["", "work", ["work"]],
  ["", "audit", ["audit"]],
  ["", "jobs", ["jobs"]],
  ["events", "order.paid", ["audit", "orders"]],
  ["events", "user.created", ["audit"]],
  ["events", "ignored", []],
  ["all", "", ["audit", "orders", "work"]],
];

/** How long a program waits for a message, in virtual milliseconds: several faults in a row. */
const MESSAGE_MS_MAX = 45_000;

export interface ConsumerPlan {
  readonly queues: readonly string[];
  /** `global` shares one prefetch limit among the queues, and `get` polls. */
  readonly mode: "prefetch" | "global" | "get";
  /** It is the only consumer of its queues and never crashes, so it sees their order. */
  readonly isAlone?: boolean;
}

/** How often a job is rejected before it is acked. */
function retriesOf(id: string): number {
  return Number(id.split("/")[1]) % 4;
}

export class Programs {
  readonly ledger: DeliveryLedger;
  /** The auto-delete queues whose first consumer may not have attached. They need not disappear. */
  readonly unconsumed = new Set<string>();
  /** The connections that have used direct reply-to. */
  readonly requesters: Link[] = [];
  /** Set when the consumers must close. */
  isDrained = false;
  readonly #stage: AmqpStage;
  /** By queue and publisher: the number of the latest first delivery. */
  readonly #positions = new Map<string, number>();

  constructor(stage: AmqpStage) {
    this.#stage = stage;
    this.ledger = new DeliveryLedger(stage);
  }

  async declare(client: AmqpClient): Promise<void> {
    await client.declareExchange("events", "topic");
    for (const name of ["all", "news", "retry"]) await client.declareExchange(name, "fanout");
    for (const name of ["work", "audit", "orders", "requests"]) await client.declareQueue(name);
    await client.declareQueue("jobs", { "x-dead-letter-exchange": "retry" });
    await client.declareQueue("waiting", {
      "x-message-ttl": 300,
      "x-dead-letter-exchange": "",
      "x-dead-letter-routing-key": "jobs",
    });
    await client.bind("waiting", "retry");
    await client.bind("orders", "events", "order.#");
    for (const pattern of ["*.paid", "order.*", "user.#"]) {
      await client.bind("audit", "events", pattern);
    }
    for (const name of ["audit", "orders", "work"]) await client.bind(name, "all");
  }

  /** Publishes bursts without waiting for their confirms. */
  async publish({ name, client }: Link, random: Random): Promise<boolean> {
    const stage = this.#stage;
    const confirms: Promise<unknown>[] = [];
    while (client.isOpen && !stage.isEnding) {
      for (let left = random.integer(1, 6); left > 0; left--) {
        const [exchange, routingKey, queues] = random.pick(ROUTES);
        const id = `${name}/${confirms.length}`;
        const expect = (isConfirmed: boolean) => {
          for (const queue of queues) this.ledger.expect(queue, id, isConfirmed);
        };
        expect(false);
        confirms.push(client.publish(exchange, routingKey, id).then(expect));
      }
      await stage.sleep(random.wait(500));
    }
    await Promise.all(confirms);
    return stage.isEnding;
  }

  /** Consumes with random nacks and cancels, and after a while closes or crashes. */
  async consume(link: Link, random: Random, plan: ConsumerPlan): Promise<boolean> {
    const stage = this.#stage;
    const { client } = link;
    const { queues, mode, isAlone = false } = plan;
    const prefetchCount = random.pick([1, 2, 5, 20]);
    /** The consumer tag of each unacked delivery. */
    const unacked = new Map<SeenDelivery, string>();
    const settled: SeenDelivery[] = [];
    const canceled = new Set<string>();
    link.onMessage = async (message) => {
      const { method } = message;
      const tag = method.kind === "basic.deliver" ? method.consumerTag : queues[0]!;
      const queue = tag.split("#")[0]!;
      const delivery = this.#received(link, queue, message, isAlone);
      unacked.set(delivery, tag);
      const { length } = [...unacked.values()].filter((one) => mode === "global" || one === tag);
      const what = `${link.name} has ${length} of ${prefetchCount} for ${tag}`;
      stage.check(mode === "get" || length <= prefetchCount, "prefetch is never exceeded", what);
      stage.check(!canceled.has(tag), "a canceled consumer gets nothing", what);
      // Some messages are held for long enough to see a failover, or to park another queue.
      await stage.sleep(random.wait(stage.isEnding ? 2 : random.chance(0.03) ? 1_500 : 20));
      const requeues = !stage.isEnding && random.chance(0.1);
      if (!requeues && queue === "requests") await this.#reply(client, message);
      if (!client.isOpen) return;
      // An ack with `multiple` of the oldest delivery must leave the later ones unacked.
      const multiple = unacked.keys().next().value === delivery && method.deliveryTag % 2 === 0;
      unacked.delete(delivery);
      delivery.state = requeues ? "requeued" : "settled";
      if (!requeues) settled.push(delivery);
      this.#settle(client, queue, message, { requeue: requeues, multiple });
    };
    /** The response to a synchronous method implies that the acks before it have taken effect. */
    const commit = async (response: Promise<unknown>) => {
      const before = settled.splice(0);
      await response;
      for (const delivery of before) delivery.state = "committed";
    };
    for (const queue of queues) this.ledger.consuming(queue, link);
    await client.call({
      kind: "basic.qos",
      prefetchSize: 0,
      prefetchCount,
      global: mode === "global",
    });
    const tags = mode === "get" ? [] : [...queues];
    for (const tag of tags) await client.consume(tag, tag);
    while (client.isOpen && !this.isDrained) {
      await stage.sleep(random.wait(400));
      if (mode === "get") {
        await commit(client.call({ kind: "basic.get", queue: queues[0]!, noAck: false }));
      }
      if (stage.isEnding) continue;
      if (mode !== "get" && random.chance(0.15)) {
        const at = random.below(tags.length);
        await commit(client.call({ kind: "basic.cancel", consumerTag: tags[at]!, noWait: false }));
        canceled.add(tags[at]!);
        await client.consume(queues[at]!, tags[at] = `${queues[at]}#${canceled.size}`);
      }
      if (random.chance(0.02) && !isAlone) link.drop();
      if (random.chance(0.03)) await commit(client.close());
    }
    return this.isDrained;
  }

  #received(link: Link, queue: string, message: AmqpMessage, isAlone: boolean): SeenDelivery {
    const { body, method: { redelivered } } = message;
    const retries = this.#retries(message);
    if (isAlone && !redelivered && !link.isCutOff) {
      const [publisher, number] = body.split("/");
      const before = this.#positions.get(`${queue} ${publisher}`) ?? -1;
      const what = `${link.name} got ${queue} ${body} after ${before}`;
      this.#stage.check(Number(number) > before, "a queue keeps a publisher's order", what);
      this.#positions.set(`${queue} ${publisher}`, Number(number));
    }
    // Each round through the retry loop is a message of its own, which only a reject can cause.
    return this.ledger.delivered(queue, body + "+".repeat(retries), link, redelivered);
  }

  /** Returns the count in `x-death`, which must be the same for both queues of the retry loop. */
  #retries({ body, properties }: AmqpMessage): number {
    const deaths = (properties.headers?.get("x-death") ?? []) as readonly FieldTable[];
    if (deaths.length === 0) return 0;
    const count = deaths[0]!.get("count") as number;
    const found = deaths.map((one) =>
      `${one.get("queue")} ${one.get("reason")} ${one.get("count")}`
    ).join();
    const expected = `waiting expired ${count},jobs rejected ${count}`;
    this.#stage.check(found === expected, "x-death is exact", `${body}: ${found}`);
    this.#stage.world.counters.add("amqp: retries");
    return count;
  }

  #settle(
    client: AmqpClient,
    queue: string,
    message: AmqpMessage,
    { requeue, multiple }: { readonly requeue: boolean; readonly multiple: boolean },
  ): void {
    const { body, method: { deliveryTag } } = message;
    const retries = this.#retries(message);
    if (requeue) client.send({ kind: "basic.nack", deliveryTag, multiple, requeue });
    else if (queue === "jobs" && retries < retriesOf(body)) {
      this.ledger.expect(queue, body + "+".repeat(retries + 1), true);
      client.send({ kind: "basic.reject", deliveryTag, requeue });
    } else client.send({ kind: "basic.ack", deliveryTag, multiple });
  }

  async #reply(client: AmqpClient, { body, properties }: AmqpMessage): Promise<void> {
    await client.publish("", properties.replyTo!, body);
  }

  /** Sends requests with direct reply-to. Each must get its reply while the connection lasts. */
  async request(link: Link, random: Random): Promise<boolean> {
    const { client } = link;
    const replies = this.#inbox(link);
    this.requesters.push(link);
    await client.consume(REPLY_TO, "replies", true);
    for (let left = random.integer(1, 10); left > 0 && client.isOpen; left--) {
      const id = `${link.name}/${left}`;
      this.ledger.expect("requests", id, false);
      if (!await client.publish("", "requests", id, { replyTo: REPLY_TO })) break;
      this.ledger.expect("requests", id, true);
      await this.#receive(link, replies, id, "amqp: replies");
      await this.#stage.sleep(random.wait(500));
    }
    return this.#stage.isEnding;
  }

  /** Binds an exclusive or auto-delete queue, which must get messages until the connection ends. */
  async subscribe(link: Link, random: Random): Promise<boolean> {
    const { client, name } = link;
    const news = this.#inbox(link);
    const exclusive = random.chance(0.5);
    if (!exclusive) this.unconsumed.add(name);
    const queue = await client.declareQueue(
      exclusive ? "" : name,
      {},
      { exclusive, autoDelete: !exclusive },
    );
    await client.bind(queue, "news");
    await client.consume(queue, "news", true);
    this.unconsumed.delete(name);
    for (let left = random.integer(1, 5); left > 0; left--) {
      await this.#stage.sleep(random.wait(1_000));
      if (!await client.publish("news", "", `${name}/${left}`)) break;
      await this.#receive(link, news, `${name}/${left}`, "amqp: messages for temporary queues");
    }
    if (random.chance(0.3)) link.drop();
    return this.#stage.isEnding;
  }

  /** Collects the bodies that a consumer without acks receives. */
  #inbox(link: Link): Set<string> {
    const bodies = new Set<string>();
    link.onMessage = ({ body, method }) => {
      const { redelivered } = method;
      const what = `${link.name} got ${body}`;
      this.#stage.check(!redelivered || link.isDoomed, "nothing is redelivered without acks", what);
      bodies.add(body);
    };
    return bodies;
  }

  async #receive(link: Link, inbox: Set<string>, body: string, counter: string): Promise<void> {
    const stage = this.#stage;
    const endMs = stage.world.nowMs + MESSAGE_MS_MAX;
    while (!inbox.has(body)) {
      if (!link.client.isOpen) return;
      stage.check(stage.world.nowMs < endMs, "a connected consumer gets its message", body);
      await stage.sleep(50);
    }
    stage.world.counters.add(counter);
  }
}
