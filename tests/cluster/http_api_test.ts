import { assertEquals } from "@std/assert";
import { Errors } from "npm:typebox@1.4.13/schema";
import { HttpNode, type HttpRequestOptions } from "./http_port.ts";
import { grantUntilAllowed } from "./named_permissions.ts";

type Json = Record<string, unknown>;

interface Described {
  readonly operationId: string;
  readonly responses: { [status: string]: { content?: { [type: string]: { schema: Json } } } };
}

/** Inlines the references of a schema, and forbids undocumented fields. */
function strict(schema: unknown, all: Record<string, Json>): unknown {
  if (Array.isArray(schema)) return schema.map((one) => strict(one, all));
  if (typeof schema !== "object" || schema === null) return schema;
  const { $ref, allOf, ...rest } = schema as { $ref?: string; allOf?: Json[] };
  if ($ref !== undefined) return strict(all[$ref.split("/").at(-1)!], all);
  if (allOf !== undefined) {
    const parts = allOf.map((one) => strict(one, all) as { properties: Json; required: string[] });
    return {
      type: "object",
      properties: Object.assign({}, ...parts.map(({ properties }) => properties)),
      required: parts.flatMap(({ required }) => required),
      additionalProperties: false,
    };
  }
  const parts = Object.entries(rest).map(([name, one]) => [name, strict(one, all)]);
  const isClosed = "properties" in rest && !("additionalProperties" in rest);
  return { ...Object.fromEntries(parts), ...(isClosed ? { additionalProperties: false } : {}) };
}

/** Its ticket is set once the batch is created. */
const seal = { ticket: "", count: 1 };

const subscription = { target: "orders", pattern: "a.*", headers: { x: null }, match: "any" };

