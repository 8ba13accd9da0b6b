import { assert, assertEquals, assertMatch, assertNotEquals, assertRejects } from "@std/assert";
import { type LogFields, type Logger, silentLogger } from "../../server/broker/common/logger.ts";
import { serveHttp } from "../../server/ports/http/mod.ts";
import { type Client, connect, type ConnectionInfo, ErrorCode, FlowMQError } from "../../mod.ts";
import { formatAddress } from "../../lib/runtime/address.ts";
import { localDialer } from "../../lib/runtime/local_streams.ts";
import type { Address, ByteStream } from "../../lib/runtime/runtime.ts";
import { hashToken, ReplyType } from "../../lib/wire/mod.ts";
import { until, within } from "../waiting.ts";
import { AmqpCluster } from "./amqp_cluster.ts";
import { HttpNode } from "./http_port.ts";
import { RawAmqp } from "./raw_amqp.ts";
import { TestClient, TestCluster } from "./test_cluster.ts";

/**
 * A native connection over a socket. Clients from `cluster.connect()` have no port, and are not
 * listed.
 */
async function logIn(address: Address, clientName: string, token?: string): Promise<TestClient> {
  const client = await TestClient.connectSilently(address);
  await client.ask({ kind: "hello", protocol: 1, clientName, ...(token && { token }) }, "welcome");
  return client;
}

/** An HTTP/1.1 connection that has sent one request, and received the start of the response. */
async function sendHttp(
  address: Address,
  request: string,
  ...headers: string[]
): Promise<Deno.Conn> {
  const socket = await Deno.connect({ ...address });
  const head = [`${request} HTTP/1.1`, "host: localhost", ...headers, "", ""].join("\r\n");
  await socket.write(new TextEncoder().encode(head));
  await within("the response arrives", socket.read(new Uint8Array(4_096)));
  return socket;
}

async function untilEnd(socket: Deno.Conn): Promise<void> {
  const buffer = new Uint8Array(65_536);
  while (await socket.read(buffer).catch(() => null) !== null);
}

/** A client that reaches only one node, as behind a load balancer. No port lists its connection. */
function connectThrough(cluster: TestCluster, id: number, token?: string): Promise<Client> {
  const dialer = localDialer("proxy", (stream) => void cluster.nodes.get(id)!.serveClient(stream));
  return connect(cluster.server(id), { token, runtime: { ...cluster.portRuntime, dialer } });
}

/** A node lists its connections only once it has applied a command. */
async function untilStarted(cluster: TestCluster): Promise<void> {
  await using client = await cluster.connect();
  await until("all nodes have started", async () => {
    return (await client.cluster.connections()).missingNodes.length === 0;
  });
}

async function named(client: Client, clientName: string): Promise<ConnectionInfo> {
  const { connections } = await client.cluster.connections();
  const found = connections.filter((one) => one.clientName === clientName);
  assertEquals(found.length, 1, Deno.inspect(connections));
  return found[0]!;
}

async function assertNotFound(client: Client, id: string): Promise<void> {
  const error = await assertRejects(() => client.cluster.closeConnection(id), FlowMQError);
  assertEquals(error.code, ErrorCode.connectionNotFound, id);
}

