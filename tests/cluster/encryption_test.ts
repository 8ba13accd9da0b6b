import { assert, assertEquals, assertRejects } from "@std/assert";
import type { PeerTls } from "../../server/broker/common/config.ts";
import { type Logger, silentLogger } from "../../server/broker/common/logger.ts";
import { peerDialer } from "../../server/broker/peers/peer_dialer.ts";
import { createAuthority, createCertificate } from "../../cli/node/certificates.ts";
import { connect } from "../../mod.ts";
import { denoClientRuntime } from "../../lib/runtime/platforms/deno_client_runtime.ts";
import { denoNodeRuntime } from "../../lib/runtime/platforms/deno_node_runtime.ts";
import { Renewable } from "../../lib/runtime/renewable.ts";
import { until } from "../waiting.ts";
import { TestCluster } from "./test_cluster.ts";

Deno.test("certificates of all nodes are renewed while messages flow, and no connection is lost", async () => {
  const authority = await createAuthority();
  const caCerts = [authority.cert];
  const identity = async (host: string): Promise<PeerTls> => {
    return { ...await createCertificate(authority, [host]), caCerts, endsAtMs: 1_900_000_000_000 };
  };
  const renewals: (() => Promise<void>)[] = [];
  const warnings: string[] = [];
  const log: Logger = { ...silentLogger, warn: (message) => warnings.push(message) };
  await using cluster = await TestCluster.startOnSockets(
    3,
    { log, peerSecret: "secret" },
    async (host) => {
      const tls = new Renewable(await identity(host));
      renewals.push(async () => tls.renew(await identity(host)));
      return { tls, peerTls: tls };
    },
  );
  await Promise.all([...cluster.nodes.values()].map((node) => node.whenServing()));
  warnings.length = 0;

  let lost = 0;
  const runtime = denoClientRuntime();
  const tlsDialer: typeof runtime.tlsDialer = (settings) => ({
    async connect(...where) {
      const stream = await runtime.tlsDialer!(settings).connect(...where);
      const read = async (buffer: Uint8Array) => {
        const count = await stream.read(buffer).catch(() => null);
        if (count === null) lost++;
        return count;
      };
      return { ...stream, read };
    },
  });
  await using client = await connect(cluster.server(), {
    tls: { caCerts },
    runtime: { ...runtime, tlsDialer },
  });
  const queue = client.queue("q");
  await queue.publish("first");
  const publishing = (async () => {
    for (let i = 0; i < 50; i++) await queue.publish(`message ${i}`);
  })();
  for (const renew of renewals) await renew();
  await publishing;
  assertEquals([lost, warnings], [0, []]);
  const { certificateEndsAtMs } = await client.cluster.nodeStatus();
  assertEquals(certificateEndsAtMs, 1_900_000_000_000);
  // Every node presents the new certificate to new connections. The CA text starts with a byte
  // order mark, as a file saved on Windows may.
  for (const id of cluster.nodes.keys()) {
    const tls = { caCerts: [`\uFEFF${authority.cert}`] };
    await using late = await connect(cluster.server(id), { tls });
    assert((await late.queues()).length === 1);
  }
});

Deno.test("with optional TLS, peers that all had certificates never return to plaintext", async () => {
  const authority = await createAuthority();
  const withCertificate = async (id: number) => {
    const identity = await createCertificate(authority, [
      cluster.nodes.get(id)!.peerAddress.hostname,
    ]);
    const caCerts = [authority.cert];
    return {
      peerTls: new Renewable({ ...identity, caCerts, isOptional: true, endsAtMs: Infinity }),
    };
  };
  await using cluster = await TestCluster.startOnSockets(2, { peerSecret: "secret" });
  const peerOf = (id: number) => cluster.nodes.get(id)!.status().peers[0]!;
  const settings = [await withCertificate(1), await withCertificate(2)];
  for (const id of [1, 2]) {
    await cluster.stopNode(id);
    await (await cluster.startNode(id, settings[id - 1])).whenServing();
    await until("the nodes are connected", () => peerOf(1).isConnected && peerOf(2).isConnected);
  }
  for (const id of [1, 2]) await cluster.stopNode(id);
  await cluster.startNode(1, settings[0]);
  await cluster.startNode(2);
  await until(
    "node 1 rejects the plaintext of node 2",
    () => /node 2 was not/.test(peerOf(2).obstacle ?? ""),
  );
  assertEquals([peerOf(1).isConnected, peerOf(2).isConnected], [false, false]);
});

Deno.test("a peer dialer falls back to plaintext only while TLS is not required", async () => {
  await using cluster = await TestCluster.startOnSockets(1);
  const { peerAddress } = cluster.nodes.get(1)!;
  const current = { cert: "", key: "", caCerts: [], isOptional: true, endsAtMs: Infinity };
  const config = { peerTls: new Renewable<PeerTls>(current) };
  (await peerDialer(config, denoNodeRuntime(), () => false).connect(peerAddress)).close();
  const dial = () => peerDialer(config, denoNodeRuntime()).connect(peerAddress);
  await assertRejects(dial, Error, "does not use TLS");
});
