/** Topics on the command line, over HTTP and in metrics. */

import { assert, assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { flowmq } from "../../cli/_testing.ts";
import { ExitCode } from "../../cli/terminal/exit_codes.ts";
import { MemoryTerminal } from "../../cli/terminal/_memory_terminal.ts";
import type { SubscriptionPage } from "../../server/ports/http/common/topic_shapes.ts";
import { until } from "../waiting.ts";
import { HttpNode } from "./http_port.ts";

Deno.test("topics on the command line", async (t) => {
  await using node = await HttpNode.start({ listen: { hostname: "127.0.0.1", port: 0 } });
  const call = (line: string, stdin = "") =>
    flowmq([...line.split(" "), "--server", node.cluster.server()], new MemoryTerminal({ stdin }));
  const json = async (line: string) => JSON.parse((await call(`${line} --json`)).stdout);

  await t.step("pub creates neither a topic nor a queue in its place", async () => {
    const { code, stderr } = await call("pub topic:orders coffee");
    assertEquals(code, ExitCode.notFound);
    assertMatch(stderr.join(), /topic "orders" not found: .* flowmq topic add/);
    assertEquals((await call("pub orders coffee --routing-key paid")).code, ExitCode.usage);
    assertEquals((await call("queue ls")).stdout, "");
  });

  await t.step("a subscribed queue gets matching messages, with their routing keys", async () => {
    await call("topic add orders --tag team=shop --tag cost=1");
    await call("queue add invoices");
    assertEquals((await json("topic edit orders --untag cost")).tags, { team: "shop" });
    const subscribe = "topic subscribe orders invoices --pattern paid.* -H urgent";
    assertEquals([(await json(subscribe)).created, (await json(subscribe)).created], [true, false]);
    const route = await call("topic route topic:orders --routing-key paid.eu -H urgent:1");
    assertEquals(route.stdout, "invoices\n");
    const matched = await call("pub topic:orders coffee --routing-key paid.eu -H urgent:1");
    assertMatch(matched.stderr.join(), /^1 message confirmed by topic orders/);
    const unmatched = await call("pub topic:orders tea --routing-key payed.eu");
    assertMatch(unmatched.stderr[0]!, /^no subscription .* routing key "payed.eu"/);

    const { stdout } = await call("sub invoices --count 1 --json");
    const { topic, routingKey, body } = JSON.parse(stdout);
    assertEquals([topic, routingKey, body], ["orders", "paid.eu", "coffee"]);
    const again = await call("pub topic:orders --from-json", stdout);
    assertEquals(again.stderr.length, 1, again.stderr.join());
    await until("the copy arrives", async () => (await json("queue info invoices")).ready === 1);
    assertMatch((await call("queue peek invoices -l")).stdout, /topic orders, routing key paid.eu/);
    const info = await call("queue info invoices");
    assertMatch(info.stdout, /\norders +pattern "paid.\*", header urgent present\n/);
    assertMatch((await call("topic ls")).stdout, /\norders +1 +3 +1 +0\n/);
  });

  await t.step("queue commands point to the topic commands", async () => {
    for (const command of ["queue info", "queue peek", "export", "queue pause", "queue rm"]) {
      const { code, stderr } = await call(`${command} topic:orders`);
      assert(code !== ExitCode.ok, command);
      assertMatch(stderr.join(), /is a topic.* flowmq topic/, command);
    }
    assertMatch((await call("queue info orders")).stderr.join(), /"orders" is a topic/);
    assertMatch((await call("pub orders tea")).stderr.join(), /for the topic, use topic:orders/);
  });

  await t.step("explain names the full queue that copies wait for", async () => {
    await call("queue edit invoices --max-messages 1");
    await call("pub topic:orders milk --routing-key paid.eu -H urgent:1");
    await until(
      "a copy is blocked",
      async () => (await json("explain topic:orders")).reason === "copiesBlocked",
    );
    assertMatch((await call("topic info orders")).stdout, /queue "invoices" are blocked: .*full/);
    assertMatch((await call("explain invoices")).stderr.join(), /1 message in transit .*full/);
  });

  await t.step("unsubscribe and rm are idempotent", async () => {
    assertEquals((await call("topic rm orders --if-unused")).code, ExitCode.refused);
    const unsubscribe = "topic unsubscribe orders invoices --pattern paid.*";
    assertEquals((await json(unsubscribe)).removed, false);
    assertEquals((await json(`${unsubscribe} -H urgent`)).removed, true);
    assertEquals((await json("topic rm orders --force")).removed, true);
    assertEquals((await json("topic rm orders")).removed, false);
  });

  await t.step("queue rm and DELETE check their conditions", async () => {
    await using client = await node.cluster.connect();
    const statusOf = async (path: string) => {
      const response = await node.ask(`DELETE /v1/queues/${path}`);
      await response.body?.cancel();
      return response.status;
    };
    for (const name of ["full", "used"]) await client.createQueue(name);
    await client.queue("full").publish("x");
    const waiting = client.queue("used").consume().next().catch(() => {});
    await until("it consumes", async () => (await client.queue("used").info()).consumers === 1);
    assertEquals((await call("queue rm full --if-empty")).code, ExitCode.refused);
    assertEquals((await call("queue rm used --if-unused")).code, ExitCode.refused);
    assertEquals(await statusOf("full?if-empty=true"), 409);
    assertEquals(await statusOf("used?if-unused=true"), 409);
    assertEquals((await json("queue rm full --if-unused")).removed, true);
    assertEquals(await statusOf("used?if-empty=true"), 204);
    await waiting;
    assertEquals((await json("queue rm used --if-empty")).removed, false);
  });
});

Deno.test("routing keys and warnings, on the command line and over HTTP", async (t) => {
  await using node = await HttpNode.start({ listen: { hostname: "127.0.0.1", port: 0 } });
  const call = async (line: string) => {
    const { stdout, stderr } = await flowmq([
      ...line.split(" "),
      "--server",
      node.cluster.server(),
    ]);
    return stdout + stderr.join();
  };
  const ask = async (...request: Parameters<HttpNode["ask"]>) => {
    const response = await node.ask(...request);
    await response.body?.cancel();
    return `${response.status} ${response.headers.get("flowmq-warning") ?? ""}`.trim();
  };

  await t.step("--dead-letter-topic accepts the prefix, and warns of a missing topic", async () => {
    const added = await call("queue add jobs --dead-letter-topic topic:t");
    assertMatch(added, /dead-letter topic t\b/);
    await call("topic add t");
    assert(!(await call("queue edit jobs --dead-letter-topic t")).includes("not found"));
  });

  await t.step("--pattern rejects wildcards from other systems", async () => {
    for (const [pattern, fails] of [["a.>", true], ["a*", true], ["a.*.#", false]] as const) {
      const output = await call(`topic subscribe t jobs --pattern ${pattern}`);
      assertEquals(output.includes("literally"), fails, pattern);
    }
  });

  await t.step("schedules and the queue path take a routing key", async () => {
    await call("queue schedule add topic:t --every 1s --routing-key a.cli");
    const body = JSON.stringify({ everyMs: 1_000, routingKey: "a.http" });
    const headers = { "content-type": "application/json" };
    assertEquals(await ask("PUT /v1/queues/topic:t/schedules/s", { body, headers }), "201");
    const publish = "POST /v1/queues/topic:t/messages?routing-key=a.queue";
    assertEquals(await ask(publish, { body: "x" }), "201");
    await until("all three arrive", async () => {
      const peeked = await call("queue peek jobs -l");
      return ["cli", "http", "queue"].every((key) => peeked.includes(`routing key a.${key}`));
    });
  });

  await t.step("schedule commands show the routing key, and call a topic a topic", async () => {
    assertMatch(await call("queue schedule ls topic:t"), /routing key a\.cli/);
    assertMatch(await call("queue schedule ls topic:t --json"), /"routingKey": ?"a\.http"/);
    for (const command of ["add topic:t --every 1h --id x", "pause topic:t x", "rm topic:t x"]) {
      assertMatch(await call(`queue schedule ${command}`), /schedule x of topic t\b/);
    }
    assertMatch(await call("import topic:t"), /confirmed by topic t\b/);
  });

  await t.step("a missing topic is an error, with or without a routing key", async () => {
    const publish = "POST /v1/queues/topic:no/messages";
    assertMatch(await ask(`${publish}?routing-key=a`, { body: "x" }), /^404/);
    assertMatch(await ask(publish, { body: "x" }), /^404/);
    assertMatch(await ask(`${publish}?routing-key=a`, { body: "x" }), /^404/);
  });
});

Deno.test("topics over HTTP", async (t) => {
  await using node = await HttpNode.start();
  const topic = "/v1/topics/orders";
  const status = async (...request: Parameters<HttpNode["ask"]>) => {
    const response = await node.ask(...request);
    await response.body?.cancel();
    return response.status;
  };

  await t.step("only POST and PUT create a topic", async () => {
    assertEquals(await status(`POST ${topic}/messages`, { body: "coffee" }), 404);
    assertEquals(await status(`PATCH ${topic}`, { body: { autoDelete: true } }), 404);
    assertEquals(await status("POST /v1/topics", { body: { name: "orders" } }), 201);
    assertEquals(await status("POST /v1/topics", { body: { name: "orders", fallback: "x" } }), 409);
    await node.json("PUT /v1/queues/invoices");
  });

  await t.step("subscriptions are paged and searched", async () => {
    const keys = ["a", "b", "bä", "c", "paid ä"];
    for (const routingKey of keys) {
      const body = { target: "invoices", routingKey };
      assertEquals(await status(`POST ${topic}/subscriptions`, { body }), 201);
    }
    const page = async (path: string) => await node.json(`GET ${path}`) as SubscriptionPage;
    const keysOf = ({ subscriptions }: SubscriptionPage) =>
      subscriptions.map((one) => one.routingKey);
    const first = await page(`${topic}/subscriptions?max=3`);
    assertEquals(keysOf(first), keys.slice(0, 3));
    // A removal from an earlier page does not shift the next one.
    const body = { target: "invoices", routingKey: "bä" };
    assertEquals(await node.json(`POST ${topic}/subscriptions:remove`, { body }), {
      removed: true,
    });
    const second = await page(`${topic}/subscriptions?max=2&cursor=${first.cursor}`);
    assertEquals([keysOf(second), second.cursor], [keys.slice(3), undefined]);
    assertEquals(keysOf(await page("/v1/queues/invoices/subscriptions?text=PAID")), ["paid ä"]);
    assertEquals(await status(`GET ${topic}/subscriptions?cursor=2`), 400);
    const both = { ...body, pattern: "#" };
    assertEquals(await status(`POST ${topic}/subscriptions`, { body: both }), 400);
  });

  await t.step("a publish is idempotent, and a line has its own routing key", async () => {
    const once = { body: "coffee", headers: { "idempotency-key": "order-17" } };
    for (const [key, expected] of [["paid ä", 201], ["paid ä", 201], ["a", 422]] as const) {
      const path = `${topic}/messages?routing-key=${encodeURIComponent(key)}`;
      assertEquals(await status(`POST ${path}`, once), expected);
    }
    const received = await node.ask("POST /v1/queues/invoices/messages:receive?wait=10s");
    assertEquals(await received.text(), "coffee");
    assertEquals(received.headers.get("flowmq-topic"), "orders");
    assertEquals(received.headers.get("flowmq-routing-key"), "paid%20%C3%A4");

    const body = '{"body":"lost","routingKey":"z"}\n{"body":"tea","routingKey":"c"}\n';
    await (await node.ask(`POST ${topic}/messages?lines=true`, { body })).text();
    const { messages } = await node.json(
      "POST /v1/queues/invoices/messages:receive?wait=10s&max=9",
    );
    const list = messages as { body: string; topic: string; routingKey: string }[];
    assertEquals(list.map((one) => [one.body, one.topic, one.routingKey]), [[
      "tea",
      "orders",
      "c",
    ]]);
    assertEquals(await status(`POST ${topic}/messages?routing-key=${"x".repeat(256)}`), 400);
  });

  await t.step("a topic has its own metrics, and is not counted as a queue", async () => {
    const text = async (path: string) => await (await node.ask(`GET ${path}`)).text();
    const metrics = await text("/metrics/detailed?topic=ord*&queue=*&queue=topic:orders");
    assertStringIncludes(metrics, 'flowmq_topic_messages_unmatched_total{topic="orders"} 1\n');
    assertStringIncludes(metrics, 'flowmq_topic_subscriptions{topic="orders"} 4\n');
    assertEquals(metrics.includes('queue="topic:'), false);
    assertEquals((await text("/metrics/detailed?queue=topic:orders")).trim(), "");
    assertStringIncludes(await text("/metrics"), "\nflowmq_messages_published_total 2\n");
    assertEquals((await text("/v1/queues")).includes("topic:"), false);
    assertEquals(await status(`DELETE ${topic}?if-unused=true`), 409);
    assertEquals(await status(`DELETE ${topic}`), 204);
    assertEquals(await node.json("GET /v1/topics"), { topics: [] });
  });
  assertEquals(node.errors, []);
});

Deno.test("an HTTP publish that matches no subscription gets a warning", async () => {
  await using node = await HttpNode.start();
  await using client = await node.cluster.connect();
  await client.createQueue("paid");
  await client.topics.create("orders");
  await client.topic("orders").subscribe("paid", { routingKey: "paid" });
  for (const path of ["topics/orders", "queues/topic:orders"]) {
    for (const [key, warning] of [["paid", undefined], ["payed", "unmatched"]]) {
      const response = await node.ask(`POST /v1/${path}/messages?routing-key=${key}`);
      await response.text();
      const code = response.headers.get("flowmq-warning")?.split(";")[0];
      assertEquals([response.status, code], [201, warning]);
    }
  }
});
