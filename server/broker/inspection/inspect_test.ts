import { assert, assertEquals } from "@std/assert";
import { type Command, queueSettings, ShardMachine } from "../../queue/mod.ts";
import { encodeReply, frameBytesMax } from "../../../lib/wire/mod.ts";
import { denoClock } from "../../../lib/runtime/platforms/deno_client_runtime.ts";
import { inspectPartitions } from "./inspect.ts";
import type { Shard } from "../shard/shard.ts";

const CALLER = { closed: false };

/** A leader with one partition and the given number of consumers. */
function shardWith(consumers: number): Shard {
  const machine = new ShardMachine({ shard: 0 });
  let index = 0;
  const apply = (command: Command) =>
    machine.apply({ index: ++index, term: 1, timestampMs: 1_000 }, command);
  const identity = { queueId: 1, queueName: "jobs", partitionNumber: 0, settings: queueSettings() };
  apply({ kind: "createPartition", partitionId: 5, ...identity });
  apply({ kind: "openSession", timeoutMs: 10_000, clientName: "worker" });
  for (let consumerId = 0; consumerId < consumers; consumerId++) {
    const consumer = { sessionId: 2, consumerId, partitionId: 5 };
    apply({ kind: "attachConsumer", ...consumer, prefetch: 1, drain: false });
  }
  const rates = { published: 0, delivered: 0, acked: 0, windowMs: 0 };
  const bindings = { link: () => ({ name: "10.0.0.1:50000" }) };
  const waits = { receivers: () => 0, pollingWorkers: () => 0 };
  return {
    machine,
    clients: { bindings, longPolls: waits },
    flow: { rates: () => rates },
    repair: {},
  } as unknown as Shard;
}

Deno.test("an inspection of many partitions with many consumers fits into one response", async () => {
  const shard = shardWith(200);
  const [one] = await inspectPartitions(shard, [5], denoClock, CALLER);
  assertEquals([one?.consumerCount, one?.consumers.length], [200, 200]);

  const ids = Array.from({ length: 1_024 }, () => 5);
  const partitions = await inspectPartitions(shard, ids, denoClock, CALLER);
  assertEquals([partitions.length, partitions[0]?.consumerCount], [1_024, 200]);
  const reply = { kind: "inspectReply", nowMs: 1_000, index: 1, partitions } as const;
  assert(encodeReply(reply, 0, 1).length <= frameBytesMax);
});
