/**
 * Runs the examples for cooldowns and checkpoints through kills of workers and leaders.
 *
 * @module
 */

import { assert, assertEquals } from "@std/assert";
import { sleep } from "../../cli/terminal/waiting.ts";
import { repositoryRoot } from "../paths.ts";
import { until } from "../waiting.ts";
import { type ProcessTest, processTest } from "./process_test_case.ts";

/** Copies an example, and returns the command that runs it with the test's cluster. */
function commandOf({ directory, cluster }: ProcessTest, name: string): string {
  Deno.copyFileSync(`${repositoryRoot}examples/${name}`, `${directory}/${name}`);
  Deno.writeTextFileSync(
    `${directory}/client.ts`,
    `import { connect as connectTo } from "${repositoryRoot}mod.ts";
export * from "${repositoryRoot}mod.ts";
export const connect = () => connectTo(${JSON.stringify(cluster.servers)});`,
  );
  const imports = { "http://127.0.0.1:7401/client.js": "./client.ts" };
  Deno.writeTextFileSync(`${directory}/deno.json`, JSON.stringify({ imports }));
  return `exec '${Deno.execPath()}' run --quiet -A --no-lock '${directory}/${name}'`;
}

const KEY_CONCURRENCY = 4;
const RETRY_AFTER_MS = 2_000;

processTest("examples/web_hooks.ts honors Retry-After through a leader kill", {}, async (test) => {
  const nemesis = await test.nemesis();
  const client = await test.connect("publisher");
  const customers = new Map(["a", "b", "c"].map((key) => [key, { served: 0, untilMs: 0 }]));
  /** For each `Retry-After` period: the requests that came during it. */
  const periods = new Map<string, number>();
  const delivered = new Set<number>();
  // Each customer accepts 20 requests, and then none for two seconds.
  await using endpoint = Deno.serve(
    { hostname: "127.0.0.1", port: 0, onListen() {} },
    async (r) => {
      const key = r.url.at(-1)!;
      const customer = customers.get(key)!;
      const { order } = await r.json();
      const nowMs = performance.now();
      if (nowMs >= customer.untilMs && ++customer.served % 21 !== 0) {
        delivered.add(order);
        return new Response("ok");
      }
      if (nowMs >= customer.untilMs) customer.untilMs = nowMs + RETRY_AFTER_MS;
      const period = `${key} ${customer.untilMs}`;
      periods.set(period, (periods.get(period) ?? -1) + 1);
      const headers = { "retry-after": `${RETRY_AFTER_MS / 1_000}` };
      return new Response("slow down", { status: 429, headers });
    },
  );
  const command = `${commandOf(test, "web_hooks.ts")} --worker`;
  await using workers = new AsyncDisposableStack();
  for (let count = 0; count < 3; count++) workers.use(test.shell.start(command));
  const queue = client.queue("hooks");
  await until("the workers have started", async () => {
    await sleep(100);
    return (await queue.activity().catch(() => []))[0]?.consumerCount === 3;
  });
  const hooks = Array.from({ length: 240 }, (_, order) => {
    const key = "abc"[order % 3]!;
    const url = `http://127.0.0.1:${endpoint.addr.port}/${key}`;
    return {
      key,
      body: { url, event: { id: `paid-${order}`, type: "paid", order } },
    };
  });
  await queue.publishBatch(hooks);
  await until("a cooldown runs", () => periods.size > 0);
  const { shard } = (await queue.activity())[0]!;
  const leader = test.cluster.node((await nemesis.leader(undefined, shard)).nodeId);
  await nemesis.killAndRestart(leader, () => until("all are sent", () => delivered.size === 240));
  const counts = [...periods.values()];
  const total = counts.reduce((sum, count) => sum + count);
  console.log(`${total} requests in ${counts.length} Retry-After periods: ${counts.join(" ")}`);
  // The requests that were in flight with the one that got the first 429.
  assert(counts.every((count) => count < KEY_CONCURRENCY), counts.join());
  assertEquals((await queue.info()).dead, 0);
});

processTest("examples/long_job.ts resumes from its checkpoint", { nodes: 1 }, async (test) => {
  const command = commandOf(test, "long_job.ts");
  const run = async (signal?: Deno.Signal) => {
    await using worker = test.shell.start(command);
    if (signal !== undefined) {
      await worker.printed(/(step \d+\n){50}/);
      worker.signal(signal);
    }
    const { stdout } = await worker.result();
    const steps = Array.from(stdout.matchAll(/^step (\d+)$/gm), ([, step]) => Number(step));
    return { first: steps[0]!, last: steps.at(-1)!, failures: /(\d+) failed/.exec(stdout)![1] };
  };
  const [stopped, killed, finished] = [await run("SIGTERM"), await run("SIGKILL"), await run()];
  assertEquals([killed.first, killed.failures], [stopped.last + 1, "0"]);
  assert([killed.last, killed.last + 1].includes(finished.first), `${finished.first}`);
  assertEquals([finished.last, finished.failures], [1_000, "1"]);
});
