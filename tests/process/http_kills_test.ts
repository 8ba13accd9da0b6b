/**
 * Kills leaders under HTTP-only clients: no message is lost, stored twice, or redelivered too
 * early.
 *
 * `FLOWMQ_HTTP_KILLS=20` kills more leaders.
 *
 * @module
 */

import { assertEquals } from "@std/assert";
import { until } from "../waiting.ts";
import { HttpLoad } from "./http_load.ts";
import { processTest } from "./process_test_case.ts";

const kills = Number(Deno.env.get("FLOWMQ_HTTP_KILLS") ?? 2);

processTest(
  "HTTP clients lose and duplicate nothing when leaders are killed",
  { extraSeconds: 15 * kills },
  async (test) => {
    const nemesis = await test.nemesis();
    const client = await test.connect("maker");
    await client.createQueue("web", { partitions: 2 });
    const nodes = test.cluster.nodes.map(({ clientAddress }) =>
      clientAddress.replace(/\d+$/, "7401")
    );
    const load = new HttpLoad(nodes, "web");
    const publishers = ["a", "b", "c", "d"].map((name) => load.publish(name));
    const receivers = Array.from({ length: 3 }, () => load.receive());
    const progress = async () => {
      const { size } = load.confirmed;
      await until("publishers go on", () => Promise.resolve(load.confirmed.size > size + 20));
    };
    for (let kill = 0; kill < kills; kill++) {
      await progress();
      await nemesis.killAndRestart(await nemesis.leadingNode(), progress);
    }
    load.end();
    await Promise.all([...publishers, ...receivers]);
    console.log(
      `${kills} leaders killed: ${load.confirmed.size} messages, ${load.retries} requests repeated`,
    );
    assertEquals(load.faults, []);
    assertEquals(load.confirmed.difference(load.acked).size, 0);
  },
);
