import { assertEquals, assertMatch } from "@std/assert";
import { TestShard } from "../_model/test_shard.ts";
import { FEATURE_LEVEL, FEATURES } from "../../../format/feature_level.ts";
import type { Policy } from "../../../format/queue_info.ts";
import type { Reply } from "../../../format/replies.ts";
import { replyQueueOf } from "../../../format/reply_queue.ts";
import { SETTING_DESCRIPTIONS } from "../../../format/setting_descriptions.ts";
import { type QueueSettings, queueSettings } from "../../../format/settings.ts";
import { POLICIES_MAX } from "./policies.ts";
import { magnitude, POLICY_LIMIT_NAMES } from "../../../format/rules/policy_rules.ts";

type Settings = Partial<QueueSettings>;

class Rig extends TestShard {
  constructor(level = FEATURE_LEVEL) {
    super();
    this.apply({ kind: "raiseLevel", level });
  }

  set(name: string, pattern: string, fields: Partial<Policy> = {}): Reply {
    const policy = { name, pattern, defaults: {}, limits: {}, maxQueues: 0, ...fields };
    return this.apply({ kind: "setPolicy", policy });
  }

  create(name: string, given: Settings = {}): string {
    const settings = queueSettings(given);
    const fields = { name, settings, chosen: Object.keys(given), acceptExisting: false };
    return textOf(this.apply({ kind: "createQueue", shardCount: 1, ...fields }));
  }

  edit(name: string, settings: Settings): string {
    return textOf(this.apply({ kind: "editQueue", name, settings, shardCount: 1 }));
  }

  stage(name: string, given: Settings, replace = false): string {
    const fields = { name, settings: queueSettings(given), restoration: name, replace };
    return textOf(this.apply({ kind: "stageQueue", paused: false, shardCount: 1, ...fields }));
  }

  completeTasks(): void {
    for (const { partitionId, action, revision } of this.machine.catalog!.tasks()) {
      this.apply({ kind: "partitionDone", partitionId, action, revision });
    }
  }

  settings(name: string): QueueSettings {
    return this.machine.catalog!.find(name)!.settings;
  }

  counts(policy: string): [queues: number, exceeding: number] {
    const { queues, exceeding } = this.machine.catalog!.policies.info(policy)!;
    return [queues, exceeding];
  }
}

function textOf(reply: Reply): string {
  return reply.kind === "refused" ? `${reply.reason}: ${reply.message}` : "ok";
}

Deno.test("the most specific default wins, and the limits of all matching policies apply", () => {
  const rig = new Rig();
  rig.set("a", "*", { defaults: { leaseMs: 1_000, ttlMs: 9 }, limits: { maxMessages: 50 } });
  rig.set("b", "shop.*", {
    defaults: { leaseMs: 2_000, maxMessages: 80 },
    limits: { maxReady: 7 },
  });
  rig.create("shop.a");
  const wanted = { leaseMs: 2_000, ttlMs: 9, maxMessages: 50, maxReady: 7 };
  assertEquals(rig.settings("shop.a"), queueSettings(wanted));
  rig.create("shop.b", { leaseMs: 30_000 });
  assertEquals(
    rig.settings("shop.b").leaseMs,
    30_000,
    "a chosen value stays, even the built-in one",
  );
  assertMatch(
    rig.create("shop.c", { maxMessages: 51 }),
    /^policyViolation: Policy "a" .* 50: .* 51/,
  );
  assertMatch(rig.create("shop.c", { maxMessages: 0 }), /is 0 \(unlimited\)/);
  assertMatch(rig.create("shop.c", { maxReady: -1 }), /Policy "b" .* is -1 \(unlimited\)/);
});

Deno.test("a repeated creation succeeds, whether the queue or the policy came first", () => {
  const rig = new Rig();
  rig.create("old", { maxBytes: 500 });
  rig.set("all", "*", { defaults: { leaseMs: 1_000 }, limits: { maxBytes: 100 }, maxQueues: 2 });
  rig.create("new");
  rig.set("all", "*", { defaults: { leaseMs: 2_000 }, limits: { maxBytes: 90 }, maxQueues: 2 });
  assertEquals([rig.create("new"), rig.create("old", { maxBytes: 500 })], ["ok", "ok"]);
  assertMatch(rig.create("new", { leaseMs: 30_000 }), /^queueExists/);
});

