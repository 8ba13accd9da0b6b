import { assertEquals } from "@std/assert";
import { HttpNode } from "./http_port.ts";

Deno.test("a bulk redrive over HTTP reports the completion job that it leaves", async () => {
  await using node = await HttpNode.start();
  await using client = await node.cluster.connect();
  const { id } = await client.batches.create({ completion: { queue: "albums" } });
  await client.batches.cancel(id);
  const redrive = async (body: object) => {
    const response = await node.ask("POST /v1/queues/albums/dead-letters:redrive", { body });
    const { moved, left } = await response.json();
    return [response.status, moved, left[0]?.error.name];
  };
  assertEquals(await redrive({}), [409, 0, "batchFailed"]);
  assertEquals(await redrive({ ids: [id] }), [200, 1, undefined]);
});
