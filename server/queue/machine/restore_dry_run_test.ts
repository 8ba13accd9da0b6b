import { assert, assertEquals } from "@std/assert";
import type { ArriveStateCommand } from "../../../format/commands.ts";
import type { SnapshotPart } from "../../../format/machine_snapshot.ts";
import { queueSettings } from "../../../format/settings.ts";
import { restoredId } from "../../../format/rules/foreign_ids.ts";
import { TestShard } from "../_model/test_shard.ts";
import { RestoreDryRun } from "./restore_dry_run.ts";

const P = 7;
const identity = {
  queueId: 1,
  queueName: "jobs",
  number: 0,
  settings: queueSettings(),
  paused: false,
};
const partition: SnapshotPart = {
  kind: "partition",
  id: P,
  ...identity,
  revision: 0,
  nextOffset: 2,
  freshOffset: 0,
  bytesPublished: 10,
  redelivered: 0,
};

function state(parts: readonly SnapshotPart[], after = 0, isLast = true): ArriveStateCommand {
  const head = { partitionId: P, revision: 0, from: 3, closedMs: 5, calendarAheadMs: 0 };
  return { kind: "arriveState", ...head, after, isLast, parts };
}

const messages = {
  kind: "arriveMessages",
  partitionId: P,
  revision: 0,
  after: 0,
  firstOffset: 0,
  count: 2,
} as const;

function shard(): TestShard {
  const shard = new TestShard({}, 3);
  shard.apply({ kind: "raiseLevel", level: 2 });
  shard.apply(messages);
  return shard;
}

Deno.test("RestoreDryRun accepts a valid partition", () => {
  const real = shard();
  const command = state([partition]);
  assertEquals(new RestoreDryRun(real.machine, P).try(command), "fits");
  real.apply(command);
  assertEquals(real.machine.stats(P)?.ready, 2);
});

Deno.test("RestoreDryRun detects state that would crash the replicas, or that belongs to other partitions", () => {
  const schedule = {
    partitionId: P,
    id: "daily",
    number: 12,
    timing: { everyMs: 60_000 },
    message: { headers: {}, body: new Uint8Array() },
    paused: false,
    nextMs: 9,
    lastMs: 0,
    fired: 0,
  };
  const offset = Float64Array.of(9);
  const bad: (readonly SnapshotPart[])[] = [
    [],
    [{ ...partition, id: P + 1 }],
    [{ kind: "schedules", schedules: [schedule] }, partition],
    [partition, { kind: "returned", offset, deliveryCount: Uint32Array.of(1) }],
    [partition, { kind: "leases", offset, deadlineMs: offset } as unknown as SnapshotPart],
  ];
  for (const parts of bad) {
    const result = new RestoreDryRun(shard().machine, P).try(state(parts));
    assert(typeof result === "object", JSON.stringify(parts));
  }
  const own = { ...schedule, number: restoredId(P, 0) };
  const rehearsal = new RestoreDryRun(shard().machine, P);
  assertEquals(rehearsal.try(state([{ kind: "schedules", schedules: [own] }, partition])), "fits");
});

Deno.test("RestoreDryRun resumes from the shard's state after another node was leader", () => {
  const real = shard();
  const rehearsal = new RestoreDryRun(real.machine, P);
  assertEquals(rehearsal.try(state([], 1, false)), "behind");
  real.apply(state([partition], 0, false));
  assertEquals(rehearsal.try(state([], 1)), "fits");
});
