import { assertEquals, assertMatch } from "@std/assert";
import { denoNodeRuntime } from "../../../lib/runtime/platforms/deno_node_runtime.ts";
import { formatAddress } from "../../../lib/runtime/address.ts";
import { startNode } from "../../../server/broker/mod.ts";
import { allocateAddresses } from "../../../tests/loopback.ts";
import { TestCluster } from "../../../tests/cluster/test_cluster.ts";
import { VirtualWorld } from "../../../tests/virtual/virtual_world.ts";
import { until } from "../../../tests/waiting.ts";
import { Renewable } from "../../../lib/runtime/renewable.ts";
import { flowmq, withNode } from "../../_testing.ts";
import { createAuthority, createCertificate } from "../../node/certificates.ts";
import { ExitCode } from "../../terminal/exit_codes.ts";
import { hashToken } from "../../../lib/wire/mod.ts";
import { openClientNotes } from "./cluster_status.ts";
import { freePort } from "../../local_cluster/ports.ts";

Deno.test("a cluster is healthy even if its advertised addresses are unreachable from the client", async () => {
  // Nothing listens at this address, as with port mapping.
  const advertise = { hostname: "127.0.0.1", port: freePort() };
  await using cluster = await TestCluster.start(3, { advertise });
  await cluster.leader();
  const status = () => flowmq(["cluster", "status", "-s", cluster.server()]);
  // The status is healthy only once the new leader has had a response from every follower.
  await until("all nodes take part", async () => (await status()).code === ExitCode.ok);
  const { stdout } = await status();
  assertMatch(stdout, /^cluster \w+: 3 of 3 nodes up, tolerates 1 node failure\n/);
  assertMatch(stdout, /^This machine cannot reach nodes 1, 2 and 3 at 127\.0\.0\.1:\d+, /m);
  const lines = (await flowmq(["cluster", "status", "-s", cluster.server(), "--json"])).stdout
    .trim().split("\n");
  const nodes = lines.map((line) => JSON.parse(line));
  assertEquals(nodes.map(({ node, up, reachable }) => [node, up, reachable]), [
    [1, true, false],
    [2, true, false],
    [3, true, false],
  ]);
});

Deno.test("status of a bootstrapping cluster lists the nodes to start", async () => {
  const { hosts, ports } = allocateAddresses(3);
  const cluster = hosts.map((hostname, i) => ({
    id: i + 1,
    peerAddress: { hostname, port: ports[i]!.peer },
  }));
  const listen = { hostname: hosts[0]!, port: ports[0]!.client };
  const { peerAddress } = cluster[0]!;
  const dataDirectory = await Deno.makeTempDir();
  const enough = new AbortController();
  const config = { nodeId: 1, cluster, dataDirectory, listen, peerListen: peerAddress };
  const starting = startNode(config, denoNodeRuntime(), enough.signal).catch(() => {});
  const { code, stdout } = await flowmq(["cluster", "status", "-s", formatAddress(listen)]);
  assertMatch(stdout, /^cluster \w+: 1 of 3 nodes up, waiting to bootstrap\n/);
  assertMatch(stdout, /^1 .* starting /m);
  assertMatch(stdout, /start nodes 2 and 3\.$/m);
  assertEquals(code, ExitCode.failed);
  enough.abort();
  await starting;
  await Deno.remove(dataDirectory, { recursive: true });
});

