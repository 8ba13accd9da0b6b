import { assertEquals } from "@std/assert";
import type { MessageDetails } from "../../../format/commands.ts";
import { FEATURE_LEVEL } from "../../../format/feature_level.ts";
import { COMMAND_BOUNDS, type MachineLimits } from "../../../format/limits.ts";
import { queueSettings } from "../../../format/settings.ts";
import { JobsShard } from "../_model/jobs_shard.ts";
import { columnsOf } from "../messages/dedup_windows.ts";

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

/** A shard whose partition is the given one of a queue that is about to grow from 2 to 3. */
function growingShard(partitionNumber: number) {
  const shard = new JobsShard();
  shard.apply({ kind: "raiseLevel", level: FEATURE_LEVEL });
  const settings = queueSettings({ order: "key", partitions: 3 });
  const queue = { queueId: 1, queueName: "jobs", partitionNumber, settings };
  shard.apply({ kind: "createPartition", partitionId: 1, ...queue });
  const target = { sessionId: shard.session(), partitionId: 1 };
  let [sequence, revision] = [0, 0];
  return {
    shard,
    publish(...all: MessageDetails[]): boolean {
      const details = { hasOptions: true, at: (at: number) => all[at]! };
      const batch = { baseSequence: sequence, count: all.length, bytes: all.length, details };
      if (shard.apply({ kind: "publish", ...target, ...batch }).kind === "refused") return false;
      sequence += all.length;
      return true;
    },
    grow(growth: { growingFrom?: number }): void {
      const update = { revision: ++revision, settings, paused: false, ...growth };
      shard.apply({ kind: "updatePartition", partitionId: 1, ...update });
    },
    receive(): number[] {
      const reply = shard.apply({ kind: "receive", partitionId: 1, countMax: 10, leaseMs: 0 });
      return reply.kind === "received" ? reply.messages.map(({ offset }) => offset) : [-1];
    },
  };
}

Deno.test("a new partition holds back only the keys that every report awaits, through restarts", () => {
  const { shard, publish, grow, receive } = growingShard(2);
  grow({ growingFrom: 2 });
  publish({ key: "a" }, { key: "b" }, { key: "c" }, { key: "d" });
  const afterReport = (from: number, ...awaitedKeys: string[]) => {
    const report = { from, atMs: 0, isLast: false, texts: columnsOf([]), awaitedKeys };
    shard.apply({ kind: "inheritTexts", partitionId: 1, ...report });
    shard.restart();
    return receive();
  };
  assertEquals(afterReport(0, "a", "b"), []);
  assertEquals(afterReport(1, "c"), [3]);
  assertEquals(afterReport(0, "a"), [1]);
  publish({ key: "e" });
  // A late report cannot hold back a key again.
  assertEquals(afterReport(0, "a", "b", "e"), [4]);
  grow({});
  assertEquals(receive().sort(), [0, 2]);
});

Deno.test("a new partition inherits no cooldown that was lifted there, through restarts", () => {
  const { shard, grow } = growingShard(2);
  const inherited = (...keys: (string | undefined)[]) => {
    shard.restart();
    return keys.filter((key) =>
      shard.apply({ ...set(1_000, key), isInherited: true }).kind === "cooldown"
    );
  };
  const lift = (key?: string) =>
    shard.apply({ kind: "liftCooldowns", partitionId: 1, ...key && { key } });
  grow({ growingFrom: 2 });
  lift("a");
  assertEquals(inherited("a", "b", undefined), ["b", undefined]);
  // Only the most recent lifts are remembered.
  for (let i = 0; i < 1_000; i++) lift(`key-${i}`);
  assertEquals(inherited("a", "key-0"), ["a"]);
  lift();
  assertEquals(inherited("a", "b", undefined), []);
  assertEquals(shard.machine.partition(1)!.cooldowns, undefined);
  assertEquals(shard.apply(set(1_000, "a")).kind, "cooldown");
  // A former leader's handover can arrive after the growth.
  grow({});
  assertEquals(inherited("b"), []);
});

