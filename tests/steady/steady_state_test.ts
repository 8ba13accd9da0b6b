/** The short form of the steady-state test. `main.ts` is the long one. */

import { assert } from "@std/assert";
import { checkSteadyState } from "./steady_state.ts";

Deno.test("a drained node and its client cost the same after 10 N operations as after N", {
  timeout: 15 * 60_000,
}, async () => {
  const problems = await checkSteadyState({ nodes: 1, messages: 100_000, rounds: 1 });
  assert(problems.length === 0, problems.join(". "));
});
