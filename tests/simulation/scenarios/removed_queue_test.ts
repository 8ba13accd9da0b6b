/**
 * Scenario tests for queues that are deleted while in use.
 *
 * @module
 */

import { assert, assertEquals } from "@std/assert";
import { FlowMQError } from "../../../client/mod.ts";
import { searchSize } from "../../search_size.ts";
import { ScenarioHarness } from "./harness.ts";

Deno.test("messages published to a repeatedly deleted queue are stored once and in order", async () => {
  let taken = 0;
  let doubts = 0;
  const seeds = searchSize(5);
  for (let seed = 1; seed <= seeds; seed++) {
    const stage = new ScenarioHarness(seed);
    await stage.start();
    const { nodes } = stage.cluster;
    const { client: publisher, machine } = await stage.connect(nodes, { name: "publisher" });
    const { client: consumer } = await stage.connect(nodes, { name: "consumer" });
    const { client: remover } = await stage.connect(nodes, { name: "remover" });
    const bodies: number[] = [];
    void (async () => {
      for await (const delivery of consumer.queue("mails").consume({ create: true })) {
        bodies.push(Number(delivery.text()));
        void delivery.ack().catch(() => {});
      }
    })().catch(() => {});
    const confirmed = new Set<number>();
    const failed: unknown[] = [];
    const published: Promise<unknown>[] = [];
    for (let i = 0; i < 400; i++) {
      published.push(
        publisher.queue("mails").publish(`${i}`).then(() => confirmed.add(i), (error) => {
          failed.push(error);
        }),
      );
      await stage.pass(5);
      if (i % 50 === 25) void remover.deleteQueue("mails").catch(() => {});
      if (i % 70 === 60) stage.reset(machine);
    }
    await stage.wait(Promise.all(published));
    await stage.pass(1_000);
    for (const error of failed) assert(error instanceof FlowMQError && error.maybeApplied);
    assertEquals(bodies, [...new Set(bodies)].toSorted((a, b) => a - b));
    assertEquals(confirmed.size + failed.length, 400);
    taken += bodies.length;
    doubts += failed.length;
    await stage.wait(Promise.all([publisher, consumer, remover].map((client) => client.close())));
    await stage.end();
  }
  // Most publishes must succeed, or the test would prove little.
  assert(taken > 300 * seeds && doubts < 20 * seeds, `${taken} were taken, ${doubts} in doubt`);
});