Deno.test("one node lists and closes the connections of all nodes and ports", async () => {
  await using amqp = await AmqpCluster.start(3, {}, {}, TestCluster.startOnSockets);
  const { cluster } = amqp;
  await untilStarted(cluster);
  await using stack = new AsyncDisposableStack();
  const listen = { hostname: "127.0.0.1", port: 0 };
  const http = serveHttp(cluster.nodes.get(2)!, cluster.portRuntime, { listen, log: silentLogger });
  stack.defer(() => http.close());
  const admin = stack.use(await connectThrough(cluster, 1));
  const native = stack.use(await logIn(cluster.address(3), "worker"));
  stack.use(await TestClient.connectSilently(cluster.address(3)));
  // This request is relayed, unless node 3 leads.
  await native.ask({ kind: "listUsers" }, "userList");
  const rabbit = await amqp.connect(3, { vhost: "shop", product: "celery" });
  const stream = stack.use(await sendHttp(http.address, "GET /v1/watch", "user-agent: curl"));
  const sqs = stack.use(
    await sendHttp(http.address, "POST /?Action=ListQueues", "user-agent: boto"),
  );
  const url = `http://${formatAddress(http.address)}`;
  const browser = stack.use(await connect(url, { name: "browser" }));

  const { connections, missingNodes } = await admin.cluster.connections();
  assertEquals(missingNodes, []);
  assertEquals(
    connections.map((
      one,
    ) => [one.nodeId, one.protocol, one.clientName, one.virtualHost, one.isTls]),
    [
      [2, "http", "curl", undefined, false],
      [2, "sqs", "boto", undefined, false],
      [2, "websocket", "browser", undefined, false],
      [3, "native", "worker", undefined, false],
      [3, "amqp", "celery", "shop", false],
    ],
  );
  assertEquals(connections[0]!.address, formatAddress(stream.localAddr as Deno.NetAddr));
  assert(Math.abs(connections[0]!.connectedAtMs - cluster.now()) < 300_000);
  for (
    const [filter, expected] of [
      [{ nodeId: 3 }, connections.slice(3)],
      [{ protocol: "sqs" }, [connections[1]!]],
      [{ search: "SHO" }, [connections[4]!]],
      [{ user: "ann" }, []],
    ] as const
  ) assertEquals((await admin.cluster.connections(filter)).connections, expected);
  await assertRejects(() => admin.cluster.connections({ nodeId: 9 }), FlowMQError, "Node 9");

  const pages = [await admin.cluster.connections({ limit: 2 })];
  for (let after; (after = pages.at(-1)!.next) !== undefined;) {
    pages.push(await admin.cluster.connections({ limit: 2, after }));
  }
  assertEquals(pages.map((page) => page.connections.length), [2, 2, 1]);
  assertEquals(pages.flatMap((page) => page.connections), connections);

  await admin.queue("jobs").publish("one");
  const consumer = stack.use(browser.queue("jobs").consume());
  const delivery = (await consumer.next()).value!;
  const forced = new Promise<unknown>((resolve) => rabbit.on("close", resolve));
  for (const one of connections) assertEquals(await admin.cluster.closeConnection(one.id), one);
  await cluster.advanceDuring(Promise.all([untilEnd(stream), untilEnd(sqs), native.ended]));
  assertEquals(native.rejection?.message, "An administrator closed this connection");
  assertMatch(String(await cluster.advanceDuring(forced)), /320.*administrator/);
  for (const id of [connections[0]!.id, "9-0-a-1", "1-7-a-1", ""]) await assertNotFound(admin, id);

  // A FlowMQ client reconnects with a new id, and keeps its leases.
  await delivery.ack();
  assertNotEquals((await named(admin, "browser")).id, connections[2]!.id);
});

Deno.test("a node that is down is reported as missing, also without a quorum, and its ids are not reused", async () => {
  await using cluster = await TestCluster.start(3);
  await untilStarted(cluster);
  await Promise.all(cluster.nodes.values().map((node) => node.whenServing()));
  await using admin = await connectThrough(cluster, 1);
  using _first = await logIn(cluster.address(1), "first");
  using _before = await logIn(cluster.address(2), "before");
  const before = await named(admin, "before");
  await cluster.stopNode(2);
  await cluster.stopNode(3);

  const { connections, missingNodes } = await admin.cluster.connections();
  assertEquals(connections.map(({ clientName }) => clientName), ["first"]);
  assertEquals(missingNodes.map(({ nodeId }) => nodeId), [2, 3]);
  await assertRejects(() => admin.cluster.closeConnection(before.id), FlowMQError, "unreachable");
  await admin.cluster.closeConnection(connections[0]!.id);

  await cluster.startNode(2);
  await cluster.advanceUntil("node 2 is listed", async () => {
    return (await admin.cluster.connections({ nodeId: 2 })).missingNodes.length === 0;
  });
  using _after = await logIn(cluster.address(2), "after");
  assertNotEquals((await named(admin, "after")).id, before.id);
  await assertNotFound(admin, before.id);
});

Deno.test("a node that does not respond is reported as missing after a timeout", async () => {
  await using cluster = await TestCluster.start(1);
  await untilStarted(cluster);
  let isStalled = false;
  const dropped = Promise.withResolvers<void>();
  // Drops the reply, as if the node had forwarded the request to one that hangs.
  const serve = (stream: ByteStream): void => {
    const write = (bytes: Uint8Array) => {
      if (!isStalled || bytes[4] !== ReplyType.connectionList) return stream.write(bytes);
      dropped.resolve();
      return Promise.resolve(bytes.length);
    };
    void cluster.nodes.get(1)!.serveClient({ ...stream, write });
  };
  const runtime = { ...cluster.portRuntime, dialer: localDialer("proxy", serve) };
  await using admin = await connect(cluster.server(), { runtime });
  await admin.users.list();
  isStalled = true;
  const listed = admin.cluster.connections();
  await dropped.promise;
  const { missingNodes } = await listed;
  assertMatch(missingNodes[0]!.reason, /connections of node 1 within/);
});

