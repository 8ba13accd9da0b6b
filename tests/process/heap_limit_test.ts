import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { memoryBudgets } from "../../server/broker/common/memory_budgets.ts";
import { LocalCluster } from "../../cli/local_cluster/local_cluster.ts";
import { type SelfCommand, selfCommand } from "../../cli/local_cluster/self_command.ts";
import { heapFlag, v8Flags } from "../../lib/runtime/platforms/v8_flags.ts";
import { connect } from "../../mod.ts";
import { runProgram } from "../../packaging/run_program.ts";
import { repositoryRoot } from "../paths.ts";
import { program } from "./program.ts";

async function budgetOf(program: SelfCommand): Promise<{ bytes: number; warns: boolean }> {
  const serveArguments = ["--memory-limit=64GiB", "--threads=2"];
  await using cluster = await LocalCluster.start({ nodes: 1, program, serveArguments });
  await using client = await connect(cluster.servers[0]!);
  const { stateBytesMax } = await client.cluster.nodeStatus();
  const log = await Deno.readTextFile(cluster.node(1).settings.logPath);
  return { bytes: stateBytesMax!, warns: log.includes(heapFlag) };
}

Deno.test("the heap limit of the program does not lower a large budget", async () => {
  const { stateBytes } = memoryBudgets(64 * 2 ** 30, 2);
  assertEquals(await budgetOf(program), { bytes: stateBytes, warns: false });
});

Deno.test("a node with a small heap lowers its budget to fit two copies, and warns", async () => {
  const { path, args } = selfCommand(false);
  const small = args.with(args.indexOf(v8Flags), "--v8-flags=--max-old-space-size=256");
  const { bytes, warns } = await budgetOf({ path, args: small });
  assert(bytes > 64 << 20 && bytes < 128 << 20, `${bytes}`);
  assert(warns);
});

Deno.test("a node collects garbage without --expose-gc", async () => {
  const code = `
    import { collectGarbage } from "${
      import.meta.resolve("../../lib/runtime/platforms/deno_heap.ts")
    }";
    const garbage = new WeakRef({});
    setTimeout(() => (collectGarbage(), Deno.exit(garbage.deref() ? 1 : 0)), 1);`;
  assert((await new Deno.Command(Deno.execPath(), { args: ["eval", code] }).output()).success);
});

Deno.test("the documented ways to run a node lift the heap limit", async () => {
  const read = (path: string): string => Deno.readTextFileSync(repositoryRoot + path);
  const [, printFlags] = /\$\((.*)\)/.exec(JSON.parse(read("deno.json")).tasks.start.command)!;
  const printed = await runProgram(Deno.execPath(), printFlags!.split(" ").slice(1));
  assertEquals(printed.trim(), v8Flags);
  assertStringIncludes(read("packaging/npm/launcher.js"), heapFlag);
  const manual = read("README.md") + read("docs/guide/install.md");
  for (const line of manual.match(/^(alias flowmq|deno install -g).*/gm)!) {
    assertStringIncludes(line, heapFlag);
  }
});
