import { assertEquals, assertRejects, assertStringIncludes } from "@std/assert";
import { silentLogger } from "../../../broker/mod.ts";
import { createAuthority, createCertificate } from "../../../../cli/node/certificates.ts";
import { type Client, connect, ConnectionLostError, FlowMQError } from "../../../../client/mod.ts";
import { formatAddress } from "../../../../lib/runtime/address.ts";
import { type MessageStream, webSocketStream } from "../../../../lib/runtime/message_stream.ts";
import { denoNodeRuntime } from "../../../../lib/runtime/platforms/deno_node_runtime.ts";
import { webClientRuntime } from "../../../../lib/runtime/platforms/web_client_runtime.ts";
import { Renewable } from "../../../../lib/runtime/renewable.ts";
import type { Address, ServerTls } from "../../../../lib/runtime/runtime.ts";
import { TestCluster } from "../../../../tests/cluster/test_cluster.ts";
import { until } from "../../../../tests/waiting.ts";
import { decodeReply, encodeFrame, readFrames } from "../../../../lib/wire/mod.ts";
import { serveHttp } from "../mod.ts";

/** Opens the HTTP port of a node of a cluster. */
function serve(cluster: TestCluster, id = 1, tls?: Renewable<ServerTls>) {
  const node = cluster.nodes.get(id)!;
  const listen = { hostname: node.clientAddress.hostname, port: 0 };
  const server = serveHttp(node, denoNodeRuntime(), { listen, tls, log: silentLogger });
  const address = formatAddress(server.address);
  return { address, url: `http://${address}`, [Symbol.asyncDispose]: () => server.close() };
}

/**
 * A client connects with the platform's WebSocket, as in a browser, or with its own implementation.
 */
const ways: Readonly<Record<string, (address: string) => Promise<Client>>> = {
  "by WebSockets of the platform": (address) => {
    const urlAt = (place: Address) => new URL(`http://${formatAddress(place)}/v1/socket`);
    return connect(address, { runtime: webClientRuntime(urlAt) });
  },
  "where a client makes them itself": (address) => connect(`http://${address}`),
};

for (const [way, connectTo] of Object.entries(ways)) {
  Deno.test(`the protocol travels over WebSocket, ${way}`, async () => {
    await using cluster = await TestCluster.startOnSockets(3);
    await using http = serve(cluster);
    await using client = await connectTo(http.address);
    // More than fits in flight at once, in both directions.
    const bodies = Array.from({ length: 8 }, (_, i) => new Uint8Array(500_000).fill(i));
    // A long lease, so that it does not expire on a heavily loaded machine.
    await client.createQueue("films", { leaseMs: 300_000 });
    const queue = client.queue("films");
    await Promise.all(bodies.map((body) => queue.publish(body)));
    const sums: number[] = [];
    for await (const delivery of queue.consume()) {
      sums.push(delivery.body.reduce((sum, byte) => sum + byte, 0));
      await delivery.ack();
      if (sums.length === bodies.length) break;
    }
    assertEquals(sums.toSorted((a, b) => a - b), bodies.map((_, i) => i * 500_000));
  });
}

for (const which of ["its own", "another"]) {
  Deno.test(`a client over WebSocket fails over when ${which} node, the leader, stops`, async () => {
    await using cluster = await TestCluster.startOnSockets(3);
    const leader = await cluster.leader();
    const servers = [1, 2, 3].map((id) => serve(cluster, id));
    const first = which === "its own" ? leader : leader % 3 + 1;
    await using client = await connect(servers[first - 1]!.url);
    await until("all nodes tell their HTTP ports", async () => {
      return (await client.cluster.metadata()).nodes.every(({ httpPort }) =>
        httpPort !== undefined
      );
    });
    const queue = client.queue("jobs");
    await queue.publish("first");
    await servers[leader - 1]![Symbol.asyncDispose]();
    await cluster.stopNode(leader);
    await queue.publish("second");
    const { published } = await queue.info();
    assertEquals(published, 2);
    servers.splice(leader - 1, 1);
    await Promise.all(servers.map((server) => server[Symbol.asyncDispose]()));
  });
}

Deno.test("authentication and TLS work over WebSocket", async () => {
  await using cluster = await TestCluster.startOnSockets(1);
  await using admin = await cluster.connect();
  const { token } = await admin.users.add("boss", ["admin"]);
  const authority = await createAuthority();
  const { cert, key } = await createCertificate(authority, [cluster.address(1).hostname]);
  const tls = new Renewable<ServerTls>({ cert, key, endsAtMs: Infinity });
  await using http = serve(cluster, 1, tls);
  const url = `https://${http.address}`;
  const safe = { tls: { caCerts: [authority.cert] } };
  await assertRejects(() => connect(url, safe), FlowMQError, "token");
  await using client = await connect(url, { ...safe, token });
  await client.queue("jobs").publish("hello");
  await assertRejects(
    () => connect(url),
    ConnectionLostError,
    "from a CA that is not trusted here",
  );
  await assertRejects(() => connect(http.url, safe), TypeError, "use https://");
});

Deno.test("a WebSocket client that violates the protocol gets an error", async () => {
  await using cluster = await TestCluster.startOnSockets(1);
  await using http = serve(cluster);
  const socket = new WebSocket(`${http.url}/v1/socket`);
  const stream = await new Promise<MessageStream>((resolve) => {
    socket.onopen = () => resolve(webSocketStream(socket, http.address));
  });
  await stream.write(encodeFrame(99, 0, 1));
  const frames: string[] = [];
  await readFrames(stream, ({ type, payload }) => {
    const reply = decodeReply(type, payload);
    frames.push(reply.kind === "error" ? reply.message : reply.kind);
    stream.close();
  });
  assertEquals(frames, ["The first frame must be a hello, but has type 99"]);
  await new Promise((resolve) => socket.onclose = resolve);
});

Deno.test("a plain HTTP request to the WebSocket endpoint gets an explanation", async () => {
  await using cluster = await TestCluster.startOnSockets(1);
  await using http = serve(cluster);
  const response = await fetch(`${http.url}/v1/socket`);
  assertEquals(response.status, 426);
  assertStringIncludes(await response.text(), "WebSocket");
  const { message } = await assertRejects(
    () => connect(`${http.url}/elsewhere`),
    ConnectionLostError,
  );
  assertStringIncludes(message, "rejected the WebSocket upgrade: 404");
});
