/**
 * A sample shop with queues in every visible state, for dashboard tests and screenshots.
 *
 * @module
 */

import { type Client, connect } from "../../mod.ts";

/** The shop's queues, with clients that run until disposal. */
export class Shop implements AsyncDisposable {
  readonly client: Client;
  readonly #consumers: Client[] = [];
  readonly #work: Promise<void>[] = [];
  #isOpen = true;

  private constructor(client: Client) {
    this.client = client;
  }

  static async open(servers: readonly string[]): Promise<Shop> {
    const shop = new Shop(await connect(servers, { name: "shop" }));
    await shop.#fill(servers);
    return shop;
  }

  async #fill(servers: readonly string[]): Promise<void> {
    const { client } = this;
    await client.createQueue("orders", { partitions: 3, historyMs: 3_600_000 });
    await client.createQueue("payments", { maxDeliveries: 1 });
    await client.createQueue("invoices");
    await client.createQueue("reports");
    await client.createQueue("mails");

    // Orders are published and consumed continuously.
    this.#start(this.#publish("orders", 15));
    this.#start(this.#consume(servers, "orders", "kitchen-1"));
    this.#start(this.#consume(servers, "orders", "kitchen-2"));

    // The mails have no consumer.
    const mails = client.queue("mails");
    for (let i = 1; i <= 40; i++) {
      await mails.publish({
        to: `guest-${i}@example.com`,
        subject: "Your table is ready",
        table: i,
      });
    }

    // The invoices are paused, and the reports are delayed until night.
    const invoices = client.queue("invoices");
    for (let i = 1; i <= 7; i++) await invoices.publish({ invoice: 2_000 + i, euros: i * 12.5 });
    await invoices.pause();
    await client.queue("reports").publish("sales of the day", { delayMs: 6 * 3_600_000 });
    await client.queue("reports").schedules.ensure("nightly", {
      cron: "30 2 * * *",
      timeZone: "Europe/Berlin",
      body: "sales of the day",
    });

    await this.#fillWebhooks();

    // Some payments have failed, and others are leased.
    const payments = client.queue("payments");
    for (let i = 1; i <= 12; i++) await payments.publish({ payment: i, card: "•••• 4242" });
    const bank = await this.#connect(servers, "bank");
    let received = 0;
    for await (const delivery of bank.queue("payments").consume({ prefetch: 2 })) {
      if (received++ % 3 === 0) await delivery.reject("the card has expired");
      else await delivery.nack({ reason: "the bank does not answer" });
      if (received === 5) break;
    }
    const slow = await this.#connect(servers, "bank-2");
    const consumer = slow.queue("payments").consume({ prefetch: 3 });
    await consumer.next();
  }

  /** The webhooks have jobs in every state, and many of them keep failing. */
  async #fillWebhooks(): Promise<void> {
    const hourMs = 3_600_000;
    await this.client.createQueue("webhooks", {
      order: "fifo",
      resultTtlMs: hourMs,
      historyMs: hourMs,
    });
    const webhooks = this.client.queue("webhooks");
    const customers = ["acme", "globex", "initech", "umbrella", "hooli"];
    const publish = (i: number, delayMs = 0) =>
      webhooks.publish(
        { event: "order.paid", order: 4_100 + i },
        { key: customers[i % customers.length]!, jobId: `order-${4_100 + i}`, delayMs },
      );
    const next = async () => (await webhooks.receive({ waitMs: 5_000, leaseMs: hourMs }))[0]!;
    const errors = ["HTTP 503 from the customer's endpoint", "Request timed out after 10 s"];
    for (let i = 0; i < 36; i++) {
      await publish(i);
      const { leaseId, id } = await next();
      const reason = errors[i % 8 === 5 ? 1 : 0]!;
      if (i === 0) await this.client.cancelJob(id);
      else if (i === 2 || i === 4) await webhooks.progress(leaseId, { percent: 20 * i });
      else if (i % 12 === 6) {
        await webhooks.settle([{ leaseId, operation: "reject", reason: "HTTP 410 Gone" }]);
      } else if (i % 4 === 1 || i % 12 === 3) {
        await webhooks.settle([{ leaseId, operation: "nack", reason, delayMs: 0 }]);
        for (let left = 1 + i % 3; left >= 0; left--) {
          const delayMs = left === 0 ? hourMs / 6 + i * 60_000 : 0;
          const { leaseId } = await next();
          await webhooks.settle([{ leaseId, operation: "nack", reason, delayMs }]);
        }
      } else await webhooks.settle([{ leaseId, operation: "ack", answer: { status: 200 } }]);
    }
    for (let i = 36; i < 41; i++) await publish(i, i < 38 ? hourMs : 0);
  }

  /**
   * Runs background work. Errors after the shop has closed are ignored, because closing interrupts
   * the work.
   */
  #start(work: Promise<void>): void {
    this.#work.push(work.catch((error) => {
      if (this.#isOpen) throw error;
    }));
  }

  async #connect(servers: readonly string[], name: string): Promise<Client> {
    const client = await connect(servers, { name });
    this.#consumers.push(client);
    return client;
  }

  async #publish(queue: string, perSecond: number): Promise<void> {
    for (let i = 1; this.#isOpen; i++) {
      await this.client.queue(queue).publish({ order: i, table: i % 20, dishes: ["soup", "tea"] });
      // Traffic arrives in waves.
      const wave = 1 + 0.6 * Math.sin(performance.now() / 30_000);
      await new Promise((resolve) => setTimeout(resolve, 1_000 / perSecond / wave));
    }
  }

  async #consume(servers: readonly string[], queue: string, name: string): Promise<void> {
    const client = await this.#connect(servers, name);
    for await (const delivery of client.queue(queue).consume({ prefetch: 10 })) {
      await new Promise((resolve) => setTimeout(resolve, 50));
      await delivery.ack();
      if (!this.#isOpen) return;
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isOpen = false;
    await Promise.all(
      [this.client, ...this.#consumers].map((one) => one.close({ timeoutMs: 500 })),
    );
    await Promise.all(this.#work);
  }
}
