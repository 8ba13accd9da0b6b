/**
 * Nodes that join and leave with the peer secret, after the admin token has been rotated.
 *
 * @module
 */

import { assertEquals, assertRejects } from "@std/assert";
import { peerToken } from "../../server/broker/common/peer_login.ts";
import { findMembers, joinCluster, JoinRefusedError } from "../../server/broker/node/join.ts";
import { withDirectory } from "../../cli/_testing.ts";
import { freePorts } from "../../cli/local_cluster/ports.ts";
import { readNodeMeta } from "../../cli/node/serve_node.ts";
import { connect } from "../../mod.ts";
import { parseAddress } from "../../lib/runtime/address.ts";
import { denoNodeRuntime } from "../../lib/runtime/platforms/deno_node_runtime.ts";
import { hashToken } from "../../lib/wire/mod.ts";
import { until } from "../waiting.ts";
import { TestCluster } from "./test_cluster.ts";

const peerSecret = "the secret of the nodes";
const secured = { peerSecret, adminTokenHash: hashToken("admin") };

/** Waits for the users and the member list. Returns the peer address of node 3. */
async function untilSecured(cluster: TestCluster): Promise<string> {
  await using admin = await connect(cluster.server(1), { token: "admin" });
  await until("there is a list", async () => (await admin.cluster.nodes()).length > 0);
  await until("there is an admin", async () => (await admin.users.list()).length > 0);
  return (await admin.cluster.nodes())[2]!.peerAddress;
}

/**
 * Joins with an empty directory and an admin token that is no longer valid. Returns the assigned
 * node ID.
 */
async function join(cluster: TestCluster, address: string, secret = peerSecret): Promise<number> {
  let nodeId = 0;
  await withDirectory(async (dataDirectory) => {
    await joinCluster(
      {
        dataDirectory,
        members: [parseAddress(cluster.server(1))],
        peerAddress: parseAddress(address),
        login: "a rotated admin token",
        peerSecret: secret,
      },
      { ...denoNodeRuntime(), ...cluster.portRuntime },
    );
    nodeId = readNodeMeta(dataDirectory)!.nodeId;
  });
  return nodeId;
}

const newAddress = (): string => `127.0.0.1:${freePorts(1)[0]!.peer}`;

Deno.test("the peer secret lets a member return with a new disk, and admits or removes nobody", async () => {
  await using cluster = await TestCluster.start(3, secured);
  const third = await untilSecured(cluster);
  await cluster.stopNode(3);
  await assertRejects(() => join(cluster, newAddress()), JoinRefusedError, "needs a join token");
  // A rejected login is retried for some seconds.
  const withWrongSecret = () => join(cluster, third, "wrong");
  await assertRejects(withWrongSecret, JoinRefusedError, "--join-token-file");
  assertEquals(await join(cluster, third), 3);
  const lookAt = [parseAddress(cluster.server(1))];
  assertEquals((await findMembers({ lookAt, peerSecret }, denoNodeRuntime()))!.lastId, 3);
  await using peer = await connect(cluster.server(1), { token: peerToken(peerSecret) });
  await assertRejects(() => peer.cluster.removeNode(3), Error, "--trust-peers");
});

Deno.test("with --trust-peers the peer secret adds and removes nodes, and does nothing else", async () => {
  await using cluster = await TestCluster.start(3, { ...secured, trustsPeers: true });
  await untilSecured(cluster);
  assertEquals(await join(cluster, newAddress()), 4);
  await using peer = await connect(cluster.server(1), { token: peerToken(peerSecret) });
  await peer.cluster.removeNode(4);
  await until("node 4 has left", async () => (await peer.cluster.nodes()).length === 3);
  for (
    const request of [
      () => peer.users.list(),
      () => peer.cluster.drainNode(1),
      () => peer.createQueue("jobs"),
      () => peer.queue("jobs").publish("x"),
    ]
  ) await assertRejects(request, Error, "The peer secret does not allow");
});
