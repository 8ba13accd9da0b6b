/** A handler that creates a batch with a deduplication key, and fails at each of its steps. */

import { assertEquals } from "@std/assert";
import { startTestBroker } from "./mod.ts";

const STATES_AFTER_CRASH = {
  "after create": ["replaced", "completed"],
  "amid the adds": ["replaced", "completed"],
  "before seal": ["replaced", "completed"],
  "after seal": ["completed"],
  "after the completion job": ["completed"],
};

for (const [crash, states] of Object.entries(STATES_AFTER_CRASH)) {
  Deno.test(`a handler that crashes ${crash} causes one completion job`, async () => {
    await using broker = await startTestBroker();
    const client = await broker.connect();
    // The earlier completion job fills the queue, which must not block its replacement.
    await client.createQueue("albums", { maxMessages: 1 });
    const events: string[] = [];
    const startWorkers = (): void => {
      void client.queue("photos").work((job) => void events.push(job.text()));
      void client.queue("albums").work(() => void events.push("done"));
    };
    const attempt = async (failAt?: string): Promise<void> => {
      const batch = await client.batches.create({
        completion: { queue: "albums" },
        unique: "trip",
      });
      if (batch.duplicate || failAt === "after create") return;
      await batch.add("photos", "a");
      if (failAt === "amid the adds") return;
      await batch.add("photos", "b");
      if (failAt !== "before seal") await batch.seal();
    };

    const runsEarly = crash === "after the completion job";
    if (runsEarly) startWorkers();
    await attempt(crash);
    await broker.idle();
    await attempt();
    await broker.idle();
    if (!runsEarly) startWorkers();
    await broker.idle();
    assertEquals(events, ["a", "b", "done"]);
    assertEquals((await client.batches.list("albums")).map(({ state }) => state), states);

    // A replaced completion job does not run at its expiry date either.
    await broker.advance(8 * 86_400_000);
    assertEquals(events, ["a", "b", "done"]);
  });
}
