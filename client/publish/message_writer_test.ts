import { assert, assertEquals, assertRejects } from "@std/assert";
import { outcomeOf, runMicrotasks } from "../../lib/runtime/_testing.ts";
import { decodeUtf8 } from "../../lib/wire/mod.ts";
import { startClient } from "../_testing.ts";
import { MessageInvalidError } from "../typed/message_schema.ts";
import { ChunkError } from "./message_writer.ts";

Deno.test("a stream batches its chunks, and closes when all are stored", async () => {
  const { server, queue, client } = await startClient();
  const writer = queue.writable({ key: "k" }).getWriter();
  for (const chunk of ["a", { b: 1 }, "c"]) void writer.write(chunk);
  await writer.close();
  const messages = server.publishes.flatMap(({ messages }) => messages);
  assertEquals(messages.map(({ body, key }) => [decodeUtf8(body), key]), [
    ["a", "k"],
    ['{"b":1}', "k"],
    ["c", "k"],
  ]);
  await queue.writable().close();
  await client.close();
});

Deno.test("a stream waits while the window is full", async () => {
  const { network, server, queue, client } = await startClient({ windowBytes: 1_000 });
  await queue.publish("the queue is known");
  server.behavior.publish = () => "silence";
  let taken = 0;
  const source = new ReadableStream<string>(
    {
      pull(controller) {
        if (++taken > 100) controller.close();
        else controller.enqueue("x".repeat(100));
      },
    },
    { highWaterMark: 0 },
  );
  const piping = outcomeOf(source.pipeTo(queue.writable()));
  await runMicrotasks();
  assert(taken < 15, `${taken} chunks were taken`);
  server.behavior.publish = (received) => server.published(received);
  server.dropConnections();
  await network.clock.advance(100);
  assertEquals([taken, Object.hasOwn(piping, "value")], [101, true]);
  assertEquals([...network.nextOffset.values()], [101]);
  await client.close();
});

Deno.test("a stream's error identifies the chunk that failed", async () => {
  const { queue, client } = await startClient();
  const write = async (chunks: unknown[], options = {}) => {
    const writer = queue.writable(options).getWriter();
    writer.closed.catch(() => {});
    for (const chunk of chunks) void writer.write(chunk as string).catch(() => {});
    await writer.close();
  };
  const error = await assertRejects(() => write(["a", undefined, "c"]), ChunkError, "chunk 1 ");
  assertEquals([error.index, error.chunk, error.maybeApplied], [1, undefined, false]);
  // This queue is not cached yet.
  const other = client.queue("unknown", {
    schema: { "~standard": { version: 1, vendor: "test", validate: () => ({ issues: [] }) } },
  });
  const failure = await assertRejects(() => ReadableStream.from(["x"]).pipeTo(other.writable()));
  assertEquals((failure as ChunkError).cause instanceof MessageInvalidError, true);
  await assertRejects(() => write(["a"], { priority: 16 }), ChunkError, "chunk 0 ");
  await client.close();
});