Deno.test("a message that a growth holds back shows the cooldown of its key", () => {
  const { shard, publish, grow } = growingShard(2);
  grow({ growingFrom: 2 });
  publish({ key: "a" }, { key: "b" });
  shard.apply(set(1_000, "a"));
  const partition = shard.machine.partition(1)!;
  const { untilMs } = partition.cooldowns!.get("a")!;
  const { messages } = partition.scan({ fromOffset: 0, messagesMax: 9, offsetsMax: 9 })!;
  assertEquals(messages.map(({ block }) => block), [
    { by: "rate", untilMs, isCooldown: true },
    { by: "growing" },
  ]);
});

Deno.test("a paused key that has drained is not listed again for a later message", () => {
  const { shard, publish, grow } = growingShard(0);
  const undrained = () => shard.machine.partition(1)!.undrainedKeys();
  for (const key of ["stays", "moves"]) shard.apply(set(1_000, key));
  publish({ key: "stays" }, { key: "moves" });
  grow({ growingFrom: 2 });
  assertEquals(undrained(), ["stays", "moves"]);
  shard.apply({ kind: "removeMessage", partitionId: 1, offset: 0 });
  assertEquals(undrained(), ["moves"]);
  // A list of the same length would not be reported, and "moves" would still be held back.
  publish({ key: "stays" });
  shard.apply({ kind: "removeMessage", partitionId: 1, offset: 1 });
  assertEquals(undrained(), []);
});

Deno.test("an old partition lists its paused keys only when no other key has ordered messages", () => {
  const undrained = (other: MessageDetails) => {
    const { shard, publish, grow } = growingShard(0);
    shard.apply(set(1_000, "a"));
    shard.apply(set(1_000, "without messages"));
    publish({ key: "a" }, other);
    grow({ growingFrom: 2 });
    publish({ key: "later" });
    return shard.machine.partition(1)!.undrainedKeys();
  };
  assertEquals(undrained({ key: "b", delayMs: 500 }), ["a"]);
  assertEquals(undrained({ key: "b" }), undefined);
  assertEquals(undrained({}), undefined);
  assertEquals(undrained({ key: "b", unique: "b", debounceMs: 500 }), undefined);
});

Deno.test("a new partition admits unique for a key that every old one has ruled out, through restarts", () => {
  const { shard, publish, grow } = growingShard(2);
  grow({ growingFrom: 2 });
  const admittedAfter = (from: number, keys: { uniqueKeys?: string[] }) => {
    const report = { from, atMs: 0, isLast: false, texts: columnsOf([]), awaitedKeys: [] };
    shard.apply({ kind: "inheritTexts", partitionId: 1, ...report, ...keys });
    shard.restart();
    return ["a", "b", "c"].filter((key) => publish({ key, unique: "text" }));
  };
  assertEquals(admittedAfter(0, { uniqueKeys: ["a", "b"] }), []);
  assertEquals(admittedAfter(1, {}), []);
  assertEquals(admittedAfter(1, { uniqueKeys: [] }), ["c"]);
  assertEquals(admittedAfter(0, { uniqueKeys: ["a"] }), ["b", "c"]);
  assertEquals(admittedAfter(0, { uniqueKeys: ["a", "b"] }), ["b", "c"]);
  assertEquals(publish({ unique: "a" }), false);
  assertEquals(publish({ key: "c", unique: "c" }, { key: "a", unique: "x" }), false);
});

Deno.test("an old partition lists the keys with unique, also of delayed messages, if all are paused", () => {
  const uniqueKeys = (other: MessageDetails) => {
    const { shard, publish, grow } = growingShard(0);
    shard.apply(set(1_000, "a"));
    publish({ key: "a" }, other);
    grow({ growingFrom: 2 });
    publish({ key: "later", unique: "later" });
    return shard.machine.partition(1)!.uniqueOffsets();
  };
  assertEquals(uniqueKeys({ key: "b", delayMs: 500 }), []);
  assertEquals(uniqueKeys({ key: "a", unique: "u", delayMs: 500 }), [1]);
  assertEquals(uniqueKeys({ key: "b", unique: "u", delayMs: 500 }), undefined);
  assertEquals(uniqueKeys({ unique: "u", delayMs: 500 }), undefined);
});
