/**
 * Runs a simulator on the given seeds until one fails. This script runs inside the copy of the
 * sources, so it imports the mutated code.
 *
 * ```text
 * deno run -A tests/mutants/seed_search.ts cluster|core|amqp SEED…
 * ```
 *
 * Prints a line of JSON after each seed; see {@linkcode SeedResult}.
 *
 * @module
 */

import { simulateRaftCore } from "../simulation/raft_core/raft_core.ts";
import { runSeed } from "../simulation/simulation.ts";
import { CLUSTER_RUN } from "./features.ts";
import type { SimulatorName } from "./mutant.ts";

/** The result of one seed. */
export interface SeedResult {
  readonly seed: number;
  readonly found?: {
    /** The class of the error. */
    readonly error: string;
    /** The violation. */
    readonly message: string;
  };
}

const CORE_STEPS = 4_000;

/** Each simulator throws the violation that it finds. */
const SIMULATORS: Record<SimulatorName, (seed: number) => unknown> = {
  async cluster(seed: number): Promise<void> {
    const { violation } = await runSeed(seed, CLUSTER_RUN);
    if (violation !== undefined) throw violation;
  },
  core(seed: number): void {
    try {
      simulateRaftCore(seed, CORE_STEPS, new Map());
    } catch (error) {
      throw (error as Error).cause ?? error;
    }
  },
  async amqp(seed: number): Promise<void> {
    // Imported here, so that the other simulators start faster.
    const { runAmqpScenario } = await import("../simulation/scenarios/amqp/scenario.ts");
    await runAmqpScenario(seed);
  },
};

async function resultOf(simulator: SimulatorName, seed: number): Promise<SeedResult> {
  try {
    await SIMULATORS[simulator](seed);
    return { seed };
  } catch (thrown) {
    const error = thrown instanceof Error ? thrown : new Error(String(thrown));
    return { seed, found: { error: error.name, message: error.message } };
  }
}

if (import.meta.main) {
  const [simulator, ...seeds] = Deno.args;
  for (const seed of seeds) {
    const result = await resultOf(simulator as SimulatorName, Number(seed));
    console.log(JSON.stringify(result));
    if (result.found !== undefined) break;
  }
  // Exit explicitly, because a cluster that failed mid-run leaves work pending.
  Deno.exit(0);
}
