import { assertEquals } from "@std/assert";
import { JobsShard } from "../_model/jobs_shard.ts";
import { type MessageDetails, SettleOperation } from "../../../format/commands.ts";
import { FEATURE_LEVEL } from "../../../format/feature_level.ts";
import { queueSettings } from "../../../format/settings.ts";

/** A queue with order by key and a long backoff, and one session that has published `messages`. */
function shardWith(...messages: MessageDetails[]) {
  const shard = new JobsShard();
  shard.apply({ kind: "raiseLevel", level: FEATURE_LEVEL });
  shard.apply({
    kind: "createPartition",
    partitionId: 1,
    queueId: 1,
    queueName: "jobs",
    partitionNumber: 0,
    settings: queueSettings({ order: "key", backoffFirstMs: 60_000 }),
  });
  const sessionId = shard.session();
  const count = messages.length;
  const details = { hasOptions: true, at: (position: number) => messages[position]! };
  shard.apply({
    kind: "publish",
    sessionId,
    partitionId: 1,
    baseSequence: 0,
    count,
    bytes: count,
    details,
  });
  const promote = (offset: number) =>
    shard.outcome({ kind: "promoteMessage", partitionId: 1, offset });
  return { shard, sessionId, promote };
}

Deno.test("a promoted retry is delivered at once, before the next message of its key", () => {
  const { shard, sessionId, promote } = shardWith({ key: "a" }, { key: "a" });
  shard.attach(sessionId);
  assertEquals([0, 1, 2].map(promote), ["messageLeased", "messageReady", "messageNotFound"]);
  shard.settle(sessionId, [0], { operation: SettleOperation.nack });
  assertEquals(shard.delivered(), "");
  assertEquals([promote(0), shard.delivered()], ["ok", `${sessionId}:0x2`]);
  shard.settle(sessionId, [0], { deliveryCounts: [2] });
  assertEquals([shard.delivered(), promote(0)], [`${sessionId}:1`, "messageGone"]);
});

Deno.test("a promotion keeps key order, survives a snapshot, and is not delivered again when the delay ends", () => {
  const { shard, sessionId, promote } = shardWith(
    { key: "a", delayMs: 900 },
    { key: "a", delayMs: 900 },
    { key: "b", delayMs: 900 },
    { key: "b", delayMs: 500 },
  );
  // Message 3 was due before message 2 anyway.
  assertEquals([1, 0, 1, 3].map(promote), ["messageBlocked", "ok", "ok", "ok"]);
  shard.restart();
  shard.attach(sessionId);
  assertEquals(shard.delivered(), `${sessionId}:0 ${sessionId}:3`);
  shard.settle(sessionId, [0, 3]);
  assertEquals(shard.delivered(), `${sessionId}:1`);
  shard.pass(1_000);
  assertEquals(shard.delivered(), `${sessionId}:2`);
});
