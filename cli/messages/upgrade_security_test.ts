import { assertEquals } from "@std/assert";
import { formatAddress } from "../../lib/runtime/address.ts";
import { Renewable } from "../../lib/runtime/renewable.ts";
import type { NodeConfig } from "../../server/broker/mod.ts";
import { TestCluster } from "../../tests/cluster/test_cluster.ts";
import { until } from "../../tests/waiting.ts";
import { createAuthority, createCertificate } from "../node/certificates.ts";
import { unsecuredPortProblems } from "./upgrade_security.ts";

/** The protections that the check reports missing for an older node on all addresses. */
async function missingAt(settings: Partial<NodeConfig>): Promise<string[]> {
  await using cluster = await TestCluster.startOnSockets(1, settings);
  await using client = await cluster.connect();
  await until("the cluster has its member list", async () => {
    return (await client.cluster.nodes().catch(() => [])).length === 1;
  });
  const node = cluster.nodes.get(1)!;
  const { isPeerPortOpen: _, ...older } = node.status();
  const status = { ...older, peerAddress: "0.0.0.0:7402", certificateEndsAtMs: 1 };
  const problems = await unsecuredPortProblems(
    node.clusterId,
    status,
    formatAddress(node.peerAddress),
    {},
  );
  return problems.map((problem) => problem.replace(/.* lacks /, ""));
}

Deno.test("the upgrade check finds a peer port without TLS, or without the secret", async () => {
  const authority = await createAuthority();
  const identity = await createCertificate(authority, ["127.0.0.1"]);
  const peerTls = new Renewable({ ...identity, caCerts: [authority.cert], endsAtMs: Infinity });
  assertEquals(await missingAt({ peerTls }), ["authentication"]);
  assertEquals(await missingAt({ peerSecret: "secret" }), ["TLS"]);
  assertEquals(await missingAt({ peerTls, peerSecret: "secret" }), []);
});
