/**
 * Preloaded before property tests so that they generate the same examples every time.
 * `FLOWMQ_TEST_SEED` selects others.
 *
 * @module
 */

import * as fc from "fast-check";

fc.configureGlobal({ seed: Number(Deno.env.get("FLOWMQ_TEST_SEED") ?? 1) });
