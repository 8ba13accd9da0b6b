/** Messages with a body of 16 MiB. `deno task gate run large` follows one through more parts. */

import { assert, assertEquals } from "@std/assert";
import { Buffer } from "node:buffer";
import { MESSAGE_BYTES_MAX } from "../../server/broker/common/config.ts";
import { until } from "../waiting.ts";
import { AmqpCluster, type AmqpMessage } from "./amqp_cluster.ts";

const body = Buffer.alloc(16 << 20, "0123456789a");

Deno.test("an AMQP message of 16 MiB is relayed to and from the leader", async () => {
  await using amqp = await AmqpCluster.start(3, { shards: 1, messageBytesMax: MESSAGE_BYTES_MAX });
  const follower = await amqp.cluster.leader() % 3 + 1;
  const channel = await amqp.channel(follower);
  await channel.assertQueue("large");
  const headers = { note: "x".repeat(60_000) };
  channel.sendToQueue("large", body, { headers });
  await channel.waitForConfirms();

  const received: AmqpMessage[] = [];
  await channel.consume("large", (message) => void (message && received.push(message)));
  await until("it is delivered", () => received.length > 0);
  assert(body.equals(received[0]!.content));
  assertEquals(received[0]!.properties.headers, headers);
});
