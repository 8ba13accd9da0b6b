import { assertEquals } from "@std/assert";
import { ManualClock } from "../../../lib/runtime/_testing.ts";
import type { Raft } from "../../../raft/mod.ts";
import { shardHost } from "../cluster/_testing.ts";
import { RaftClock } from "./raft_clock.ts";

/** A fake Raft core that records its ticks. */
class Rig {
  readonly time = new ManualClock();
  readonly levels = { areAllConnected: true };
  /** The tick count of each call; negative if it may quiesce. */
  readonly notifications: number[] = [];
  readonly raft = {
    idleTicks: 0,
    isQuiesced: false,
    hasReady: () => this.hasReady,
    tick: (mayQuiesce = false, ticks = 1) =>
      void this.notifications.push(mayQuiesce ? -ticks : ticks),
  };
  hasReady = false;
  readonly clock: RaftClock;

  constructor(quiesceTicks = 1_000) {
    const timings = { tickMs: 20, heartbeatTicks: 3, electionTicks: 16, quiesceTicks };
    const host = shardHost({ clock: this.time, levels: this.levels });
    this.clock = new RaftClock(this.raft as unknown as Raft, timings, host);
    this.clock.idleTicks = 0;
  }

  /** Advances time by some ticks, and runs only the last one. */
  async tickAfter(ticks: number): Promise<void> {
    await this.time.advance(20 * ticks);
    this.clock.tick();
  }
}

Deno.test("ticks without an effect are skipped, and counted with the next one", async () => {
  const rig = new Rig();
  await rig.tickAfter(1);
  assertEquals([rig.notifications, rig.clock.idleMs], [[1], 0]);
  rig.raft.idleTicks = 4;
  await rig.tickAfter(1);
  assertEquals([rig.notifications, rig.clock.idleMs], [[1, 1], 100]);
  await rig.tickAfter(5);
  assertEquals(rig.notifications, [1, 1, 5]);
});

Deno.test("before an event, Raft catches up on the skipped ticks", async () => {
  const rig = new Rig();
  rig.raft.idleTicks = 4;
  await rig.tickAfter(1);
  await rig.time.advance(45);
  rig.clock.catchUp();
  rig.clock.catchUp();
  assertEquals([rig.notifications, rig.clock.idleMs], [[1, 2], 55]);
  // Catching up never includes the first tick after the skipped ones, however overdue.
  await rig.time.advance(1_000);
  rig.clock.catchUp();
  assertEquals([rig.notifications, rig.clock.idleMs], [[1, 2, 2], 0]);
});

Deno.test("time in which the process was paused does not count", async () => {
  const rig = new Rig();
  await rig.tickAfter(500);
  rig.raft.idleTicks = 2;
  await rig.tickAfter(500);
  await rig.tickAfter(500);
  assertEquals(rig.notifications, [1, 1, 3]);
});

Deno.test("at most half of an election timeout is skipped, and nothing while there is work", async () => {
  const rig = new Rig();
  rig.raft.idleTicks = 30;
  await rig.tickAfter(1);
  assertEquals(rig.clock.idleMs, 9 * 20);
  rig.hasReady = true;
  await rig.tickAfter(1);
  assertEquals(rig.clock.idleMs, 0);
});

Deno.test("a shard may quiesce after a long idle period, if all nodes are connected", async () => {
  const rig = new Rig(2);
  for (let i = 0; i < 3; i++) await rig.tickAfter(1);
  rig.levels.areAllConnected = false;
  await rig.tickAfter(1);
  rig.levels.areAllConnected = true;
  rig.clock.idleTicks = 0;
  await rig.tickAfter(1);
  assertEquals(rig.notifications, [1, 1, -1, 1, 1]);
});

Deno.test("the clock of a quiesced shard stops until there is work", () => {
  const rig = new Rig();
  rig.raft.isQuiesced = true;
  assertEquals(rig.clock.idleMs, Infinity);
  rig.hasReady = true;
  assertEquals(rig.clock.idleMs, 0);
});
