import { assertEquals } from "@std/assert";
import { type Command, queueSettings, ShardMachine } from "../../queue/mod.ts";
import { runningShard } from "../cluster/_testing.ts";
import { LastUses } from "./last_uses.ts";

Deno.test("LastUses tracks consumers, long polls and receives, and forgets earlier terms", () => {
  const machine = new ShardMachine({ shard: 0 });
  let index = 0;
  const apply = (command: Command) =>
    machine.apply({ index: ++index, term: 1, timestampMs: 1 }, command);
  for (const [partitionId, removeUnusedMs] of [[1, 0], [2, 1_000]] as const) {
    const settings = queueSettings({ removeUnusedMs });
    const identity = { partitionId, queueId: partitionId, queueName: "a", partitionNumber: 0 };
    apply({ kind: "createPartition", ...identity, settings });
  }
  const shard = { machine, term: 1, nowMs: 100 };
  const waiting = new Set<number>();
  const uses = new LastUses(runningShard(shard), { areFor: (id) => waiting.has(id) });
  assertEquals([uses.last(2), uses.last(7)], [100, null]);
  shard.nowMs = 200;
  uses.record(1);
  uses.record(2);
  shard.nowMs = 300;
  assertEquals([uses.last(1), uses.last(2)], [100, 200]);
  waiting.add(2);
  assertEquals(uses.last(2), null);
  waiting.delete(2);
  const openSession = { kind: "openSession", timeoutMs: 10_000, clientName: "" } as const;
  const opened = apply(openSession);
  const sessionId = opened.kind === "sessionOpened" ? opened.sessionId : 0;
  const consumer = { sessionId, consumerId: 1, partitionId: 2 };
  apply({ kind: "attachConsumer", ...consumer, prefetch: 1, drain: false });
  apply({ kind: "detachSession", sessionId, attachIndex: index });
  // The consumer still counts as a use, because its client may reconnect.
  assertEquals(uses.last(2), null);
  apply({ kind: "closeSession", sessionId });
  assertEquals(uses.last(2), 200);
  shard.term = 2;
  shard.nowMs = 400;
  assertEquals(uses.last(2), 400);
});