Deno.test("a queue above a new limit is reported, and an edit can only lower the setting", () => {
  const rig = new Rig();
  rig.create("jobs", { maxMessages: 500 });
  rig.completeTasks();
  rig.set("all", "*", { limits: { maxMessages: 100, partitions: 2 } });
  rig.restart();
  assertEquals([rig.settings("jobs").maxMessages, rig.counts("all")], [500, [1, 1]]);
  for (const settings of [{ maxMessages: 501 }, { maxMessages: 0 }, { partitions: 3 }]) {
    assertMatch(rig.edit("jobs", settings), /^policyViolation/);
  }
  assertEquals(rig.edit("jobs", { maxMessages: 200, leaseMs: 100 }), "ok");
  assertEquals(rig.edit("jobs", { maxMessages: 100, partitions: 2 }), "ok");
  assertEquals(rig.counts("all"), [1, 0]);
  rig.apply({ kind: "deletePolicy", name: "all" });
  assertEquals(rig.settings("jobs").maxMessages, 100);
  assertEquals(rig.edit("jobs", { maxMessages: 0 }), "ok");
});

Deno.test("topics, reply queues and dead-letter queues count toward maxQueues", () => {
  const rig = new Rig();
  const replies = replyQueueOf("0".repeat(32), "shop");
  const topic = (topic: string) =>
    textOf(rig.apply({ kind: "createTopic", topic, options: {}, ifExists: "accept" }));
  rig.set("shop", "shop.*", { defaults: { delayMs: 5 }, limits: { maxBytes: 9 }, maxQueues: 4 });
  assertEquals([topic("shop.a"), rig.create(replies)], ["ok", "ok"]);
  assertEquals(rig.settings(replies), queueSettings({ maxBytes: 9 }));
  assertEquals(rig.create("shop.b", { deadLetterQueue: "shop.failed" }), "ok");
  assertEquals(rig.settings("shop.failed").maxBytes, 9);
  rig.restart();
  assertEquals(rig.counts("shop"), [4, 0]);
  for (const text of [topic("shop.c"), rig.create("shop.c")]) {
    assertMatch(text, /^policyViolation: Policy "shop" has reached its limit of 4/);
  }
  assertEquals(rig.create("other"), "ok");
  rig.apply({ kind: "deleteQueue", name: "shop.b" });
  rig.completeTasks();
  assertEquals(rig.create("shop.c"), "ok");
});

Deno.test("the policies of a queue cover its dead-letter queue", () => {
  const rig = new Rig();
  rig.set("mail", "mail", { limits: { maxMessages: 10 } });
  rig.set("dead", "*.dead", { defaults: { maxMessages: 5 } });
  rig.create("mail.dead");
  assertEquals([rig.settings("mail.dead").maxMessages, rig.counts("mail")], [5, [1, 0]]);
});

Deno.test("a restore keeps settings above a limit, and may exceed maxQueues", () => {
  const rig = new Rig();
  rig.create("jobs", { maxMessages: 50 });
  rig.completeTasks();
  rig.set("all", "*", { limits: { maxMessages: 100 }, maxQueues: 1 });
  assertEquals(rig.stage("copy", { maxMessages: 500 }), "ok");
  assertEquals(rig.stage("jobs", {}, true), "ok");
  rig.restart();
  rig.apply({ kind: "endRestoration", restoration: "jobs", shardCount: 1 });
  rig.completeTasks();
  assertEquals([rig.settings("copy").maxMessages, rig.settings("jobs").maxMessages], [500, 0]);
  assertEquals(rig.counts("all"), [2, 2]);
});

