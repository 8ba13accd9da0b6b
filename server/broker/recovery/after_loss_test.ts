import { assert, assertEquals } from "@std/assert";
import { FEATURE_LEVEL, queueSettings, SettleOperation, ShardMachine } from "../../queue/mod.ts";
import { JobsShard } from "../../queue/_model/jobs_shard.ts";
import { movePartition } from "../../queue/_model/partition_mover.ts";
import { ARRIVED_RESULTS_AT } from "../../../format/commands.ts";
import { FEATURES } from "../../../format/feature_level.ts";
import { machineAfterLoss } from "./after_loss.ts";

type Command = Parameters<ShardMachine["apply"]>[1];

const settings = queueSettings();

/** A shard to which the test applies commands. */
class Rig {
  machine: ShardMachine;
  #index = 0;

  constructor(shard: number, level = FEATURE_LEVEL) {
    this.machine = new ShardMachine({ shard });
    if (level > 0) this.apply({ kind: "raiseLevel", level });
  }

  apply(command: Command) {
    const index = ++this.#index;
    return this.machine.apply({ index, term: 2, timestampMs: 1_700_000_000_000 + index }, command);
  }

  /** Recovers from a survivor's state. */
  recover(survivor: ShardMachine, members?: Parameters<typeof machineAfterLoss>[3]): void {
    this.machine = machineAfterLoss(survivor, 2, 1_700_000_060_000, members);
    assertEquals(this.machine.appliedIndex, survivor.appliedIndex);
    this.#index = this.machine.appliedIndex;
  }
}

/** Copies the current state, to return to it later. */
function copyOf(machine: ShardMachine): ShardMachine {
  const restorer = ShardMachine.restorer({ shard: machine.shard });
  for (const part of machine.capture().parts()) restorer.take(part);
  return restorer.finish();
}

const members = {
  uid: "u",
  revision: 2,
  nodes: [{ id: 1, peerAddress: "a:7402" }],
  lastId: 3,
  followed: [1],
};

Deno.test("a queue created after a recovery does not reuse an existing partition", () => {
  const catalog = new Rig(0);
  const create = (name: string) => {
    const command = { name, settings, shardCount: 1, acceptExisting: false } as const;
    catalog.apply({ kind: "createQueue", ...command });
    return catalog.machine.catalog!.find(name)!;
  };
  create("old");
  const survivor = copyOf(catalog.machine);
  const lost = create("lost");
  catalog.recover(survivor, members);
  const made = create("new");
  assert(made.id > lost.id && made.partitions[0]!.id > lost.partitions[0]!.id);
  assertEquals(catalog.machine.members, members);
});

Deno.test("shards apply queue and user changes made after a recovery", () => {
  const first = new Rig(0);
  first.apply({ kind: "createQueue", name: "q", settings, shardCount: 1, acceptExisting: false });
  const token = { hash: "0".repeat(64), createdAtMs: 0 };
  first.apply({ kind: "setUser", name: "admin", create: true, allow: ["admin"], addToken: token });
  const survivor = copyOf(first.machine);
  first.apply({ kind: "editQueue", name: "q", settings: { leaseMs: 5_000 }, shardCount: 1 });
  first.apply({ kind: "setUser", name: "gone", create: true, allow: ["publish"] });
  const copy = new Rig(1);
  copy.apply({ kind: "copyUsers", ...first.machine.access.changesSince(0) });
  const { revision } = first.machine.catalog!.find("q")!;

  first.recover(survivor);
  assert(first.machine.catalog!.find("q")!.revision > revision);
  const { access } = first.machine;
  copy.apply({ kind: "copyUsers", ...access.changesSince(copy.machine.access.revision) });
  assertEquals(copy.machine.access.list().map(({ name }) => name), ["admin"]);
  assertEquals(copy.machine.access.revision, access.revision);
});

Deno.test("shards drop their users if shard 0 is recovered from before the first one", () => {
  const [first, copy] = [new Rig(0), new Rig(1)];
  const survivor = copyOf(first.machine);
  const addToken = { hash: "0".repeat(64), createdAtMs: 0 };
  first.apply({ kind: "setUser", name: "gone", create: true, allow: ["admin"], addToken });
  copy.apply({ kind: "copyUsers", ...first.machine.access.changesSince(0) });
  first.recover(survivor);
  first.apply({ kind: "setUser", name: "new", create: true, allow: ["admin"], addToken });
  const changes = first.machine.access.changesSince(copy.machine.access.revision);
  copy.apply({ kind: "copyUsers", ...changes });
  assertEquals(copy.machine.access.list().map(({ name }) => name), ["new"]);
});

