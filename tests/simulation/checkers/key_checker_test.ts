import { assertEquals } from "@std/assert";
import { type QueueSettings, queueSettings } from "../../../server/queue/mod.ts";
import { KeyChecker } from "./key_checker.ts";

/**
 * Delivers messages by offset and returns the first violation. Prefixes: `!` acks, `~` requeues,
 * `?` delays, and `+` delivers together with the previous message.
 */
function broken(settings: Partial<QueueSettings>, keys: string, steps: string): string | undefined {
  const checker = new KeyChecker(queueSettings(settings));
  const messages = Array.from(keys, (key, offset) => ({
    offset,
    key,
    priority: 0,
    state: "ready",
    deliveryCount: 0,
  }));
  for (const message of messages) checker.published(message);
  let nowMs = 0;
  let together: typeof messages = [];
  for (const step of steps.split(" ")) {
    if (step.endsWith("ms")) {
      nowMs += parseInt(step);
      continue;
    }
    const message = messages[Number(step.replace(/[!~?+]/, ""))]!;
    if (step.startsWith("!")) message.state = "acked";
    else if (step.startsWith("~")) message.state = "ready";
    else if (step.startsWith("?")) message.state = "delayed";
    else {
      if (!step.startsWith("+")) together = [];
      const found = checker.delivered(message, nowMs, together);
      if (found !== undefined) return found.join(": ");
      together.push(message);
      message.deliveryCount++;
      message.state = "leased";
    }
  }
  return undefined;
}

Deno.test("KeyChecker detects two in-flight messages of a key, and overtaking", () => {
  const settings = { order: "key" } as const;
  assertEquals(broken(settings, "abab", "0 1 !0 2 !1 ~2 2 3"), undefined);
  assertEquals(
    broken(settings, "aab", "0 2 1"),
    "a key respects its concurrency limit: a has 0",
  );
  assertEquals(
    broken(settings, "aab", "0 ~0 1"),
    "a key is delivered in order: a has 0 before that",
  );
  assertEquals(broken(settings, "aab", "0 ?0 1"), "a key waits for its retried messages: a has 0");
  assertEquals(broken(settings, "aa", "1"), "a key is delivered in order: a has 0 before that");
  assertEquals(broken(settings, "aa", "?0 1"), undefined, "a delay of its own holds up nobody");
});

Deno.test("KeyChecker detects a delivery that overtakes a leased message of a run", () => {
  const settings = { order: "key" } as const;
  assertEquals(broken(settings, "aaaab", "0 +1 +2 +4 ~0 ~2 0 ?1 !0 ~1 1 +2 +3"), undefined);
  const inFlight = "a key respects its concurrency limit: a has";
  assertEquals(broken(settings, "aaaa", "0 +1 2"), `${inFlight} 0,1`);
  assertEquals(broken(settings, "aaaa", "0 +1 +2 ~2 ~0 0 +2"), `${inFlight} 1`);
  assertEquals(
    broken(settings, "aaaa", "0 +1 +2 ?1 !0 ~2 2"),
    "a key waits for its retried messages: a has 1",
  );
});

Deno.test("KeyChecker detects exceeded key concurrency and out-of-order deliveries", () => {
  const settings = { keyConcurrency: 2 };
  assertEquals(broken(settings, "aaab", "0 1 3 ?0 2"), undefined);
  assertEquals(
    broken(settings, "aaab", "0 1 3 2"),
    "a key respects its concurrency limit: a has 0,1",
  );
  assertEquals(broken(settings, "aaa", "0 2"), "a key is delivered in order: a has 1 before that");
});

Deno.test("KeyChecker detects a key that exceeds its rate limit", () => {
  const settings = { keyRatePerSecond: 2 };
  assertEquals(broken(settings, "aaaaab", "0 1 5 500ms 2 500ms 3"), undefined);
  assertEquals(
    broken(settings, "aaaaab", "0 1 5 2 3"),
    "a key respects its rate limit: a, at 2 per second, has 4 in 0 ms",
  );
});

Deno.test("KeyChecker tracks keys only while a key setting is active", () => {
  const checker = new KeyChecker(queueSettings());
  const message = { key: "a", priority: 0, state: "ready", deliveryCount: 0 };
  checker.published({ ...message, offset: 0 });
  checker.update(queueSettings({ fairKeys: true }));
  checker.published({ ...message, offset: 1 });
  checker.published({ ...message, key: undefined, offset: 2 });
  assertEquals([0, 1, 2].map((offset) => checker.has(offset)), [false, true, false]);
});
