import { assertMatch } from "@std/assert";
import { retentionAdvice } from "./memory_use.ts";

Deno.test("the advice for data that a purge keeps lifts cooldowns before it deletes the queue", () => {
  assertMatch(
    retentionAdvice({ name: "mails", bytes: 1_000, otherBytes: 900 })!,
    /flowmq queue cooldown mails --lift.*flowmq queue rm mails$/,
  );
});