Deno.test("outbox transfers after a recovery are not dropped as duplicates", () => {
  const source = new Rig(1);
  const partition = { partitionId: 1, queueId: 1, queueName: "q", partitionNumber: 0 };
  source.apply({ kind: "createPartition", ...partition, settings });
  source.apply({ kind: "openSession", timeoutMs: 10_000, clientName: "c" });
  const sessionId = source.machine.appliedIndex;
  const consumer = { sessionId, consumerId: 1, partitionId: 1 };
  source.apply({ kind: "attachConsumer", ...consumer, prefetch: 5, drain: false });
  const publish = { kind: "publish", sessionId, partitionId: 1, count: 2, bytes: 2 } as const;
  source.apply({ ...publish, baseSequence: 0 });
  const reject = (offset: number) =>
    source.apply({
      kind: "settle",
      ...consumer,
      operation: SettleOperation.reject,
      offsets: [offset],
      deliveryCounts: [1],
    });
  const survivor = copyOf(source.machine);
  reject(0);
  const taken = source.machine.outbox.newestId;
  assertEquals(taken, 1);
  source.recover(survivor);
  reject(1);
  assertEquals(source.machine.outbox.size, 1);
  assert(source.machine.outbox.newestId > taken);
  // Repeat, because a second recovery may follow.
  source.recover(copyOf(source.machine));
  assertEquals(source.machine.outbox.size, 1);
});

Deno.test("recovery raises the feature level only as far as the member list needs, so a held upgrade stays held", () => {
  for (const level of [0, 1, 2]) {
    const old = new Rig(0, level);
    old.apply({ kind: "openSession", timeoutMs: 10_000, clientName: "c" });
    old.recover(old.machine, members);
    assertEquals([old.machine.level, old.machine.members], [2, members]);
    assertEquals(old.apply({ kind: "drainNode", node: 1, isDrained: true }).kind, "ok");
    const other = new Rig(1, level);
    other.recover(other.machine);
    assertEquals(other.machine.level, level);
  }
});

for (const level of [3, FEATURE_LEVEL]) {
  Deno.test(`a recovery at feature level ${level} ${level === 3 ? "keeps" : "skips"} the offsets of lost messages`, () => {
    const rig = new Rig(0, level);
    const place = { partitionId: 1, queueId: 1, queueName: "q", partitionNumber: 0 };
    rig.apply({ kind: "createPartition", ...place, settings });
    const opened = rig.apply({ kind: "openSession", timeoutMs: 60_000, clientName: "test" });
    if (opened.kind !== "sessionOpened") throw new Error(opened.kind);
    const { sessionId } = opened;
    const publish = (baseSequence: number) => {
      const batch = { sessionId, partitionId: 1, baseSequence, count: 1, bytes: 1 };
      const reply = rig.apply({ kind: "publish", ...batch });
      return reply.kind === "published" && reply.firstOffset;
    };
    publish(0);
    const survivor = copyOf(rig.machine);
    assertEquals(publish(1), 1);
    rig.recover(survivor, members);
    const { offsetFloor } = rig.machine.catalog!.numbers;
    assertEquals(publish(1), offsetFloor ?? 1);
    const { published, ready } = rig.machine.stats(1)!;
    assertEquals([published, ready], [2, 2]);
    assertEquals((offsetFloor ?? 0) > 1e9, level >= 4);
  });
}

for (const hasParts of [false, true]) {
  Deno.test(`a move discards the results${hasParts ? " and state" : ""} that its source has lost`, () => {
    const settings = queueSettings({ resultTtlMs: 60_000 });
    const source = new JobsShard();
    source.apply({ kind: "raiseLevel", level: 4 });
    const sessionId = source.session(600_000);
    const queue = { queueId: 1, queueName: "jobs", partitionNumber: 0, settings };
    source.apply({ kind: "createPartition", partitionId: 1, ...queue });
    source.publish(sessionId, 0, 1, 1);
    source.attach(sessionId, { partitionId: 1, prefetch: 1 });
    const moving = { partitionId: 1, revision: 1 };
    source.apply({ kind: "updatePartition", ...moving, settings, paused: false, movingTo: 1 });

    // These are from entries that the survivor of the source lacks, whose indexes are used again.
    const target = new Rig(1);
    target.apply({ kind: "arriveResults", ...moving, after: 0, end: 1_000, bytes: 300 });
    const parts = [...source.machine.capture().parts()].filter(({ kind }) => kind === "partition");
    const head = { ...moving, after: 0, isLast: false, from: 0, closedMs: 0, calendarAheadMs: 0 };
    if (hasParts) target.apply({ kind: "arriveState", ...head, parts });
    target.recover(target.machine);
    const entryIndex = target.machine.appliedIndex + 1;

    source.settle(sessionId, [0], { partitionId: 1, results: [new Uint8Array(99)], resultsAt: 56 });
    movePartition(source, target, 1);
    assertEquals(target.machine.partition(1)!.job(0).storedResult, {
      entryIndex,
      position: ARRIVED_RESULTS_AT,
      length: 99,
    });
  });
}

Deno.test("a policy still counts and limits its queues after a recovery", () => {
  const catalog = new Rig(0);
  catalog.apply({ kind: "raiseLevel", level: FEATURES.policies });
  const policy = { name: "all", pattern: "*", defaults: {}, limits: {}, maxQueues: 1 };
  catalog.apply({ kind: "setPolicy", policy });
  const create = (name: string) =>
    catalog.apply({ kind: "createQueue", name, settings, shardCount: 1, acceptExisting: false });
  create("old");
  catalog.recover(copyOf(catalog.machine), members);
  assertEquals(create("new").kind, "refused");
  assertEquals(catalog.machine.catalog!.policies.info("all"), {
    ...policy,
    queues: 1,
    exceeding: 0,
  });
});
