/**
 * Prints a constant of `lib/runtime/platforms/v8_flags.ts`, for the tasks in `deno.json`.
 *
 * @module
 */

import * as flags from "../lib/runtime/platforms/v8_flags.ts";

const [name = ""] = Deno.args;
if (!(name in flags)) {
  throw new RangeError(`Unknown flags "${name}". Name one of: ${Object.keys(flags).join(", ")}`);
}
console.log(flags[name as keyof typeof flags]);
