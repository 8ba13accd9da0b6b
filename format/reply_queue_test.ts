import { assertEquals } from "@std/assert";
import { isDeadLetterQueue, queueNameProblem } from "./queue_name.ts";
import {
  areReplyQueueSettings,
  isReplyQueue,
  isReplyQueueOf,
  replyQueueOf,
} from "./reply_queue.ts";

const secret = "0f1e2d3c4b5a69788796a5b4c3d2e1f0";

Deno.test("a reply queue belongs to the user in its name, and to no other", () => {
  // User names may contain dots, and may be long.
  const users = ["a", "a.b", "b", "b.dead", secret, "ü".repeat(100), "漢".repeat(100)];
  for (const user of users) {
    const name = replyQueueOf(secret, user);
    assertEquals([queueNameProblem(name), isReplyQueue(name)], [undefined, true]);
    assertEquals(users.filter((other) => isReplyQueueOf(other, name)), [user]);
    // It must not count as a dead-letter queue, because those are created when missing.
    assertEquals(isDeadLetterQueue(name), false);
  }
  const ofNobody = replyQueueOf(secret);
  assertEquals([isReplyQueue(ofNobody), isReplyQueueOf("a", ofNobody)], [true, false]);
});

Deno.test("queues with similar names are not reply queues", () => {
  const names = [
    "replies",
    "flowmq.replies.",
    "flowmq.replies.orders",
    `flowmq.replies.${secret.slice(1)}`,
    `flowmq.replies.0${secret}`,
    `${replyQueueOf(secret, "a")}.dead`,
    `my.${replyQueueOf(secret)}`,
  ];
  assertEquals(names.filter((name) => isReplyQueue(name) || isReplyQueueOf("", name)), []);
});

Deno.test("a reply queue must expire soon, and cannot have arbitrary settings", () => {
  const others = { maxDeliveries: 0 };
  assertEquals(areReplyQueueSettings({ ...others, removeUnusedMs: 300_000 }), true);
  const fed = { ...others, removeUnusedMs: 1_000, deadLetterQueue: "orders" };
  for (const settings of [{}, others, { removeUnusedMs: 0 }, { removeUnusedMs: 86_400_000 }, fed]) {
    assertEquals(areReplyQueueSettings(settings), false);
  }
});
