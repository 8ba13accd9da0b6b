import { assert, assertEquals } from "@std/assert";
import { ErrorCode, type FlowMQError } from "../../mod.ts";
import { TestCluster } from "../cluster/test_cluster.ts";

Deno.test("deduplication windows make only their own queue wait, until they end", async () => {
  // The limit leaves 192 KiB for the state. The budget of the earlier levels has no effect.
  const settings = { memoryLimitBytes: 1 << 20, limits: { machine: { rememberedBytes: 1 } } };
  await using cluster = await TestCluster.start(1, settings);
  cluster.ignoreStalls();
  await using client = await cluster.connect();
  await client.createQueue("large");
  await client.createQueue("small");
  const publish = (queue: string, batch: number, count: number) =>
    cluster.advanceDuring(
      client.queue(queue).publishBatch(
        Array.from({ length: count }, (_, n) => ({
          body: "",
          unique: `${batch}/${n}`,
          uniqueForMs: 60_000,
        })),
        { timeoutMs: 1_000 },
      ),
    );
  let batches = 0;
  let error: FlowMQError | undefined;
  while (error === undefined && batches < 200) {
    await publish("large", batches, 100).then(() => batches++, (thrown) => error = thrown);
    await client.queue("large").purge();
  }
  assertEquals(error?.code, ErrorCode.diskFull);
  assert(batches > 20, `Only ${batches} batches fit`);
  await publish("small", 0, 1);
  assertEquals((await publish("small", 0, 1))[0]!.duplicate, true);
  await cluster.advance(75_000);
  assertEquals((await publish("large", 0, 100))[0]!.duplicate, false);
});
