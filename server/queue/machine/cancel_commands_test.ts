import { assertEquals } from "@std/assert";
import { JobsShard, LEASE_MS } from "../_model/jobs_shard.ts";
import { CANCELLATION_BOUNDS } from "../../../format/cancellation.ts";
import { SettleOperation, SettleStatus } from "../../../format/commands.ts";
import { FEATURES } from "../../../format/feature_level.ts";

const { retentionMs, countMax } = CANCELLATION_BOUNDS;

/** A shard with `count` messages, of which a consumer holds the first. */
function shardWith(count: number) {
  const shard = new JobsShard();
  shard.apply({ kind: "raiseLevel", level: FEATURES.jobRecords });
  shard.partition(1);
  const sessionId = shard.session();
  shard.publish(sessionId, 0, count);
  shard.attach(sessionId, { prefetch: 1 });
  const cancel = (offset: number, token = 7) => {
    const reply = shard.apply({ kind: "cancelJob", partitionId: 1, offset, token });
    if (reply.kind === "refused") return reply.reason;
    return reply.kind === "cancellation" && `${reply.outcome}${reply.isUncertain ? "?" : ""}`;
  };
  const status = (offset: number, operation: SettleOperation) => {
    const reply = shard.settle(sessionId, [offset], { operation });
    return reply.kind === "settled" && reply.statuses[0];
  };
  return { shard, sessionId, cancel, status };
}

Deno.test("canceling a running job notifies its consumer, returns its credit, and fails every later settle", () => {
  const { shard, sessionId, cancel, status } = shardWith(3);
  assertEquals([cancel(1), shard.machine.effects.canceled], ["waiting", []]);
  assertEquals([cancel(0), shard.delivered()], ["running", `${sessionId}:2`]);
  assertEquals(shard.machine.effects.canceled, [
    { sessionId, consumerId: 1, partitionId: 1, offset: 0 },
  ]);
  shard.restart();
  for (const operation of Object.values(SettleOperation)) {
    assertEquals(status(0, operation), SettleStatus.canceled);
  }
  assertEquals(status(2, SettleOperation.ack), SettleStatus.ok);
  assertEquals([cancel(2), cancel(3)], ["finished", "messageNotFound"]);
  const { acked, purged, dead, ready, leased } = shard.machine.partition(1)!.stats();
  assertEquals([acked, purged, dead, ready, leased], [1, 2, 0, 0, 0]);
});

Deno.test("a retried cancellation gets its original reply until the record expires, also in an idle partition", () => {
  const { shard, sessionId, cancel } = shardWith(2);
  assertEquals([cancel(1), cancel(0)], ["waiting", "running"]);
  shard.apply({ kind: "closeSession", sessionId });
  shard.restart();
  shard.pass(retentionMs - 1);
  assertEquals([cancel(0), cancel(1), cancel(1, 8)], ["running", "waiting", "alreadyCanceled"]);
  shard.restart();
  shard.pass(1);
  assertEquals([cancel(0), cancel(1)], ["running", "finished"]);
  shard.pass(LEASE_MS);
  assertEquals(cancel(0), "finished");
});

Deno.test("a cancellation is remembered through a long outage", () => {
  const { shard, cancel, status } = shardWith(1);
  cancel(0);
  shard.nowMs += 10 * retentionMs;
  shard.apply({ kind: "beginTerm" });
  assertEquals(status(0, SettleOperation.extend), SettleStatus.canceled);
});

Deno.test("canceling a large backlog evicts no record of a running job", () => {
  const { shard, cancel, status } = shardWith(countMax + 3);
  assertEquals([cancel(2), cancel(0)], ["waiting", "running"]);
  for (let offset = 3; offset < countMax + 3; offset++) {
    // Bypasses the invariant checks, which would take seconds.
    const meta = { index: ++shard.index, term: 1, timestampMs: shard.nowMs };
    shard.machine.apply(meta, { kind: "cancelJob", partitionId: 1, offset, token: 7 });
  }
  shard.restart();
  assertEquals([cancel(2), cancel(3)], ["finished?", "waiting"]);
  assertEquals(status(0, SettleOperation.ack), SettleStatus.canceled);
});
