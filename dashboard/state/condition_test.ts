import { assertEquals } from "@std/assert";
import type { LiveQueue } from "./live.ts";
import { conditionOf, deadLettersOf, standsStill } from "./condition.ts";

const NOW_MS = 100_000;

function queue(more: Partial<LiveQueue>): LiveQueue {
  return {
    name: "orders",
    paused: false,
    ready: 0,
    leased: 0,
    delayed: 0,
    dead: 0,
    consumers: 1,
    published: 0,
    acked: 0,
    rates: { published: 0, acked: 0 },
    movedAtMs: NOW_MS,
    ...more,
  };
}

Deno.test("the numbers of a queue say how it stands", () => {
  const conditions = [
    [{}, "empty"],
    [{ paused: true }, "paused"],
    [{ ready: 1, consumers: 0 }, "noConsumer"],
    [{ ready: 1, consumers: 0, name: "orders.dead" }, "kept"],
    [{ ready: 1, leased: 9 }, "atWork"],
    [{ ready: 1, leased: 9, movedAtMs: NOW_MS - 6_000 }, "stuck"],
    [{ ready: 1, rates: { published: 1, acked: 1 } }, "moving"],
    [{ delayed: 3 }, "delayed"],
  ] as const;
  for (const [numbers, condition] of conditions) {
    assertEquals(conditionOf(queue(numbers), NOW_MS), condition);
  }
  assertEquals(standsStill(queue({ paused: true }), NOW_MS), false, "nothing waits");
  assertEquals(standsStill(queue({ paused: true, ready: 1 }), NOW_MS), true);
});

Deno.test("the dead letters of a queue are where its settings say", () => {
  const usual = queue({ dead: 5 });
  const other = queue({ name: "mails", dead: 1, deadLetterQueue: "morgue" });
  const queues = new Map([
    ["orders.dead", queue({ name: "orders.dead", ready: 3 })],
    ["morgue", queue({ name: "morgue", ready: 1, delayed: 1 })],
  ]);
  assertEquals([usual, other, queue({})].map((one) => deadLettersOf(one, queues)), [3, 2, 0]);
});
