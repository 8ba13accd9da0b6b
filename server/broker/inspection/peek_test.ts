import { assertEquals } from "@std/assert";
import { denoClock } from "../../../lib/runtime/platforms/deno_client_runtime.ts";
import { type Command, queueSettings, ShardMachine } from "../../queue/mod.ts";
import type { Entry } from "../../../raft/mod.ts";
import { encodePublishCommand } from "../../../lib/wire/commands/_publish_command.ts";
import { type Caller, peek } from "./peek.ts";
import type { Shard } from "../shard/shard.ts";

const BATCH = 100;

/**
 * A leader with one partition of waiting batches, and the indexes of the entries that were read.
 */
function shardWith(batches: number): { shard: Shard; read: number[] } {
  const machine = new ShardMachine({ shard: 0 });
  let index = 0;
  const apply = (command: Command) =>
    machine.apply({ index: ++index, term: 1, timestampMs: 1_000 }, command);
  const identity = { queueId: 1, queueName: "jobs", partitionNumber: 0, settings: queueSettings() };
  apply({ kind: "createPartition", partitionId: 5, ...identity });
  apply({ kind: "openSession", timeoutMs: 10_000, clientName: "publisher" });
  const publisher = { sessionId: 2, partitionId: 5 };
  for (let at = 0; at < batches; at++) {
    const batch = { baseSequence: at * BATCH, count: BATCH, bytes: BATCH };
    apply({ kind: "publish", ...publisher, ...batch });
  }
  const messages = Array.from({ length: BATCH }, () => ({ body: new Uint8Array(1), key: "some" }));
  const data = encodePublishCommand({ ...publisher, baseSequence: 0 }, messages);
  const read: number[] = [];
  const borrowEntry = (index: number) => {
    // The log caches the last entry's block.
    if (read.at(-1) !== index) read.push(index);
    return { index, term: 1, data };
  };
  return { shard: { machine, store: { borrowEntry } } as unknown as Shard, read };
}

Deno.test("peek() reads each entry once, and only those that it returns", async () => {
  const { shard, read } = shardWith(300);
  const query = { partitionId: 5, fromOffset: BATCH, count: 3 * BATCH };
  const page = await peek(shard, query, denoClock, { closed: false });
  assertEquals([page!.messages.length, page!.nextOffset], [3 * BATCH, 4 * BATCH]);
  assertEquals(read, [4, 5, 6]);
});

Deno.test("peek() copies messages, because later reads overwrite a borrowed entry", async () => {
  const { shard } = shardWith(1);
  const query = { partitionId: 5, fromOffset: 0, count: 1 };
  const { record } = (await peek(shard, query, denoClock, { closed: false }))!.messages[0]!;
  const before = record.slice();
  (shard.store.borrowEntry(3) as Entry).data.fill(0);
  assertEquals(record, before);
});

Deno.test("peek() stops when the client disconnects", async () => {
  const batches = 1_000;
  const { shard, read } = shardWith(batches);
  const query = { partitionId: 5, fromOffset: 0, count: 10, key: "other" };
  const caller: Caller = {
    get closed() {
      return read.length > 50;
    },
  };
  const page = await peek(shard, query, denoClock, caller);
  assertEquals([page!.messages, read.length < 60], [[], true]);
  await peek(shard, query, denoClock, { closed: false });
  assertEquals(read.length > batches, true);
});
