/** Tests the Prometheus and Grafana files, with a real Prometheus if one is installed. */

import { assert, assertEquals } from "@std/assert";
import { silentLogger } from "../server/broker/mod.ts";
import { serveHttp } from "../server/ports/http/mod.ts";
import { runProgram } from "../packaging/run_program.ts";
import { isInstalled } from "../tests/is_installed.ts";
import { formatAddress } from "../lib/runtime/address.ts";
import { denoNodeRuntime } from "../lib/runtime/platforms/deno_node_runtime.ts";
import { TestCluster } from "../tests/cluster/test_cluster.ts";
import { repositoryRoot } from "../tests/paths.ts";
import { startPrometheus } from "../tests/prometheus.ts";
import { until } from "../tests/waiting.ts";

const folder = `${repositoryRoot}deploy/prometheus`;

interface Board {
  readonly panels: readonly {
    readonly title: string;
    readonly targets: readonly { readonly expr: string }[];
  }[];
}

interface RuleGroups {
  readonly groups: [{ rules: { name: string; health: string; lastError?: string }[] }];
}

const board: Board = JSON.parse(
  await Deno.readTextFile(`${repositoryRoot}deploy/grafana/flowmq.json`),
);

/** Long enough for a scrape on a busy machine. */
const SCRAPE_SECONDS = 4;

/** Each dashboard query by panel title, adapted to the scrape interval. */
const queries = board.panels.flatMap(({ title, targets }) =>
  targets.map(({ expr }) => {
    const query = expr.replaceAll("$job", "flowmq").replaceAll("$__rate_interval", "40s");
    return [title, query] as const;
  })
);

Deno.test("alerts and dashboard use only metrics that docs/reference/metrics.md lists", async () => {
  const page = await Deno.readTextFile(`${repositoryRoot}docs/reference/metrics.md`);
  const known = new Set(
    [...page.matchAll(/^[|-] `(\w+)`(?: +\| (•))?/gm)].flatMap(([, name, mark = ""]) =>
      mark === "" ? [`flowmq_${name}`] : [`flowmq_${name}`, `flowmq_queue_${name}`]
    ),
  );
  const rules = await Deno.readTextFile(`${folder}/alerts.yml`);
  const asked = [rules, ...queries.map(([, query]) => query)].join("\n").match(/\bflowmq_\w+/g)!;
  const names = asked.map((name) => name.replace(/_(bucket|sum|count)$/, ""));
  assertEquals(names.filter((name) => !known.has(name)), []);
});

Deno.test({
  name: "each alert fires when it should, and none fires on a healthy cluster",
  ignore: !await isInstalled("promtool"),
  async fn() {
    await runProgram("promtool", ["check", "config", "--syntax-only", `${folder}/prometheus.yml`]);
    await runProgram("promtool", ["test", "rules", `${folder}/alerts_test.yml`]);
  },
});

Deno.test({
  name: "a Prometheus that scrapes a three-node cluster returns data for every dashboard query",
  ignore: Deno.build.os !== "linux" || !await isInstalled("prometheus"),
  async fn() {
    await using cluster = await TestCluster.startOnSockets(3, { shards: 2 });
    await using client = await cluster.connect();
    await client.queue("orders").publishBatch([{ body: "one" }, { body: "two" }]);
    await using ports = new AsyncDisposableStack();
    const targets = Array.from(cluster.nodes.values(), (node) => {
      const listen = { hostname: node.clientAddress.hostname, port: 0 };
      const port = serveHttp(node, denoNodeRuntime(), { listen, log: silentLogger });
      ports.defer(() => port.close());
      node.announceHttpPort(port.address.port);
      return formatAddress(port.address);
    });
    await using prometheus = await startPrometheus(targets, undefined, SCRAPE_SECONDS);
    const ask = prometheus.query;
    await until("Prometheus has read all nodes", async () => {
      const [all] = await ask('sum(up{job=~"flowmq.*"})').catch(() => []);
      return all?.value[1] === "6";
    });
    let unanswered: (typeof queries)[number][] = [];
    const lookAgain = async () => {
      const results = await Promise.all(queries.map(([, query]) => ask(query)));
      unanswered = queries.filter((_, at) => results[at]!.length === 0);
      return unanswered.length === 0;
    };
    await until("there are two values of each rate", lookAgain, 20).catch(() => {});
    assertEquals(unanswered, []);
    const [ready] = await ask("sum(flowmq_messages_ready)");
    assertEquals(ready?.value[1], "2");
    const { groups: [{ rules }] } = await prometheus.get<RuleGroups>("rules");
    assert(rules.length > 0);
    for (const { name, health, lastError } of rules) {
      assertEquals([name, health, lastError], [name, "ok", undefined]);
    }
  },
});
