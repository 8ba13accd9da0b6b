/**
 * Follows "A halted shard" in docs/operations/recovery.md, with a program that has a planted
 * exception.
 */

import { assert, assertEquals, assertRejects, assertStringIncludes } from "@std/assert";
import { selfCommand } from "../../cli/local_cluster/self_command.ts";
import { until } from "../waiting.ts";
import { processTest } from "./process_test_case.ts";
import { Shell } from "./shell.ts";

const { path, args } = selfCommand(false);
const program = { path, args: [...args.slice(0, -1), import.meta.resolve("./planted_main.ts")] };

processTest("a bug halts one shard, the offline tools report it, and log skip repairs it", {
  serveArguments: ["--shards=2"],
  adapt: (settings) => ({ ...settings, program }),
}, async (test) => {
  const { nodes, servers } = test.cluster;
  await Deno.mkdir(`${test.directory}/planted`);
  const shell = await Shell.open(`${test.directory}/planted`, program, servers);
  const client = await test.connect("application");
  const [good, bad] = [client.queue("good"), client.queue("bad")];
  await good.publish("kept");
  await bad.publish("saved");
  const { shard, partitionId } = (await bad.info()).partitions[0]!;
  assert(shard !== (await good.info()).partitions[0]!.shard);

  await assertRejects(() => bad.purge());
  await until("the shard is halted", async () => {
    return (await client.cluster.nodeStatus()).shards[shard]!.isHalted === true;
  });
  await good.publish("while halted");
  assert(nodes.every((node) => node.running));
  const status = await shell.run("flowmq cluster status");
  assertEquals(status.code, 1);
  const [, flags] = /flowmq log skip DIR (--shard \d+ --index \d+ --term \d+)/.exec(
    (status.stdout + status.stderr).replaceAll(/\s+/g, " "),
  )!;

  const first = nodes[0]!.settings.dataDirectory;
  for (const tool of ["log inspect", "log verify", "log dump", "cluster recover"]) {
    const { code, stdout, stderr } = await shell.run(`flowmq ${tool} ${first}`);
    assertEquals(code, tool === "log verify" ? 1 : 0, stderr);
    assertStringIncludes(stdout + stderr, "stopped before");
    assertStringIncludes(stdout + stderr, flags!);
    if (tool === "log dump") assertStringIncludes(stdout, "saved");
  }

  const skip = (directory: string, more = "") =>
    shell.run(`flowmq log skip ${directory} ${flags} --drop-partition ${partitionId} ${more}`);
  assertStringIncludes((await skip(first, "--dry-run")).stdout, 'queue "bad": 1 ready');
  assertStringIncludes((await skip(first)).stderr, "stop it first");
  const hasLastHalted =
    (await client.cluster.nodeStatus(servers[2])).shards[shard]!.failedEntry !== undefined;
  let copy = "";
  for (const node of nodes) {
    // After the first two, a replica that has not halted is replaced automatically.
    if (node.id === 3 && !hasLastHalted) break;
    await node.stop();
    const { code, stdout, stderr } = await skip(node.settings.dataDirectory, "--json");
    assertEquals(code, 0, stderr);
    copy = JSON.parse(stdout).copy;
    await node.start();
    if (node.id === 1) await good.publish("during the repair");
  }
  await until("the cluster is healthy", async () => {
    return (await shell.run("flowmq cluster status")).code === 0;
  });
  const imported = await shell.run(`flowmq import bad < ${copy}/partition.jsonl`);
  assertEquals(imported.code, 0, imported.stderr);
  assertEquals([(await bad.info()).ready, (await good.info()).ready], [1, 3]);
  const verified = await shell.run("flowmq verify");
  assertEquals(verified.code, 0, verified.stdout);
  const files = JSON.parse((await shell.run(`flowmq log verify ${first} --json`)).stdout);
  assertEquals([files.damaged, files.failures], [0, []]);
});
