import { assertEquals, assertStringIncludes } from "@std/assert";
import { Catalog, snapshotOfQueue } from "./catalog.ts";
import type { CommandOf } from "../../../format/commands.ts";
import { resolveLimits } from "../../../format/limits.ts";
import { taskCommand } from "./partition_task.ts";
import type { PartitionInfo, QueueInfo } from "../../../format/queue_info.ts";
import type { Reply } from "../../../format/replies.ts";
import { queueSettings } from "../../../format/settings.ts";

const LIMITS = resolveLimits({ queues: 3, partitionsPerShard: 3 });

function createQueue(
  name: string,
  fields: Partial<CommandOf<"createQueue">> = {},
): CommandOf<"createQueue"> {
  return {
    kind: "createQueue",
    name,
    settings: queueSettings({ leaseMs: 1_000 }),
    shardCount: 2,
    acceptExisting: false,
    ...fields,
  };
}

function editQueue(name: string, change: Partial<CommandOf<"editQueue">>): CommandOf<"editQueue"> {
  return { kind: "editQueue", name, settings: {}, ...change };
}

function queueOf(reply: Reply): QueueInfo {
  if (reply.kind !== "queue") throw new Error(`Expected a queue: ${JSON.stringify(reply)}`);
  return reply.queue;
}

function reasonOf(reply: Reply): string {
  return reply.kind === "refused" ? reply.reason : reply.kind;
}

/** Completes all pending tasks, as the reconciler would. */
function doAll(catalog: Catalog): void {
  for (const { partitionId, action, revision } of catalog.tasks()) {
    catalog.completeTask(partitionId, action, revision);
  }
}

Deno.test("Catalog.create() spreads partitions over shards and never reuses an id", () => {
  const catalog = new Catalog(LIMITS);
  const settings = queueSettings({ partitions: 2, leaseMs: 500 });
  const first = queueOf(catalog.create(createQueue("a", { settings })));
  assertEquals(first, {
    id: 1,
    name: "a",
    settings,
    paused: false,
    revision: 0,
    partitions: [{ id: 1, number: 0, shard: 0 }, { id: 2, number: 1, shard: 1 }],
    state: "creating",
  });
  assertEquals(queueOf(catalog.create(createQueue("b"))).partitions, [
    { id: 3, number: 0, shard: 0 },
  ]);
  catalog.delete("a");
  doAll(catalog);
  const again = queueOf(catalog.create(createQueue("a")));
  assertEquals([again.id, again.partitions], [3, [{ id: 4, number: 0, shard: 1 }]]);
  catalog.checkInvariants();
});

Deno.test("Catalog.completeTask() makes a queue ready when the last partition is created", () => {
  const catalog = new Catalog(LIMITS);
  catalog.create(createQueue("a", { settings: queueSettings({ partitions: 3, leaseMs: 500 }) }));
  assertEquals(catalog.tasks()[1], {
    action: "create",
    partitionId: 2,
    shard: 1,
    home: 1,
    queueId: 1,
    queueName: "a",
    partitionNumber: 1,
    settings: queueSettings({ partitions: 3, leaseMs: 500 }),
    paused: false,
    revision: 0,
  });
  for (const partitionId of [2, 3, 3, 77]) catalog.completeTask(partitionId, "create");
  assertEquals(catalog.find("a")?.state, "creating");
  assertEquals(catalog.tasks().map(({ partitionId }) => partitionId), [1]);
  catalog.completeTask(1, "create");
  assertEquals(catalog.find("a")?.state, "ready");
  assertEquals(catalog.tasks(), []);
  catalog.checkInvariants();
});

Deno.test("Catalog.delete() waits for every partition, created or not", () => {
  const catalog = new Catalog(LIMITS);
  catalog.create(createQueue("a", { settings: queueSettings({ partitions: 2, leaseMs: 500 }) }));
  catalog.completeTask(1, "create");
  assertEquals(catalog.delete("a"), { kind: "ok" });
  assertEquals(catalog.delete("a"), { kind: "ok" });
  assertEquals(catalog.find("a")?.state, "deleting");
  assertEquals(
    catalog.tasks().map(({ partitionId, action }) => [partitionId, action]),
    [[1, "delete"], [2, "delete"]],
  );
  catalog.completeTask(1, "delete");
  catalog.completeTask(2, "delete");
  assertEquals(catalog.find("a"), undefined);
  assertEquals(reasonOf(catalog.delete("a")), "queueNotFound");
  catalog.checkInvariants();
});

Deno.test("Catalog.completeTask() does not mistake a late creation for the pending deletion", () => {
  const catalog = new Catalog(LIMITS);
  catalog.create(createQueue("a"));
  catalog.delete("a");
  catalog.completeTask(1, "create");
  assertEquals(catalog.find("a")?.state, "deleting");
  catalog.completeTask(1, "delete");
  assertEquals(catalog.find("a"), undefined);
});

