import { assertEquals } from "@std/assert";
import { startClient } from "./_testing.ts";

Deno.test("messages from one turn are batched in order, whichever queue handle publishes them", async () => {
  const { server, client, queue } = await startClient();
  await queue.publish("first");
  const bodies = ["a", "b", "c", "d"];
  await Promise.all(bodies.map((body) => client.queue("orders").publish(body)));
  assertEquals(server.publishes.map(({ bodies }) => bodies), [["first"], bodies]);
  await client.close();
});
