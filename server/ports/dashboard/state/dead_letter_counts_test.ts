import { assertEquals } from "@std/assert";
import type { LiveQueueStats } from "../../http/common/shapes.ts";
import { deadLetterCountOf, hasDeadLetters, messagesToSearch } from "./dead_letter_counts.ts";

function queue(more: Partial<LiveQueueStats>): LiveQueueStats {
  return {
    name: "orders",
    paused: false,
    ready: 0,
    leased: 0,
    delayed: 0,
    retrying: 0,
    failedAttempts: 0,
    dead: 0,
    consumers: 1,
    published: 0,
    acked: 0,
    rates: { published: 0, acked: 0, failed: 0 },
    condition: "empty",
    ...more,
  };
}

Deno.test("dead letters are counted in the configured dead-letter queue", () => {
  const usual = queue({ dead: 5 });
  const other = queue({ name: "mails", dead: 1, deadLetterQueue: "morgue" });
  const queues = new Map([
    ["orders.dead", queue({ name: "orders.dead", ready: 3 })],
    ["morgue", queue({ name: "morgue", ready: 1, delayed: 1 })],
  ]);
  assertEquals([usual, other, queue({})].map((one) => deadLetterCountOf(one, queues)), [3, 2, 0]);
});

Deno.test("a queue and its dead-letter queue count once", () => {
  const all = [
    queue({ dead: 5 }),
    queue({ name: "orders.dead", ready: 5 }),
    queue({ name: "deleted.dead", ready: 1 }),
    queue({ name: "emptied.dead" }),
  ];
  const queues = new Map(all.map((one) => [one.name, one]));
  assertEquals(all.map((one) => hasDeadLetters(one, queues)), [true, false, true, false]);
});

Deno.test("a list counts dead letters that outlived their queue, and those in the former dead-letter queue", () => {
  const queues = new Map([
    ["orders.dead", queue({ name: "orders.dead", ready: 3 })],
    ["failed", queue({ name: "failed", ready: 1, delayed: 1 })],
  ]);
  const origins = [queue({}), queue({ deadLetterQueue: "failed" })];
  assertEquals(origins.map((one) => messagesToSearch(one, queues)), [3, 5]);
});

Deno.test("a queue's count in a shared dead-letter queue is capped at what it has dead-lettered", () => {
  const shared = queue({ name: "shared", forDeadLetters: true, ready: 600 });
  const own = queue({ dead: 300, deadLetterQueue: "shared" });
  assertEquals(deadLetterCountOf(own, new Map([["shared", shared]])), 300);
});
