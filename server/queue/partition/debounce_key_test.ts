import { assertEquals } from "@std/assert";
import { JobsShard } from "../_model/jobs_shard.ts";
import type { MessageDetails } from "../../../format/commands.ts";
import { FEATURES } from "../../../format/feature_level.ts";
import { queueSettings } from "../../../format/settings.ts";

Deno.test("a debounced message deduplicates other publishes only until its delivery", () => {
  const shard = new JobsShard({}, 0);
  shard.apply({ kind: "raiseLevel", level: FEATURES.debounce });
  const sessionId = shard.session(60_000);
  const queue = { queueId: 1, queueName: "jobs", settings: queueSettings({}) };
  shard.apply({ kind: "createPartition", partitionId: 1, partitionNumber: 0, ...queue });
  shard.attach(sessionId);
  let sequence = 0;
  /** Returns the number of live messages afterward. */
  const publish = (options: MessageDetails): number => {
    const details = { hasOptions: true, at: () => options };
    const target = { sessionId, partitionId: 1, baseSequence: sequence++ };
    shard.apply({ kind: "publish", ...target, count: 1, bytes: 10, details });
    const { ready, delayed, leased } = shard.machine.partition(1)!.stats();
    return ready + delayed + leased;
  };

  assertEquals(publish({ unique: "u", debounceMs: 100 }), 1);
  assertEquals(publish({ unique: "u" }), 1);
  shard.nowMs += 100;
  shard.apply({ kind: "tick" });
  assertEquals(shard.machine.partition(1)!.stats().leased, 1);
  assertEquals(publish({ unique: "u" }), 2);
});