Deno.test("Catalog.create() returns an existing queue if its settings match or are ignored", () => {
  const catalog = new Catalog(LIMITS);
  catalog.create(createQueue("a"));
  const other = queueSettings({ leaseMs: 2_000 });
  const existing = catalog.find("a");
  assertEquals(catalog.create(createQueue("a")), {
    kind: "queue",
    queue: existing!,
    created: false,
  });
  assertEquals(reasonOf(catalog.create(createQueue("a", { settings: other }))), "queueExists");
  const accepted = catalog.create(createQueue("a", { settings: other, acceptExisting: true }));
  assertEquals(queueOf(accepted), existing);
  catalog.delete("a");
  assertEquals(
    reasonOf(catalog.create(createQueue("a", { acceptExisting: true }))),
    "queueDeleting",
  );
});

Deno.test("Catalog.create() rejects invalid names, settings and shard counts", () => {
  const catalog = new Catalog(LIMITS);
  const settings = queueSettings({ partitions: 0, leaseMs: 1_000 });
  assertEquals(reasonOf(catalog.create(createQueue(""))), "queueNameInvalid");
  assertEquals(reasonOf(catalog.create(createQueue("a", { settings }))), "settingsInvalid");
  assertEquals(reasonOf(catalog.create(createQueue("a", { shardCount: 0 }))), "invalidArgument");
  assertEquals(catalog.list(), []);
  assertEquals(queueOf(catalog.create(createQueue("a"))).id, 1);
});

Deno.test("Catalog.create() rejects a queue at the queue limit or when a shard is full", () => {
  const catalog = new Catalog(LIMITS);
  const full = catalog.create(
    createQueue("a", { settings: queueSettings({ partitions: 7, leaseMs: 500 }) }),
  );
  assertEquals(reasonOf(full), "limitReached");
  assertStringIncludes(full.kind === "refused" ? full.message : "", "Shard 0");
  assertEquals(queueOf(catalog.create(createQueue("a"))).partitions[0]!.id, 1);
  for (const name of ["b", "c"]) catalog.create(createQueue(name));
  assertEquals(reasonOf(catalog.create(createQueue("d"))), "limitReached");
  catalog.delete("b");
  doAll(catalog);
  assertEquals(queueOf(catalog.create(createQueue("d"))).name, "d");
});

Deno.test("Catalog.list() sorts by name and reflects every change", () => {
  const catalog = new Catalog(LIMITS);
  for (const name of ["b", "ä", "a"]) catalog.create(createQueue(name));
  assertEquals(catalog.list().map(({ name }) => name), ["a", "b", "ä"]);
  doAll(catalog);
  assertEquals(catalog.list().map(({ state }) => state), ["ready", "ready", "ready"]);
  catalog.delete("b");
  assertEquals(catalog.list()[1]!.state, "deleting");
  doAll(catalog);
  assertEquals(catalog.list().map(({ name }) => name), ["a", "ä"]);
});

Deno.test("Catalog.edit() changes the given fields, and waits for every partition to apply them", () => {
  const catalog = new Catalog(LIMITS);
  catalog.create(createQueue("a", { settings: queueSettings({ partitions: 2 }) }));
  doAll(catalog);
  const edited = queueOf(catalog.edit(editQueue("a", { settings: { leaseMs: 700 } })));
  assertEquals(edited.settings, queueSettings({ partitions: 2, leaseMs: 700 }));
  assertEquals([edited.state, edited.revision, edited.paused], ["ready", 1, false]);
  const paused = queueOf(catalog.edit(editQueue("a", { paused: true })));
  assertEquals([paused.revision, paused.paused, paused.settings.leaseMs], [2, true, 700]);
  assertEquals(
    catalog.tasks().map(({ action, partitionId, revision }) => {
      return [action, partitionId, revision];
    }),
    [["update", 1, 2], ["update", 2, 2]],
  );
  catalog.completeTask(1, "update", 1);
  catalog.completeTask(2, "update", 2);
  assertEquals([catalog.isUpToDate("a"), catalog.isUpToDate("b")], [false, true]);
  catalog.completeTask(1, "update", 2);
  assertEquals(catalog.isUpToDate("a"), true);
  catalog.checkInvariants();
});

Deno.test("Catalog.edit() is a no-op when nothing differs", () => {
  const catalog = new Catalog(LIMITS);
  catalog.create(createQueue("a"));
  doAll(catalog);
  for (const change of [{}, { paused: false }, { settings: { leaseMs: 1_000, partitions: 1 } }]) {
    assertEquals(queueOf(catalog.edit(editQueue("a", change))).revision, 0);
  }
  assertEquals(catalog.isUpToDate("a"), true);
});

