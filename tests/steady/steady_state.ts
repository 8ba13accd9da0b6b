/**
 * Empty means small: once the queues are drained and the retention times have passed, a node and a
 * long-lived client cost the same after 10 N operations as after N.
 *
 * @module
 */

import { Coverage } from "./coverage.ts";
import {
  compare,
  type Figures,
  highest,
  logBytes,
  measureDrained,
  SavedData,
  takeSnapshots,
} from "./figures.ts";
import { LIMIT_MIB, Stage } from "./stage.ts";
import { Workload } from "./workload.ts";

export interface Size {
  readonly nodes: number;
  /** The plain messages in 10 N operations. */
  readonly messages: number;
  /** How often N operations use every request and feature. */
  readonly rounds: number;
}

/** Other processes only add to the CPU time of a restart, so the lowest of this many counts. */
const RESTARTS = 3;

/** Prints the table, and returns the problems. Throws if an operation fails or is refused. */
export async function checkSteadyState({ nodes, messages, rounds }: Size): Promise<string[]> {
  await using stack = new AsyncDisposableStack();
  const stage = await Stage.start(stack, nodes);
  const workload = stack.use(await Workload.start(stage));
  const coverage = new Coverage();
  let streamed = 0;

  /** Runs `count` times N operations, and measures. */
  async function run(count: number): Promise<{ figures: Figures; data: SavedData }> {
    const logBefore = logBytes(stage);
    for (let i = 0; i < count; i++) {
      for (let round = 0; round < rounds; round++) {
        await stage.client.call("useFeatures");
        await workload.useOperations();
      }
      await stage.client.call("overflow");
      await stage.client.call("serveCustomers");
      streamed += await stage.client.call("stream", messages / 10);
    }
    await workload.fireSchedules();
    const native = await highest(
      stage,
      async (node) => (await stage.probeOf(node).call("memory")).native,
    );
    await stage.client.call("drain");
    const logAfter = logBytes(stage);
    await workload.idle();
    const idleLogBytes = logBytes(stage) - logAfter;
    await workload.applyCommands();
    const disk = await takeSnapshots(stage);
    const figures = {
      ...await measureDrained(stage),
      disk,
      "native memory before the drain": native,
      "log output per N operations": (logAfter - logBefore) / count,
      "log output per idle week": idleLogBytes,
      "CPU time of a restart": Infinity,
    };
    return { figures, data: new SavedData(stage) };
  }

  try {
    // The first use of anything loads code and fills caches, so a warm-up precedes the N
    // operations.
    await workload.useFeatures();
    coverage.replay(stage);
    await coverage.observe(() => workload.useOperations());
    await workload.warmUp();
    await stage.client.call("drain");
    await workload.idle(0);
    await takeSnapshots(stage);
    // Each node loads the handlers of its own ports.
    for (let round = 1; round < nodes; round++) await workload.useOperations();
    const [first, last] = [await run(1), await run(9)];
    const peakMiB = Math.max(...stage.cluster.memoryMiB("VmHWM"));
    for (let i = 0; i < RESTARTS; i++) {
      for (const { figures, data } of [first, last]) {
        const name = "CPU time of a restart";
        figures[name] = Math.min(figures[name], await data.restartMs());
      }
    }
    console.log(`Nodes: ${nodes}. Plain messages: ${streamed}. Peak memory: ${peakMiB} MiB`);
    const problems = [...coverage.problems(), ...compare(first.figures, last.figures)];
    if (peakMiB > LIMIT_MIB) problems.push(`A node used ${peakMiB} of its ${LIMIT_MIB} MiB`);
    if (problems.length > 0) {
      console.log(`The nodes' logs are in ${stage.cluster.local.keep()}`);
    }
    return problems;
  } catch (error) {
    console.log(`The nodes' logs are in ${stage.cluster.local.keep()}`);
    throw error;
  }
}
