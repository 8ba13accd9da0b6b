import { assertEquals } from "@std/assert";
import { QueueTables } from "../../../../client/cluster/queue_tables.ts";
import { clientLimits } from "../../../../client/common/options.ts";
import type { ConnectionContext } from "../common/context.ts";
import { AbandonedQueues } from "./lost_sessions.ts";

Deno.test("a connection forgets the abandoned queues that it never consumes", () => {
  const tables = new QueueTables();
  const core = { tables, nowMs: 0, settings: { requestTimeoutMs: 1_000 } };
  const queues = new AbandonedQueues({ core } as unknown as ConnectionContext);
  queues.add("replies");
  assertEquals([queues.has("replies"), tables.rowCount], [true, 1]);
  for (const turn of [1, 2]) tables.sweep(turn * clientLimits.queueRowIdleMs);
  assertEquals([queues.has("replies"), tables.rowCount], [false, 0]);
});
