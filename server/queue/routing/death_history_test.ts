import { assert, assertEquals } from "@std/assert";
import {
  DEATH_HISTORY_HEADER,
  type DeathEntry,
  deathHistoryOf,
  type DeathReason,
} from "../../../format/transfer.ts";
import { cycleQueuesOf, formatDeathHistory, isInCycle, withDeath } from "./death_history.ts";

const death = (queue: string, reason: DeathReason = "expired") => {
  return { queue, reason, atMs: 1, topic: "t", routingKey: "k" };
};
const historyOf = (...deaths: ReturnType<typeof death>[]) =>
  deaths.reduce<readonly DeathEntry[]>(withDeath, []);
const headersOf = (history: readonly DeathEntry[]) => {
  return { [DEATH_HISTORY_HEADER]: formatDeathHistory(history) };
};

Deno.test("a history is bounded, and keeps its first entry", () => {
  for (const name of ["q", "q".repeat(250)]) {
    const deaths = Array.from({ length: 100 }, (_, i) => death(name + i, "rejected"));
    const kept = deathHistoryOf(headersOf(historyOf(...deaths)));
    assert(kept.length > 30 && kept.length <= 64);
    assertEquals([kept[0]!.queue, kept.at(-1)!.queue], [name + 99, name + 0]);
  }
});

Deno.test("a malformed history is empty", () => {
  for (
    const text of ["", "{}", "[null]", '[{"queue":"q","reason":"toString","count":1,"atMs":1}]']
  ) {
    assertEquals(deathHistoryOf({ [DEATH_HISTORY_HEADER]: text }), []);
  }
});

Deno.test("only deaths since the last failure in a consumer form a cycle", () => {
  const history = historyOf(death("a"), death("b", "maxDeliveries"), death("c", "overflow"));
  assertEquals(cycleQueuesOf(headersOf(history)), ["c"]);
  assertEquals(
    ["a", "b", "c", "d"].map((queue) => isInCycle(history, death("d"), { queue })),
    [false, false, true, true],
  );
  assertEquals(isInCycle(history, death("d", "rejected"), { queue: "d" }), false);
});

Deno.test("automatic deaths end after three passes of a topic, or when the history is full", () => {
  const passes = (queues: string[], routingKey: string) =>
    isInCycle(historyOf(...queues.map((queue) => death(queue))), death("z"), {
      topic: "t",
      routingKey,
    });
  assertEquals([passes(["a"], "k"), passes(["a", "b"], "k")], [false, true]);
  const queues = Array.from({ length: 64 }, (_, i) => `q${i}`);
  assertEquals([passes(queues.slice(1), "other"), passes(queues, "other")], [false, true]);
});
