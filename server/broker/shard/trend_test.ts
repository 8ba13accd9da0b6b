import { assertEquals } from "@std/assert";
import { assert, integer, property, tuple, uniqueArray } from "fast-check";
import { ManualClock } from "../../../lib/runtime/_testing.ts";
import { queueSettings, ShardMachine } from "../../queue/mod.ts";
import { Slices } from "../common/slices.ts";
import { FlowMeter } from "./flow_meter.ts";
import { packChanges, sumOfChanges } from "./trend_changes.ts";

/** The cluster clock in these tests starts 20 s after a full minute. */
const FIRST_MINUTE = 28_333_333;

/** A clock that skips the pauses between slices. */
const hasty = Object.assign(new ManualClock(), {
  setTimeout(callback: () => void) {
    queueMicrotask(callback);
    return 0;
  },
});

/** The leader of a shard with the partitions 1 and 2, which is checked every second. */
function setUp() {
  const clock = new ManualClock();
  const meter = new FlowMeter(clock);
  const machine = new ShardMachine({ shard: 0 });
  let index = 0;
  const apply = (command: Parameters<ShardMachine["apply"]>[1]) =>
    machine.apply({ index: ++index, term: 1, timestampMs: 1_000 }, command);
  apply({ kind: "openSession", timeoutMs: 60_000, clientName: "" });
  for (const partitionId of [1, 2]) {
    apply({
      kind: "createPartition",
      partitionId,
      queueId: partitionId,
      queueName: `queue ${partitionId}`,
      partitionNumber: 0,
      settings: queueSettings({}),
    });
  }
  const sequences = new Map<number, number>();
  return {
    meter,
    publish(count: number, partitionId = 1) {
      const baseSequence = sequences.get(partitionId) ?? 0;
      sequences.set(partitionId, baseSequence + count);
      apply({ kind: "publish", sessionId: 1, partitionId, baseSequence, count, bytes: count });
    },
    purge: (partitionId = 1) => apply({ kind: "purgePartition", partitionId }),
    arrived: (partitionId: number) => meter.arrived(machine, partitionId),
    lead: () => meter.begin(machine),
    follow: () => meter.end(machine),
    async pass(seconds: number, isQuiesced = false) {
      for (let i = 0; i < seconds; i++) {
        await clock.advance(1_000);
        if (isQuiesced) meter.skipIdleTime();
        else meter.check(machine);
      }
    },
    /** By minute: how many messages were ready at its end, and how many were published in it. */
    async trend(ids = [1], isWithoutArrivals = true) {
      const flows = new Map([...meter.flows].filter(([id]) => ids.includes(id)));
      const minutes = await meter.trend.read({ flows, isWithoutArrivals }, new Slices(hasty));
      return minutes.map(({ atMs, ready, published }) => {
        return [atMs / 60_000 - FIRST_MINUTE, ready, published];
      });
    },
  };
}

Deno.test("a trend reports each minute's final counts and its traffic", async () => {
  const { lead, publish, purge, pass, trend } = setUp();
  publish(100);
  lead();
  publish(1);
  await pass(40);
  // The first minute of the term is incomplete.
  assertEquals(await trend(), []);
  publish(10);
  await pass(60);
  publish(5);
  await pass(30);
  purge();
  await pass(40);
  publish(7);
  assertEquals(await trend(), [[1, 111, 10], [2, 0, 5]]);
  await pass(60);
  assertEquals(await trend(), [[1, 111, 10], [2, 0, 5], [3, 7, 7]]);
});

Deno.test("partitions are summed", async () => {
  const { lead, publish, pass, trend } = setUp();
  lead();
  await pass(40);
  publish(3);
  publish(4, 2);
  await pass(60);
  publish(50, 2);
  await pass(60);
  assertEquals(await trend([1]), [[1, 3, 3], [2, 3, 0]]);
  assertEquals(await trend([1, 2]), [[1, 7, 7], [2, 57, 50]]);
  assertEquals(await trend([3]), [[1, 0, 0], [2, 0, 0]]);
});

Deno.test("a trend covers one hour, even for a quiesced shard", async () => {
  const { lead, publish, pass, trend } = setUp();
  lead();
  await pass(40);
  publish(3);
  await pass(60);
  await pass(58 * 60, true);
  const minutes = await trend();
  assertEquals([minutes.length, minutes[0], minutes.at(-1)], [59, [1, 3, 3], [59, 3, 0]]);
  publish(2);
  await pass(10 * 60);
  const later = await trend();
  assertEquals([later.length, later[0], later.at(-1)], [60, [10, 3, 0], [69, 5, 0]]);
  assertEquals(later.find(([, , published]) => published !== 0), [60, 5, 2]);
});

Deno.test("a new leader has no earlier history", async () => {
  const { lead, follow, publish, pass, trend } = setUp();
  lead();
  await pass(120);
  assertEquals((await trend()).length, 1);
  follow();
  assertEquals(await trend(), []);
  publish(5);
  lead();
  await pass(120);
  assertEquals(await trend(), [[3, 5, 0]]);
});

Deno.test("a moved partition has no history before its arrival, but other partitions keep theirs", async () => {
  const { lead, arrived, publish, pass, trend } = setUp();
  lead();
  publish(1);
  await pass(130);
  publish(1_000, 2);
  arrived(2);
  await pass(90);
  assertEquals(await trend([2]), [[3, 1_000, 0]]);
  assertEquals(await trend([1, 2], false), [[1, 1_001, 0], [2, 1_001, 0], [3, 1_001, 0]]);
});

Deno.test("changes are packed without loss", async () => {
  const change = integer({ min: -(2 ** 50), max: 2 ** 50 });
  const six = tuple(change, change, change, change, change, change);
  const partition = tuple(integer({ min: 0, max: 2 ** 32 - 1 }), six);
  await assert(
    property(uniqueArray(partition, { selector: ([id]) => id }), (all) => {
      const packed = packChanges(new Map(all));
      for (const [id, changes] of all) {
        assertEquals(sumOfChanges(packed, new Set([id])), changes);
      }
    }),
    { numRuns: 50 },
  );
});

Deno.test("a busy partition takes a few bytes per minute", () => {
  const packed = packChanges(new Map([[9_000, [1, 0, 0, 0, 60, 59]]]));
  assertEquals(packed.length, 2 + 1 + 1 + 1 + 1);
});
