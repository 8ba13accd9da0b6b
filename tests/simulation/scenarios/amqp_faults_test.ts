/**
 * The AMQP port on three nodes, under random crashes, partitions and leader changes.
 * `FLOWMQ_AMQP_SEEDS=50` runs more seeds.
 *
 * @module
 */

import { assert } from "@std/assert";
import { runAmqpScenario } from "./amqp/scenario.ts";

const SEEDS = Number(Deno.env.get("FLOWMQ_AMQP_SEEDS") ?? 1);

for (let seed = 1; seed <= SEEDS; seed++) {
  Deno.test(`AMQP programs lose, repeat and reorder nothing under faults (seed ${seed})`, async () => {
    const counters = await runAmqpScenario(seed);
    for (
      const what of [
        "deliveries",
        "redeliveries",
        "retries",
        "replies",
        "messages for temporary queues",
      ]
    ) {
      assert(counters.get(`amqp: ${what}`) > 0, `The run had no ${what}`);
    }
  });
}
