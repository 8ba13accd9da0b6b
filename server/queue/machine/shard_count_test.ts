import { assertEquals } from "@std/assert";
import { ShardMachine } from "./machine.ts";
import type { Reply } from "../../../format/replies.ts";
import { queueSettings } from "../../../format/settings.ts";
import { TestShard } from "../_model/test_shard.ts";

/** Shard 0 of a fully upgraded cluster. */
class FirstShard extends TestShard {
  constructor() {
    super();
    this.apply({ kind: "raiseLevel", level: 1 });
  }

  add(to: number, from = 2): string {
    return this.outcome({ kind: "addShards", from, to });
  }

  mayFound(node: number, incarnation: string, count = 4): boolean {
    const reply: Reply = this.apply({ kind: "foundShards", count, node, incarnation });
    return reply.kind === "founding" && reply.isFounder;
  }

  added(count: number): string {
    return this.outcome({ kind: "shardsAdded", count });
  }

  /** The current and target shard counts. */
  get numbers(): (number | undefined)[] {
    const { count, coming } = this.machine.shardNumbers ?? {};
    return [count, coming];
  }
}

Deno.test("the shard count increases once the new shards are running, and never decreases", () => {
  const shard = new FirstShard();
  assertEquals(shard.numbers, [0, 0]);
  assertEquals(
    [shard.add(2), shard.add(1), shard.add(0)],
    ["ok", "invalidArgument", "invalidArgument"],
  );
  assertEquals(shard.numbers, [0, 0]);
  assertEquals([shard.add(4), shard.add(4)], ["ok", "ok"]);
  assertEquals(shard.numbers, [2, 4]);
  assertEquals(shard.add(8), "overloaded", "One after the other");
  shard.added(3);
  assertEquals(shard.numbers, [2, 4], "That was about others");
  shard.added(4);
  assertEquals(shard.numbers, [4, 0]);
  shard.added(4);
  assertEquals([shard.add(3), shard.add(4), shard.add(8)], ["invalidArgument", "ok", "ok"]);
  assertEquals(shard.numbers, [4, 8], "The count in shard 0 overrides the sender's");
});

Deno.test("a node bootstraps new shards once: not after a wipe, and not once they are running", () => {
  const shard = new FirstShard();
  assertEquals(shard.mayFound(1, "a"), false, "There are no new shards");
  shard.add(4);
  assertEquals([shard.mayFound(1, "a"), shard.mayFound(1, "a")], [true, true], "It may ask again");
  assertEquals([shard.mayFound(1, "b"), shard.mayFound(1, "a")], [false, true]);
  assertEquals(shard.mayFound(2, "c", 5), false);
  shard.added(4);
  assertEquals([shard.mayFound(1, "a"), shard.mayFound(2, "c")], [false, false]);
  shard.add(5);
  assertEquals([shard.mayFound(1, "b", 5), shard.mayFound(1, "a", 5)], [true, false]);
});

Deno.test("an initial member of new shards counts once it has its replicas", () => {
  const shard = new FirstShard();
  shard.add(4);
  const holders = () =>
    [1, 2, 3].filter((node) => shard.machine.shardNumbers!.hasReplicasOn(node)).join();
  const seen = [1, 2].map((node) => {
    shard.mayFound(node, "a");
    return holders();
  });
  const has = { count: 4, incarnation: "a", hasReplicas: true };
  for (const node of [2, 2, 3]) {
    shard.apply({ kind: "foundShards", node, ...has });
    seen.push(holders());
  }
  assertEquals(seen, ["", "", "2", "2", "2,3"]);
  assertEquals(shard.mayFound(2, "a"), true);
  assertEquals(holders(), "2,3");
});

Deno.test("new partitions are spread over all running shards, whatever count the sender has", () => {
  const shard = new FirstShard();
  const create = (name: string) => {
    const settings = queueSettings({ partitions: 4 });
    const rest = { settings, shardCount: 2, acceptExisting: false };
    const reply = shard.apply({ kind: "createQueue", name, ...rest });
    return reply.kind === "queue" ? reply.queue.partitions.map((one) => one.shard) : [];
  };
  shard.add(4);
  assertEquals(create("before"), [0, 1, 0, 1]);
  shard.added(4);
  assertEquals(create("after"), [0, 1, 2, 3]);
  for (const { partitionId, action } of shard.machine.catalog!.tasks()) {
    shard.apply({ kind: "partitionDone", partitionId, action, revision: 0 });
  }
  const edit = { settings: { partitions: 8 }, shardCount: 2 };
  shard.apply({ kind: "editQueue", name: "after", ...edit });
  const tasks = shard.machine.catalog!.tasks().filter(({ queueName }) => queueName === "after");
  assertEquals(tasks.map((task) => task.shard), [0, 1, 2, 3]);
});

Deno.test("a snapshot has the shard count and the initial members of new shards", () => {
  const shard = new FirstShard();
  const restored = () =>
    ShardMachine.restore({ shard: 0 }, structuredClone([...shard.machine.capture().parts()]));
  const [before] = shard.machine.capture().parts();
  assertEquals("shards" in before!, false, "Nothing that an older state does not have");
  shard.add(4);
  shard.mayFound(1, "a");
  shard.mayFound(3, "b");
  const again = restored();
  assertEquals(again.stateHash(), shard.machine.stateHash());
  const question = { kind: "foundShards", count: 4, node: 3, incarnation: "c" } as const;
  const meta = { index: 99, term: 1, timestampMs: 0 };
  assertEquals(again.apply(meta, question), { kind: "founding", isFounder: false });
  shard.added(4);
  assertEquals(restored().shardNumbers?.count, 4);
});

Deno.test("only shard 0 stores the shard count, and only when all nodes support that", () => {
  const young = new TestShard();
  assertEquals(young.outcome({ kind: "addShards", from: 1, to: 2 }), "overloaded");
  const other = new TestShard({}, 1);
  other.apply({ kind: "raiseLevel", level: 1 });
  assertEquals(other.outcome({ kind: "addShards", from: 1, to: 2 }), "invalidArgument");
  assertEquals(other.machine.shardNumbers, undefined);
});
