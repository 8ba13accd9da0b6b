import { assertEquals, assertMatch, assertRejects } from "@std/assert";
import { createHash } from "node:crypto";
import { outcomeOf } from "../../lib/runtime/_testing.ts";
import type { UserRecord } from "../../format/users.ts";
import { ErrorCode } from "../../lib/wire/mod.ts";
import { errorReply } from "../_server_testing.ts";
import { FakeNetwork, startClient } from "../_testing.ts";
import { connect } from "../connect.ts";
import { FlowMQError } from "../common/errors.ts";

const forbidden = errorReply(ErrorCode.permissionDenied, "shop may not publish to orders");
const loginFailed = errorReply(ErrorCode.loginFailed, "nobody has this token");

Deno.test("an authentication failure is reported immediately, even if other nodes are down", async () => {
  const network = new FakeNetwork(2);
  network.servers[1]!.stop();
  network.servers[0]!.behavior.other = ({ request }) =>
    request.kind === "hello" ? loginFailed : undefined;
  const servers = network.servers.map(({ address }) => `${address.hostname}:${address.port}`);
  const { runtime } = network;
  const error = await assertRejects(
    () => connect(servers, { runtime, token: "fmq_x\n" }),
    FlowMQError,
  );
  assertEquals([error.code, error.message], [ErrorCode.loginFailed, "nobody has this token"]);
  assertEquals(network.servers[0]!.requestsOf("hello")[0]!.token, "fmq_x");
});

Deno.test("revoking a token fails publishes and ends consumers, without a retry storm", async () => {
  const { network, server, client, queue } = await startClient();
  await queue.publish("1");
  const next = outcomeOf(queue.consume().next());
  await network.clock.advance(10);
  server.behavior.publish = () => "silence";
  const inDoubt = outcomeOf(queue.publish("2"));
  await network.clock.advance(10);

  server.behavior.other = ({ request }) => request.kind === "hello" ? loginFailed : undefined;
  server.dropConnections();
  await network.clock.advance(1_000);
  const late = outcomeOf(queue.publish("3"));
  await network.clock.advance(1_000);
  const errors = [next, inDoubt, late].map(({ error }) => [error?.code, error?.maybeApplied]);
  const { loginFailed: code } = ErrorCode;
  assertEquals(errors, [[code, false], [code, true], [code, false]]);
  assertEquals(server.requestsOf("hello").length, 2);

  server.behavior.other = () => undefined;
  server.behavior.publish = (received) => server.published(received);
  await network.clock.advance(5_000);
  const again = outcomeOf(queue.publish("4"));
  await network.clock.advance(1_000);
  assertEquals(again.value?.offset, 1);
  await client.close();
});

Deno.test("a denied publish and the ones behind it use no sequence numbers", async () => {
  const { network, server, client, queue } = await startClient();
  await queue.publish("1");
  server.behavior.publish = () => forbidden;
  const denied = [];
  for (const body of ["2", "3"]) {
    denied.push(outcomeOf(queue.publish(body)));
    await network.clock.advance(0);
  }
  await network.clock.advance(10);
  for (const { error } of denied) {
    assertEquals([error?.code, error?.maybeApplied], [ErrorCode.permissionDenied, false]);
  }
  server.behavior.publish = (received) => server.published(received);
  await queue.publish("4");
  assertEquals(server.publishes.at(-1)!.command.baseSequence, 1);
  assertEquals(server.requestsOf("openSession").length, 1);
  await client.close();
});

Deno.test("a publish that was unconfirmed before it was denied stays in doubt, and the next gets a new session", async () => {
  const { network, server, client, queue } = await startClient();
  server.behavior.publish = () => "silence";
  const outcome = outcomeOf(queue.publish("1"));
  await network.clock.advance(10);
  server.behavior.publish = () => forbidden;
  server.dropConnections();
  await network.clock.advance(1_000);
  const { error } = outcome;
  assertEquals([error?.code, error?.maybeApplied], [ErrorCode.permissionDenied, true]);
  server.behavior.publish = (received) => server.published(received);
  await queue.publish("2");
  assertEquals(server.requestsOf("openSession").length, 2);
  await client.close();
});

Deno.test("a named producer without permission ends, and leaves nothing pending", async () => {
  const { server, client, queue } = await startClient();
  const producer = await queue.producer("importer");
  server.behavior.publish = () => forbidden;
  for (let i = 0; i < 2; i++) {
    await assertRejects(() => producer.publish("1"), FlowMQError, "may not publish");
  }
  await producer.close();
  assertEquals(server.publishes.length, 1);
  await client.close();
});

