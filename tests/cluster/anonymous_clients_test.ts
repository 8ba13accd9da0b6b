import { assertEquals, assertMatch, assertRejects, assertThrows } from "@std/assert";
import { withDirectory } from "../../cli/_testing.ts";
import { createAuthority, createCertificate } from "../../cli/node/certificates.ts";
import { formatAddress } from "../../lib/runtime/address.ts";
import { denoNodeRuntime } from "../../lib/runtime/platforms/deno_node_runtime.ts";
import { Renewable } from "../../lib/runtime/renewable.ts";
import type { ServerTls } from "../../lib/runtime/runtime.ts";
import { hashToken } from "../../lib/wire/mod.ts";
import { connect, FlowMQError } from "../../mod.ts";
import { type RunningNode, startNode } from "../../server/broker/mod.ts";
import { ENDPOINTS } from "../../server/ports/http/health/mod.ts";
import { ACTIONS } from "../../server/ports/http/sqs/protocol/shapes.ts";
import { HttpNode } from "./http_port.ts";
import { TestCluster } from "./test_cluster.ts";

/** An address beyond loopback. No test binds it. */
const REMOTE = { hostname: "192.0.2.1", port: 7400 };

async function certificate(): Promise<Renewable<ServerTls>> {
  const { cert, key } = await createCertificate(await createAuthority(), [REMOTE.hostname]);
  return new Renewable<ServerTls>({ cert, key, endsAtMs: Infinity });
}

/** Runs a node that binds loopback in place of every address. The virtual network has no TLS. */
function withNode(use: (node: RunningNode, server: string) => Promise<void>): Promise<void> {
  return withDirectory(async (dataDirectory) => {
    const runtime = denoNodeRuntime();
    const local = { hostname: "127.0.0.1", port: 0 };
    const cluster = [{ id: 1, peerAddress: local }];
    const node = await startNode(
      { nodeId: 1, cluster, dataDirectory, listen: local, peerListen: local },
      { ...runtime, listen: (_, tls) => runtime.listen(local, tls) },
    );
    try {
      await node.whenServing();
      await use(node, formatAddress(node.clientAddress));
    } finally {
      await node.stop();
    }
  });
}

Deno.test("a node opens no port beyond loopback without TLS", async () => {
  for (const settings of [{ listen: REMOTE }, { peerListen: REMOTE }]) {
    await assertRejects(() => TestCluster.start(1, settings), TypeError, "lacks TLS");
  }
  await using cluster = await TestCluster.start(1);
  const listen = () => cluster.nodes.get(1)!.listen("new", REMOTE, () => Promise.resolve());
  assertThrows(listen, TypeError, "The new port 192.0.2.1:7400 is beyond loopback and lacks TLS");
});

Deno.test("a node with a port beyond loopback accepts no client without users, and stops", () =>
  withNode(async (node, server) => {
    const port = node.listen("new", REMOTE, () => Promise.resolve(), { tls: await certificate() });
    await assertRejects(() => connect(server), FlowMQError, "requires authentication");
    assertMatch((await node.failed).message, /no users.*--admin-token-file/);
    await port.close();
  }));

Deno.test("a node that stops for lack of users fails before it reports that it serves", () =>
  withNode(async (node) => {
    const port = node.listen("new", REMOTE, () => Promise.resolve(), { tls: await certificate() });
    const first = await Promise.race([node.whenServing(), node.failed.then(({ name }) => name)]);
    await port.close();
    assertEquals(first, "NoUsersError");
  }));

Deno.test("the users from flowmq user add are the credential of a port beyond loopback", () =>
  withNode(async (node, server) => {
    await using anonymous = await connect(server);
    const { token } = await anonymous.users.add("ann", ["admin"]);
    const port = node.listen("new", REMOTE, () => Promise.resolve(), { tls: await certificate() });
    await using ann = await connect(server, { token });
    assertEquals((await ann.whoAmI()).user, "ann");
    await port.close();
  }));

Deno.test("a client without a credential gets only health checks from the HTTP routes", async () => {
  await using node = await HttpNode.start({ adminTokenHash: hashToken("secret") });
  const { paths } = await node.json("GET /openapi.json") as { paths: Record<string, object> };
  const requests = [
    ...Object.entries(paths).flatMap(([path, methods]) =>
      Object.keys(methods).map((method) =>
        `${method.toUpperCase()} ${path.replaceAll(/\{\w+\}/g, "1")}`
      )
    ),
    ...Object.keys(ENDPOINTS).map((path) => `GET ${path}?verbose`),
    ...["", "/%2F", "/%2F/jobs"].map((path) => `GET /api/queues${path}`),
    ...Object.keys(ACTIONS).map((action) => `GET /?Action=${action}`),
  ];
  const served: string[] = [];
  for (const request of requests) {
    const response = await node.ask(request);
    const text = await response.text();
    if (![401, 403].includes(response.status)) served.push(`${request}: ${text}`);
  }
  assertEquals(served, ["GET /livez?verbose: live\n", "GET /readyz?verbose: ready\n"]);
});
