import { assertEquals } from "@std/assert";
import {
  encodeHeaders,
  PublishArena,
  PublishBatch,
  type ServerReply,
  withDeadLetterHeaders,
} from "../../lib/wire/mod.ts";
import { outcomeOf } from "../../lib/runtime/_testing.ts";
import { FakeNetwork } from "../_testing.ts";

const death = {
  queue: "mail",
  partition: 0,
  offset: 7,
  deliveryCount: 3,
  reason: "rejected" as const,
  atMs: 1_700_000_000_000,
};

function recordOf(body: string): Uint8Array {
  const batch = new PublishBatch(new PublishArena());
  batch.add(body, "k", encodeHeaders(withDeadLetterHeaders({ h: "1" }, death)));
  return batch.recordAt(0);
}

Deno.test("incoming() collects messages in transit from all shards, page by page", async () => {
  const network = new FakeNetwork(1, 2);
  const client = await network.connect();
  network.servers[0]!.behavior.other = ({ request, shard }): ServerReply | undefined => {
    if (request.kind !== "incoming") return undefined;
    if (shard === 1) return { kind: "incomingReply", total: 1, messages: [] };
    const id = request.fromId;
    const messages = [{ id, partition: 0, record: recordOf(`${id}`) }];
    const page = { kind: "incomingReply", total: 3, obstacle: "It is full", messages } as const;
    return id < 2 ? { ...page, nextId: id + 1 } : page;
  };
  const { count, obstacle, messages } = await client.queue("mail.dead").incoming();
  assertEquals([count, obstacle], [4, "It is full"]);
  assertEquals(
    messages.map(({ death, key, headers, body }) => [
      death,
      key,
      headers,
      new TextDecoder().decode(body),
    ]),
    ["0", "1", "2"].map((body) => [death, "k", { h: "1" }, body]),
  );
  assertEquals((await client.queue("mail.dead").incoming({ limit: 2 })).messages.length, 2);
  await client.close();
});

Deno.test("incoming() reports an unresponsive shard", async () => {
  const network = new FakeNetwork(1, 2);
  const client = await network.connect();
  network.servers[0]!.behavior.other = ({ request, shard }) => {
    if (request.kind !== "incoming") return undefined;
    return shard === 1 ? "silence" : undefined;
  };
  const outcome = outcomeOf(client.queue("mail.dead").incoming());
  await network.clock.advance(2_100);
  assertEquals(outcome.value, {
    count: 0,
    isIncomplete: true,
    obstacle: "Shard 1 did not respond within 2000 ms, so more messages may be in transit",
    messages: [],
  });
  await client.close();
});
