import { assertEquals } from "@std/assert";
import { JobsShard } from "../_model/jobs_shard.ts";
import { SettleOperation } from "../../../format/commands.ts";
import { FEATURES } from "../../../format/feature_level.ts";
import { queueSettings } from "../../../format/settings.ts";
import { Outbox } from "../tables/outbox.ts";

const stack = "Error\n    at send (mail.ts:12:7)";

/**
 * Dead-letters messages by a final nack and by a reject, restarts the shard, and returns the error
 * stacks in its outbox.
 */
function stacksAt(level: number) {
  const shard = new JobsShard();
  shard.apply({ kind: "raiseLevel", level });
  shard.apply({
    kind: "createPartition",
    partitionId: 1,
    queueId: 1,
    queueName: "jobs",
    partitionNumber: 0,
    settings: queueSettings({ maxDeliveries: 1 }),
  });
  const sessionId = shard.session();
  shard.publish(sessionId, 0, 2);
  shard.attach(sessionId);
  shard.settle(sessionId, [0], { operation: SettleOperation.nack, reason: "timeout", stack });
  shard.settle(sessionId, [1], { operation: SettleOperation.reject, reason: "timeout", stack });
  shard.restart();
  const [lane] = shard.machine.outbox.lanes;
  return [...lane!.transfers.values()].map(({ death }) => death!.stack);
}

Deno.test("a stack is ignored until all nodes store it, and then survives a snapshot", () => {
  assertEquals(stacksAt(FEATURES.errorStacks - 1), [undefined, undefined]);
  assertEquals(stacksAt(FEATURES.errorStacks), [stack, stack]);
});

Deno.test("the reply to a dead-lettered request has the reason, but not the worker's stack", () => {
  const outbox = new Outbox(10);
  const place = { queue: "jobs", partition: 0, offset: 0, entryIndex: 1, position: 0 };
  const failure = { deliveryCount: 1, reason: "rejected", detail: "timeout", atMs: 0 } as const;
  outbox.deadLetter({ ...place, ...failure, stack }, "jobs.dead");
  outbox.forwardToRequester(1, { queue: "replies", partition: 0 });
  const [reply] = outbox.values();
  assertEquals([reply!.death!.detail, reply!.death!.stack], ["timeout", undefined]);
});
