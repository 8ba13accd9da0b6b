/**
 * The seed that last killed each mutant, which the next run tries first.
 *
 * A code change gives the seed a different run, but the same settings. If the seed no longer kills
 * the mutant, the search continues, so an outdated file only costs time.
 *
 * @module
 */

import { repositoryRoot } from "../paths.ts";

const PATH = `${repositoryRoot}tests/mutants/killing_seeds.json`;

/** Returns the seeds by mutant name. */
export function readKillingSeeds(): Record<string, number> {
  return JSON.parse(Deno.readTextFileSync(PATH)) as Record<string, number>;
}

export function recordKillingSeed(mutant: string, seed: number): void {
  const entries = Object.entries({ ...readKillingSeeds(), [mutant]: seed })
    .sort(([a], [b]) => a < b ? -1 : 1);
  Deno.writeTextFileSync(PATH, `${JSON.stringify(Object.fromEntries(entries), null, 2)}\n`);
}
