import { assertEquals, assertMatch } from "@std/assert";
import { ManualClock } from "../../../lib/runtime/_testing.ts";
import type { RaftStatus } from "../../../raft/mod.ts";
import { BASE_LEVEL, type Command, ShardMachine } from "../../queue/mod.ts";
import { silentLogger } from "../common/logger.ts";
import type { OutcomeCallback } from "../common/running_shard.ts";
import { LevelGate } from "./level_gate.ts";

/** The gate of a replica that has loaded a snapshot from the level below the base level. */
function oldReplica() {
  const machine = new ShardMachine({ shard: 0 });
  const meta = () => ({ index: machine.appliedIndex + 1, term: 1, timestampMs: 1 });
  machine.apply(meta(), { kind: "raiseLevel", level: BASE_LEVEL - 1 });
  const proposals: OutcomeCallback[] = [];
  const logged: string[] = [];
  const snapshots = {
    index: 0,
    isRequiredPending: true,
    require: (index: number) => void (snapshots.index = index),
  };
  const clock = new ManualClock();
  const write = (message: string) => void logged.push(message);
  const gate = new LevelGate(
    {
      id: 0,
      machine,
      leader: 2,
      status: () => ({ commitIndex: 1, appliedIndex: 1 }) as RaftStatus,
      proposeOwn: (_, done) => void proposals.push(done!),
    },
    {
      baseLevel: BASE_LEVEL,
      clock,
      log: { ...silentLogger, warn: write, error: write },
      levels: { common: BASE_LEVEL + 1 },
      upgradeGate: { check() {}, highestLevel: 0 },
    },
    snapshots,
  );
  const apply = (command: Command): void => {
    gate.applying(command, meta().index);
    machine.apply(meta(), command);
  };
  return { gate, apply, proposals, logged, snapshots, clock };
}

Deno.test("a state from a snapshot below the base level needs a snapshot that includes the raise", () => {
  const { gate, apply, snapshots } = oldReplica();
  assertEquals([gate.check(), snapshots.index], [false, 0]);
  apply({ kind: "raiseLevel", level: BASE_LEVEL });
  apply({ kind: "raiseLevel", level: BASE_LEVEL });
  assertEquals([gate.check(), snapshots.index], [false, 2]);
  snapshots.isRequiredPending = false;
  assertEquals(gate.check(), true);
  snapshots.isRequiredPending = true;
  assertEquals(gate.check(), true);
});

Deno.test("a raise is retried if it misses the log, but not if the quarantine rejects it", () => {
  const { gate, proposals, logged } = oldReplica();
  gate.raise();
  gate.raise();
  assertEquals(proposals.length, 1);
  proposals[0]!({ kind: "notLeader", leader: 0 });
  gate.raise();
  const reply = { kind: "refused", reason: "shardHalted", message: "It is paused" } as const;
  proposals[1]!({ kind: "applied", reply, index: 2, term: 1 });
  gate.raise();
  assertEquals(proposals.length, 2);
  assertMatch(logged.join(), /Lift its quarantine/);
});

Deno.test("a follower whose leader stays below the base level warns once, with the fix", async () => {
  const { gate, logged, clock } = oldReplica();
  for (const count of [0, 1, 1]) {
    gate.watchLeader();
    assertEquals(logged.length, count);
    await clock.advance(10_000);
  }
  assertMatch(logged[0]!, /flowmq cluster upgrade finish$/);
});

Deno.test("a new cluster starts at the level that all nodes accept, and a new shard at that of its cluster", () => {
  const firstLevel = (common: number, highestLevel: number): number => {
    const proposed: Command[] = [];
    const gate = new LevelGate(
      {
        id: 0,
        machine: new ShardMachine({ shard: 0 }),
        leader: 1,
        status: () => ({}) as RaftStatus,
        proposeOwn: (command) => void proposed.push(command),
      },
      {
        baseLevel: BASE_LEVEL,
        clock: new ManualClock(),
        log: silentLogger,
        levels: { common },
        upgradeGate: { check() {}, highestLevel },
      },
      { require() {}, isRequiredPending: false },
    );
    gate.raise();
    return proposed[0]?.kind === "raiseLevel" ? proposed[0].level : 0;
  };
  assertEquals(firstLevel(BASE_LEVEL + 1, 0), BASE_LEVEL + 1);
  assertEquals(firstLevel(0, 0), BASE_LEVEL);
  assertEquals(firstLevel(0, BASE_LEVEL + 1), BASE_LEVEL + 1);
  // Only the upgrade gate may finalize the upgrade of an existing cluster.
  assertEquals(firstLevel(BASE_LEVEL + 1, BASE_LEVEL), BASE_LEVEL);
});
