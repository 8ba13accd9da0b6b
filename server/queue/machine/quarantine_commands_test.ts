/** No log command and no deadline takes messages from a quarantined queue or topic. */

import { assert, assertEquals, assertThrows } from "@std/assert";
import { COMMANDS } from "../../../format/command_table.ts";
import type { Command } from "../../../format/commands.ts";
import { FEATURE_LEVEL } from "../../../format/feature_level.ts";
import { queueSettings } from "../../../format/settings.ts";
import { decodeCommand } from "../../../lib/wire/mod.ts";
import { encodePublishCommand } from "../../../lib/wire/commands/_publish_command.ts";
import { sampleOf } from "../../../tests/cluster/command_samples.ts";
import { TestShard } from "../_model/test_shard.ts";
import { taskCommand } from "../catalog/partition_task.ts";
import { Departures } from "../moves/departures.ts";
import { ShardMachine } from "./machine.ts";

const MESSAGES = 20;
const YEAR_MS = 365 * 24 * 3_600_000;
const SUBSCRIPTION = { topic: "events", target: "mails" };

/**
 * The queue `jobs` and the topic `events`, whose copies wait for `mails`. Both delete themselves.
 */
class Scene extends TestShard {
  constructor(level = FEATURE_LEVEL) {
    super({ outboxTransfers: 4 });
    this.apply({ kind: "raiseLevel", level });
    const nodes = [{ id: 1, peerAddress: "node-1:7500" }];
    this.apply({ kind: "beginMembers", uid: "cluster", nodes, shardCount: 1 });
    this.createQueue("jobs", queueSettings({ autoDelete: true, removeUnusedMs: 60_000 }));
    this.createQueue("mails");
    const options = { autoDelete: true };
    this.apply({ kind: "createTopic", topic: "events", options, ifExists: "reject" });
    this.apply({ kind: "subscribe", subscription: SUBSCRIPTION });
    this.apply({ kind: "openSession", timeoutMs: 30_000, clientName: "test" });
    const sessionId = this.index;
    const messages = Array.from({ length: MESSAGES }, () => ({ body: "x" }));
    for (const name of ["jobs", "topic:events"]) {
      const target = { sessionId, partitionId: this.idOf(name), baseSequence: 0 };
      const command = decodeCommand(encodePublishCommand(target, messages));
      assertEquals(this.outcome(command), "published");
    }
  }

  createQueue(name: string, settings = queueSettings()): void {
    this.apply({ kind: "createQueue", name, settings, shardCount: 1, acceptExisting: false });
    this.reconcile();
  }

  reconcile(): void {
    for (const task of this.machine.catalog!.tasks()) {
      if (task.shard !== 0 || this.apply(taskCommand(task)).kind === "refused") continue;
      const { partitionId, action, revision } = task;
      this.apply({ kind: "partitionDone", partitionId, action, revision });
    }
  }

  idOf(name: string): number {
    return this.machine.catalog!.find(name)!.partitions[0]!.id;
  }

  /** The messages of an active queue, or the copies that a topic has sent or will send. */
  countOf(id: number): number {
    assert(this.machine.isActive(id), `Partition ${id} is not active`);
    const { machine } = this;
    if (!machine.identity(id)!.isTopic) return machine.stats(id)!.ready;
    return machine.copiesIn(id) + machine.outbox.newestId;
  }

  quarantine(name: string): number {
    const id = this.idOf(name);
    this.machine.quarantinePartition(id);
    return id;
  }

  stage(name: string): Command {
    const topic = name.startsWith("topic:") && { topic: {} };
    const restored = { settings: queueSettings(), paused: false, restoration: "r", shardCount: 1 };
    return { kind: "stageQueue", name, replace: true, ...restored, ...topic };
  }
}

/** The sample of a kind, aimed at a queue or topic, and without conditions that would reject it. */
function aimed(scene: Scene, kind: string, name: string): Command {
  const sample = decodeCommand(sampleOf(kind, scene.idOf(name)));
  const topic = name.replace("topic:", "");
  switch (sample.kind) {
    case "deleteQueue":
      return { kind: sample.kind, name };
    case "deleteTopic":
      return { kind: sample.kind, topic, force: true };
    case "stageQueue":
      return scene.stage(name);
    case "unsubscribe":
      return { kind: sample.kind, subscription: SUBSCRIPTION };
    case "endRestoration":
      return { kind: sample.kind, restoration: "r", shardCount: 1 };
    case "commitRestoration": {
      const lastQueueId = scene.machine.catalog!.numbers.nextQueueId - 1;
      return { kind: sample.kind, restoration: "r", shardCount: 1, queues: 1, lastQueueId };
    }
    case "liftQuarantine":
      // With `drop`, the operator asks for the loss.
      return { kind: sample.kind };
  }
  const names = Object.entries({ name, queue: name, queueName: name, topic })
    .filter(([field]) => typeof Reflect.get(sample, field) === "string");
  return names.length === 0 ? sample : { ...sample, ...Object.fromEntries(names) };
}

