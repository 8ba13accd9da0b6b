import { assert, assertEquals } from "@std/assert";
import { TestCluster } from "../tests/cluster/test_cluster.ts";
import { repositoryRoot } from "../tests/paths.ts";
import { commands } from "./commands/mod.ts";
import { inheritedEnvironment } from "./local_cluster/local_node.ts";
import { standaloneCommands } from "./run.ts";

Deno.test("a standalone command is the listed one, and hides no command of a group", async () => {
  for (const [name, load] of standaloneCommands) {
    const listed = commands.filter((command) => command.name.split(" ")[0] === name);
    assertEquals(listed.length, 1, name);
    assert(listed[0] === await load(), name);
  }
});

Deno.test("version and pub run without the command list, unless a variable is misspelled", async () => {
  await using cluster = await TestCluster.startOnSockets();
  const importMap = await Deno.makeTempFile({ suffix: ".json" });
  using _ = { [Symbol.dispose]: () => Deno.removeSync(importMap) };
  const list = new URL("commands/mod.ts", import.meta.url).href;
  const trap = "data:text/javascript,throw new Error('loaded the command list')";
  await Deno.writeTextFile(importMap, JSON.stringify({ imports: { [list]: trap } }));
  const run = async (words: string[], variables: Record<string, string> = {}) => {
    const { code, stderr } = await new Deno.Command(Deno.execPath(), {
      args: ["run", "-A", `--import-map=${importMap}`, "main.ts", ...words],
      cwd: repositoryRoot,
      clearEnv: true,
      env: { ...inheritedEnvironment(), FLOWMQ_SERVER: cluster.server(), ...variables },
    }).output();
    return { code, stderr: new TextDecoder().decode(stderr) };
  };
  for (const words of [["version"], ["--version"], ["pub", "jobs", "x"]]) {
    const { code, stderr } = await run(words, { FLOWMQ_DATA: "/data", FLOWMQ_HOME: "/opt" });
    assertEquals(code, 0, stderr);
  }
  const { stderr } = await run(["pub", "jobs", "x"], { FLOWMQ_SERVR: "x" });
  assert(stderr.includes("loaded the command list"), stderr);
});
