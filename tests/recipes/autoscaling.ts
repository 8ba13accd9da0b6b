/**
 * Evaluates the triggers of deploy/keda/ against a cluster and a real Prometheus. KEDA itself does
 * not run: the two functions at the end follow its scalers.
 *
 * @module
 */

import { assert, assertEquals } from "@std/assert";
import { parseAll } from "@std/yaml";
import { repositoryRoot } from "../paths.ts";
import { type Prometheus, startPrometheus } from "../prometheus.ts";
import { until } from "../waiting.ts";
import { get, httpAddressOf, type RecipeCluster } from "./recipe_cluster.ts";

type Trigger = Readonly<Record<string, string>>;

/** The number of jobs, or the reason for which KEDA leaves the workers as they are. */
type Reading = number | "no series" | "several series" | "request failed";

export async function testAutoscaling({ test, admin }: RecipeCluster): Promise<void> {
  const { nodes } = test.cluster;
  const { token } = await admin.users.add("keda", ["monitor"]);
  await admin.createQueue("orders", { partitions: 3, leaseMs: 3_600_000 });
  await using prometheus = await startPrometheus(nodes.map(httpAddressOf), token);
  const [byPrometheus, byHttp] = [triggerOf("prometheus"), triggerOf("rabbitmq")];
  const query = () => prometheusScaler(prometheus, byPrometheus);
  const request = (node = nodes.find(({ running }) => running)!) =>
    rabbitMqScaler(httpAddressOf(node), `keda:${token}`, byHttp);
  const untilBoth = async (jobs: number) => {
    await until(`Prometheus reports ${jobs} jobs`, async () => await query() === jobs, 120);
    await until(`the queue route reports ${jobs} jobs`, async () => await request() === jobs);
  };

  await untilBoth(0);
  const queue = admin.queue("orders");
  for (const partition of [0, 1, 2]) {
    await using producer = await queue.producer(`p${partition}`, { partition });
    for (const sequence of [0, 1]) await producer.publish("job", { sequence });
  }
  await queue.publish("later", { delayMs: 3_600_000 });
  await untilBoth(6);

  const running: string[] = [];
  await until("all jobs are running", async () => {
    running.push(...(await queue.receive({ max: 6 })).map(({ leaseId }) => leaseId));
    return running.length === 6;
  });
  await queue.settle([{ leaseId: running[0]!, operation: "ack" }]);
  await untilBoth(5);
  assertEquals((await queue.info()).ready, 0);
  // KEDA's request with `useRegex`, for which the executable loads a library.
  const list = "api/queues/%2F?page=1&use_regex=true&pagination=false&name=%5Eord&page_size=100";
  const [, page] = await get(
    `http://${httpAddressOf(nodes[0]!)}/${list}`,
    `Basic ${btoa(`:${token}`)}`,
  );
  assertEquals(JSON.parse(page).items[0].messages, 5);

  // While the nodes are healthy, Prometheus lacks the leader of one partition.
  await assertPartialScrapeFails(prometheus, byPrometheus);

  const { shard } = (await queue.info()).partitions[0]!;
  const { shards } = await admin.cluster.metadata();
  const leader = test.cluster.node(shards[shard]!.leader);
  const readings = new Set<Reading>();
  await leader.kill();
  await until("Prometheus has seen the failover", async () => {
    const isUp = `up{job="flowmq-queues",instance="${httpAddressOf(leader)}"} == 1`;
    const hasNoticed = (await prometheus.query(isUp)).length === 0;
    const both = [await query(), await request()];
    both.forEach((one) => readings.add(one));
    return hasNoticed && both.every((one) => one === 5);
  }, 120);

  const [second, last] = nodes.filter(({ running }) => running);
  await second!.kill();
  assertEquals(await request(last), "request failed");
  await until("the query fails without a quorum", async () => {
    const reading = await query();
    readings.add(reading);
    return reading === "no series";
  });
  assertEquals([...readings].filter((one) => typeof one === "number"), [5]);
  assert(!readings.has("several series"));
}

/** Hides one leader's series from the query, as a failed scrape does. */
async function assertPartialScrapeFails(prometheus: Prometheus, trigger: Trigger): Promise<void> {
  let instance: string | undefined;
  await until("Prometheus has the leader of partition 0", async () => {
    const [series] = await prometheus.query('flowmq_queue_messages_ready{partition="0"}');
    return (instance = series?.metric.instance) !== undefined;
  });
  const query = trigger.query!.replaceAll('"orders"', `"orders",instance!="${instance}"`);
  assertEquals(await prometheusScaler(prometheus, { ...trigger, query }), "no series");
}

function triggerOf(scaler: string): Trigger {
  const text = Deno.readTextFileSync(`${repositoryRoot}deploy/keda/${scaler}.yaml`);
  const objects = parseAll(text) as { spec: { triggers: { type: string; metadata: Trigger }[] } }[];
  const { type, metadata } = objects.at(-1)!.spec.triggers[0]!;
  assertEquals(type, scaler);
  return metadata;
}

/** KEDA's `ExecutePromQuery`. */
async function prometheusScaler(prometheus: Prometheus, trigger: Trigger): Promise<Reading> {
  const series = await prometheus.query(trigger.query!).catch(() => undefined);
  if (series === undefined) return "request failed";
  if (series.length > 1) return "several series";
  const value = Number(series[0]?.value[1]);
  if (Number.isFinite(value)) return value;
  return trigger.ignoreNullValues === "false" ? "no series" : 0;
}

/** KEDA's `getQueueInfoViaHTTP`, in the mode `QueueLength`. */
async function rabbitMqScaler(address: string, login: string, trigger: Trigger): Promise<Reading> {
  assertEquals([trigger.protocol, trigger.mode], ["http", "QueueLength"]);
  const path = [trigger.vhostName!, trigger.queueName!].map(encodeURIComponent).join("/");
  const [status, body] = await get(`http://${address}/api/queues/${path}`, `Basic ${btoa(login)}`);
  return status === 200 ? JSON.parse(body).messages ?? 0 : "request failed";
}
