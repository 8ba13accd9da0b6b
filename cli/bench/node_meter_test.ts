import { assertEquals } from "@std/assert";
import type { ProcessUsage } from "../local_cluster/local_processes.ts";
import { NodeMeter } from "./node_meter.ts";

Deno.test("NodeMeter sums the nodes' usage since its start, across a kill and restart", () => {
  const usages = new Map<number, ProcessUsage>([
    [11, { cpuSeconds: 5, memoryBytes: 100, memoryPeakBytes: 150 }],
    [12, { cpuSeconds: 7, memoryBytes: 200, memoryPeakBytes: 200 }],
  ]);
  let pids: (number | undefined)[] = [11, 12];
  using meter = new NodeMeter(() => pids, (pid) => usages.get(pid));
  usages.set(11, { cpuSeconds: 6, memoryBytes: 110, memoryPeakBytes: 160 });
  usages.set(12, { cpuSeconds: 9, memoryBytes: 210, memoryPeakBytes: 500 });
  meter.sample();
  pids = [11, undefined];
  usages.delete(12);
  meter.sample();
  pids = [11, 13];
  usages.set(13, { cpuSeconds: 1, memoryBytes: 50, memoryPeakBytes: 60 });
  assertEquals(meter.usage(), {
    cpuSeconds: 1 + 2 + 1,
    memoryBytes: 110 + 50,
    memoryPeakBytes: 160 + 500,
  });
});

Deno.test("NodeMeter reports no usage if no process is visible", () => {
  using meter = new NodeMeter(() => [undefined, 3], () => undefined);
  assertEquals(meter.usage(), undefined);
});
