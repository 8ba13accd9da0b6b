import { assertEquals } from "@std/assert";
import { FEATURE_LEVEL } from "../../../format/feature_level.ts";
import { COMMAND_BOUNDS, type MachineLimits } from "../../../format/limits.ts";
import { queueSettings } from "../../../format/settings.ts";
import { JobsShard } from "../_model/jobs_shard.ts";

function keyedShard(limits: Partial<MachineLimits> = {}): JobsShard {
  const shard = new JobsShard(limits);
  shard.apply({ kind: "raiseLevel", level: FEATURE_LEVEL });
  const settings = queueSettings({ fairKeys: true });
  const queue = { queueId: 1, queueName: "jobs", partitionNumber: 0, settings };
  shard.apply({ kind: "createPartition", partitionId: 1, ...queue });
  return shard;
}

const set = (forMs: number, key?: string) =>
  ({ kind: "setCooldown", partitionId: 1, forMs, ...key && { key } }) as const;

Deno.test("a cooldown holds back deliveries through a restart, and is never shortened", () => {
  const shard = keyedShard();
  const session = shard.session();
  const longer = shard.apply(set(500));
  assertEquals(shard.apply(set(100)), longer);
  shard.publish(session, 0, 1);
  shard.restart();
  shard.attach(session);
  shard.pass(499);
  assertEquals(shard.machine.partition(1)!.stats().leased, 0);
  shard.pass(1);
  assertEquals(shard.delivered(), `${session}:0`);
  assertEquals(shard.machine.partition(1)!.cooldowns, undefined);
});

Deno.test("a cooldown lasts at most a day", () => {
  const shard = keyedShard();
  const untilMs = shard.nowMs + COMMAND_BOUNDS.cooldownMsMax;
  assertEquals(shard.apply(set(2 ** 50)), { kind: "cooldown", untilMs });
});

Deno.test("at cooldownsPerPartition, only further keys are rejected", () => {
  const shard = keyedShard({ cooldownsPerPartition: 2 });
  const outcomes = ["a", "b", "c", "a", undefined].map((key) => shard.outcome(set(100, key)));
  assertEquals(outcomes, ["cooldown", "cooldown", "limitReached", "cooldown", "cooldown"]);
  const lifted = shard.apply({ kind: "liftCooldowns", partitionId: 1 });
  assertEquals(lifted, { kind: "cooldownsLifted", count: 3 });
});

Deno.test("cooldowns wait for the upgrade", () => {
  const shard = new JobsShard();
  shard.partition(1);
  assertEquals(shard.outcome(set(100)), "overloaded");
});
