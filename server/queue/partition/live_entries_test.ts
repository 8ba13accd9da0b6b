import { assertEquals } from "@std/assert";
import type { MessageDetails } from "../../../format/commands.ts";
import { LiveEntries } from "./live_entries.ts";
import { queueSettings } from "../../../format/settings.ts";
import { TestShard } from "../_model/test_shard.ts";

Deno.test("LiveEntries finds the entries of many batches in small steps, for messages in any state", () => {
  const shard = new TestShard();
  const { machine } = shard;
  const batches = 5_000;
  const identity = { queueId: 1, queueName: "jobs", partitionNumber: 0, settings: queueSettings() };
  shard.apply({ kind: "createPartition", partitionId: 1, ...identity });
  shard.apply({ kind: "openSession", timeoutMs: 60_000, clientName: "all" });
  const meta = () => ({ index: ++shard.index, term: 1, timestampMs: shard.nowMs });
  const expected: number[] = [];
  for (let batch = 0; batch < batches; batch++) {
    // Of every three batches, one has a pseudorandom delay, one has a priority, and one is removed
    // below.
    const details: MessageDetails = [
      { delayMs: 1 + (batch * 7_919) % batches },
      { priority: 1 },
      { delayMs: 60_000 },
    ][batch % 3]!;
    const place = { sessionId: 2, partitionId: 1, baseSequence: 2 * batch, count: 2, bytes: 2 };
    const asks = { hasOptions: true, at: () => details };
    machine.apply(meta(), { kind: "publish", ...place, details: asks });
    if (batch % 3 < 2) expected.push(shard.index);
  }
  for (let batch = 2; batch < batches; batch += 3) {
    for (const offset of [2 * batch, 2 * batch + 1]) {
      machine.apply(meta(), { kind: "removeMessage", partitionId: 1, offset });
    }
  }
  const found = new Set<number>();
  const live = new LiveEntries((index) => found.add(index));
  for (const part of machine.capture().parts()) live.take(part);
  let steps = 0;
  while (live.step()) steps++;
  assertEquals([...found].sort((a, b) => a - b), expected);
  assertEquals(steps, Math.ceil(batches / 1_024));
});
