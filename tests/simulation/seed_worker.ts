/**
 * A worker thread that runs seeds on request, one at a time. See `seed_pool.ts`.
 *
 * @module
 */

import { serveSeeds } from "./seed_thread.ts";
import { reportSeed } from "./simulation.ts";
import { Timeline } from "./world/clock.ts";

serveSeeds(reportSeed, () => Timeline.steps);
