import { assertEquals } from "@std/assert";
import { FEATURE_LEVEL } from "../../../format/feature_level.ts";
import { type QueueSettings, queueSettings } from "../../../format/settings.ts";
import { TestShard } from "../_model/test_shard.ts";
import { OffsetFloors } from "./offset_floors.ts";

/** Shard 0, and the tasks for its reconciler. */
class Catalog extends TestShard {
  constructor(level = FEATURE_LEVEL) {
    super();
    this.apply({ kind: "raiseLevel", level });
  }

  restore(name: string, settings: Partial<QueueSettings> = {}, growingFrom?: number): string {
    return this.outcome({
      kind: "restoreQueue",
      name,
      settings: queueSettings(settings),
      paused: false,
      ...(growingFrom === undefined ? {} : { growingFrom }),
      restoration: "r1",
      shardCount: 2,
    });
  }

  end(restoration = "r1"): void {
    this.apply({ kind: "endRestoration", restoration, shardCount: 2 });
  }

  get tasks(): string[] {
    return this.machine.catalog!.tasks().map(({ action, partitionId }) =>
      `${action} ${partitionId}`
    );
  }

  stateOf(name: string): string | undefined {
    return this.machine.catalog!.find(name)?.state;
  }
}

Deno.test("at level 2, a restored queue is unusable until the whole restore ends", () => {
  const catalog = new Catalog(2);
  assertEquals(catalog.restore("orders", { partitions: 2, deadLetterQueue: "dead" }), "queue");
  assertEquals(catalog.restore("mails"), "queue");
  // A retry after a lost response.
  assertEquals(catalog.restore("orders", { partitions: 2 }), "queue");
  const edit = { kind: "editQueue", name: "orders", settings: { leaseMs: 500 } } as const;
  assertEquals(catalog.outcome(edit), "queue");
  catalog.restart();
  assertEquals([catalog.tasks, catalog.stateOf("orders")], [[], "creating"]);
  catalog.end("another");
  assertEquals(catalog.stateOf("orders"), "creating");
  catalog.end();
  catalog.end();
  assertEquals(["orders", "mails", "dead"].map((name) => catalog.stateOf(name)), [
    "ready",
    "ready",
    "creating",
  ]);
  // The partitions get the edits made during the restore. The dead-letter queue is created, because
  // it was not in the backup.
  assertEquals(catalog.tasks, ["update 1", "update 2", "update 3", "create 4"]);
  assertEquals(catalog.machine.catalog!.find("orders")!.settings.leaseMs, 500);
});

Deno.test("a restore rejects an existing queue, and a queue being restored can be deleted", () => {
  const catalog = new Catalog();
  const settings = queueSettings();
  const create = { kind: "createQueue", settings, shardCount: 2, acceptExisting: true } as const;
  catalog.apply({ ...create, name: "orders" });
  assertEquals(catalog.restore("orders"), "queueExists");
  assertEquals(catalog.restore("mails"), "queue");
  catalog.apply({ kind: "deleteQueue", name: "mails" });
  catalog.end();
  assertEquals([catalog.stateOf("mails"), catalog.tasks], ["deleting", ["create 1", "delete 2"]]);
  assertEquals(catalog.restore("mails"), "queueDeleting");
  assertEquals(catalog.restore("\n"), "queueNameInvalid");
  assertEquals(catalog.restore("loop", { deadLetterQueue: "loop" }), "settingsInvalid");
  assertEquals(catalog.restore("small", {}, 1), "invalidArgument");
  assertEquals(new Catalog(1).restore("orders"), "overloaded");
  const other = new TestShard({}, 1);
  other.apply({ kind: "raiseLevel", level: 2 });
  assertEquals(
    other.outcome({ kind: "endRestoration", restoration: "", shardCount: 1 }),
    "invalidArgument",
  );
});

Deno.test("a queue that was growing resumes its growth when it is restored", () => {
  const catalog = new Catalog();
  assertEquals(catalog.restore("orders", { partitions: 3 }, 2), "queue");
  const drain = (partitionId: number) => {
    catalog.apply({ kind: "partitionDone", partitionId, action: "drain", revision: 1 });
  };
  drain(1);
  catalog.restart();
  catalog.end();
  assertEquals(catalog.machine.catalog!.find("orders")!.growingFrom, 2);
  drain(2);
  assertEquals(catalog.machine.catalog!.find("orders")!.growingFrom, undefined);
});

Deno.test("a commit swaps all queues, and activates them after the replaced ones are deleted", () => {
  const catalog = new Catalog();
  const queue = { name: "orders", settings: queueSettings(), shardCount: 2 };
  catalog.apply({ kind: "createQueue", ...queue, acceptExisting: true });
  catalog.apply({ kind: "partitionDone", partitionId: 1, action: "create" });
  const stage = (restoration: string) =>
    catalog.outcome({ kind: "stageQueue", ...queue, paused: false, restoration, replace: true });
  const commit = (queues: number) =>
    catalog.outcome({
      kind: "commitRestoration",
      restoration: "r1",
      queues,
      lastQueueId: 2,
      shardCount: 2,
    });
  const state = () => {
    catalog.restart();
    return [catalog.machine.catalog!.find("orders")!.id, catalog.stateOf("orders"), catalog.tasks];
  };
  assertEquals([stage("r1"), stage("r2"), commit(2)], ["queue", "queueExists", "invalidArgument"]);
  assertEquals(state(), [1, "ready", []]);
  assertEquals([commit(1), commit(1)], ["ok", "ok"]);
  catalog.apply({ kind: "abortRestoration", restoration: "r1" });
  assertEquals(state(), [2, "creating", ["delete 1"]]);
  catalog.apply({ kind: "partitionDone", partitionId: 1, action: "delete" });
  assertEquals(state(), [2, "creating", ["create 2"]]);
  catalog.apply({ kind: "partitionDone", partitionId: 2, action: "create", revision: 1 });
  assertEquals(state(), [2, "ready", []]);
});

Deno.test("the times of the last full and partial backups survive a restart", () => {
  const catalog = new Catalog();
  catalog.apply({ kind: "recordBackup", isPartial: true });
  assertEquals(Object.keys(catalog.machine.lastBackups), ["partialAtMs"]);
  catalog.apply({ kind: "recordBackup", isPartial: false });
  catalog.restart();
  assertEquals(catalog.machine.lastBackups.fullAtMs, catalog.machine.timestampMs);
  assertEquals(new Catalog(2).outcome({ kind: "recordBackup", isPartial: false }), "overloaded");
});

Deno.test("a restore raises the floor of other names only in an empty cluster, or at level 4", () => {
  for (const [level, isEmpty, other] of [[4, false, 3e9], [5, true, 3e9], [5, false, 0]] as const) {
    const catalog = new Catalog(level);
    const common = { settings: queueSettings(), shardCount: 2 };
    if (!isEmpty) {
      catalog.apply({ kind: "createQueue", name: "existing", acceptExisting: false, ...common });
    }
    const stage = { paused: false, restoration: "r1", replace: false, firstOffset: 3e9 };
    for (const name of ["a", "b"]) catalog.apply({ kind: "stageQueue", name, ...stage, ...common });
    catalog.restart();
    const floors = new OffsetFloors();
    floors.restore(catalog.machine.catalog!.numbers);
    assertEquals(["a", "b", "other"].map((name) => floors.of(name)), [3e9, 3e9, other]);
  }
});
