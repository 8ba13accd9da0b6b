import { assert, assertEquals } from "@std/assert";
import { jsonList } from "./json_list.ts";

Deno.test("a list fetches an item only when the previous one has been read, and sends small chunks", async () => {
  let fetched = 0;
  const item = { body: "🙂".repeat(100_000) };
  async function* items(): AsyncGenerator<object, void> {
    for (;;) {
      fetched++;
      yield await Promise.resolve(item);
    }
  }
  const { body } = await jsonList("all", items(), 3, (one) => one);
  const chunks: Uint8Array<ArrayBuffer>[] = [];
  for await (const chunk of body!) {
    if (chunks.push(chunk) <= 5) assertEquals(fetched, 1);
    assert(chunk.length < 100_000);
  }
  assertEquals(JSON.parse(await new Blob(chunks).text()), { all: [item, item, item] });
  assertEquals(fetched, 3);
});
