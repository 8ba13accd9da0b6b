import { assert, assertAlmostEquals, assertEquals, assertMatch } from "@std/assert";
import { hashPassword } from "../../lib/wire/format/password_hash.ts";
import { HttpNode } from "./http_port.ts";

interface Page {
  readonly items: readonly { readonly name: string }[];
  readonly page_count: number;
}

/** Advances the clock, because the first request for a queue waits for a second sample. */
async function get(node: HttpNode, path: string, login?: string) {
  const bytes = String.fromCharCode(...new TextEncoder().encode(login));
  const headers = login === undefined ? {} : { authorization: `Basic ${btoa(bytes)}` };
  const response = await node.ask(`GET /api/${path}`, { headers });
  return { status: response.status, headers: response.headers, body: await response.json() };
}

function namesOf(queues: Page["items"]): string[] {
  return queues.map(({ name }) => name);
}

Deno.test("the queue route counts ready and leased messages of all partitions", async () => {
  await using node = await HttpNode.start({ shards: 2 });
  await using client = await node.cluster.connect();
  await client.createQueue("shop/a b+c", { partitions: 2, leaseMs: 3_600_000 });
  await client.topics.create("events");
  const queue = client.queue("shop/a b+c");
  for (const [i, partition] of [0, 1, 1].entries()) {
    await using producer = await queue.producer(`p${i}`, { partition });
    await producer.publish("job", { sequence: 0 });
  }
  await queue.publish("later", { delayMs: 3_600_000 });
  await queue.receive({ max: 1, waitMs: 10_000 });
  const counts = { messages: 3, messages_ready: 2, messages_unacknowledged: 1, consumers: 1 };
  const message_stats = { publish_details: { rate: 0 }, deliver_get_details: { rate: 0 } };
  assertEquals((await get(node, "queues/shop/a%20b%2Bc")).body, {
    name: "a b+c",
    ...counts,
    message_stats,
  });
  assertEquals((await get(node, "queues/%2F/shop%2Fa%20b+c")).body.name, "shop/a b+c");
  assertEquals((await get(node, "queues/shop")).body, [{ name: "a b+c", ...counts }]);
  for (const path of ["queues", "queues/", "queues/%2F", "queues/%2f/"]) {
    assertEquals((await get(node, path)).body, [{ name: "shop/a b+c", ...counts }], path);
  }
  assertEquals((await get(node, "queues/sho")).body, []);
  const statuses = {
    "queues/shop/missing": 404,
    "queues/%2F/topic:events": 404,
    "queues/shop/%ff": 400,
    "queues/shop/a/bindings": 404,
  };
  for (const [path, status] of Object.entries(statuses)) {
    assertEquals((await get(node, path)).status, status, path);
  }
  assertMatch((await get(node, "overview")).body.detail, /serves only GET \/api\/queues/);
  assertEquals((await node.ask("DELETE /api/queues/shop/a%20b+c")).status, 405);
  assertEquals(node.errors, []);
});

Deno.test("the queue route measures publish and delivery rates between requests", async () => {
  await using node = await HttpNode.start();
  await using client = await node.cluster.connect();
  const queue = client.queue("jobs");
  await queue.publish("before");
  await get(node, "queues/%2F/jobs");
  await queue.publishBatch(Array.from({ length: 90 }, () => ({ body: "job" })));
  const released = await queue.receive({ max: 15 });
  await queue.settle(released.map(({ leaseId }) => ({ leaseId, operation: "release" })));
  await queue.receive({ max: 15 });
  await node.cluster.advance(20_000);
  const { publish_details, deliver_get_details } =
    (await get(node, "queues/%2F/jobs")).body.message_stats;
  assert(publish_details.rate > 1 && publish_details.rate < 4.5, `${publish_details.rate}`);
  assertAlmostEquals(deliver_get_details.rate, publish_details.rate / 3, 0.002);
});

