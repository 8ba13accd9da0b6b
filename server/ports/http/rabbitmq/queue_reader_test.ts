import { assertEquals, assertRejects } from "@std/assert";
import type { ClientCore } from "../../../../client/internal.ts";
import { QueueNotFoundError } from "../../../../client/mod.ts";
import { RequestError } from "../common/problem.ts";
import { QueueReader, type QueueRef } from "./queue_reader.ts";

function queueIn(...shards: number[]): QueueRef {
  const partitions = shards.map((shard, number) => ({ id: number, number, shard }));
  return { id: 1, name: "jobs", partitions };
}

/** In this cluster, partition n is in shard n and has one message. The catalog returns `found`. */
function readerFinding(found: QueueRef | undefined): QueueReader {
  const core = {
    nowMs: 0,
    pause: (ms: number) => Promise.resolve(core.nowMs += ms),
    queues: {
      request: () =>
        found ? Promise.resolve(found) : Promise.reject(new QueueNotFoundError("jobs")),
    },
    shards: {
      request: (_: string, { partitionIds }: { partitionIds: number[] }, __: object, id: number) =>
        Promise.resolve({
          partitions: partitionIds.includes(id)
            ? [{ partitionId: id, ready: 1, consumers: 0 }]
            : [],
          delivered: [3],
        }),
    },
  };
  return new QueueReader(core as unknown as ClientCore, new AbortController());
}

Deno.test("a queue that lacks a partition is counted again, omitted if deleted, or an error", async () => {
  const stale = queueIn(0, 0);
  const [moved] = await readerFinding(queueIn(0, 1)).count([stale]);
  assertEquals([moved?.ready, moved?.delivered], [2, 6]);
  assertEquals(await readerFinding(undefined).count([stale]), []);
  const error = await assertRejects(() => readerFinding(stale).count([stale]), RequestError);
  assertEquals(error.status, 503);
});
