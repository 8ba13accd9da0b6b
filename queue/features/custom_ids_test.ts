import { assertEquals } from "@std/assert";
import { JobsShard } from "../_model/jobs_shard.ts";
import { CUSTOM_ID_HEADER } from "../format/job_record.ts";
import { queueSettings } from "../format/settings.ts";

function setUp(level: number) {
  const shard = new JobsShard({ jobRecordBytes: 1_000 });
  shard.apply({ kind: "raiseLevel", level });
  const place = { partitionId: 1, queueId: 1, queueName: "jobs", partitionNumber: 0 };
  shard.apply({
    kind: "createPartition",
    ...place,
    settings: queueSettings({ resultTtlMs: 1_000 }),
  });
  const sessionId = shard.session(60_000);
  const publish = (id?: string) =>
    shard.outcome({
      kind: "publish",
      sessionId,
      partitionId: 1,
      baseSequence: shard.machine.stats(1)!.published,
      count: 1,
      bytes: 1,
      labels: {
        headersOf: () => id === undefined ? {} : { [CUSTOM_ID_HEADER]: id },
        keyOf: () => undefined,
        partitionOf: () => undefined,
      },
    });
  return {
    shard,
    publish,
    stateOf: (id: string) => shard.machine.partition(1)!.customJob(id).state,
  };
}

Deno.test("messages with a custom id wait while the ids are at their share, until records expire", () => {
  const { shard, publish, stateOf } = setUp(4);
  for (const id of "abcd") assertEquals(publish(id), "published");
  shard.restart();
  assertEquals([publish("f"), publish()], ["queueFull", "published"]);
  assertEquals(shard.machine.jobMemory()?.customIds?.queues, [{ name: "jobs", bytes: 488 }]);
  // Only two records fit, so the other ids are dropped with their jobs.
  shard.apply({ kind: "purgePartition", partitionId: 1 });
  assertEquals([..."abc"].map(stateOf), ["removed", "removed", "unknown"]);
  shard.pass(2_000);
  assertEquals(stateOf("a"), "unknown");
  for (const id of "fghi") assertEquals(publish(id), "published");
});

Deno.test("below feature level 4, a custom id is only a header", () => {
  const { shard, publish, stateOf } = setUp(3);
  publish("a");
  assertEquals(stateOf("a"), "unknown");
  assertEquals(shard.machine.capture().parts().some(({ kind }) => kind === "customIds"), false);
});
