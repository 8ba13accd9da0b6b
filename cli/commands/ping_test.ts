import { assertEquals, assertMatch } from "@std/assert";
import { TestCluster } from "../../tests/cluster/test_cluster.ts";
import { flowmq } from "../_testing.ts";
import { ExitCode } from "../terminal/exit_codes.ts";

Deno.test("flowmq ping checks a node without authentication", async () => {
  await using cluster = await TestCluster.start(1, { adminTokenHash: "somebody's" });
  const server = cluster.server();
  assertEquals((await flowmq(["queue", "ls", "-s", server])).code, ExitCode.refused);
  const { code, stdout } = await flowmq(["ping", "-s", server]);
  assertMatch(stdout, /^127\.\S+ responded in /);
  assertEquals(code, ExitCode.ok);
  const json = JSON.parse((await flowmq(["ping", "--json", "-s", server])).stdout);
  assertEquals([json.server, json.answers], [server, true]);
  await cluster.stopNode(1);
  const gone = await flowmq(["ping", "-s", server]);
  assertMatch(gone.stdout, /did not respond: Connection refused/);
  assertEquals(gone.code, ExitCode.unreachable);
});

Deno.test("flowmq ping fails for a hung process, although the OS accepts its connections", async () => {
  using silent = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  const server = `127.0.0.1:${silent.addr.port}`;
  const { code, stdout } = await flowmq(["ping", "-s", server, "--timeout", "100ms"]);
  assertEquals([code, stdout], [ExitCode.unreachable, `${server} did not respond: timed out\n`]);
});
