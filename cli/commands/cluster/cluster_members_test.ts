import { assertEquals, assertMatch, assertRejects, assertStringIncludes } from "@std/assert";
import { TestCluster } from "../../../tests/cluster/test_cluster.ts";
import { until } from "../../../tests/waiting.ts";
import { flowmq } from "../../_testing.ts";
import { coreOf } from "../../../client/client.ts";
import type { NodeView } from "../../../lib/health/cluster_health.ts";
import { FEATURE_LEVEL } from "../../../server/queue/mod.ts";
import { freePorts } from "../../local_cluster/ports.ts";
import { drainLine, MemberChanges } from "../../messages/member_changes.ts";
import type { Output } from "../../terminal/terminal.ts";
import { ExitCode } from "../../terminal/exit_codes.ts";

/** Returns a function that runs a command against one node of the cluster. */
function callOn(cluster: TestCluster) {
  return (command: string, id = 1) => {
    return flowmq(["cluster", ...command.split(" "), "-s", cluster.server(id)]);
  };
}

Deno.test("cluster remove takes a node out of each shard in turn, and is idempotent", async () => {
  await using cluster = await TestCluster.start(3, { shards: 3 });
  const call = callOn(cluster);
  const { code, stdout } = await call("remove 3");
  assertEquals([code, stdout], [ExitCode.ok, "node 3 has left the cluster\n"]);
  assertEquals(
    (await call("remove 3 --json")).stdout,
    '{"node":3,"removed":true,"changed":false}\n',
  );
  const status = await call("status");
  assertEquals(status.code, ExitCode.ok, status.stdout);
  assertMatch(status.stdout, /^cluster \w+: 2 of 2 nodes up, tolerates no node failures\n/);
  assertStringIncludes(
    status.stdout,
    "A two-node cluster cannot tolerate a failure. Add a third node with flowmq cluster add",
  );
});

Deno.test("cluster remove removes a lost node, but not one that the quorum needs", async () => {
  await using cluster = await TestCluster.start(3);
  await cluster.leader();
  await cluster.stopNode(3);
  const call = callOn(cluster);
  const refused = await call("remove 2");
  assertEquals(refused.code, ExitCode.refused);
  assertMatch(
    refused.stderr.join("\n"),
    /would lose the quorum, .* unreachable: 3\. Restart them/,
  );
  assertEquals((await call("remove 3")).code, ExitCode.ok);
  assertEquals((await call("status")).code, ExitCode.ok);
});

Deno.test("a drained node leads no shard until the drain ends, and is reported as drained", async () => {
  await using cluster = await TestCluster.start(3, { shards: 4 });
  const call = callOn(cluster);
  assertEquals((await call("drain 2")).stdout, "node 2 leads no shard\n");
  await using client = await cluster.connect();
  const leads = async () =>
    (await client.cluster.metadata()).shards.some(({ leader }) => leader === 2);
  assertEquals(await leads(), false);
  await until("it is healthy", async () => (await call("status")).code === ExitCode.ok);
  const { stdout } = await call("status");
  assertMatch(stdout, /^2 .* up, drained /m);
  assertStringIncludes(stdout, "flowmq cluster drain 2 --end lets it lead again");
  assertEquals((await call("drain 2 --end")).code, ExitCode.ok);
  assertEquals((await client.cluster.nodes()).map(({ isDrained }) => isDrained), [
    false,
    false,
    false,
  ]);
  await until("it says so no more", async () => !(await call("status")).stdout.includes("drained"));
});

Deno.test("an invalid node or host is rejected before any request", async () => {
  for (
    const [command, reason] of [
      ["remove node-3", '"node-3" is not a valid node number'],
      ["add 0.0.0.0", '"0.0.0.0" is not a valid address'],
      ["drain 0", '"0" is not a valid node number'],
      [
        "add http://d.example",
        '"http://d.example" is not a valid address: expected HOST or HOST:PORT',
      ],
    ] as const
  ) {
    const { code, stderr } = await flowmq(["cluster", ...command.split(" ")]);
    assertEquals(code, ExitCode.usage);
    assertStringIncludes(stderr.join("\n"), reason);
  }
});

Deno.test("cluster add explains how to restart a loopback-only node so that others can join", async () => {
  await using cluster = await TestCluster.start(1);
  const { code, stderr } = await callOn(cluster)("add d.example");
  assertEquals(code, ExitCode.refused);
  assertMatch(
    stderr.join("\n"),
    /node 1 is unreachable from other machines: restart it with --listen HOST/,
  );
});

