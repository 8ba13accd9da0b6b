import { assertEquals, assertMatch } from "@std/assert";
import { TestCluster } from "../../../tests/cluster/test_cluster.ts";
import { until } from "../../../tests/waiting.ts";
import { flowmq } from "../../_testing.ts";
import { ExitCode } from "../../terminal/exit_codes.ts";

Deno.test("flowmq connection ls exits with 3 if its list lacks a node", async () => {
  await using cluster = await TestCluster.start(3);
  const words = ["connection", "ls", "--server", cluster.server()];
  await cluster.leader();
  await until("the list is complete", async () => (await flowmq(words)).code === ExitCode.ok);
  await cluster.stopNode(3);
  const { code, stdout, stderr } = await flowmq(words);
  assertEquals(code, ExitCode.unreachable);
  assertMatch(stdout, /flowmq connection ls/);
  assertMatch(stderr[0]!, /^the list lacks node 3: /);
});
