/**
 * Follows a message with a body of 16 MiB through real nodes. It is
 * too heavy for CI: run `deno task gate run large`.
 *
 * @module
 */

import { assert, assertEquals } from "@std/assert";
import { Buffer } from "node:buffer";
import { randomBytes } from "node:crypto";
import * as amqplib from "npm:amqplib@2.4.6";
import type { LocalNodeSettings } from "../../cli/local_cluster/local_node.ts";
import type { Client } from "../../mod.ts";
import { processTest } from "../process/process_test_case.ts";
import { until, within } from "../waiting.ts";
import { amqpUrlOf, withAmqp } from "./programs.ts";

const LIMIT = "--message-bytes-max=17MiB";
const body = randomBytes(16 << 20);

/** Reads a queue's only message, without removing it. */
async function expectIn(client: Client, queue: string): Promise<void> {
  await until(
    `${queue} has the message`,
    () => client.queue(queue).info().then(({ ready }) => ready === 1, () => false),
  );
  await using consumer = client.queue(queue).consume();
  const { value } = await within(`${queue} has delivered`, consumer.next());
  assert(body.equals(value!.body), `the body in ${queue}`);
  await value!.release();
}

function httpAddressOf(clientAddress: string): string {
  return clientAddress.replace(/\d+$/, "15672");
}

function withPorts(settings: LocalNodeSettings): LocalNodeSettings {
  const flag = `--http=${httpAddressOf(settings.clientAddress)}`;
  return withAmqp({ ...settings, serveArguments: [...settings.serveArguments, flag] });
}

processTest("a message of 16 MiB passes through every part of a cluster", {
  serveArguments: [
    LIMIT,
    "--shards=2",
    "--threads=2",
    "--segment-bytes=4MiB",
    "--snapshot-bytes=16MiB",
    "--memory-limit=512MiB",
  ],
  adapt: withPorts,
  extraSeconds: 300,
}, async (test) => {
  const { cluster, shell } = test;
  const client = await test.connect("large");
  for (const server of cluster.servers) {
    const connection = await amqplib.connect(amqpUrlOf(server));
    const channel = await connection.createConfirmChannel();
    await channel.assertExchange("dead", "fanout");
    await channel.assertQueue("work", { deadLetterExchange: "dead" });
    await channel.assertQueue("failed");
    await channel.bindQueue("failed", "dead", "");
    await channel.purgeQueue("failed");
    const headers = { note: "x".repeat(60_000) };
    channel.sendToQueue("work", body, { headers });
    await channel.waitForConfirms();
    const message = await new Promise<amqplib.Message | null>((resolve) =>
      channel.consume("work", resolve)
    );
    assert(body.equals(message!.content));
    assertEquals(message!.properties.headers, headers);
    channel.reject(message!, false);
    await channel.close();
    await connection.close();
    await expectIn(client, "failed");
  }

  const { shard } = (await client.queue("failed").info()).partitions[0]!;
  await shell.output(`flowmq queue move failed --shards ${1 - shard}`, 120);
  await expectIn(client, "failed");
  assert(body.equals((await client.queue("failed").peek().next()).value!.body));
  await shell.output("flowmq backup all.backup && flowmq backup check all.backup", 120);
  await shell.output("flowmq restore all.backup --queue failed --as restored", 120);
  await expectIn(client, "restored");
  await shell.output("flowmq export restored > one.jsonl && flowmq import imported one.jsonl", 120);
  await expectIn(client, "imported");

  await client.createQueue("copy");
  await client.createQueue("web", { feeds: [{ queue: "copy" }] });
  const url = `http://${httpAddressOf(cluster.servers[0]!)}/v1/queues/web/messages`;
  const published = await fetch(url, { method: "POST", body: new Uint8Array(body) });
  assert(published.ok, await published.text());
  await expectIn(client, "copy");
  const response = await fetch(`${url}:receive`, { method: "POST" });
  const received = Buffer.from(await response.bytes());
  assert(body.equals(received), `${response.status}: ${received.toString("utf8", 0, 300)}`);

  // An empty node gets the messages with a snapshot.
  const node = cluster.node(3);
  await node.stop();
  await Deno.remove(node.settings.dataDirectory, { recursive: true });
  await node.start();
  await shell.until("the cluster is healthy", "flowmq cluster status");
  await shell.output("flowmq verify", 120);
  await cluster.node(1).kill();
  await expectIn(client, "imported");
});
