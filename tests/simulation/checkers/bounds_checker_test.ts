import { assertEquals, assertMatch, assertThrows } from "@std/assert";
import { DEFAULT_LIMITS } from "../../../server/broker/common/config.ts";
import type { Shard } from "../../../server/broker/shard/shard.ts";
import type { Entry, RaftStatus, Ready } from "../../../raft/mod.ts";
import { encodeCommand } from "../../../lib/wire/mod.ts";
import { BoundsChecker } from "./bounds_checker.ts";
import { World } from "../world/world.ts";

const limits = {
  ...DEFAULT_LIMITS,
  appendBytesMax: 10,
  inflightMessagesMax: 2,
  inflightBytesMax: 100,
  uncommittedBytesMax: 50,
  snapshotBytes: 1_000,
};

function shardWith(uncommittedBytes: number, inflightMessages = 0, inflightBytes = 0): Shard {
  const progress = [{ id: 2, inflightMessages, inflightBytes }];
  const status = { uncommittedBytes, progress } as unknown as RaftStatus;
  return { id: 0, status: () => status } as Shard;
}

function entry(index: number, bytes: number): Entry {
  return { index, term: 1, kind: 0, data: new Uint8Array(bytes) };
}

Deno.test("BoundsChecker detects a leader with too much in flight, but allows one large step", () => {
  const checker = new BoundsChecker(new World(1), { limits, shards: 1 });
  const step = (shard: Shard, ...entries: Entry[]) => {
    checker.ready(1, shard, { entries } as unknown as Ready);
  };
  step(shardWith(50, 2, 109));
  for (const shard of [shardWith(51), shardWith(0, 3), shardWith(0, 1, 110)]) {
    assertMatch(assertThrows(() => step(shard), Error).message, /windows are bounded/);
  }
  step(shardWith(300, 1, 399), entry(1, 100), entry(2, 200));
  assertThrows(() => step(shardWith(301)), Error, "301 bytes are uncommitted");
});

Deno.test("BoundsChecker detects when a snapshot is due", () => {
  const checker = new BoundsChecker(new World(1), { limits, shards: 1 });
  const replica = (storedSnapshot?: { index: number; bytes: number }) =>
    ({
      id: 0,
      machine: { liveCounts: () => ({ leased: 0 }), level: 0 },
      store: { storedSnapshot },
    }) as unknown as Shard;
  assertEquals(checker.logsAreShort([replica()]), true, "nothing was ever applied");
  checker.applied(replica(), entry(1, 600));
  assertEquals(checker.logsAreShort([replica()]), true);
  checker.applied(replica(), entry(2, 400));
  assertEquals(checker.logsAreShort([replica({ index: 2, bytes: 10 }), replica()]), false);
  assertEquals(checker.logsAreShort([replica({ index: 1, bytes: 10 })]), true);
  checker.applied(replica(), entry(3, 1_000));
  assertEquals(checker.logsAreShort([replica({ index: 1, bytes: 350 })]), false);
  assertEquals(checker.logsAreShort([replica({ index: 1, bytes: 351 })]), true);
});

Deno.test("BoundsChecker detects a command with too much work, once bulk changes are sliced", () => {
  const checker = new BoundsChecker(new World(1), { limits, shards: 1 });
  const apply = (
    level: number,
    steps: number,
    command: Parameters<typeof encodeCommand>[0] = { kind: "tick" },
  ) => {
    const machine = {
      level,
      steps,
      limits: { dueAtOnce: 100 },
      liveCounts: () => ({ leased: 200 }),
    };
    const applied = { ...entry(1, 0), data: encodeCommand(command) };
    checker.applied({ id: 0, machine } as unknown as Shard, applied);
  };
  apply(3, 5_000);
  apply(4, 4_000);
  apply(4, 5_000, { kind: "purgePartition", partitionId: 1 });
  apply(5, 5_000, { kind: "purgePartition", partitionId: 1 });
  assertThrows(() => apply(5, 6_000, { kind: "purgePartition", partitionId: 1 }), Error, "6000");
  assertThrows(() => apply(4, 5_000), Error, "5000 steps, of at most 47");
});