/** The request and expected status for each operation, in execution order. */
const tries: Record<string, readonly [what: string, status: number, asked?: HttpRequestOptions]> = {
  createQueue: ["POST /v1/queues", 201, {
    body: { name: "orders", historyMs: 600_000, tags: { team: "bar" } },
  }],
  ensureQueue: ["PUT /v1/queues/orders", 200, { body: { maxDeliveries: 3 } }],
  editQueue: ["PATCH /v1/queues/orders", 200, { body: { leaseMs: 60_000 } }],
  publishMessage: ["POST /v1/queues/orders/messages?key=a&header=x:y&priority=3", 201, {
    body: "one",
  }],
  receiveMessages: ["POST /v1/queues/orders/messages:receive?max=5&wait=1s&lease=1m", 200],
  listJobs: ["GET /v1/queues/orders/jobs?state=waiting", 200],
  getCustomJob: ["GET /v1/queues/orders/jobs/first", 404],
  cancelCustomJob: ["POST /v1/queues/orders/jobs/first:cancel", 404],
  getJob: ["GET /v1/queues/orders/messages/0/0/job", 200],
  // An unknown lease. `jobs_test.ts` has the other cases.
  reportProgress: ["POST /v1/queues/orders/messages:progress", 404, {
    body: { leaseId: "1.0.1", progress: 50 },
  }],
  saveCheckpoint: ["POST /v1/queues/orders/messages:checkpoint", 404, {
    body: { leaseId: "1.0.1", checkpoint: { page: 2 } },
  }],
  promoteCustomJob: ["POST /v1/queues/orders/jobs/first:promote", 404],
  explainCustomJob: ["GET /v1/queues/orders/jobs/first/explanation", 404],
  startCooldown: ["POST /v1/queues/orders/cooldowns?for=1m", 200],
  listCooldowns: ["GET /v1/queues/orders/cooldowns", 200],
  liftCooldowns: ["DELETE /v1/queues/orders/cooldowns", 200],
  settleMessages: ["POST /v1/queues/orders/messages:settle?nack=LEASE&delay=0", 200],
  peekMessages: ["GET /v1/queues/orders/messages?max=5&state=ready&preview=1", 200],
  getMessage: ["GET /v1/queues/orders/messages/0/0", 200],
  getMessageHistory: ["GET /v1/queues/orders/messages/0/0/history", 200],
  explainMessage: ["GET /v1/queues/orders/messages/0/0/explanation", 200],
  promoteMessage: ["POST /v1/queues/orders/messages/0/0:promote", 200],
  removeMessage: ["DELETE /v1/queues/orders/messages/0/0", 200],
  cancelJob: ["POST /v1/queues/orders/messages/0/0:cancel", 200],
  makeRequest: ["POST /v1/queues/orders/requests?timeout=300ms", 504, { body: "one" }],
  listQueues: ["GET /v1/queues?tag=team=bar", 200],
  getQueue: ["GET /v1/queues/orders", 200],
  getActivity: ["GET /v1/queues/orders/activity", 200],
  getStorage: ["GET /v1/queues/orders/storage", 200],
  getIncoming: ["GET /v1/queues/orders/incoming", 200],
  explainQueue: ["GET /v1/queues/orders/explanation", 200],
  pauseQueue: ["POST /v1/queues/orders:pause", 204],
  resumeQueue: ["POST /v1/queues/orders%3Aresume", 204],
  replayQueue: ["POST /v1/queues/orders:replay?since=10m", 200],
  purgeQueue: ["POST /v1/queues/orders:purge?leased=true", 200],
  editCluster: ["PATCH /v1/cluster", 200, { body: { shards: 2 } }],
  moveQueue: ["POST /v1/queues/orders:move", 200, { body: { shards: [1] } }],
  cancelMove: ["POST /v1/queues/orders:cancelMove", 200],
  spreadQueues: ["POST /v1/cluster:spread", 200],
  listDeadLetters: ["GET /v1/queues/orders/dead-letters?max=5&reason=expired", 200],
  searchDeadLetters: ["GET /v1/queues/orders/dead-letters:search?text=timeout", 200],
  deleteDeadLetters: ["POST /v1/queues/orders/dead-letters:delete", 409, {
    body: { ids: ["orders.dead/0/99"] },
  }],
  redriveDeadLetters: ["POST /v1/queues/orders/dead-letters:redrive", 409, {
    body: { ids: ["orders/0/99"] },
  }],
  startRedrive: ["POST /v1/queues/orders/redrives", 201, { body: { ratePerSecond: 100 } }],
  listRedrives: ["GET /v1/queues/orders/redrives", 200],
  cancelRedrive: ["POST /v1/queues/orders/redrives/REDRIVE:cancel", 200],
  purgeDeadLetters: ["POST /v1/queues/orders/dead-letters:purge", 200],
  createBatch: ["POST /v1/queues/albums/batches", 201, { body: { body: "album 7" } }],
  sealBatch: ["POST /v1/queues/albums/batches/0/0:seal", 200, { body: seal }],
  getBatch: ["GET /v1/queues/albums/batches/0/0", 200],
  listBatchMembers: ["GET /v1/queues/albums/batches/0/0/members", 200],
  cancelBatch: ["POST /v1/queues/albums/batches/0/0:cancel", 200],
  listBatches: ["GET /v1/queues/albums/batches", 200],
  addSchedule: ["POST /v1/queues/orders/schedules", 201, {
    body: { id: "daily", cron: "0 6 * * *", timeZone: "Europe/Berlin", body: "sales" },
  }],
  ensureSchedule: ["PUT /v1/queues/orders/schedules/daily", 200, {
    body: { everyMs: 5_000, body: "again", delayMs: 1, unique: "u", uniqueUntil: "delivery" },
  }],
  listSchedules: ["GET /v1/queues/orders/schedules", 200],
  pauseSchedule: ["POST /v1/queues/orders/schedules/daily:pause", 200],
  resumeSchedule: ["POST /v1/queues/orders/schedules/daily:resume", 200],
  removeSchedule: ["DELETE /v1/queues/orders/schedules/daily", 204],
  createTopic: ["POST /v1/topics", 201, { body: { name: "news", tags: { team: "bar" } } }],
  ensureTopic: ["PUT /v1/topics/news", 200, { body: { fallback: "orders" } }],
  editTopic: ["PATCH /v1/topics/news", 200, { body: { changeTags: { cost: "1" } } }],
  subscribe: ["POST /v1/topics/news/subscriptions", 201, { body: subscription }],
  listTopicSubscriptions: ["GET /v1/topics/news/subscriptions?max=1", 200],
  listQueueSubscriptions: ["GET /v1/queues/orders/subscriptions?text=news", 200],
  routeMessage: ["GET /v1/topics/news/route?routing-key=a.b&header=x:y", 200],
  publishToTopic: ["POST /v1/topics/news/messages?routing-key=a.b", 201, { body: "one" }],
  listTopics: ["GET /v1/topics?tag=team=bar", 200],
  getTopic: ["GET /v1/topics/news", 200],
  unsubscribe: ["POST /v1/topics/news/subscriptions:remove", 200, { body: subscription }],
  deleteTopic: ["DELETE /v1/topics/news?if-unused=true", 204],
  setPolicy: ["PUT /v1/policies/all", 200, {
    body: { pattern: "*", defaults: { order: "key" }, limits: { maxBytes: 1e9 }, maxQueues: 99 },
  }],
  listPolicies: ["GET /v1/policies?queue=orders", 200],
  getPolicy: ["GET /v1/policies/all", 200],
  deletePolicy: ["DELETE /v1/policies/all", 204],
  listConnections: ["GET /v1/connections?protocol=http&node=1&max=1", 200],
  removeProducers: ["DELETE /v1/producers?user=ann", 200],
  closeConnection: ["DELETE /v1/connections/1-0-a-1", 404],
  getCluster: ["GET /v1/cluster", 200],
  listNodes: ["GET /v1/nodes", 200],
  getNode: ["GET /v1/nodes/1", 200],
  drainNode: ["PATCH /v1/nodes/1", 200, { body: { isDrained: false } }],
  removeNode: ["DELETE /v1/nodes/9", 404],
  watch: ["GET /v1/watch", 200],
  getTrend: ["GET /v1/queues/orders/trend", 200],
  getClusterTrend: ["GET /v1/trend", 200],
  whoAmI: ["GET /v1/whoami", 200],
  deleteQueue: ["DELETE /v1/queues/orders", 204],
  addUser: ["POST /v1/users", 201, { body: { name: "root", allow: ["admin"], label: "laptop" } }],
  listUsers: ["GET /v1/users", 200],
  addToken: ["POST /v1/users/root/tokens", 201, { body: { endsAt: "2100-01-01T00:00:00Z" } }],
  editUser: ["PATCH /v1/users/root", 200, { body: { allow: ["admin", "monitor"] } }],
  removeToken: ["DELETE /v1/users/root/tokens/TOKEN", 204],
  removeUser: ["DELETE /v1/users/shop", 204],
};

