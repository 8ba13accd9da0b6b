import { assertEquals, assertMatch } from "@std/assert";
import { Catalog, snapshotOfQueue } from "./catalog.ts";
import { FEATURES } from "../../../format/feature_level.ts";
import { resolveLimits } from "../../../format/limits.ts";
import type { Reply } from "../../../format/replies.ts";
import { type QueueSettings, queueSettings } from "../../../format/settings.ts";

/** A catalog, with shorthands for its commands. */
class Rig {
  readonly shard = { level: FEATURES.deadLetterChains - 1 };
  catalog = new Catalog(resolveLimits({}), this.shard);

  create(name: string, settings: Partial<QueueSettings> = {}, acceptExisting = false): Reply {
    return this.catalog.create({
      kind: "createQueue",
      name,
      settings: queueSettings(settings),
      shardCount: 2,
      acceptExisting,
    });
  }

  edit(name: string, settings: Partial<QueueSettings>): Reply {
    return this.catalog.edit({ kind: "editQueue", name, settings, shardCount: 2 });
  }

  isForDead(name: string): boolean | undefined {
    return this.catalog.find(name)?.settings.forDeadLetters;
  }
}

function problemOf(reply: Reply): string {
  return reply.kind === "refused" ? reply.message : reply.kind;
}

Deno.test("a queue named as a dead-letter queue is created, or marked as one", () => {
  const rig = new Rig();
  rig.create("mail", { deadLetterQueue: "morgue" });
  assertEquals(rig.isForDead("morgue"), true);
  rig.create("old");
  rig.create("sms");
  assertEquals(rig.isForDead("old"), false);
  rig.edit("sms", { deadLetterQueue: "old" });
  assertEquals(rig.isForDead("old"), true);
  assertEquals(
    rig.catalog.tasks().some(({ queueName, settings }) =>
      queueName === "old" && settings.forDeadLetters
    ),
    true,
    "its partitions are updated",
  );
  // An application that declares its queues at every start omits `forDeadLetters`, which must not
  // count as a conflict.
  assertEquals(rig.create("old").kind, "queue");
  assertEquals(rig.create("morgue").kind, "queue");
});

Deno.test("a deleted dead-letter queue is marked again when it is recreated", () => {
  const rig = new Rig();
  rig.create("mail", { deadLetterQueue: "morgue" });
  rig.catalog.delete("morgue");
  for (const { partitionId, action, revision } of rig.catalog.tasks()) {
    rig.catalog.completeTask(partitionId, action, revision);
  }
  assertEquals(rig.catalog.find("morgue"), undefined);
  const restored = new Rig();
  restored.catalog.restoreNumbers(rig.catalog.numbers);
  for (const queue of rig.catalog.capture()) restored.catalog.restore(snapshotOfQueue(queue));
  for (
    const { create, isForDead } of [rig, restored].map((one) => ({
      create: () => one.create("morgue", {}, true),
      isForDead: () => one.isForDead("morgue"),
    }))
  ) {
    create();
    assertEquals(isForDead(), true);
  }
});

Deno.test("dead-letter chains are rejected until all nodes support them", () => {
  const rig = new Rig();
  rig.create("mail", { deadLetterQueue: "morgue" });
  assertMatch(
    problemOf(rig.edit("mail", { deadLetterQueue: "mail" })),
    /cannot be its own dead-letter queue/,
  );
  assertMatch(
    problemOf(rig.edit("morgue", { deadLetterQueue: "mail" })),
    /cannot have one of its own/,
  );
  assertMatch(
    problemOf(rig.create("x.dead", { deadLetterQueue: "y" })),
    /cannot have one of its own/,
  );
  assertMatch(
    problemOf(rig.edit("morgue", { forDeadLetters: false })),
    /dead-letter queue of "mail"/,
  );
  const further = /"mail" cannot be a dead-letter queue, because it dead-letters to "morgue"/;
  assertMatch(problemOf(rig.create("sms", { deadLetterQueue: "mail" })), further);
  rig.edit("mail", { deadLetterQueue: "" });
  assertEquals(rig.edit("morgue", { forDeadLetters: false }).kind, "queue");
});