Deno.test("a node that its peers cannot reach is reported as cut off by every node", async () => {
  // Node 3 will listen here, while its peers keep dialing its address in the cluster list.
  const elsewhere = { hostname: "127.0.0.1", port: freePort() };
  await using cluster = await TestCluster.start(3);
  await cluster.stopNode(3);
  await cluster.startNode(3, { peerListen: elsewhere });
  const status = (first: number, ...flags: string[]) => {
    const servers = [first, 1].map((id) => cluster.server(id)).join(",");
    return flowmq(["cluster", "status", "-s", servers, ...flags]);
  };
  // Wait until the other nodes have elected a leader and report the connection error.
  await until("node 3 is cut off", async () => {
    const texts = [(await status(1)).stdout, (await status(3)).stdout];
    return texts.every((text) =>
      text.includes(": 2 of 3 nodes up") &&
      /^Node \d cannot connect to node 3 at .*refused/m.test(text)
    );
  });
  for (const first of [1, 3]) {
    const { code, stdout } = await status(first);
    assertMatch(stdout, /^cluster \w+: 2 of 3 nodes up, tolerates no more node failures\n/);
    assertMatch(stdout, /^3 .* cut off /m);
    assertMatch(stdout, /^Node 3 is running, but unreachable from the leader .* Do not stop /m);
    assertEquals([code, /unknown|--advertise/.test(stdout)], [ExitCode.failed, false]);
    const lines = (await status(first, "--json")).stdout.trim().split("\n");
    assertEquals(
      lines.map((line) => JSON.parse(line)).map(({ up, state }) => [up, state]),
      [[true, "up"], [true, "up"], [false, "cut off"]],
    );
  }
  await using client = await cluster.connect(3);
  assertEquals((await client.cluster.nodeStatus(cluster.server(3))).takesPart, false);
  const alone = await flowmq(["cluster", "status", "-s", cluster.server(3)]);
  assertMatch(
    alone.stdout,
    /^Nodes 1 and 2 may be healthy, and node 3 partitioned from the rest\. .*-s HOST:PORT/m,
  );
  assertMatch(alone.stdout, /permanently lost, .* flowmq cluster recover DIR$/m);
  assertEquals(alone.code, ExitCode.failed);
});

Deno.test("flowmq cluster status tells apart two clusters that were started with the same flags", async () => {
  // Each new world would repeat the random numbers of the last.
  await using _ = VirtualWorld.enter();
  const uids = new Set<string>();
  for (let i = 0; i < 2; i++) {
    await using cluster = await TestCluster.start(1);
    const status = (...flags: string[]) =>
      flowmq(["cluster", "status", "-s", cluster.server(), ...flags]);
    await until("the cluster has a uid", async () => /^uid /m.test((await status()).stdout));
    const { clusterUid } = JSON.parse((await status("--json")).stdout);
    assertMatch((await status()).stdout, new RegExp(`^uid ${clusterUid}$`, "m"));
    uids.add(clusterUid);
  }
  assertEquals(uids.size, 2);
});

Deno.test("the status fails while the renewal of a certificate is overdue", async () => {
  const authority = await createAuthority();
  const identity = {
    ...await createCertificate(authority, ["127.0.0.1"]),
    caCerts: [authority.cert],
    endsAtMs: Date.now() + 86_400_000,
    overdueAtMs: Date.now() + 3_600_000,
  };
  const peerTls = new Renewable(identity);
  await withNode(
    async (call) => {
      await until("it is healthy", async () => (await call("cluster status")).code === ExitCode.ok);
      peerTls.renew({ ...identity, overdueAtMs: Date.now() - 1_000 });
      const { code, stdout } = await call("cluster status");
      assertEquals(code, ExitCode.failed);
      assertMatch(stdout, /, renewal overdue\n[^]*flowmq secure renew/);
    },
    { peerTls, peerSecret: "secret" },
    TestCluster.startOnSockets,
  );
});

Deno.test("the status reports a node that requires a token, and does not suggest --advertise", async () => {
  await using cluster = await TestCluster.start(3);
  await cluster.stopNode(3);
  await cluster.leader();
  await cluster.startNode(3, { adminTokenHash: hashToken("admin") });
  const status = () => flowmq(["cluster", "status", "-s", cluster.server(1)]);
  await until("all nodes take part", async () => (await status()).code === ExitCode.ok);
  const { stdout } = await status();
  assertMatch(stdout, /^Node 3 at \S+ is unusable from this machine: .*token/m);
  assertEquals(stdout.includes("--advertise"), false);
});

Deno.test("a starting node without credentials does not make the cluster count as open", async () => {
  await using cluster = await TestCluster.start(1);
  const status = { ...cluster.nodes.get(1)!.status(), isExposed: true };
  assertEquals(openClientNotes([{ state: "starting", status }]), []);
  assertEquals(openClientNotes([{ state: "up", status }]).length, 1);
});
