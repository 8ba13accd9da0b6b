import { assertEquals, assertRejects } from "@std/assert";
import { denoClock } from "../../../../lib/runtime/platforms/deno_client_runtime.ts";
import { countOwnCommands, SettleTurns } from "./settling.ts";

Deno.test("large settle requests of a queue take turns, and one that times out is never sent", async () => {
  const turns = new SettleTurns(denoClock);
  const applied = Promise.withResolvers<void>();
  const sent: string[] = [];
  const run = (queue: string, timeoutMs = 60_000) =>
    turns.run(queue, 1_000, timeoutMs, () => (sent.push(queue), applied.promise));
  const all = [..."aabcdef"].map((queue) => run(queue));
  await assertRejects(() => run("late", 1), Error, "5000 settles in flight");
  assertEquals(sent.join(""), "abcde");
  applied.resolve();
  await Promise.all(all);
  assertEquals(sent.join(""), "abcdeaf");
});

Deno.test("only settles with their own options or messages count as commands", () => {
  const ack = { leaseId: "1.1.1", operation: "ack" } as const;
  const forward = { ...ack, publish: [{ queue: "a", body: "a" }] };
  const nacks = ["a", "b", "b"].map((reason) => ({ ...ack, operation: "nack" as const, reason }));
  assertEquals([[ack, ack], [forward, forward], nacks].map(countOwnCommands), [1, 2, 2]);
});