Deno.test("Catalog.edit() during creation updates the partitions that already exist", () => {
  const catalog = new Catalog(LIMITS);
  catalog.create(createQueue("a", { settings: queueSettings({ partitions: 2 }) }));
  catalog.edit(editQueue("a", { paused: true }));
  catalog.completeTask(1, "create", 0);
  assertEquals(catalog.find("a")?.state, "creating");
  assertEquals(catalog.tasks().map(({ action }) => action), ["update", "create"]);
  catalog.completeTask(2, "create", 1);
  assertEquals(catalog.find("a")?.state, "ready");
  catalog.checkInvariants();
  catalog.completeTask(1, "update", 1);
  assertEquals(catalog.isUpToDate("a"), true);
});

Deno.test("Catalog.edit() reports why it rejects an edit", () => {
  const catalog = new Catalog(LIMITS);
  catalog.create(createQueue("a"));
  const reason = (change: Partial<CommandOf<"editQueue">>, name = "a") =>
    reasonOf(catalog.edit(editQueue(name, change)));
  assertEquals(reason({}, "b"), "queueNotFound");
  assertEquals(reason({ settings: { leaseMs: 1 } }), "settingsInvalid");
  assertEquals(reason({ settings: { partitions: 2 } }), "queueGrowing");
  catalog.delete("a");
  assertEquals(reason({ paused: true }), "queueDeleting");
});

Deno.test("Catalog.edit() never reduces the partition count", () => {
  const catalog = new Catalog(LIMITS);
  catalog.create(createQueue("a", { settings: queueSettings({ partitions: 2 }) }));
  doAll(catalog);
  const fewer = catalog.edit(editQueue("a", { settings: { partitions: 1 } }));
  assertEquals(
    fewer.kind === "refused" && fewer.message,
    "Cannot reduce the number of partitions from 2 to 1: it can only be increased",
  );
});

Deno.test("Catalog.edit() creates new partitions before it makes them visible", () => {
  const catalog = new Catalog(LIMITS);
  catalog.create(createQueue("a"));
  doAll(catalog);
  const more = editQueue("a", { settings: { partitions: 3 }, shardCount: 2 });
  assertEquals(queueOf(catalog.edit(more)).partitions.length, 1);
  const made = { action: "create", queueName: "a", revision: 0, growingFrom: 1 };
  assertEquals(
    catalog.tasks().map(({ action, queueName, revision, growingFrom, ...rest }) => {
      assertEquals({ action, queueName, revision, growingFrom }, made as unknown);
      return [rest.partitionId, rest.partitionNumber, rest.shard, rest.settings.partitions];
    }),
    [[2, 1, 1, 3], [3, 2, 0, 3]],
  );
  catalog.completeTask(2, "create", 0);
  // A retry, as after a lost response.
  assertEquals(queueOf(catalog.edit(more)).partitions.length, 1);
  assertEquals(catalog.isUpToDate("a"), false);
  catalog.completeTask(3, "create", 0);
  const known = catalog.find("a")!;
  assertEquals(
    [known.partitions.length, known.settings.partitions, known.growingFrom, known.revision],
    [3, 3, 1, 1],
  );
  catalog.checkInvariants();
});

Deno.test("Catalog.markDrained() ends the growth when every old partition is drained", () => {
  const catalog = new Catalog(resolveLimits({ partitionsPerShard: 10 }));
  catalog.create(createQueue("a", { settings: queueSettings({ partitions: 2 }) }));
  doAll(catalog);
  catalog.edit(editQueue("a", { settings: { partitions: 3 }, shardCount: 1 }));
  doAll(catalog);
  doAll(catalog);
  assertEquals(catalog.tasks(), []);
  const more = editQueue("a", { settings: { partitions: 4 }, shardCount: 1 });
  assertEquals(reasonOf(catalog.edit(more)), "queueGrowing");
  // The first two reports are ignored: one predates the growth, and one is from a new partition.
  catalog.markDrained(1, 0);
  catalog.markDrained(3, 1);
  catalog.markDrained(2, 1);
  assertEquals(catalog.find("a")?.growingFrom, 2);
  catalog.markDrained(1, 1);
  assertEquals(catalog.find("a")?.growingFrom, undefined);
  assertEquals(
    catalog.tasks().map(({ partitionId, action, growingFrom }) => {
      return [partitionId, action, growingFrom];
    }),
    [[1, "update", undefined], [2, "update", undefined], [3, "update", undefined]],
  );
  assertEquals(reasonOf(catalog.edit(more)), "queue");
  catalog.checkInvariants();
});