for (const name of ["jobs", "topic:events"]) {
  Deno.test(`no command takes messages from a quarantined partition: ${name}`, () => {
    // `sampleOf` throws for a new kind without a sample.
    for (const kind of Object.keys(COMMANDS)) {
      const scene = new Scene();
      const count = scene.countOf(scene.idOf(name));
      assertEquals(count, MESSAGES);
      if (/^(end|commit)Restoration$/.test(kind)) {
        assertEquals(scene.outcome(scene.stage(name)), "queue");
      }
      const id = scene.quarantine(name);
      scene.apply(aimed(scene, kind, name));
      scene.reconcile();
      scene.pass(YEAR_MS);
      scene.pass(YEAR_MS);
      scene.reconcile();
      scene.restart();
      assertEquals(
        [scene.machine.catalog!.find(name)?.state, scene.idOf(name)],
        ["ready", id],
        kind,
      );
      scene.apply({ kind: "liftQuarantine" });
      scene.reconcile();
      scene.restart();
      assertEquals(scene.countOf(id), count, kind);
    }
  });
}

Deno.test("the copies in a quarantined topic do not outlive a purge or deletion of their queue", () => {
  const commands: Command[] = [
    { kind: "purgeIncoming", queue: "mails" },
    { kind: "deleteQueue", name: "mails" },
  ];
  for (const command of commands) {
    const scene = new Scene();
    const id = scene.quarantine("topic:events");
    const before = structuredClone([...scene.machine.capture().parts()]);
    const capture = scene.machine.capture();
    const reply = scene.apply(command);
    if (reply.kind === "purged") assertEquals(reply.count, MESSAGES);
    assertEquals(structuredClone([...capture.parts()]), before, "A running snapshot changed");
    scene.reconcile();
    scene.createQueue("mails");
    const other = new Scene();
    other.machine = ShardMachine.restore(
      { shard: 0, limits: scene.machine.limits },
      structuredClone([...scene.machine.capture().parts()]),
    );
    other.index = scene.index;
    assertEquals(other.machine.lowestLiveEntryIndex(), scene.machine.lowestLiveEntryIndex());
    for (const one of [scene, other]) one.apply({ kind: "liftQuarantine" });
    assertEquals(other.machine.stateHash(), scene.machine.stateHash());
    assertEquals([scene.machine.copiesIn(id), scene.machine.outbox.size], [0, 0]);
  }
});

Deno.test("at level 5, the leader protects a quarantined topic, and replicas do not", () => {
  const scene = new Scene(5);
  const id = scene.quarantine("topic:events");
  const commands: Command[] = [
    { kind: "purgeIncoming", queue: "mails" },
    { kind: "deleteQueue", name: "mails" },
    { kind: "unsubscribe", subscription: SUBSCRIPTION },
  ];
  for (const one of commands) assert(scene.machine.quarantineRejection(one), one.kind);
  assertEquals(scene.machine.quarantineRejection({ kind: "deleteQueue", name: "jobs" }), undefined);
  assertEquals(scene.outcome({ kind: "deleteTopic", topic: "events" }), "ok");
  scene.restart();
  assertEquals([scene.machine.identity(id), scene.machine.quarantine.isEmpty], [undefined, true]);
});

Deno.test("the table refuses to remove, move or replace a quarantined partition", () => {
  const departures = new Departures(1);
  const entry = { partition: { identity: { id: 1 } }, quarantine: { partitionId: 1 } } as never;
  departures.add(entry);
  assertThrows(() => departures.remove(1));
  assertThrows(() => departures.leave(entry, 2));
  assertThrows(() => departures.add(entry));
});

Deno.test("a rejection names the queue and the number of a quarantined partition", () => {
  const scene = new Scene();
  const reply = scene.apply({ kind: "purgePartition", partitionId: scene.quarantine("mails") });
  assert(reply.kind === "refused" && reply.message.startsWith('Partition 0 of queue "mails" is'));
});
