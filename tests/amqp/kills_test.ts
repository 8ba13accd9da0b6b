/**
 * Kills leaders and restarts all nodes under AMQP publishers with confirms and competing consumers.
 * `clients/kills.mjs` has the checks.
 *
 * `FLOWMQ_AMQP_KILLS=20` kills more leaders.
 *
 * @module
 */

import { assertEquals } from "@std/assert";
import { processTest } from "../process/process_test_case.ts";
import { until } from "../waiting.ts";
import { AmqpPrograms, amqpUrlOf, withAmqp } from "./programs.ts";

const kills = Number(Deno.env.get("FLOWMQ_AMQP_KILLS") ?? 2);

processTest(
  "leader kills and a rolling restart lose no confirmed AMQP message, and redeliver none whose consumer stays connected",
  { extraSeconds: 15 * kills, adapt: withAmqp, serveArguments: ["--shards=2"] },
  async (test) => {
    const nemesis = await test.nemesis();
    using programs = await AmqpPrograms.install();
    const shell = programs.shell(test.cluster.servers.map(amqpUrlOf));
    await using load = shell.start("exec node kills.mjs");
    const received = () => Number(/(\d+)\n$/.exec(load.stdout.slice(-20))?.[1] ?? 0);
    const progress = () => {
      const before = received();
      return until("messages are received", () => received() > before + 1_000);
    };
    for (let kill = 0; kill < kills; kill++) {
      await progress();
      const { nodeId } = await nemesis.leader(undefined, kill % 2);
      await nemesis.killAndRestart(test.cluster.node(nodeId), progress);
    }
    for (const node of test.cluster.nodes) {
      await progress();
      await node.stop();
      await progress();
      await nemesis.restart(node);
      await nemesis.untilLevel(node);
    }
    load.signal("SIGTERM");
    const { code, stdout, stderr } = await load.result(90);
    assertEquals(code, 0, stderr);
    console.log(
      `${kills} leaders killed and 3 nodes restarted: ${stdout.trim().split("\n").at(-1)}`,
    );
  },
);
