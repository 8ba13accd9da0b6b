/**
 * A worker thread that runs seeds on request, one at a time. See `seed_pool.ts`.
 *
 * @module
 */

import { reportSeed, type SeedReport } from "./simulation.ts";

/** The part of the worker's global scope that is used here. */
const scope = globalThis as unknown as {
  onmessage: (event: MessageEvent<number>) => void;
  postMessage(report: SeedReport): void;
};

scope.onmessage = ({ data: seed }) => {
  void reportSeed(seed).then((report) => scope.postMessage(report));
};
