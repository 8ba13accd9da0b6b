import { assertEquals, assertRejects } from "@std/assert";
import { Buffer } from "node:buffer";
import { until } from "../waiting.ts";
import { type AmqpChannel, AmqpCluster, type AmqpMessage } from "./amqp_cluster.ts";

/** Consumes a queue, and returns a function that waits for the next delivery. */
async function inbox(channel: AmqpChannel, queue: string): Promise<() => Promise<AmqpMessage>> {
  const messages: AmqpMessage[] = [];
  await channel.consume(queue, (message) => void (message && messages.push(message)));
  return async () => {
    await until(`a message arrives in ${queue}`, () => messages.length > 0);
    return messages.shift()!;
  };
}

function deathsOf({ properties }: AmqpMessage): string[] {
  return (properties.headers?.["x-death"] ?? []).map((death) =>
    `${death.queue} ${death.reason} ${death.count} ${death.exchange}:${death["routing-keys"]}`
  );
}

// The expected headers were observed with RabbitMQ 4.2.5.
Deno.test("AMQP dead-letter exchanges", async (t) => {
  await using cluster = await AmqpCluster.start(1, { shards: 2 });
  const channel = await (await cluster.connect(1, { vhost: "shop" })).createConfirmChannel();
  const body = Buffer.from("job");

  await t.step("a retry loop counts in x-death, and resets when republished", async () => {
    for (const name of ["in", "retry", "back"]) await channel.assertExchange(name, "direct");
    await channel.assertQueue("work", { deadLetterExchange: "retry", deadLetterRoutingKey: "r" });
    await channel.assertQueue("wait", { deadLetterExchange: "back", messageTtl: 5 });
    await channel.bindQueue("work", "in", "k");
    await channel.bindQueue("wait", "retry", "r");
    await channel.bindQueue("work", "back", "r");
    const next = await inbox(channel, "work");
    channel.publish("in", "k", body, { expiration: "50000", headers: { n: 1 } });
    channel.reject(await next(), false);
    channel.reject(await next(), false);
    const message = await next();
    const { fields, properties } = message;
    assertEquals([fields.exchange, fields.routingKey, fields.redelivered], ["back", "r", false]);
    assertEquals(deathsOf(message), ["wait expired 2 retry:r", "work rejected 2 in:k"]);
    const { "x-death": deaths, ...others } = properties.headers!;
    assertEquals([properties.expiration, deaths![1]!["original-expiration"]], [undefined, "50000"]);
    assertEquals(others, {
      n: 1,
      "x-first-death-exchange": "in",
      "x-first-death-queue": "work",
      "x-first-death-reason": "rejected",
      "x-last-death-exchange": "retry",
      "x-last-death-queue": "wait",
      "x-last-death-reason": "expired",
    });

    channel.publish("in", "k", body, properties);
    const republished = await next();
    assertEquals(republished.properties, properties);
    channel.reject(republished, false);
    assertEquals(deathsOf(await next()), ["wait expired 1 retry:r", "work rejected 1 in:k"]);
  });

  await t.step("a dead letter is ordered by its priority and the target's maximum", async () => {
    const orderOf = async (source: number, target: number) => {
      const queue = `priority-${source}-${target}`;
      const max = (maxPriority: number) => maxPriority > 0 ? { maxPriority } : {};
      const dead = { deadLetterExchange: "", deadLetterRoutingKey: queue, maxLength: 0 };
      await channel.assertQueue(queue, max(target));
      await channel.assertQueue(`${queue}.wait`, { ...dead, ...max(source) });
      for (const priority of [1, 5, 3, 20]) {
        channel.sendToQueue(`${queue}.wait`, body, { priority });
      }
      await until("they arrive", async () => (await channel.checkQueue(queue)).messageCount === 4);
      channel.sendToQueue(queue, body, { priority: 2 });
      await channel.waitForConfirms();
      const next = await inbox(channel, queue);
      const priorities = [];
      while (priorities.length < 5) priorities.push((await next()).properties.priority);
      return priorities;
    };
    assertEquals(await orderOf(0, 5), [5, 20, 3, 2, 1]);
    assertEquals(await orderOf(5, 0), [1, 5, 3, 20, 2]);
    assertEquals(await orderOf(2, 255), [20, 5, 3, 2, 1]);
  });

  await t.step("Symfony delays in a queue that expires with an empty routing key", async () => {
    for (const name of ["delays", "messages"]) await channel.assertExchange(name, "direct");
    await channel.assertQueue("messages");
    await channel.bindQueue("messages", "messages", "");
    await channel.assertQueue("delay_20", {
      messageTtl: 20,
      expires: 10_020,
      arguments: { "x-dead-letter-exchange": "messages", "x-dead-letter-routing-key": "" },
    });
    await channel.bindQueue("delay_20", "delays", "delay_20");
    channel.publish("delays", "delay_20", body);
    const message = await (await inbox(channel, "messages"))();
    assertEquals(deathsOf(message), ["delay_20 expired 1 delays:delay_20"]);
  });

  await t.step("Dramatiq dead-letters by the default exchange, and so can overflow", async () => {
    const dead = { deadLetterExchange: "", deadLetterRoutingKey: "default.XQ" };
    await channel.assertQueue("default", dead);
    await channel.assertQueue("default.XQ", { messageTtl: 604_800_000 });
    await channel.assertQueue("short", { ...dead, maxLength: 1 });
    const next = await inbox(channel, "default.XQ");
    channel.sendToQueue("default", body);
    channel.nack(await (await inbox(channel, "default"))(), false, false);
    const message = await next();
    assertEquals([message.fields.exchange, message.fields.routingKey], ["", "default.XQ"]);
    assertEquals(deathsOf(message), ["default rejected 1 :default"]);
    channel.sendToQueue("short", body);
    channel.sendToQueue("short", body);
    assertEquals(deathsOf(await next()), ["short maxlen 1 :short"]);
  });

  await t.step("a dead-letter routing key is never expanded as a template", async () => {
    const key = "failed.{routingKey}";
    await channel.assertQueue(key);
    await channel.assertQueue("braces", {
      deadLetterExchange: "",
      deadLetterRoutingKey: key,
      messageTtl: 0,
    });
    channel.sendToQueue("braces", body);
    assertEquals((await (await inbox(channel, key))()).fields.routingKey, key);
    const reserved = { deadLetterExchange: "amq.direct", deadLetterRoutingKey: "{routingKey}" };
    const doomed = await cluster.channel();
    await assertRejects(() => doomed.assertQueue("reserved", reserved), Error, "is reserved");
  });

  await t.step("the default exchange uses the message's own key, also at a TTL of 0", async () => {
    await channel.assertExchange("later", "fanout");
    await channel.assertQueue("later", { deadLetterExchange: "", messageTtl: 0 });
    await channel.bindQueue("later", "later", "");
    await channel.assertQueue("due");
    channel.publish("later", "later", body);
    channel.publish("later", "due", body);
    assertEquals(deathsOf(await (await inbox(channel, "due"))()), ["later expired 1 later:due"]);
  });

  await t.step("Celery's countdown passes a chain of 28 topic exchanges", async () => {
    const name = (level: number) =>
      level < 0 ? "celery_delayed_delivery" : `celery_delayed_${level}`;
    await channel.assertExchange(name(-1), "topic");
    await channel.assertQueue("celery");
    await channel.bindQueue("celery", name(-1), "#.celery");
    for (let level = 0; level < 28; level++) {
      const skipped = "*.".repeat(27 - level);
      await channel.assertExchange(name(level), "topic");
      await channel.assertQueue(name(level), {
        deadLetterExchange: name(level - 1),
        // Celery waits 2^level seconds.
        messageTtl: 1,
        arguments: {
          "x-queue-type": "quorum",
          "x-overflow": "reject-publish",
          "x-dead-letter-strategy": "at-least-once",
        },
      });
      await channel.bindQueue(name(level), name(level), `${skipped}1.#`);
      await channel.bindExchange(name(level - 1), name(level), `${skipped}0.#`);
    }
    const bits = [..."1001".repeat(7)];
    channel.publish(name(27), `${bits.join(".")}.celery`, body);
    const { properties } = await (await inbox(channel, "celery"))();
    assertEquals(
      properties.headers!["x-death"]!.map(({ queue }) => queue),
      bits.flatMap((bit, i) => bit === "1" ? [name(27 - i)] : []).reverse(),
    );
  });
});
