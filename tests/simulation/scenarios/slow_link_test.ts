/**
 * Consumers whose deliveries take longer than their lease to arrive, in virtual time.
 *
 * @module
 */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { captureWarnings } from "../../../client/_testing.ts";
import { forgetWarnings } from "../../../client/common/warnings.ts";
import { ScenarioHarness } from "./harness.ts";

const COUNT = 40;
const BYTES = 10_000;

/** Publishes the messages, and then slows the network down so that each takes `transferMs`. */
async function start(transferMs: number, partitions = 1) {
  const stage = new ScenarioHarness(1, { shards: 1 });
  await stage.start();
  const { client } = await stage.connect(stage.cluster.nodes, { name: "worker" });
  await stage.wait(client.createQueue("jobs", { leaseMs: 2_000, partitions }));
  for (let i = 0; i < COUNT; i++) await stage.wait(stage.publish(client, "jobs", 30_000, BYTES));
  const { network, network: { settings } } = stage.cluster;
  network.settings = { ...settings, bytesPerMs: BYTES / transferMs };
  forgetWarnings();
  return { stage, jobs: client.queue("jobs"), speedUp: () => void (network.settings = settings) };
}

for (const mode of ["consume", "work"]) {
  for (const partitions of [1, 20]) {
    Deno.test(`${mode}() finishes a prefetch that outlasts its lease on a slow link (partitions: ${partitions})`, async () => {
      const { stage, jobs, speedUp } = await start(200, partitions);
      const started: string[] = [];
      const consume = async () => {
        for await (const delivery of jobs.consume()) {
          started.push(delivery.id);
          await delivery.ack();
        }
      };
      const work = () => jobs.work(({ id }) => void started.push(id), { concurrency: COUNT });
      const warnings = await captureWarnings(async () => {
        (mode === "work" ? work() : consume()).catch(() => {});
        await stage.until(() => new Set(started).size === COUNT);
      });
      assertEquals([started.length, warnings.length], [COUNT, 1]);
      assertMatch(warnings[0]!, /lease of 2000 ms.* lowered its prefetch/);
      speedUp();
      await stage.end();
    });
  }
}

Deno.test("a worker warns if one message outlasts its lease, and regains its concurrency on a fast link", async () => {
  const { stage, jobs, speedUp } = await start(2_500);
  const startedMs: number[] = [];
  const handler = () => new Promise<void>(() => startedMs.push(stage.world.nowMs));
  const warnings = await captureWarnings(async (warnings) => {
    jobs.work(handler, { concurrency: 8 }).catch(() => {});
    await stage.until(() => warnings.length === 2);
  });
  assertMatch(warnings[1]!, /even one at a time\. Raise leaseMs/);
  assertEquals(startedMs, []);
  speedUp();
  await stage.until(() => startedMs.length === 8);
  assert(startedMs[7]! - startedMs[0]! < 1_000);
  await stage.end();
});

Deno.test("a worker with a short lease regains its concurrency after its network has stalled", async () => {
  const { stage, jobs, speedUp } = await start(1_000);
  let running = 0;
  await captureWarnings(async () => {
    const handler = () => new Promise<void>(() => running++);
    jobs.work(handler, { concurrency: 8, leaseMs: 300 }).catch(() => {});
    await stage.pass(2_000);
    speedUp();
    await stage.until(() => running === 8);
  });
  await stage.end();
});
