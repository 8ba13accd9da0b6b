/** From feature level 1 on, leases and sessions that are due together expire in batches. */

import { assertEquals } from "@std/assert";
import { FEATURE_LEVEL } from "../../../format/feature_level.ts";
import { queueSettings } from "../../../format/settings.ts";
import { TestShard } from "../_model/test_shard.ts";

/** A shard with a partition, and helpers for it. */
function setUp(level: number, dueAtOnce: number, leaseMs = 1_000) {
  const shard = new TestShard({ dueAtOnce });
  if (level > 0) shard.apply({ kind: "raiseLevel", level });
  const settings = queueSettings({ leaseMs, backoffFirstMs: 0 });
  const identity = { queueId: 1, queueName: "jobs", partitionNumber: 0, settings };
  shard.apply({ kind: "createPartition", partitionId: 1, ...identity });
  const open = (timeoutMs = 5_000) => {
    shard.apply({ kind: "openSession", timeoutMs, clientName: "client" });
    return shard.index;
  };
  const consume = (sessionId: number, consumerId: number, prefetch: number) =>
    shard.apply({
      kind: "attachConsumer",
      sessionId,
      consumerId,
      partitionId: 1,
      prefetch,
      drain: false,
    });
  const publish = (sessionId: number, count: number) =>
    shard.apply({
      kind: "publish",
      sessionId,
      partitionId: 1,
      baseSequence: 0,
      count,
      bytes: count,
    });
  return { shard, open, consume, publish };
}

Deno.test("leases that are due together expire in batches, and none is missed", () => {
  for (const [level, left] of [[0, [0]], [FEATURE_LEVEL, [15, 5, 0]]] as const) {
    const { shard, open, consume, publish } = setUp(level, 10);
    const sessionId = open(60_000);
    consume(sessionId, 1, 25);
    publish(sessionId, 25);
    // Detach the session, so that messages whose leases expire are not redelivered to it.
    shard.apply({ kind: "detachSession", sessionId, attachIndex: sessionId });
    shard.pass(999);
    assertEquals(shard.machine.partition(1)!.stats().leased, 25);
    shard.nowMs += 1;
    for (const leased of left) {
      assertEquals(shard.machine.nextDeadlineMs()! <= shard.nowMs, true);
      shard.pass(0);
      assertEquals(shard.machine.partition(1)!.stats().leased, leased);
    }
    shard.restart();
    assertEquals(shard.machine.partition(1)!.stats().ready, 25);
  }
});

Deno.test("sessions that are due together end in batches, each with all its leases", () => {
  for (const [level, states] of [[0, [0]], [FEATURE_LEVEL, [20, 10, 0]]] as const) {
    const { shard, open } = setUp(level, 10);
    for (let at = 0; at < 30; at++) open();
    shard.apply({ kind: "beginTerm" });
    shard.nowMs += 5_000;
    for (const left of states) {
      shard.pass(0);
      const detached = shard.machine.sessions().filter(({ state }) => state === "detached");
      assertEquals(
        [detached.length, shard.machine.effects.sessionsEnded.length],
        [left, level === 0 ? 30 : 10],
      );
    }
  }
});

Deno.test("a session with very many leases ends consumer by consumer, unless its client reconnects", () => {
  for (const isBack of [false, true]) {
    const { shard, open, consume, publish } = setUp(FEATURE_LEVEL, 10, 60_000);
    const sessionId = open();
    for (const consumerId of [1, 2, 3, 4, 5]) consume(sessionId, consumerId, 8);
    publish(sessionId, 40);
    shard.apply({ kind: "beginTerm" });
    shard.pass(5_000);
    const { machine } = shard;
    const seen = () => [
      machine.session(sessionId)!.state,
      machine.partition(1)!.consumers().map(({ consumerId }) => consumerId),
      machine.partition(1)!.stats().ready,
    ];
    assertEquals(seen(), ["detached", [3, 4, 5], 16]);
    shard.pass(0);
    if (isBack) shard.apply({ kind: "attachSession", sessionId });
    assertEquals(seen(), [isBack ? "attached" : "detached", [5], 32]);
    shard.pass(0);
    assertEquals(seen(), isBack ? ["attached", [5], 32] : ["ended", [], 40]);
  }
});
