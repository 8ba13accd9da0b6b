/**
 * Runs the contract of `lib/runtime/` on Node.js.
 *
 * @module
 */

import { assertMatch } from "@std/assert";
import { runProgram } from "../../packaging/run_program.ts";
import { createCredentials } from "../runtime_contract/credentials.ts";

Deno.test("the implementations of runtime/ keep their contract on Node.js", async () => {
  const folder = await Deno.makeTempDir({ prefix: "flowmq-contract-" });
  try {
    const script = `${folder}/contract.mjs`;
    const source = "tests/runtime_contract/on_node.ts";
    await runProgram(Deno.execPath(), ["bundle", "--quiet", `--output=${script}`, source]);
    const credentials = JSON.stringify(await createCredentials());
    const output = await runProgram("node", [script, credentials], folder);
    assertMatch(output, /^[1-9]\d* passed, 0 failed$/m);
  } finally {
    await Deno.remove(folder, { recursive: true });
  }
});
