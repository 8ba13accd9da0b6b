/**
 * Runs the contract of `lib/runtime/` on the oldest supported Deno, and on Node.js.
 *
 * @module
 */

import { assertMatch } from "@std/assert";
import { runProgram } from "../../packaging/run_program.ts";
import { createCredentials } from "../runtime_contract/credentials.ts";

const runtimes = [
  ["Deno 2.6", "on_deno.ts", "npx", "-y", "deno@2.6.8", "run", "-A"],
  ["Node.js", "on_node.ts", "node"],
] as const;

for (const [name, entry, command, ...args] of runtimes) {
  Deno.test(`the implementations of runtime/ keep their contract on ${name}`, async () => {
    const folder = await Deno.makeTempDir({ prefix: "flowmq-contract-" });
    try {
      const script = `${folder}/contract.mjs`;
      const source = `tests/runtime_contract/${entry}`;
      await runProgram(Deno.execPath(), ["bundle", "--quiet", `--output=${script}`, source]);
      const credentials = JSON.stringify(await createCredentials());
      const output = await runProgram(command, [...args, script, credentials], folder);
      assertMatch(output, /^[1-9]\d* passed, 0 failed$/m);
    } finally {
      await Deno.remove(folder, { recursive: true });
    }
  });
}