Deno.test("a consumer that loses its permission ends with that error", async () => {
  const { network, server, client, queue } = await startClient();
  const next = outcomeOf(queue.consume().next());
  await network.clock.advance(10);
  server.behavior.attachConsumer = () => errorReply(ErrorCode.permissionDenied, "no more");
  server.dropConnections();
  await network.clock.advance(1_000);
  assertEquals([next.error?.code, next.error?.message], [ErrorCode.permissionDenied, "no more"]);
  await client.close();
});

Deno.test("the client generates a token, and sends only its hash", async () => {
  const { server, client } = await startClient();
  const user = { name: "shop", allow: ["publish=orders.*"], tokens: [] };
  server.behavior.other = ({ request }) =>
    request.kind === "setUser"
      ? { kind: "userReply", user }
      : request.kind === "listUsers"
      ? { kind: "userList", users: [user] }
      : undefined;
  const endsAt = new Date(2_000_000_000_000);
  const added = await client.users.add("shop", user.allow, { label: "till 3", endsAt });
  assertEquals(added.user, user);
  assertMatch(added.token, /^fmq_[\w-]{43}$/);
  const hash = createHash("sha256").update(added.token).digest("hex");
  const addToken = { hash, label: "till 3", createdAtMs: 0, endsAtMs: 2_000_000_000_000 };
  assertEquals(server.requestsOf("setUser"), [
    { kind: "setUser", name: "shop", create: true, allow: user.allow, addToken },
  ]);
  const { token } = await client.users.addToken("shop");
  assertEquals(token === added.token, false);
  await client.close();
});

Deno.test("an SQS key is a token whose secret is sent to the cluster", async () => {
  const { server, client } = await startClient();
  const accessKeyId = "FMQ0A1B2C3D4E5F67890";
  server.behavior.other = ({ request }) => {
    if (request.kind !== "setUserWithKey") return undefined;
    const { secret: _, ...token } = request.addToken;
    const tokens = [{ hash: "a".repeat(64), createdAtMs: 0 }, { ...token, accessKeyId }];
    return { kind: "userReply", user: { name: "shop", allow: [], tokens } };
  };
  const key = await client.users.addToken("shop", { sqs: true });
  assertEquals(key.accessKeyId, accessKeyId);
  assertEquals(server.requestsOf("setUserWithKey")[0]!.addToken, {
    hash: createHash("sha256").update(key.token).digest("hex"),
    secret: key.token,
    createdAtMs: 0,
  });
  await client.close();
});

Deno.test("a call about a user that lacks its argument throws, and sends nothing", async () => {
  const { server, client: { users }, client } = await startClient();
  const user = { name: "shop", allow: ["publish"], tokens: [] };
  server.behavior.other = ({ request }) =>
    request.kind === "setUser" ? { kind: "userReply", user } : undefined;
  const missing = undefined as unknown as string;
  for (const endsAt of [null as never, NaN, 1_900_000_000, new Date("soon")]) {
    await assertRejects(() => users.addToken("shop", { endsAt }), RangeError, `${endsAt}`);
  }
  await assertRejects(() => users.removeToken("shop", missing), TypeError, "must be a string");
  await assertRejects(() => users.edit("shop", missing as never), TypeError, "without permissions");
  assertEquals(server.requestsOf("setUser"), []);
  await client.close();
});

Deno.test("a token can be revoked by its value, and only its hash is sent", async () => {
  const { server, client } = await startClient();
  const user = { name: "shop", allow: ["publish"], tokens: [] };
  server.behavior.other = ({ request }) =>
    request.kind === "setUser" ? { kind: "userReply", user } : undefined;
  await client.users.removeToken("shop", "fmq_x");
  await client.users.removeToken("shop", "0a1b");
  const hash = createHash("sha256").update("fmq_x").digest("hex");
  assertEquals(server.requestsOf("setUser").map((one) => one.removeToken), [hash, "0a1b"]);
  await client.close();
});

Deno.test("the client that creates the first user authenticates as that user, even before the response", async () => {
  const { network, server, client } = await startClient();
  let user: UserRecord | undefined;
  server.behavior.other = ({ request, connection }) => {
    if (request.kind === "listUsers") return { kind: "userList", users: [] };
    if (request.kind === "hello" && user !== undefined && request.token === undefined) {
      return errorReply(ErrorCode.loginRequired, "log in");
    }
    if (request.kind !== "setUser") return undefined;
    if (user !== undefined) return { kind: "userReply", user };
    user = { name: request.name, allow: request.allow!, tokens: [] };
    connection.close();
    return "silence";
  };
  const added = outcomeOf(client.users.add("ann", ["admin"]));
  while (added.value === undefined && added.error === undefined) {
    // Run the clock until the client has reconnected and repeated the request.
    await new Promise((resolve) => setTimeout(resolve));
    await network.clock.advance(10);
  }
  assertEquals(added.value?.user.name, "ann");
  assertEquals(server.requestsOf("hello").at(-1)!.token, added.value?.token);
  await client.close();
});
