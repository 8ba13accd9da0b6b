import {
  assert,
  assertEquals,
  assertMatch,
  assertRejects,
  assertStringIncludes,
} from "@std/assert";
import { type RunningNode, silentLogger } from "../../../broker/mod.ts";
import { type Client, connect } from "../../../../mod.ts";
import { formatAddress } from "../../../../lib/runtime/address.ts";
import { TestCluster } from "../../../../tests/cluster/test_cluster.ts";
import { repositoryRoot } from "../../../../tests/paths.ts";
import { until } from "../../../../tests/waiting.ts";
import { Overviews } from "../common/overview.ts";
import { type HttpServer, serveHttp } from "../mod.ts";
import { clusterMetrics } from "./cluster_metrics.ts";
import { nodeMetrics, partitionMetrics } from "./metrics.ts";
import { allChecksPass, liveness } from "./readiness.ts";

interface Answer {
  readonly status: number;
  readonly text: string;
}

/** The HTTP port of a node. */
class Port implements AsyncDisposable {
  readonly #server: HttpServer;

  constructor(cluster: TestCluster, id = 1) {
    const node = cluster.nodes.get(id)!;
    const listen = { hostname: node.clientAddress.hostname, port: 0 };
    this.#server = serveHttp(node, cluster.portRuntime, { listen, log: silentLogger });
    node.announceHttpPort(this.#server.address.port);
  }

  get address(): string {
    return formatAddress(this.#server.address);
  }

  async get(path: string, token?: string, method = "GET"): Promise<Answer> {
    const headers = token === undefined ? {} : { authorization: `Bearer ${token}` };
    const url = `http://${formatAddress(this.#server.address)}${path}`;
    const response = await fetch(url, { method, headers });
    return { status: response.status, text: await response.text() };
  }

  /** Returns metric values by name and labels. */
  async metrics(path = "/metrics"): Promise<Map<string, number>> {
    const { status, text } = await this.get(path);
    assertEquals(status, 200, text);
    return new Map(
      text.split("\n").filter((line) => /^\w/.test(line)).map((line) => {
        const at = line.lastIndexOf(" ");
        return [line.slice(0, at), Number(line.slice(at + 1))];
      }),
    );
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#server.close();
  }
}

/** Creates a queue with messages in every state, and a consumer that has leased some of them. */
async function use(client: Client, name: string) {
  await client.createQueue(name, { partitions: 4 });
  const queue = client.queue(name);
  await queue.publishBatch(Array.from({ length: 20 }, (_, i) => ({ body: `${i}` })));
  await queue.publish("later", { delayMs: 3_600_000 });
  const consumer = queue.consume({ prefetch: 2 });
  const iterator = consumer[Symbol.asyncIterator]();
  const next = async () => (await iterator.next()).value!;
  await (await next()).ack();
  await (await next()).reject("broken");
  await (await next()).nack({ delayMs: 0 });
  return consumer;
}

Deno.test("the metrics of a node with two threads agree with flowmq queue info", async () => {
  await using cluster = await TestCluster.start(1, { shards: 4, threads: 2 });
  await using client = await cluster.connect();
  await using _jobs = await use(client, "jobs");
  await using _mails = await use(client, "mails");
  await until("the dead letters have arrived, and consumers are at all partitions", async () => {
    const reports = await client.queueReports();
    return reports.filter(({ name, ready }) => name.endsWith(".dead") && ready === 1).length ===
        2 &&
      reports.filter(({ consumers }) => consumers === 4).length === 2;
  });
  await client.createQueue("gone");
  await client.queue("gone").publish("hello");
  await client.deleteQueue("gone");
  await using port = new Port(cluster);
  const reports = [await client.queue("jobs").info(), await client.queue("mails").info()];
  const total = (count: "ready" | "leased" | "delayed" | "consumers" | "redelivered") =>
    reports.reduce((sum, report) => sum + report[count], 0);

  const metrics = await port.metrics();
  const valueOf = (name: string) => metrics.get(`flowmq_${name}`);
  assertEquals(valueOf("messages_ready"), total("ready"));
  assertEquals(valueOf("messages_leased"), total("leased"));
  assertEquals(valueOf("messages_delayed"), total("delayed"));
  assertEquals(valueOf("messages_dead"), 2);
  assertEquals(valueOf("consumers"), total("consumers"));
  assertEquals(valueOf("messages_acked_total"), 2);
  assertEquals(valueOf("messages_dead_lettered_total"), 2);
  assertEquals(valueOf("messages_redelivered_total"), total("redelivered"));
  // What was published to a queue stays counted when the queue is deleted.
  assertEquals(valueOf("messages_published_total"), 2 * 21 + 1);
  assert(valueOf("oldest_message_age_seconds")! > 0);
  assert(valueOf("log_sync_seconds_count")! >= 4);
  assert(valueOf('event_loop_delay_seconds_bucket{thread="0",le="+Inf"}')! > 0);
  assertEquals(valueOf("log_sync_seconds_count"), valueOf('log_sync_seconds_bucket{le="+Inf"}'));

  const paths = ["queue=jobs", "queue=mails&queue=jo*"];
  for (const [at, path] of paths.entries()) {
    const detailed = await port.metrics(`/metrics/detailed?${path}`);
    assertEquals([...detailed.keys()].some((name) => name.includes("mails")), at === 1);
    for (const { partition, ready, leased, published, acked } of reports[0]!.partitions) {
      const labels = `{queue="jobs",partition="${partition}"}`;
      assertEquals(detailed.get(`flowmq_queue_messages_ready${labels}`), ready);
      assertEquals(detailed.get(`flowmq_queue_messages_leased${labels}`), leased);
      assertEquals(detailed.get(`flowmq_queue_messages_published_total${labels}`), published);
      assertEquals(detailed.get(`flowmq_queue_messages_acked_total${labels}`), acked);
    }
  }
});

Deno.test("each message is counted by one node", async () => {
  await using cluster = await TestCluster.start(3, { shards: 2 });
  await using client = await cluster.connect();
  await client.createQueue("jobs", { partitions: 2 });
  await client.queue("jobs").publishBatch(Array.from({ length: 9 }, (_, i) => ({ body: `${i}` })));
  await using ports = new AsyncDisposableStack();
  const open = Array.from(cluster.nodes.keys(), (id) => ports.use(new Port(cluster, id)));
  // While leaders change, messages may count twice or not at all.
  await until("the nodes agree", async () => {
    const all = await Promise.all(open.map((port) => port.metrics()));
    const sum = (name: string) => all.reduce((sum, one) => sum + one.get(`flowmq_${name}`)!, 0);
    const isLed = (shard: number) =>
      sum(`shard_has_leader{shard="${shard}"}`) === 3 &&
      sum(`shard_is_leader{shard="${shard}"}`) === 1;
    return isLed(0) && isLed(1) && sum("messages_ready") === 9;
  });
});

Deno.test("docs/reference/metrics.md has all metrics", async () => {
  await using cluster = await TestCluster.start(1);
  const node = cluster.nodes.get(1)!;
  const { clusterId } = node;
  const status = { ...node.status(), certificateEndsAtMs: 0 };
  const all = nodeMetrics({ status, clusterId, threads: await node.measure({}) });
  const page = await Deno.readTextFile(`${repositoryRoot}docs/reference/metrics.md`);
  const rows = [...page.matchAll(/^(?:\| `(\w+)` +\| (•| ) +\||- `(\w+)`)/gm)]
    .map(([, name, mark, item]) => ({ name: name ?? item!, isOfQueues: mark === "•" }));
  assertEquals(
    rows.map(({ name }) => `flowmq_${name}`).sort(),
    all.map(({ name }) => name).sort(),
  );
  assertEquals(
    [...rows.filter(({ isOfQueues }) => isOfQueues).map(({ name }) => name), "paused"]
      .map((name) => `flowmq_queue_${name}`).sort(),
    partitionMetrics([]).map(({ name }) => name).sort(),
  );
});

Deno.test("a node is ready while it has a leader, and reports why it is not", async () => {
  await using cluster = await TestCluster.start(3);
  await cluster.leader();
  await using port = new Port(cluster);
  await until("the node is ready", async () => (await port.get("/readyz")).status === 200);
  assertMatch((await port.get("/readyz?verbose")).text, /^ready\n\[\+\] shard 0 is led by /);
  await cluster.stopNode(2);
  await cluster.stopNode(3);
  await until("the node is not ready", async () => (await port.get("/readyz")).status === 503);
  assertEquals((await port.get("/readyz")).text, "not ready\n");
  assertEquals((await port.metrics()).get("flowmq_ready"), 0);
  await until("the node knows why", async () => {
    const { text } = await port.get("/readyz?verbose");
    return text.includes("[-] shard 0 has no leader") && text.includes("cannot connect to node 3");
  });
  // The node stays live, because restarting it would not help.
  assertEquals((await port.get("/livez")).status, 200);
});

Deno.test("a node with a stalled disk fails the liveness check", async () => {
  const writes = { boundsMs: [], counts: [0], totalMs: 0, stalledMs: 40_000 };
  const node = {
    measure: () => Promise.resolve([{ clients: 0, shards: [{ writes }] }]),
    status: () => ({ isDiskLow }),
  } as unknown as RunningNode;
  let isDiskLow = false;
  assertEquals(allChecksPass(await liveness(node)), false);
  // A stall on a full disk passes the check, because the writes are only waiting for free space.
  isDiskLow = true;
  assertEquals(allChecksPass(await liveness(node)), true);
});

Deno.test("on a cluster with users, health details and metrics require the monitor permission", async () => {
  await using cluster = await TestCluster.start(1);
  await using first = await cluster.connect();
  const ann = await first.users.add("ann", ["admin"]);
  await using admin = await connect(cluster.server(), { token: ann.token });
  const { token: watcher } = await admin.users.add("prometheus", ["monitor=jobs"]);
  const { token: worker } = await admin.users.add("worker", ["consume=jobs"]);
  for (const name of ["jobs", "salaries"]) await admin.createQueue(name);
  await using port = new Port(cluster);

  assertEquals(await port.get("/readyz?verbose"), { status: 200, text: "ready\n" });
  assertEquals(await port.get("/readyz?verbose", worker), { status: 200, text: "ready\n" });
  assertStringIncludes((await port.get("/readyz?verbose", watcher)).text, "led by this node");
  assertStringIncludes(
    (await port.get("/livez?verbose", watcher)).text,
    "disk writes are not stalled",
  );

  for (const path of ["/metrics", "/metrics/detailed?queue=*", "/metrics/targets"]) {
    assertEquals((await port.get(path)).status, 401);
    assertEquals((await port.get(path, "wrong")).status, 401);
    assertEquals((await port.get(path, worker)).status, 403);
    assertEquals((await port.get(path, watcher)).status, 200);
  }
  const { text } = await port.get("/metrics/detailed?queue=*", watcher);
  assertEquals([text.includes("jobs"), text.includes("salaries")], [true, false]);

  // Totals would reveal the traffic of the other queues.
  const totals = /^flowmq_(messages_|oldest_|consumers|queues_)/m;
  const restricted = (await port.get("/metrics", watcher)).text;
  assertEquals([totals.test(restricted), restricted.includes("flowmq_ready 1")], [false, true]);
  const { token: global } = await admin.users.add("global", ["monitor"]);
  for (const token of [global, ann.token]) {
    assertMatch((await port.get("/metrics", token)).text, totals);
  }
});

Deno.test("metrics name no policy to a user who may monitor only some queues", async () => {
  await using cluster = await TestCluster.start(1);
  await using first = await cluster.connect();
  const ann = await first.users.add("ann", ["admin"]);
  await using admin = await connect(cluster.server(), { token: ann.token });
  const { token } = await admin.users.add("shop", ["monitor=shop*"]);
  await admin.policies.set("secret", { pattern: "secret.*", maxQueues: 7 });
  await admin.createQueue("secret.jobs");
  await using port = new Port(cluster);
  const { status, text } = await port.get("/metrics", token);
  assertEquals([status, text.includes("secret")], [200, false]);
  const all = await port.get("/metrics", ann.token);
  assertStringIncludes(all.text, 'flowmq_policy_queues_max{policy="secret"} 7');
});

Deno.test("an invalid request gets an error with the reason", async () => {
  await using cluster = await TestCluster.start(1);
  await using port = new Port(cluster);
  await using client = await cluster.connect();
  await client.createQueue("wide", { partitions: 1_000 });
  await client.createQueue("wider");
  assertEquals((await port.get("/metrics", undefined, "POST")).status, 405);
  assertEquals((await port.get("/metrics/x")).status, 404);
  assertEquals((await port.get("/metrics/detailed")).status, 400);
  const many = await port.get("/metrics/detailed?queue=wide*");
  assertEquals(many.status, 400);
  assertStringIncludes(many.text, "These queues have 1001 partitions, and the limit is 1000");
});

Deno.test("a queue that does not exist yet has no metrics, and is no error", async () => {
  await using cluster = await TestCluster.start(1);
  await using port = new Port(cluster);
  for (const queue of ["jobs", "mail.*"]) {
    assertEquals(await port.get(`/metrics/detailed?queue=${queue}`), { status: 200, text: "" });
  }
});

Deno.test("a delay does not count as waiting for a consumer", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  await using port = new Port(cluster);
  await client.createQueue("jobs");
  const startMs = cluster.now();
  await client.queue("jobs").publish("later", { delayMs: 20_000 });
  await cluster.advance(20_000);
  await until(
    "the message has waited",
    async () => (await port.metrics()).get("flowmq_oldest_message_age_seconds")! > 0,
  );
  const ages = [
    (await port.metrics()).get("flowmq_oldest_message_age_seconds")!,
    (await port.metrics("/metrics/detailed?queue=jobs")).get(
      'flowmq_queue_oldest_message_age_seconds{queue="jobs",partition="0"}',
    )!,
  ];
  const sinceDue = (cluster.now() - startMs - 19_990) / 1_000;
  assert(ages.every((age) => age > 0 && age <= sinceDue), `${ages} within ${sinceDue}`);
});

Deno.test("per-queue counters count each message once when leaders move and return", async () => {
  await using cluster = await TestCluster.start(3);
  await using client = await cluster.connect();
  await client.createQueue("jobs");
  await using ports = new AsyncDisposableStack();
  const open = new Map(Array.from(cluster.nodes, ([id]) => [id, ports.use(new Port(cluster, id))]));
  const name = 'flowmq_queue_messages_published_total{queue="jobs",partition="0"}';
  const leader = () =>
    cluster.nodes.values().find((node) => node.status().shards[0]!.role === "leader")?.nodeId;
  const expected = new Map([[1, 0], [2, 0], [3, 0]]);
  for (const next of [1, 2, 1, 3]) {
    await client.cluster.drainNode(next, { end: true });
    for (const id of open.keys()) if (id !== next) await client.cluster.drainNode(id);
    await until(`node ${next} leads`, () => leader() === next);
    await client.queue("jobs").publishBatch([{ body: "a" }, { body: "b" }]);
    expected.set(next, expected.get(next)! + 2);
    for (const [id, port] of open) {
      assertEquals(
        (await port.metrics("/metrics/detailed?queue=jobs")).get(name),
        expected.get(id),
      );
    }
  }
  const metrics = await open.get(3)!.metrics();
  assert(metrics.get('flowmq_leader_changes_total{shard="0"}')! >= 3);
  assertEquals(
    ["active", "drained"].map((state) => metrics.get(`flowmq_members{state="${state}"}`)),
    [1, 2],
  );
});

Deno.test("every node reports the fault tolerance and the targets of the whole cluster", async () => {
  await using cluster = await TestCluster.start(5);
  await using ports = new AsyncDisposableStack();
  const open = [1, 2, 3, 4, 5].map((id) => ports.use(new Port(cluster, id)));
  const targets = async () => {
    const groups: { targets: string[] }[] = JSON.parse(
      (await open[0]!.get("/metrics/targets")).text,
    );
    return groups.flatMap(({ targets }) => targets);
  };
  await until("all HTTP ports are known", async () => (await targets()).length === 5);
  assertEquals(await targets(), open.map(({ address }) => address));
  for (const [tolerance, next] of [[2, 5], [1, 4], [0, undefined]] as const) {
    await until(`${tolerance} nodes can fail`, async () => {
      const all = await Promise.all(open.slice(0, 3).map((port) => port.metrics()));
      return all.every((one) =>
        one.get("flowmq_fault_tolerance") === tolerance && one.get("flowmq_voters") === 5
      );
    });
    if (next !== undefined) await cluster.stopNode(next);
  }
});

Deno.test("an HTTP receiver counts as a consumer in the overview, the API, explain and the metrics", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  await using port = new Port(cluster);
  await client.createQueue("idle");
  await client.createQueue("jobs", { partitions: 2 });
  for (let i = 0; i < 8; i++) await client.queue("jobs").publish("job", { key: String(i) });
  const overviews = new Overviews(client);
  let overview = await overviews.get();
  const summary = async () => {
    overview = await overviews.get(overview);
    return [...overview.queues.values()].map((one) => `${one.condition} ${one.consumers}`).join();
  };
  assertEquals(await summary(), "empty 0,noConsumer 0");

  // A poll of an empty queue writes no log entry, but its receiver must still be counted.
  await port.get("/v1/queues/idle/messages:receive?wait=0s", undefined, "POST");
  await port.get("/v1/queues/jobs/messages:receive", undefined, "POST");
  await until("the overview counts both", async () => await summary() === "empty 1,busy 1");
  assertEquals(JSON.parse((await port.get("/v1/queues/jobs")).text).consumers, 1);
  assertEquals((await client.explain("jobs")).map(({ reason }) => reason), [
    "noCredit",
    "noCredit",
  ]);
  assert((await port.metrics()).get("flowmq_consumers")! >= 2);
  const detailed = await port.metrics("/metrics/detailed?queue=idle");
  assertEquals(detailed.get('flowmq_queue_consumers{queue="idle",partition="0"}'), 1);
  const [, jobs] = await client.liveReports().next();
  assert(jobs!.partitions.some(({ progressAtMs }) => progressAtMs !== undefined));
});

