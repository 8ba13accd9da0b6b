import { assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { AwsClient } from "npm:aws4fetch@1.0.20";
import { flowmq, withDirectory } from "../../cli/_testing.ts";
import { createAuthority, createCertificate } from "../../cli/node/certificates.ts";
import { ExitCode } from "../../cli/terminal/exit_codes.ts";
import { connect, type UserWithToken } from "../../mod.ts";
import { Renewable } from "../../lib/runtime/renewable.ts";
import type { ServerTls } from "../../lib/runtime/runtime.ts";
import { until } from "../waiting.ts";
import { HttpNode } from "./http_port.ts";
import { TestCluster } from "./test_cluster.ts";

/** The credentials of an SDK. */
interface Key {
  readonly accessKeyId: string;
  readonly secretAccessKey: string;
}

function keyOf({ accessKeyId, token }: UserWithToken): Key {
  return { accessKeyId: accessKeyId!, secretAccessKey: token };
}

const someKey = { accessKeyId: "test", secretAccessKey: "test" };

/** Sends a signed request as an SDK does. Returns the error code, or "ok". */
async function ask(
  node: HttpNode,
  key: Key | undefined,
  action: string,
  input: object = {},
  change: HeadersInit = {},
): Promise<string> {
  const headers = {
    "content-type": "application/x-amz-json-1.0",
    "x-amz-target": `AmazonSQS.${action}`,
  };
  const init = { method: "POST", headers, body: JSON.stringify(input) };
  const request = key === undefined
    ? new Request(node.url, init)
    : await new AwsClient({ ...key, service: "sqs", region: "eu-central-1" }).sign(node.url, init);
  for (const [name, value] of Object.entries(change)) request.headers.set(name, value);
  const response = await fetch(request);
  const answer = await response.text();
  if (response.ok) return "ok";
  assertMatch(answer, /"message":"./);
  return `${response.status} ${response.headers.get("x-amzn-query-error")}`;
}

Deno.test("an SQS access key authenticates its user, with that user's permissions", async () => {
  await using node = await HttpNode.start();
  const server = node.cluster.server();
  await using first = await connect(server);
  const { token } = await first.users.add("ann", ["admin"]);
  await using admin = await connect(server, { token });
  const boss = keyOf(await admin.users.addToken("ann", { sqs: true }));
  const made = await admin.users.add("shop", ["publish=orders"], { sqs: true });
  const shop = keyOf(made);
  assertEquals(await ask(node, boss, "CreateQueue", { QueueName: "orders" }), "ok");
  assertEquals(await ask(node, boss, "CreateQueue", { QueueName: "bills" }), "ok");
  const QueueUrl = `${node.url}/000000000000/orders`;
  assertEquals(await ask(node, shop, "GetQueueUrl", { QueueName: "orders" }), "ok");
  assertEquals(await ask(node, shop, "DeleteQueue", { QueueUrl }), "403 AccessDenied;Sender");
  // The user cannot see any queue called "ord" or "bills".
  for (const QueueNamePrefix of ["ord", "bills"]) {
    assertEquals(await ask(node, shop, "ListQueues", { QueueNamePrefix }), "ok");
  }

  // The node delays these responses, to slow down guessing.
  const refused = (key: Key | undefined, change?: HeadersInit) =>
    ask(node, key, "ListQueues", {}, change);
  assertEquals(await refused(undefined), "403 MissingAuthenticationToken;Sender");
  assertEquals(await refused(someKey), "403 InvalidClientTokenId;Sender");
  const mistyped = { ...shop, secretAccessKey: boss.secretAccessKey };
  assertEquals(await refused(mistyped), "403 SignatureDoesNotMatch;Sender");
  const changed = { "x-amz-target": "AmazonSQS.DeleteQueue" };
  assertEquals(await refused(shop, changed), "403 SignatureDoesNotMatch;Sender");
  // The user's token also works.
  assertEquals(await refused(undefined, { authorization: `Bearer ${shop.secretAccessKey}` }), "ok");

  await admin.users.removeToken("shop", made.user.tokens[0]!.hash);
  assertEquals(await refused(shop), "403 InvalidClientTokenId;Sender");
  assertEquals(node.errors, []);
});

Deno.test("the secret of an access key is returned only once", async () => {
  await using node = await HttpNode.start();
  const server = node.cluster.server();
  await using first = await connect(server);
  const { token } = await first.users.add("ann", ["admin"]);
  const headers = { authorization: `Bearer ${token}` };
  const key = await node.json("POST /v1/users/ann/tokens", { headers, body: { sqs: true } });
  const { accessKeyId, token: secret } = key as { accessKeyId: string; token: string };
  assertEquals(await ask(node, { accessKeyId, secretAccessKey: secret }, "ListQueues"), "ok");

  await using admin = await connect(server, { token });
  const told = [
    await (await node.ask("GET /v1/users", { headers })).text(),
    JSON.stringify(await admin.users.list()),
    JSON.stringify(await admin.users.edit("ann", ["admin", "monitor"])),
    JSON.stringify((await admin.users.addToken("ann")).user),
  ];
  for (const text of told) {
    assertStringIncludes(text, accessKeyId);
    assertEquals(text.includes(secret), false, text);
  }
  // The key survives an edit of its user.
  assertEquals(await ask(node, { accessKeyId, secretAccessKey: secret }, "ListQueues"), "ok");
});

Deno.test("an SQS access key is restored from a backup, and is valid on every node", () =>
  withDirectory(async (directory) => {
    const path = `${directory}/all.backup`;
    let boss: Key;
    {
      await using cluster = await TestCluster.start(1);
      await using first = await cluster.connect();
      boss = keyOf(await first.users.add("ann", ["admin"], { sqs: true }));
      const login = [`FLOWMQ_TOKEN=${boss.secretAccessKey}`, "-s", cluster.server()];
      assertEquals((await flowmq(["backup", path, ...login])).code, ExitCode.ok);
    }
    await using node = await HttpNode.start({}, {}, 3);
    const restored = await flowmq(["restore", path, "-s", node.cluster.server(2)]);
    assertEquals(restored.code, ExitCode.ok, restored.stderr.join("\n"));
    // Until the users have replicated to node 1, it treats the cluster as open and ignores the key.
    await until(
      "node 1 has the users",
      async () => (await node.json("GET /v1/queues")).status === 401,
    );
    assertEquals(await ask(node, boss, "ListQueues"), "ok");
  }));

Deno.test("an open cluster accepts any key, but no request that a web page could send", async () => {
  await using node = await HttpNode.start({}, { origins: ["https://app.example"] });
  assertEquals(await ask(node, undefined, "CreateQueue", { QueueName: "orders" }), "ok");
  assertEquals(await ask(node, someKey, "ListQueues"), "ok");

  const deletion = `Action=DeleteQueue&QueueUrl=${node.url}/000000000000/orders`;
  const status = async (what: string, headers: Record<string, string>, body?: string) => {
    const response = await node.ask(what, { headers, body });
    await response.body?.cancel();
    return response.status;
  };
  // Requests that a browser makes for another site: loading an image, following a link, and
  // submitting a form.
  const browser = { "accept-language": "en", "accept-encoding": "gzip, deflate" };
  const visit = { "sec-fetch-mode": "navigate", "sec-fetch-dest": "document" };
  for (const path of [`/?${deletion}`, `/000000000000/orders?Action=DeleteQueue`]) {
    for (const headers of [browser, { ...browser, ...visit, "sec-fetch-site": "cross-site" }, {}]) {
      for (const method of ["GET", "HEAD"]) {
        assertEquals(await status(`${method} ${path}`, headers), 403);
      }
    }
  }
  const form = { ...browser, "content-type": "application/x-www-form-urlencoded" };
  for (const origin of ["https://evil.example", "null"]) {
    assertEquals(await status("POST /", { ...form, origin }, deletion), 403);
    assertEquals(await status("POST /", { "content-type": "text/plain", origin }, deletion), 403);
  }
  assertEquals(await ask(node, someKey, "GetQueueUrl", { QueueName: "orders" }), "ok");

  // An SDK in a web page of an allowed origin, and one that sends only GET requests.
  const origin = "https://app.example";
  const preflight = await node.ask("OPTIONS /", {
    headers: {
      origin,
      "access-control-request-method": "POST",
      "access-control-request-headers": "amz-sdk-request,authorization,x-amz-date,x-amz-target",
    },
  });
  assertEquals(preflight.status, 204);
  assertStringIncludes(preflight.headers.get("access-control-allow-headers")!, "authorization");
  assertEquals(await status("POST /", { origin }, "Action=ListQueues"), 200);
  const authorization = "AWS4-HMAC-SHA256 Credential=a/20260101/b/sqs/aws4_request";
  assertEquals(await status(`GET /?${deletion}`, { authorization }), 200);
  assertEquals(
    await ask(node, someKey, "GetQueueUrl", { QueueName: "orders" }),
    "400 " +
      "AWS.SimpleQueueService.NonExistentQueue;Sender",
  );
});

Deno.test("signatures verify over HTTPS, where HTTP/2 has no Host header", async () => {
  const authority = await createAuthority();
  const { cert, key } = await createCertificate(authority, ["127.0.0.1"]);
  const tls = new Renewable<ServerTls>({ cert, key, endsAtMs: Infinity });
  await using node = await HttpNode.startOnSockets({}, { tls });
  await using first = await node.cluster.connect();
  const boss = keyOf(await first.users.add("ann", ["admin"], { sqs: true }));
  const url = node.url.replace("http:", "https:");
  const aws = new AwsClient({ ...boss, service: "sqs", region: "eu-central-1" });
  const init = {
    method: "POST",
    body: "Action=ListQueues",
    headers: { "content-type": "application/x-www-form-urlencoded" },
  };
  for (const http2 of [true, false]) {
    using client = Deno.createHttpClient({ caCerts: [authority.cert], http2, http1: !http2 });
    const response = await fetch(await aws.sign(url, init), { client });
    assertStringIncludes(await response.text(), "<ListQueuesResult");
  }
});

Deno.test("each path is routed to one API, regardless of headers", async () => {
  await using node = await HttpNode.start();
  const headers = { "x-amz-target": "AmazonSQS.ListQueues" };
  const isOfSqs = async (what: string) => {
    const response = await node.ask(what, { headers });
    await response.body?.cancel();
    return response.headers.has("x-amzn-requestid");
  };
  // The dashboard and the client module take seconds to build, so their own tests check their
  // paths.
  for (const path of ["/", "/v1/queues", "/livez", "/metrics"]) {
    assertEquals(await isOfSqs(`GET ${path}`), false, path);
  }
  for (const path of ["/", "/000000000000/orders"]) {
    assertEquals(await isOfSqs(`POST ${path}`), true, path);
  }
});

Deno.test("an upload is charged to the user of its access key before its signature is verified", async () => {
  await using node = await HttpNode.start();
  await using client = await connect(node.cluster.server());
  await client.users.add("ann", ["admin"]);
  const key = keyOf(await client.users.add("shop", ["publish=orders"], { sqs: true }));
  const body = new TextEncoder().encode(`Action=GetCallerIdentity&a=${"a".repeat(500_000)}`);
  const signer = new AwsClient({ ...key, service: "sts", region: "eu-central-1" });
  const { headers } = await signer.sign(node.url, { method: "POST", body });
  const { readable, writable } = new TransformStream();
  const response = fetch(node.url, { method: "POST", headers, body: readable });
  const writer = writable.getWriter();
  await writer.write(body.subarray(0, 200_000));
  const { buffers } = node.cluster.nodes.get(1)!;
  await until("the upload is charged", () => buffers.bytes > 100_000);
  const charged = ["", "shop", "unverified shop"].map((owner) => buffers.bytesOf(owner) > 0);
  await writer.write(body.subarray(200_000));
  await writer.close();
  assertStringIncludes(await (await response).text(), "<UserId>shop</UserId>");
  assertEquals(charged, [false, false, true]);
});

/** Signs a form for an AWS service, and returns the XML of the response. */
async function postSigned(
  url: string,
  key: Key,
  service: string,
  Action: string,
  headers: HeadersInit = {},
): Promise<string> {
  const body = new URLSearchParams({ Action }).toString();
  const client = new AwsClient({ ...key, service, region: "eu-central-1", retries: 0 });
  return await (await client.fetch(url, { method: "POST", body, headers })).text();
}

Deno.test("STS GetCallerIdentity validates a key and names its user", async () => {
  await using node = await HttpNode.start();
  const identityOf = (key: Key) => postSigned(node.url, key, "sts", "GetCallerIdentity");
  assertStringIncludes(await identityOf(someKey), "<Arn>arn:aws:iam::000000000000:root</Arn>");

  await using client = await connect(node.cluster.server());
  await client.users.add("ann", ["admin"]);
  const key = keyOf(await client.users.add("shop", ["publish=orders"], { sqs: true }));
  assertStringIncludes(
    await identityOf(key),
    '<GetCallerIdentityResponse xmlns="https://sts.amazonaws.com/doc/2011-06-15/"><GetCallerIdentityResult>' +
      "<Arn>arn:aws:iam::000000000000:user/shop</Arn><UserId>shop</UserId><Account>000000000000</Account>",
  );
  assertStringIncludes(await identityOf(someKey), "InvalidClientTokenId");
  assertStringIncludes(await identityOf({ ...key, secretAccessKey: "x" }), "SignatureDoesNotMatch");
  const unsigned = await fetch(node.url, { method: "POST", body: "Action=GetCallerIdentity" });
  assertStringIncludes(await unsigned.text(), "MissingAuthenticationToken");
});

Deno.test("signature errors name their cause", async () => {
  await using node = await HttpNode.start();
  await using client = await connect(node.cluster.server());
  const key = keyOf(await client.users.add("ann", ["admin"], { sqs: true }));
  assertMatch(await postSigned(node.url, key, "sns", "ListTopics"), /InvalidAction.*sns.*only SQS/);
  assertMatch(
    await postSigned(node.url, key, "sts", "ListQueues"),
    /DoesNotMatch.*service &quot;sts/,
  );
  const headers = { "x-amz-content-sha256": "UNSIGNED-PAYLOAD" };
  assertMatch(await postSigned(node.url, key, "sqs", "ListQueues", headers), /payload signing/);
});

Deno.test("signed forms are served at any path, and queue URLs follow the Forwarded header", async () => {
  await using node = await HttpNode.start();
  await ask(node, someKey, "CreateQueue", { QueueName: "orders" });
  const forwarded = 'for=10.0.0.9;proto=https;host="mq.example:8443"';
  assertStringIncludes(
    await postSigned(`${node.url}/sqs/`, someKey, "sqs", "ListQueues", { forwarded }),
    "<QueueUrl>https://mq.example:8443/000000000000/orders</QueueUrl>",
  );
  // fog-aws uses the whole queue URL as the path.
  const url = `${node.url}/${node.url}/000000000000/orders`;
  assertStringIncludes(await postSigned(url, someKey, "sqs", "PurgeQueue"), "<PurgeQueueResponse");
});

Deno.test("presigned URLs work without X-Amz-Expires, and one of over 7 days is logged once", async () => {
  const warnings: string[] = [];
  const ignore = () => {};
  const warn = (message: string) => void warnings.push(message);
  await using node = await HttpNode.start(
    {},
    { log: { debug: ignore, info: ignore, warn, error: warn } },
  );
  await using client = await connect(node.cluster.server());
  const key = keyOf(await client.users.add("ann", ["admin"], { sqs: true }));
  const signer = new AwsClient({ ...key, service: "sqs", region: "eu-central-1", retries: 0 });
  const list = async (query: string) => {
    const url = `${node.url}/?Action=ListQueues${query}`;
    const response = await signer.fetch(url, { aws: { signQuery: true } });
    assertStringIncludes(await response.text(), "<ListQueuesResult>");
  };
  await list("");
  await list("&X-Amz-Expires=604800");
  assertEquals(warnings, []);
  for (let i = 0; i < 2; i++) await list("&X-Amz-Expires=604801");
  assertEquals(warnings.length, 1);
  assertMatch(warnings[0]!, /more than the 7 days/);
});
