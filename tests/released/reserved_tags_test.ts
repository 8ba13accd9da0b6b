/**
 * Programs of 0.4.0 use SQS attributes and AMQP declarations as tags, and programs of 0.5.0 use
 * them as settings. Both work with the current node.
 *
 * @module
 */

import { assertEquals } from "@std/assert";
import { assertAsDeclared, declareAll, replaceTags, withPorts } from "../cluster/port_settings.ts";
import { sqs } from "../cluster/sqs_client.ts";
import { repositoryRoot } from "../paths.ts";
import { commandLineOf } from "./command_line.ts";
import { releases } from "./released_version.ts";

const withTags = releases.find(({ version }) => version === "0.4.0")!;
const withSettings = releases.find(({ version }) => version === "0.5.0")!;

const SCOPE = "sqs:DeduplicationScope";

for (const release of [withTags, withSettings]) {
  for (const heldLevel of [3, 4]) {
    Deno.test(`a ${release.version} client recreates queues and exchanges from settings saved at level ${heldLevel}`, () =>
      withPorts({ holdsUpgrade: true, heldLevel }, async (today, ports, { cluster }) => {
        await declareAll(ports);
        await using client = await (await release.client()).connect(cluster.server());
        const queues = (await client.queues()).filter(({ name }) => name !== "failed.fifo");
        const topics = await client.topics.list();
        if (heldLevel === 3) await today.cluster.finishUpgrade();
        for (const { name, settings } of queues) {
          await client.deleteQueue(name);
          for (let i = 0; i < 2; i++) await client.createQueue(name, settings);
        }
        for (const { name, tags, fallback, autoDelete } of topics) {
          await client.topics.delete(name);
          for (let i = 0; i < 2; i++) {
            await client.topics.create(name, { tags, fallback, autoDelete });
          }
        }
        await assertAsDeclared(ports);
        await replaceTags(today, ports);
        await assertAsDeclared(ports);
      }));
  }
}

Deno.test("programs of 0.4.0 read and edit reserved tags with the client, the command and HTTP", () =>
  withPorts({}, async (today, ports, { cluster }) => {
    await declareAll(ports);
    await using client = await (await withTags.client()).connect(cluster.server());
    const scope = async () =>
      (await today.queue("orders.fifo").info()).settings.sqsAttributes["DeduplicationScope"];
    const { settings } = await client.queue("orders.fifo").info();
    assertEquals(settings.tags[SCOPE], "messageGroup");
    await client.ensureQueue("orders.fifo", { tags: { ...settings.tags, [SCOPE]: "queue" } });
    assertEquals(await scope(), "queue");
    await client.editQueue("orders.fifo", { changeTags: { [SCOPE]: "messageGroup" } });
    assertEquals(await scope(), "messageGroup");
    const flowmq = await commandLineOf(withTags.root, cluster.server());
    await flowmq(["queue", "edit", "orders.fifo", "--tag", `${SCOPE}=queue`]);
    assertEquals(await scope(), "queue");
    const response = await fetch(`${ports.http}/v1/queues/orders.fifo`, {
      method: "PUT",
      headers: { "content-type": "application/json" },
      body: JSON.stringify(settings),
    });
    assertEquals((await response.json()).settings.tags, settings.tags);
    assertEquals(response.headers.get("flowmq-warning"), null);
    await assertAsDeclared(ports);

    const { tags } = await client.topic("events").info();
    assertEquals(tags, { "amqp.durable": "true", "amqp.type": "fanout" });
    await client.topics.edit("events", { tags: { ...tags, "amqp.type": "direct" } });
    assertEquals((await today.topic("events").info()).amqpDeclaration?.["type"], "direct");
  }));

Deno.test("a setting that a 0.5.0 client changes overrides the tags that it has copied", () =>
  withPorts({}, async (_, ports, { cluster }) => {
    await declareAll(ports);
    await using client = await (await withSettings.client()).connect(cluster.server());
    const { settings } = await client.queue("orders.fifo").info();
    const { Policy: _removed, ...kept } = settings.sqsAttributes;
    const changed = { ...settings, sqsAttributes: { ...kept, DeduplicationScope: "queue" } };
    for (let i = 0; i < 2; i++) {
      const copy = await client.createQueue("copy.fifo", changed);
      assertEquals(copy.settings.sqsAttributes, changed.sqsAttributes);
      assertEquals((await client.editQueue("orders.fifo", changed)).settings, copy.settings);
    }
    const cleared = await client.editQueue("copy.fifo", { ...settings, sqsAttributes: {} });
    assertEquals(cleared.settings.tags, { owner: "shop" });
  }));

Deno.test("programs of 0.5.0 keep the attributes when they rewrite or remove every tag", () =>
  withPorts({}, async (_, ports, { cluster }) => {
    await declareAll(ports);
    await using client = await (await withSettings.client()).connect(cluster.server());
    const { tags } = (await client.queue("orders.fifo").info()).settings;
    await client.editQueue("orders.fifo", { tags: { ...tags, team: "billing" } });
    const changeTags = Object.fromEntries(Object.keys(tags).map((name) => [name, null]));
    await client.editQueue("orders.fifo", { changeTags });
    await assertAsDeclared(ports);
    // SQS allows 50 tags.
    const Tags = Object.fromEntries(Array.from({ length: 49 }, (_, at) => [`tag${at}`, "x"]));
    await sqs(ports.http, "TagQueue", { QueueUrl: "orders.fifo", Tags });
    assertEquals(await sqs(ports.http, "ListQueueTags", { QueueUrl: "orders.fifo" }), {
      Tags: { ...Tags, team: "billing" },
    });
  }));

Deno.test("the definitions of the 0.5.0 command have no reserved tags, and round-trip", async () => {
  let stdin = "";
  await withPorts({}, async (_, ports, { cluster }) => {
    await declareAll(ports);
    const flowmq = await commandLineOf(withSettings.root, cluster.server());
    stdin = (await flowmq(["definitions", "export", "-"])).stdout;
    assertEquals(/sqs:[A-Z]|amqp\./.exec(stdin), null);
  });
  await withPorts({}, async (_, ports, { cluster }) => {
    const flowmq = await commandLineOf(withSettings.root, cluster.server());
    assertEquals((await flowmq(["definitions", "apply", "-"], { stdin })).code, 0);
    for (const root of [withSettings.root, repositoryRoot]) {
      const flowmq = await commandLineOf(root, cluster.server());
      assertEquals((await flowmq(["definitions", "diff", "-"], { stdin })).stdout, "no changes\n");
      assertEquals((await flowmq(["definitions", "export", "-"])).stdout, stdin);
    }
    await assertAsDeclared(ports);
  });
});