Deno.test("the queue list filters by name or regular expression, in pages", async () => {
  await using node = await HttpNode.start();
  await using client = await node.cluster.connect();
  for (const name of ["mail.1", "mail.2", "Mail.3", "shop/mail.4", `${"a".repeat(60)}!`]) {
    await client.createQueue(name);
  }
  const page = async (path: string): Promise<[string[], number]> => {
    const { items, page_count }: Page = (await get(node, `queues/${path}`)).body;
    return [namesOf(items), page_count];
  };
  const regex = (pattern: string) =>
    `?page=1&use_regex=true&pagination=false&name=${encodeURIComponent(pattern)}&page_size=100`;
  assertEquals(await page(`%2F${regex("^mail\\.[13]$")}`), [["Mail.3", "mail.1"], 1]);
  assertEquals(await page(`shop${regex("^mail")}`), [["mail.4"], 1]);
  assertEquals(await page(`%2F${regex("^(a+)+$")}`), [[], 0]);
  assertEquals(await page("%2F?page=2&page_size=3&name=AIL."), [["shop/mail.4"], 2]);
  assertEquals(await page("%2F?page=1&name=m.il"), [[], 0]);
  assertEquals(await page(`vacant${regex("^mail")}`), [[], 0], "a virtual host without queues");
  for (const query of ["?page=0", "?page=2", "?page=1&page_size=501", "?page=x", regex("(?!a)")]) {
    assertEquals((await get(node, `queues/%2F${query}`)).status, 400, query);
  }
});

Deno.test("the queue routes accept a password or a token, and hide other users' queues", async () => {
  await using node = await HttpNode.start();
  await using first = await node.cluster.connect();
  await first.createQueue("shop/jobs");
  await first.createQueue("bank/jobs");
  assertEquals((await get(node, "queues/shop", "guest:guest")).status, 200);
  const { token: adminToken } = await first.users.add("admin", ["admin"]);
  await using admin = await node.cluster.connect(1, "admin", { token: adminToken });
  const { token } = await admin.users.add("keda", ["monitor=shop/*"]);
  await admin.users.setPassword("keda", hashPassword("sé:cret", new Uint8Array(4)));

  const untagged = await get(node, "queues/shop", "keda:sé:cret");
  assertEquals(untagged.status, 403);
  assertMatch(untagged.body.detail, /requires the permission login=management/);
  assertEquals((await get(node, "queues/shop", `anyone:${token}`)).status, 200);
  await admin.users.edit("keda", ["monitor=shop/*", "login=management"]);

  for (const login of ["keda:sé:cret", `anyone:${token}`]) {
    assertEquals(namesOf((await get(node, "queues/", login)).body), ["shop/jobs"]);
    assertEquals((await get(node, "queues/%2F?page=1", login)).body.total_count, 1);
    assertEquals((await get(node, "queues/shop/jobs", login)).status, 200);
    assertEquals((await get(node, "queues/bank/jobs", login)).status, 403);
    assertEquals((await get(node, "queues/bank/missing", login)).status, 403);
  }
  for (const login of [undefined, "keda:wrong", "admin:sé:cret", "keda:"]) {
    const { status, headers } = await get(node, "queues/shop", login);
    assertEquals([status, headers.get("www-authenticate")], [401, 'Basic realm="FlowMQ"'], login);
  }
  assertEquals((await get(node, "queues/shop", "no colon")).status, 400);
  // A password is valid for these routes only.
  const headers = { authorization: `Basic ${btoa("keda:s\xc3\xa9:cret")}` };
  assertEquals((await node.ask("GET /v1/queues", { headers })).status, 401);
});

Deno.test("the queue routes return no partial count during moves, or without a quorum", async () => {
  await using node = await HttpNode.start({ shards: 2 }, {}, 3);
  {
    await using client = await node.cluster.connect();
    const { partitions } = await client.createQueue("jobs");
    await client.queue("jobs").publish("job");
    let isMoved = false;
    const move = client.queue("jobs").move({ shards: [1 - partitions[0]!.shard] })
      .finally(() => isMoved = true);
    while (!isMoved) {
      const { status, body } = await get(node, "queues/%2F");
      assert(status === 503 || body[0].messages === 1, JSON.stringify(body));
    }
    await move;
  }
  await Promise.all([node.cluster.stopNode(2), node.cluster.stopNode(3)]);
  const paths = ["queues/%2F", "queues/%2F/jobs", "queues/%2F?page=1"];
  const responses = await Promise.all(paths.map((path) => get(node, path)));
  assertEquals(responses.map(({ status }) => status), [503, 503, 503]);
});