/** The first event of a stream, or the whole body of any other response. */
async function firstOf(response: Response): Promise<Json> {
  if (response.headers.get("content-type") !== "application/jsonl") return await response.json();
  const reader = response.body!.getReader();
  const { value } = await reader.read();
  await reader.cancel();
  return JSON.parse(new TextDecoder().decode(value));
}

Deno.test("the API implements every operation of /openapi.json, and responses match its schemas", async () => {
  await using node = await HttpNode.start();
  const api = await node.json("GET /openapi.json") as {
    openapi: string;
    paths: Record<string, Record<string, Described>>;
    components: { schemas: Record<string, Json> };
  };
  assertEquals(api.openapi, "3.1.0");
  const described = Object.values(api.paths).flatMap((path) => Object.values(path));
  const names = described.map(({ operationId }) => operationId);
  assertEquals(names.toSorted(), Object.keys(tries).toSorted());
  // A background redrive needs an existing dead-letter queue.
  await node.json("PUT /v1/queues/orders.dead");
  const headers: Record<string, string> = {};
  /** Values that later requests refer to. */
  const known = { TOKEN: "", LEASE: "", REDRIVE: "" };
  for (const [name, [what, status, asked]] of Object.entries(tries)) {
    // Every operation that ends accepts a timeout.
    const timed = name === "watch" || what.includes("timeout=")
      ? what
      : `${what}${what.includes("?") ? "&" : "?"}timeout=30s`;
    const response = await node.ask(
      timed.replace(/TOKEN|LEASE|REDRIVE/, (name) => known[name as keyof typeof known]),
      { headers, ...asked },
    );
    if (response.status !== status) assertEquals(await response.text(), `${name}: ${status}`);
    const { responses } = described.find(({ operationId }) => operationId === name)!;
    const { content } = responses[status] ?? responses["default"]!;
    const type = response.headers.get("content-type");
    if (content === undefined) {
      assertEquals(await response.text(), "", name);
      continue;
    }
    const value = await firstOf(response);
    const schema = strict(content[type!]!.schema, api.components.schemas) as Json;
    assertEquals(Errors(schema, value)[1], [], `${name}: ${JSON.stringify(value)}`);
    if (name === "addUser") headers["authorization"] = `Bearer ${value["token"]}`;
    // The last admin cannot be removed.
    if (name === "listUsers") {
      await node.ask("POST /v1/users", { headers, body: { name: "shop", allow: ["publish"] } });
    }
    if (name === "addToken") known.TOKEN = (value["tokens"] as { id: string }[])[1]!.id;
    if (name === "createBatch") seal.ticket = value["ticket"] as string;
    if (name === "startRedrive") known.REDRIVE = value["id"] as string;
    if (name === "receiveMessages") {
      known.LEASE = (value["messages"] as { leaseId: string }[])[0]!.leaseId;
    }
  }
  assertEquals(node.errors, []);
});

