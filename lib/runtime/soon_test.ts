import { assertEquals } from "@std/assert";
import { afterSends, soon } from "./soon.ts";

Deno.test("afterSends() resolves after all soon() callbacks, in call order", async () => {
  const order: string[] = [];
  const log = (async () => {
    await afterSends();
    order.push("log");
  })();
  const shard = afterSends().then(() => order.push("shard"));
  soon(() => order.push("frame"));
  soon(() => order.push("another frame"));
  assertEquals(order, []);
  await Promise.all([log, shard]);
  assertEquals(order, ["frame", "another frame", "log", "shard"]);
});