Deno.test("a tenant sees only its own connections, and only an admin closes one, which is audited", async () => {
  const lines: LogFields[] = [];
  const log: Logger = {
    ...silentLogger,
    info: (_, fields) => fields?.["action"] === "closeConnection" && lines.push(fields),
  };
  await using cluster = await TestCluster.start(1, { log });
  await untilStarted(cluster);
  await using stack = new AsyncDisposableStack();
  const { token } = await stack.use(await connectThrough(cluster, 1)).users.add("ann", ["admin"]);
  const ann = stack.use(await connectThrough(cluster, 1, token));
  const addUser = async (name: string, ...allow: string[]): Promise<Client> => {
    const { token } = await ann.users.add(name, allow);
    stack.use(await logIn(cluster.address(1), `${name}\x1b[2J\u202e${"x".repeat(1_000)}`, token));
    return stack.use(await connectThrough(cluster, 1, token));
  };
  const shop = await addUser("shop", "manage=shop.*", "monitor=shop.*", "monitor:local=*");
  const onCall = await addUser("on-call", "monitor");
  const usersOf = async (client: Client, user?: string) =>
    (await client.cluster.connections({ user })).connections.map(({ user }) => user);
  assertEquals(await usersOf(ann), ["shop", "on-call"]);
  assertEquals(await usersOf(onCall), ["shop", "on-call"]);
  assertEquals(await usersOf(shop), ["shop"]);
  assertEquals(await usersOf(shop, "on-call"), []);

  const { id, address, clientName } = (await ann.cluster.connections()).connections[0]!;
  assertEquals(clientName, "shop [2J ".padEnd(255, "x"));
  for (const client of [shop, onCall]) {
    await assertRejects(() => client.cluster.closeConnection(id), FlowMQError, "admin");
  }
  await ann.cluster.closeConnection(id);
  assertEquals(
    lines.map((line) =>
      ["user", "target", "outcome", "closedUser", "closedAddress"].map((name) => line[name])
    ),
    [
      ["shop", `connection:${id}`, "denied", undefined, undefined],
      ["on-call", `connection:${id}`, "denied", undefined, undefined],
      ["ann", `connection:${id}`, "success", "shop", address],
    ],
  );
});

Deno.test("a client that connected before its user was created is listed with that user", async () => {
  await using cluster = await TestCluster.start(1);
  await untilStarted(cluster);
  const token = "an early token";
  using early = await logIn(cluster.address(1), "early", token);
  const addToken = { hash: hashToken(token), createdAtMs: 0 };
  await early.ask(
    { kind: "setUser", name: "ann", create: true, allow: ["admin"], addToken },
    "userReply",
  );
  await using ann = await connectThrough(cluster, 1, token);
  assertEquals((await named(ann, "early")).user, "ann");
});

Deno.test("closing an AMQP consumer that does not read requeues its messages and frees its socket", async () => {
  await using amqp = await AmqpCluster.start();
  const { cluster } = amqp;
  await untilStarted(cluster);
  await using admin = await connectThrough(cluster, 1);
  const jobs = admin.queue("jobs");
  await jobs.publishBatch(new Array(40).fill({ body: new Uint8Array(200_000) }));
  using raw = await RawAmqp.open(amqp.servers.get(1)!.address);
  await raw.send(1, {
    kind: "basic.consume",
    queue: "jobs",
    consumerTag: "",
    noLocal: false,
    noAck: false,
    exclusive: false,
    noWait: false,
    arguments: new Map(),
  });
  await until("messages are leased", async () => (await jobs.info()).leased > 0);
  await admin.cluster.closeConnection((await named(admin, "")).id);
  await cluster.advanceUntil("the socket is closed", () => {
    return cluster.nodes.get(1)!.measurePorts().every(({ loggedIn }) => loggedIn === 0);
  }, 500);
  assertEquals((await jobs.info()).ready, 40);
});

Deno.test("an HTTP client gets the response to closing its own connection", async () => {
  await using node = await HttpNode.start();
  await untilStarted(node.cluster);
  const { connections } = await node.json("GET /v1/connections?protocol=http");
  const [own] = connections as { id: string; connectedAt: string }[];
  assertMatch(own!.connectedAt, /^\d{4}-/);
  assertEquals(await node.json(`DELETE /v1/connections/${own!.id}`), own);
  assertEquals((await node.ask(`DELETE /v1/connections/${own!.id}`)).status, 404);
});

Deno.test("the connections of shard threads are listed and closed", async () => {
  // Thread 2 has no shard, so it never starts.
  await using cluster = await TestCluster.startOnDisk(1, { shards: 2, threads: 3 });
  await using admin = await cluster.connect(1, "admin");
  let port = 0;
  await until("thread 1 listens", async () => {
    port = (await admin.cluster.metadata()).nodes[0]!.ports?.[1] ?? 0;
    return port > 0;
  });
  await until("the node has started", async () => {
    return (await admin.cluster.connections()).missingNodes.length === 0;
  });
  using worker = await logIn({ ...cluster.address(1), port }, "worker");
  const { connections, missingNodes } = await admin.cluster.connections();
  assertEquals(connections.map(({ clientName }) => clientName), ["admin", "worker"]);
  assertEquals(missingNodes, []);
  const page = await worker.ask({ kind: "listConnections", nodeId: 1, limit: 9 }, "connectionList");
  assertEquals(page.connections, connections.slice(0, 1));
  await admin.cluster.closeConnection(connections[1]!.id);
  await within("the connection ends", worker.ended);
  await assertNotFound(admin, connections[1]!.id);
});
