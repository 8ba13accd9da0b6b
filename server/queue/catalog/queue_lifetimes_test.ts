import { assertEquals } from "@std/assert";
import { TestShard } from "../_model/test_shard.ts";
import { FEATURE_LEVEL } from "../../../format/feature_level.ts";
import { queueSettings } from "../../../format/settings.ts";

for (const ending of ["closes", "expires"]) {
  Deno.test(`a session ${ending} with the last consumer of an auto-delete queue and a stopped one`, () => {
    const shard = new TestShard();
    shard.apply({ kind: "raiseLevel", level: FEATURE_LEVEL });
    const partitionId = 1;
    const settings = queueSettings({ autoDelete: true });
    const queue = { queueId: 1, queueName: "q", partitionNumber: 0, settings };
    shard.apply({ kind: "createPartition", partitionId, ...queue });
    shard.apply({ kind: "openSession", timeoutMs: 5_000, clientName: "worker" });
    const sessionId = shard.index;
    const consumer = { kind: "controlConsumer", sessionId, partitionId, drain: false } as const;
    shard.apply({ ...consumer, consumerId: 1, prefetch: 1 });
    shard.apply({ ...consumer, consumerId: 2, prefetch: 0, stopped: true });
    if (ending === "closes") shard.apply({ kind: "closeSession", sessionId });
    else {
      shard.apply({ kind: "beginTerm" });
      shard.pass(60_000);
    }
    assertEquals([...shard.machine.retired.keys()], [partitionId]);
    shard.restart();
  });
}