Deno.test("setting a policy is idempotent, validated and needs feature level 4", () => {
  assertMatch(textOf(new Rig(FEATURES.policies - 1).set("a", "*")), /^overloaded/);
  const rig = new Rig();
  const changes = [{ maxBytes: 1, ttlMs: 2 }, { ttlMs: 2, maxBytes: 1 }, { ttlMs: 2 }]
    .map((limits) => rig.set("a", "*", { limits }));
  assertEquals(changes, [true, false, true].map((changed) => ({ kind: "policy", changed })));
  const invalid: [Partial<Policy>, RegExp][] = [
    [{ name: "a b" }, /not a valid policy name/],
    [{ pattern: "" }, /The pattern of a policy must be/],
    [{ defaults: { deadLetterQueue: "x" } }, /cannot have a default for "deadLetterQueue"/],
    [{ limits: { order: 1 } as Policy["limits"] }, /cannot have a limit for "order"/],
    [{ limits: { leaseMs: 1 } }, /leaseMs must be an integer from 100/],
    [{ limits: { maxMessages: 0 } }, /means unlimited/],
    [{ defaults: { ttlMs: 0 }, limits: { ttlMs: 5 } }, /at most its limit of 5/],
    [{ defaults: { partitions: 4 }, limits: { maxConcurrency: 2 } }, /Cannot split/],
  ];
  for (const [fields, text] of invalid) assertMatch(textOf(rig.set("b", "*", fields)), text);
});

Deno.test("the number of policies is limited", () => {
  const { policies } = new Rig().machine.catalog!;
  const set = (name: string) =>
    textOf(policies.set({ name, pattern: `${name}.*`, defaults: {}, limits: {}, maxQueues: 0 }));
  for (let at = 0; at < POLICIES_MAX; at++) set(`p${at}`);
  assertMatch(set("more"), /^limitReached/);
  assertEquals(policies.of("p10.a").map(({ name }) => name), ["p10"]);
});

Deno.test("every setting whose description gives 0 the meaning unlimited is above any limit", () => {
  const unlimited = /\b0 means (no limit|no TTL|never|the node's limit)/;
  assertEquals(
    POLICY_LIMIT_NAMES.filter((name) => magnitude(name, 0) === Infinity),
    POLICY_LIMIT_NAMES.filter((name) => unlimited.test(SETTING_DESCRIPTIONS[name])),
  );
});

Deno.test("a local policy covers only its own virtual host, also after a restart", () => {
  const rig = new Rig();
  rig.create("old");
  rig.create("shop/old");
  rig.set("root", "*", { local: true, defaults: { leaseMs: 500 } });
  rig.restart();
  const names = ["jobs", "jobs.dead", "topic:orders", "shop/jobs", "topic:shop/orders"];
  const covered = names.filter((name) => rig.machine.catalog!.policies.of(name).length > 0);
  assertEquals([covered, rig.counts("root")], [names.slice(0, 3), [1, 0]]);
  rig.create("jobs");
  rig.create("shop/jobs");
  assertEquals([rig.settings("jobs").leaseMs, rig.settings("shop/jobs").leaseMs], [500, 30_000]);
});

Deno.test("quotas need their feature level, a prefix, and a maximum that is not below them", () => {
  const quotas = { memoryQuotaBytes: 0, maxMemoryBytes: 5, diskQuotaBytes: 7, maxDiskBytes: 7 };
  assertMatch(textOf(new Rig(FEATURES.policyQuotas - 1).set("a", "a*", quotas)), /^overloaded/);
  const rig = new Rig();
  assertMatch(textOf(rig.set("a", "*a", quotas)), /needs a pattern with a prefix/);
  assertMatch(textOf(rig.set("a", "a*", { ...quotas, diskQuotaBytes: 8 })), /at most maxDiskBytes/);
  assertMatch(textOf(rig.set("a", "a*", { maxMemoryBytes: 0 })), /cannot be 0/);
  rig.set("a", "a*");
  assertEquals(rig.set("a", "a*", quotas), { kind: "policy", changed: true });
  assertEquals(rig.set("a", "a*", quotas), { kind: "policy", changed: false });
});
