/**
 * Kills leaders and restarts all nodes under SQS clients that use their SDK's retries. No message
 * is lost, groups keep their order, and no request fails permanently.
 *
 * `FLOWMQ_SQS_KILLS=20` kills more leaders.
 *
 * @module
 */

import { processTest } from "../process/process_test_case.ts";
import type { ShellCommand } from "../process/shell.ts";
import { until } from "../waiting.ts";
import { Balancer } from "./balancer.ts";
import { succeeds } from "../process/client_programs.ts";
import { SqsPrograms } from "./programs.ts";

const kills = Number(Deno.env.get("FLOWMQ_SQS_KILLS") ?? 2);

processTest(
  "SQS clients lose nothing when leaders are killed and nodes restarted",
  { extraSeconds: 15 * kills },
  async (test) => {
    const nemesis = await test.nemesis();
    const nodes = test.cluster.nodes.map(({ clientAddress }) => {
      return { hostname: clientAddress.replace(/:\d+$/, ""), port: 7401 };
    });
    using balancer = new Balancer(nodes);
    using programs = await SqsPrograms.install({ python: false });
    const shell = programs.shell(balancer.url);
    const lines = ["node load.mjs"];
    if (succeeds("/usr/bin/python3 -c 'import boto3'")) lines.push("/usr/bin/python3 load.py");
    await using running = new AsyncDisposableStack();
    const loads = lines.map((line) => running.use(shell.start(`exec ${line}`)));
    const progress = async () => {
      await Promise.all(loads.map((load) => {
        const before = countOf(load);
        return until("messages go on", () => {
          if (load.stdout.includes("fault")) throw new Error(load.stdout.slice(-2_000));
          return countOf(load) > before + 20;
        });
      }));
    };
    for (let kill = 0; kill < kills; kill++) {
      await progress();
      await nemesis.killAndRestart(await nemesis.leadingNode(), progress);
    }
    for (const node of test.cluster.nodes) {
      await node.stop();
      await progress();
      await nemesis.restart(node);
      await nemesis.untilLevel(node);
    }
    for (const load of loads) {
      load.signal("SIGTERM");
      const [, count] = await load.printed(/done (\d+)/, 100);
      console.log(`${kills} leaders killed and 3 nodes restarted: ${count} messages`);
    }
  },
);

/** The number of received messages that a program last reported. */
function countOf({ stdout }: ShellCommand): number {
  return Number(/(\d+)\n$/.exec(stdout)?.[1] ?? 0);
}