Deno.test("mistaken arguments are rejected, and dry runs change nothing", async () => {
  await using cluster = await TestCluster.start(3);
  const call = callOn(cluster);
  assertMatch(
    (await call("remove 3 --dry-run")).stdout,
    /^would remove node 3 at \S+, leaving nodes 1 and 2\n/,
  );
  await using client = await cluster.connect();
  const before = await client.cluster.nodes();
  const [, second, third] = before.map(({ peerAddress }) => peerAddress);
  for (
    const [command, reason] of [
      [`replace 3 ${second}`, "is the address of node 2"],
      ["replace 55 127.0.0.9", "never had a node 55"],
      [`replace 3 ${cluster.server(2)}`, "is the client address of node 2"],
      ["remove 9", "never had a node 9"],
      ["drain 9", "no node 9"],
    ] as const
  ) {
    for (const flag of ["", " --dry-run"]) {
      const { code, stderr } = await call(command + flag);
      assertEquals(code, ExitCode.refused, command + flag);
      assertStringIncludes(stderr.join("\n"), reason);
    }
  }
  await assertRejects(() => client.cluster.removeNode(9), Error, "never had a node 9");
  for (
    const [command, text] of [
      [`replace 3 ${third}`, `would remove node 3 at ${third}, then add a node at ${third}`],
      ["replace 3 127.0.0.9", `would add a node at 127.0.0.9:7402, then remove node 3 at ${third}`],
      ["drain 3", "would move all leaders off node 3"],
    ]
  ) assertEquals((await call(`${command} --dry-run`)).stdout, `${text}\n`);
  assertStringIncludes((await call(`add ${second}`)).stdout, "nothing changed");
  const { stderr } = await call("add 127.0.0.9:7400 --dry-run");
  assertStringIncludes(stderr.join("\n"), "--listen 127.0.0.9:7398 --peer 127.0.0.9:7400");
  assertEquals(await client.cluster.nodes(), before);
});

Deno.test("a removal without a majority points to cluster recover", async () => {
  await using cluster = await TestCluster.start(3);
  await cluster.leader();
  await Promise.all([cluster.stopNode(2), cluster.stopNode(3)]);
  const { code, stderr } = await callOn(cluster)("remove 3 --timeout 500ms");
  assertEquals(code, ExitCode.unreachable);
  assertMatch(stderr.join("\n"), /no majority without nodes 2 and 3.*flowmq cluster recover/);
});

Deno.test("cluster add fails when the join that it follows is aborted", async () => {
  await using cluster = await TestCluster.start(3);
  await using client = await cluster.connect();
  await until("there is a list", async () => (await client.cluster.nodes()).length > 0);
  const peerAddress = `127.0.0.1:${freePorts(1)[0]!.peer}`;
  await coreOf(client).shards.request(
    "join",
    { kind: "joinCluster", peerAddress, incarnation: "x" },
    {},
  );
  const progress = Promise.withResolvers<void>();
  const stderr = { isTerminal: false, line: () => progress.resolve() } as unknown as Output;
  const changes = new MemberChanges(
    client,
    { stderr, interrupted: new AbortController().signal },
    10_000,
  );
  const failed = assertRejects(() => changes.joined(peerAddress), Error, "node 4 did not join");
  await progress.promise;
  await client.cluster.removeNode(4);
  await failed;
});

Deno.test("a drain is incomplete while a shard has no known leader", () => {
  const view = (id: number, role: string) =>
    ({ id, status: { nodeId: id, shards: [{ id: 0, role, term: 1 }] } }) as unknown as NodeView;
  assertEquals(drainLine(1, 1, [view(4, "learner")]), "waiting for a leader of shard 0");
  assertMatch(drainLine(1, 1, [view(1, "leader"), view(4, "learner")])!, /still leads shard 0/);
  assertEquals(drainLine(1, 1, [view(1, "follower"), view(2, "leader")]), undefined);
});

Deno.test("a node that is lost during a deferred upgrade can be removed, and the upgrade stays deferred", async () => {
  await using cluster = await TestCluster.start(3, {
    holdsUpgrade: true,
    heldLevel: FEATURE_LEVEL - 1,
  });
  const call = callOn(cluster);
  assertEquals((await call("remove 3 --dry-run")).code, ExitCode.ok);
  await cluster.stopNode(3);
  const blocked = await call("upgrade finish");
  assertEquals(blocked.code, ExitCode.refused);
  assertStringIncludes(blocked.stderr.join("\n"), "flowmq cluster replace or remove first");
  assertEquals((await call("remove 3")).code, ExitCode.ok);
  assertStringIncludes((await call("status")).stdout, `feature level ${FEATURE_LEVEL - 1}`);
  assertEquals(
    (await call("upgrade finish")).stdout,
    `the cluster is now at feature level ${FEATURE_LEVEL}\n`,
  );
});

Deno.test("upgrade finish --lost skips a lost node", async () => {
  await using cluster = await TestCluster.start(3, {
    holdsUpgrade: true,
    heldLevel: FEATURE_LEVEL - 1,
    shards: 2,
  });
  const call = callOn(cluster);
  await cluster.leader();
  await cluster.stopNode(3);
  await until("the lost node blocks the upgrade", async () => {
    return (await call("upgrade finish")).stderr.join().includes("upgrade finish --lost 3");
  });
  assertEquals((await call("upgrade finish --lost 2")).code, ExitCode.refused);
  const { code, stdout } = await call("upgrade finish --lost 3");
  assertEquals(code, ExitCode.ok);
  assertStringIncludes(stdout, `level ${FEATURE_LEVEL} is final: now take out node 3 with`);
  await until("all shards follow, while node 3 is still a member", () => {
    const { shards } = cluster.nodes.get(1)!.status();
    return shards.every(({ featureLevel }) => featureLevel === FEATURE_LEVEL);
  });
  assertEquals((await call("remove 3")).code, ExitCode.ok);
  await until(
    "the status shows the level",
    async () => (await call("status")).stdout.includes(`feature level ${FEATURE_LEVEL}`),
  );
});