Deno.test("a queue tracks the partition counts of its fan-out targets through every change", () => {
  const rig = new Rig();
  const known = () => {
    const task = rig.catalog.tasks().find(({ queueName }) => queueName === "orders");
    for (let round = 0; round < 5; round++) {
      for (const { partitionId, action, revision } of rig.catalog.tasks()) {
        rig.catalog.completeTask(partitionId, action, revision);
      }
    }
    return task?.feedPartitions;
  };
  rig.create("mails", { partitions: 3 });
  rig.create("orders", { feeds: [{ queue: "mails", key: "eu-*" }, { queue: "bills" }] });
  assertEquals(known(), [3, 0]);
  rig.create("bills");
  assertEquals(known(), [3, 1]);
  rig.edit("bills", { partitions: 2 });
  assertEquals(known(), undefined, "the new one does not exist yet");
  assertEquals(rig.catalog.find("bills")?.settings.partitions, 2);
  rig.catalog.delete("mails");
  assertEquals(known(), [0, 2]);
  rig.edit("orders", { feeds: [] });
  assertEquals(known(), undefined);
  rig.create("mails");
  assertEquals(known(), undefined);
  rig.catalog.checkInvariants();
});

Deno.test("fan-out cannot form a loop, even through dead letters", () => {
  const rig = new Rig();
  const to = (queue: string) => ({ feeds: [{ queue }] });
  assertMatch(problemOf(rig.create("a", to("a"))), /"a" cannot send messages to queue "a"/);
  rig.create("a", to("b"));
  rig.create("b", to("c"));
  assertMatch(problemOf(rig.create("c", to("a"))), /"c" cannot send messages to queue "a"/);
  assertMatch(problemOf(rig.create("c.dead", to("b"))), /create a loop/);
  assertMatch(problemOf(rig.edit("b", { deadLetterQueue: "a" })), /create a loop/);
  assertEquals(rig.create("a.dead", to("alarms")).kind, "queue");
  // Two paths to the same queue are not a loop.
  assertEquals(rig.edit("a", { feeds: [{ queue: "b" }, { queue: "c" }] }).kind, "queue");
});

Deno.test("a queue with its own dead-letter queue forwards dead letters, in any order of setup", () => {
  const rig = new Rig();
  rig.shard.level = FEATURES.deadLetterChains;
  const marked = () => ["a", "b", "c", "d"].filter((name) => rig.isForDead(name));
  rig.create("b", { deadLetterQueue: "c" });
  assertEquals(rig.create("a", { deadLetterQueue: "b" }).kind, "queue");
  assertEquals(marked(), ["c"]);
  assertEquals(rig.edit("c", { deadLetterQueue: "d" }).kind, "queue");
  assertEquals(marked(), ["d"]);
  // Without a dead-letter queue of its own, `b` ends the chain and is marked `forDeadLetters`
  // again.
  assertEquals(rig.edit("b", { deadLetterQueue: "" }).kind, "queue");
  assertEquals(marked(), ["b", "d"]);
  const both = { deadLetterQueue: "c", forDeadLetters: true };
  assertMatch(problemOf(rig.edit("b", both)), /cannot have one of its own/);
  assertMatch(
    problemOf(rig.edit("a", { deadLetterQueue: "a" })),
    /cannot be its own dead-letter queue/,
  );
});

Deno.test("dead letters may form a retry loop, but no loop may contain fan-out", () => {
  const rig = new Rig();
  rig.shard.level = FEATURES.deadLetterChains;
  const to = (queue: string) => ({ feeds: [{ queue }] });
  rig.create("jobs", { deadLetterQueue: "wait" });
  assertEquals(rig.edit("wait", { deadLetterQueue: "jobs" }).kind, "queue");
  assertEquals([rig.isForDead("jobs"), rig.isForDead("wait")], [false, false]);
  assertMatch(problemOf(rig.edit("jobs", to("wait"))), /create a loop/);
  assertEquals(rig.edit("wait", to("audit")).kind, "queue");
  assertMatch(problemOf(rig.create("audit", { deadLetterQueue: "jobs" })), /create a loop/);
  assertMatch(problemOf(rig.create("audit", to("jobs"))), /create a loop/);
});
