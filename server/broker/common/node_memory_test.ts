import { assertEquals } from "@std/assert";
import { silentLogger } from "./logger.ts";
import { NodeMemory, type NodeMemoryHost } from "./node_memory.ts";
import { threadCounters } from "./thread_counters.ts";

Deno.test("a node collects sooner before new garbage makes its memory low, and charges it until then", async () => {
  let [nowMs, residentMiB, collections] = [0, 0, 0];
  const timers: (() => void)[] = [];
  const memory = new NodeMemory({
    runtime: {
      clock: {
        monotonic: () => nowMs,
        setTimeout: (callback: () => void) => timers.push(callback),
      },
      memoryBytes: () => residentMiB << 20,
      collectGarbage: () => [nowMs, residentMiB, collections] = [nowMs + 100, 700, collections + 1],
    },
    limitBytes: 1_000 << 20,
    thread: 0,
    counters: threadCounters(1),
    stateBytes: () => 0,
    log: silentLogger,
    changed() {},
  } as unknown as NodeMemoryHost);
  const checkAfter = (ms: number, mib: number) => {
    [nowMs, residentMiB] = [nowMs + ms, mib];
    memory.check();
    return collections;
  };
  assertEquals([checkAfter(0, 800), checkAfter(300, 800), checkAfter(0, 950)], [1, 1, 2]);
  assertEquals([checkAfter(100, 860), memory.isLow], [2, false]);

  // Until the next collection, only a large buffer stays charged.
  assertEquals(memory.whenCollected(100), undefined);
  const collected = memory.whenCollected(1 << 20);
  timers.shift()!();
  await Promise.resolve();
  assertEquals(collections, 2);
  nowMs += 1_000;
  timers.shift()!();
  await collected;
  assertEquals([collections, timers, memory.whenCollected(1 << 20)], [3, [], undefined]);

  // Garbage alone does not make the memory low, even within the pause after a collection.
  assertEquals([checkAfter(0, 950), memory.isLow], [4, false]);
});

Deno.test("connections borrow by the current resident size, and by their charge in a burst", () => {
  let [nowMs, residentMiB] = [0, 352];
  const memory = new NodeMemory({
    runtime: { clock: { monotonic: () => nowMs }, memoryBytes: () => residentMiB << 20 },
    limitBytes: 512 << 20,
    counters: threadCounters(1),
  } as unknown as NodeMemoryHost);
  const hasSpare = () => [380, 420].map((mib) => memory.hasSpare(mib << 20));
  assertEquals(hasSpare(), [true, false]);
  [nowMs, residentMiB] = [1_000, 420];
  assertEquals(hasSpare(), [false, false]);
  assertEquals(memory.hasSpare(380 << 20, false), true, "existing connections keep working");
});

Deno.test("a small node shrinks its heap before its memory is low", () => {
  const isLowWith = (limitMiB: number): boolean => {
    let fraction = 0.95;
    const memory = new NodeMemory({
      runtime: {
        clock: { monotonic: () => 0 },
        memoryBytes: () => fraction * (limitMiB << 20),
        collectGarbage: (shrinks?: boolean) => void (fraction = shrinks ? 0.6 : 0.92),
      },
      limitBytes: limitMiB << 20,
      thread: 0,
      counters: threadCounters(1),
      stateBytes: () => 0,
      log: silentLogger,
      changed() {},
    } as unknown as NodeMemoryHost);
    memory.check();
    return memory.isLow;
  };
  assertEquals([isLowWith(256), isLowWith(1_024)], [false, true]);
});