Deno.test("Catalog.delete() also deletes partitions that are being created", () => {
  const catalog = new Catalog(LIMITS);
  catalog.create(createQueue("a"));
  doAll(catalog);
  catalog.edit(editQueue("a", { settings: { partitions: 2 }, shardCount: 2 }));
  catalog.delete("a");
  catalog.checkInvariants();
  assertEquals(
    catalog.tasks().map(({ partitionId, action }) => [partitionId, action]),
    [[1, "delete"], [2, "delete"]],
  );
  doAll(catalog);
  assertEquals(catalog.find("a"), undefined);
  catalog.checkInvariants();
});

Deno.test("Catalog.move() balances queues that move concurrently", () => {
  const catalog = new Catalog(resolveLimits({}));
  const names = Array.from({ length: 16 }, (_, i) => `queue-${i}`);
  for (const name of names) catalog.create(createQueue(name, { shardCount: 1 }));
  doAll(catalog);
  const move = (name: string) => catalog.move({ kind: "moveQueue", name, shardCount: 8 });
  const goals = names.map((name) => {
    const [{ shard, movingTo = shard }] = queueOf(move(name)).partitions as [PartitionInfo];
    return movingTo;
  });
  const loads = Array.from({ length: 8 }, (_, id) => goals.filter((goal) => goal === id).length);
  assertEquals(loads, Array(8).fill(2));
  // No partition has arrived yet, so repeating the requests must not start further moves.
  for (const name of names) assertEquals(queueOf(move(name)), catalog.find(name));
});

Deno.test("Catalog.cancelMove() keeps partitions that are not closed yet, and waits for the others", () => {
  const catalog = new Catalog(LIMITS);
  const settings = queueSettings({ partitions: 2 });
  catalog.create(createQueue("a", { settings, shardCount: 1 }));
  doAll(catalog);
  const move = () => catalog.move({ kind: "moveQueue", name: "a", shards: [1], shardCount: 3 });
  const places = () =>
    catalog.find("a")!.partitions.map(({ shard, movingTo }) => [shard, movingTo]);
  const tasks = () => catalog.tasks().map((one) => [one.action, one.shard, one.movingTo]);
  move();
  assertEquals(tasks(), [["update", 0, 1], ["update", 0, 1]]);
  catalog.cancelMove("a");
  assertEquals(tasks(), [["update", 0, undefined], ["update", 0, undefined]]);
  // The partitions keep their targets until the shards report which were already frozen for the
  // move.
  assertEquals([places(), reasonOf(move())], [[[0, 1], [0, 1]], "queueMoving"]);
  catalog.markMoved({
    kind: "partitionMoved",
    queueName: "a",
    partitionId: 2,
    revision: 1,
    shard: 1,
  });
  assertEquals(tasks(), [["update", 0, undefined], ["update", 1, undefined]]);
  doAll(catalog);
  const [task] = catalog.tasks();
  assertEquals(tasks(), [["cancel", 1, undefined]]);
  assertEquals(taskCommand(task!), {
    kind: "leavePartition",
    partitionId: 1,
    revision: 2,
    shard: 0,
  });
  const restored = new Catalog(LIMITS);
  restored.restoreNumbers(catalog.numbers);
  for (const saved of catalog.capture()) restored.restore(snapshotOfQueue(saved));
  assertEquals(restored.tasks(), catalog.tasks());
  doAll(catalog);
  assertEquals(places(), [[0, undefined], [1, undefined]]);
  doAll(catalog);
  catalog.checkInvariants();
  assertEquals([tasks(), reasonOf(move())], [[], "queue"]);
  // A late report about the first move.
  catalog.cancelMove("a");
  doAll(catalog);
  catalog.completeTask(1, "cancel", 2);
  assertEquals(places(), [[0, 1], [1, undefined]]);
});

Deno.test("Catalog.restore() resumes from a snapshot", () => {
  const catalog = new Catalog(LIMITS);
  for (const name of ["a", "b", "c"]) catalog.create(createQueue(name));
  doAll(catalog);
  catalog.edit(editQueue("a", { paused: true }));
  catalog.delete("b");
  const restored = new Catalog(LIMITS);
  restored.restoreNumbers(catalog.numbers);
  for (const saved of catalog.capture()) restored.restore(snapshotOfQueue(saved));
  restored.checkInvariants();
  assertEquals(restored.capture(), catalog.capture());
  assertEquals(restored.tasks(), catalog.tasks());
  doAll(restored);
  assertEquals(restored.list().map(({ name }) => name), ["a", "c"]);
  assertEquals(queueOf(restored.create(createQueue("d"))).partitions[0]!.id, 4);
});
