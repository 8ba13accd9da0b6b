import { assert, assertEquals, assertRejects } from "@std/assert";
import type { Client } from "../../../../client/mod.ts";
import type { HttpRequest } from "../common/host.ts";
import type { TextResponse } from "../common/response.ts";
import { jsonList, listing } from "./json_list.ts";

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

Deno.test("a token collects one list at a time, and equal requests share the next one", async () => {
  const [client, other] = [{}, {}] as [Client, Client];
  const first = Promise.withResolvers<number>();
  let count = 0;
  let { signal } = new AbortController();
  const list = async (owner: Client, url: string, collect = () => Promise.resolve(++count)) =>
    (await listing<number>({ url, signal } as HttpRequest, owner, collect) as TextResponse).text;
  const failing = assertRejects(() => list(client, "/a", () => first.promise), Error, "timeout");
  assertEquals(await list(other, "/a"), "1\n");
  const waiting = Promise.all(["/a", "/b", "/a"].map((url) => list(client, url)));
  assertEquals(await list(other, "/a"), "2\n");
  first.reject(new Error("timeout"));
  await failing;
  assertEquals(await waiting, ["3\n", "4\n", "3\n"]);

  signal = AbortSignal.abort(new Error("disconnected"));
  await assertRejects(() => list(client, "/a"), Error, "disconnected");
  assertEquals(count, 4);
});
