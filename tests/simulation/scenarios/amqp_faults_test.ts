/**
 * The AMQP port on three nodes, under random crashes, partitions and leader changes.
 * `FLOWMQ_AMQP_SEEDS=50` runs more seeds, and `FLOWMQ_TEST_SEED` sets the first.
 *
 * @module
 */

import { assert } from "@std/assert";
import { runAmqpScenario } from "./amqp/scenario.ts";

const FIRST = Number(Deno.env.get("FLOWMQ_TEST_SEED") ?? 1);
const SEEDS = Number(Deno.env.get("FLOWMQ_AMQP_SEEDS") ?? 1);

for (let seed = FIRST; seed < FIRST + SEEDS; seed++) {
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