Deno.test("a publish to a topic accepts fail-when-full", async () => {
  await using node = await HttpNode.start();
  await node.json("PUT /v1/topics/orders");
  const { status } = await node.ask("POST /v1/topics/orders/messages?fail-when-full=true", {
    body: "a",
  });
  assertEquals(status, 201);
});

Deno.test("granting the permission that a denial names allows each operation", async () => {
  await using node = await HttpNode.start();
  await node.json("PUT /v1/queues/orders.dead");
  await using stranger = await node.cluster.connect();
  const { token } = await stranger.users.add("admin", ["admin"]);
  await using admin = await node.cluster.connect(1, "test", { token });
  for (const [name, [what, , asked]] of Object.entries(tries)) {
    // With a second shard, a new permission would take effect only after it was copied there.
    if (name === "editCluster") continue;
    await grantUntilAllowed(admin, name, async (token) => {
      const headers = { authorization: `Bearer ${token}` };
      const response = await node.ask(what.replace("LEASE", "1.0.1"), { headers, ...asked });
      return response.status === 403 ? (await response.json()).detail : undefined;
    });
  }
  assertEquals(node.errors, []);
});

Deno.test("/openapi.json declares int64 for every integer that can exceed 32 bits", async () => {
  await using node = await HttpNode.start();
  const offsetFormats = new Set<string>();
  JSON.parse(await (await node.ask("GET /openapi.json")).text(), (name, value) => {
    if (!JSON.stringify(value?.type)?.match(/^[^{]*"integer"/)) return value;
    assertEquals(value.format, value.maximum <= 0x7fff_ffff ? undefined : "int64", name);
    if (name === "offset") offsetFormats.add(value.format);
    return value;
  });
  assertEquals([...offsetFormats], ["int64"]);
});

Deno.test("/openapi.json declares double for every number", async () => {
  await using node = await HttpNode.start();
  const formats = new Set<string>();
  JSON.parse(await (await node.ask("GET /openapi.json")).text(), (_name, value) => {
    if ([value?.type].flat().includes("number")) formats.add(value.format);
    return value;
  });
  assertEquals([...formats], ["double"]);
});
