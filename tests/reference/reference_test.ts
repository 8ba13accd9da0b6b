/**
 * Checks the output of `deno doc mod.ts`.
 *
 * @module
 */

import { assertEquals } from "@std/assert";
import { repositoryRoot } from "../paths.ts";

async function doc(...flags: string[]): Promise<string> {
  const { code, stdout, stderr } = await new Deno.Command(Deno.execPath(), {
    args: ["doc", ...flags, "mod.ts"],
    cwd: repositoryRoot,
    env: { NO_COLOR: "1" },
  }).output();
  assertEquals([code, code === 0 ? "" : new TextDecoder().decode(stderr)], [0, ""]);
  return new TextDecoder().decode(stdout);
}

Deno.test("the client reference documents every symbol, and refers to no missing one", async () => {
  await doc("--lint");
});

Deno.test("the client reference has no internal constructors", async () => {
  const lines = (await doc()).split("\n");
  const inner = /\b(ClientCore|QueueHost|PartitionLocation|MessageMemory)\b/;
  assertEquals(lines.filter((line) => inner.test(line)), []);
});