Deno.test("paused queues are counted", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  await using port = new Port(cluster);
  for (const name of ["jobs", "mails"]) await client.createQueue(name);
  await client.queue("jobs").pause();
  assertEquals((await port.metrics()).get("flowmq_queues_paused"), 1);
  const detailed = await port.metrics("/metrics/detailed?queue=*");
  assertEquals(
    ["jobs", "mails"].map((name) =>
      detailed.get(`flowmq_queue_paused{queue="${name}",partition="0"}`)
    ),
    [1, 0],
  );
});

Deno.test("the time of the last backup is reported by scope", async () => {
  await using cluster = await TestCluster.start(1);
  const node = cluster.nodes.get(1)!;
  const [thread] = await node.measure({ alive: true });
  const samples = (lastBackups: { fullAtMs?: number }) => {
    const shards = thread!.shards.map((shard) => ({
      ...shard,
      cluster: { ...shard.cluster!, lastBackups },
    }));
    return clusterMetrics(node.status(), shards, false).find(({ name }) =>
      name.includes("last_backup")
    )!
      .samples;
  };
  assertEquals(samples({}), []);
  assertEquals(samples({ fullAtMs: 5_000 }), [{ value: 5, labels: { scope: "full" } }]);
});

Deno.test("publishes are timed when confirmed, and counted by reason when rejected", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  await using port = new Port(cluster);
  await client.createQueue("jobs", { maxMessages: 2, messageBytesMax: 1_024 });
  const queue = client.queue("jobs");
  await assertRejects(() => queue.publish("x".repeat(2_000)));
  for (const body of ["a", "b"]) await queue.publish(body);
  await assertRejects(() => queue.publish("c", { timeoutMs: 300 }));
  const metrics = await port.metrics();
  const rejected = (reason: string) =>
    metrics.get(`flowmq_publishes_rejected_total{reason="${reason}"}`)!;
  assertEquals([rejected("messageTooLarge"), rejected("diskFull")], [1, 0]);
  assert(rejected("queueFull") >= 1);
  assertEquals(metrics.get("flowmq_publish_duration_seconds_count"), 2);
  assert(metrics.get("flowmq_publish_duration_seconds_sum")! > 0);
});

Deno.test("a leader reports a hung peer as disconnected although its connections are open", async () => {
  await using cluster = await TestCluster.start(1);
  const own = cluster.nodes.get(1)!.status();
  const peers = [2, 3].map((nodeId) => ({ nodeId, address: null, isConnected: true }));
  const followers = [{ nodeId: 3, state: "silent", hasVote: true, durableIndex: 0 }];
  const status = { ...own, peers, shards: [{ ...own.shards[0]!, followers }] };
  const { samples } = nodeMetrics({ status, clusterId: "", threads: [] }).find(({ name }) =>
    name === "flowmq_peer_connected"
  )!;
  assertEquals(samples.map(({ value }) => value), [1, 0]);
});
