import { assertEquals } from "@std/assert";

/** Uses a child process, because the CPU time of this one includes other tests. */
async function resultsOf(threads: number, ...behaviors: string[]): Promise<string[]> {
  const { code, stdout } = await new Deno.Command(Deno.execPath(), {
    args: ["run", "-A", import.meta.resolve("./_stuck_seeds.ts"), `${threads}`, ...behaviors],
    stderr: "inherit",
    signal: AbortSignal.timeout(120_000),
  }).output();
  assertEquals(code, 0);
  return new TextDecoder().decode(stdout).trim().split("\n");
}

Deno.test("a seed that spins is reported by its CPU time, and later seeds still run", async () => {
  assertEquals(await resultsOf(2, "spins", "livelocks", "ends"), [
    "0 the seed is stuck: it did not end within 1 s of CPU time",
    "1 the seed is stuck: it did not end within 1 s of CPU time",
    "2 ok",
  ]);
});

Deno.test("a seed that waits forever is reported, but a starved one is not", async () => {
  assertEquals(await resultsOf(2, "starves", "waits", "ends"), [
    "0 ok",
    "1 the seed is stuck: it awaits a promise while no simulated event runs",
    "2 ok",
  ]);
});
