import { assertEquals } from "@std/assert";
import { ManualClock } from "../../../lib/runtime/_testing.ts";
import { type Command, queueSettings, ShardMachine } from "../../queue/mod.ts";
import { runningShard, shardHost } from "../cluster/_testing.ts";
import type { LastUse } from "../cluster/internal_client.ts";
import type { OutcomeCallback } from "../common/running_shard.ts";
import { UnusedQueueReconciler } from "./unused_queue_reconciler.ts";

/** Shard 0 with its reconciler, and fake shards that report the last uses set by the test. */
class Rig {
  readonly machine = new ShardMachine({ shard: 0 });
  readonly clock = new ManualClock();
  /** The last use by partition; `undefined` if its shard does not respond. */
  readonly uses = new Map<number, LastUse | undefined>();
  questions = 0;
  /** Runs before a queue is deleted. */
  before = () => {};
  readonly reconciler: UnusedQueueReconciler;
  #index = 0;

  constructor() {
    const lastUses = (_: number, ids: readonly number[]) => {
      this.questions++;
      const answers = ids.map((id) => this.uses.has(id) ? this.uses.get(id) : 0);
      if (answers.includes(undefined)) return Promise.reject(new Error("no leader"));
      return Promise.resolve(answers as LastUse[]);
    };
    const host = shardHost({ clock: this.clock }, { lastUses });
    this.reconciler = new UnusedQueueReconciler(runningShard(this), host);
    this.reconciler.setLeading(true);
  }

  proposeOwn(command: Command, done: OutcomeCallback): void {
    this.before();
    const reply = this.apply(command);
    done({ kind: "applied", reply, index: this.#index, term: 1 });
  }

  apply(command: Command) {
    const reply = this.machine.apply({ index: ++this.#index, term: 1, timestampMs: 1 }, command);
    this.reconciler?.check();
    return reply;
  }

  make(name: string, removeUnusedMs: number, partitions = 1): readonly number[] {
    const settings = queueSettings({ removeUnusedMs, partitions });
    this.apply({ kind: "createQueue", name, settings, shardCount: 3, acceptExisting: false });
    const ids = this.machine.catalog!.find(name)!.partitions.map(({ id }) => id);
    if (removeUnusedMs > 0) this.reconciler.watch(name);
    for (const partitionId of ids) {
      this.apply({ kind: "partitionDone", partitionId, action: "create", revision: 0 });
    }
    return ids;
  }

  /** The queues that exist and are not being deleted. */
  get left(): string {
    return this.machine.catalog!.list()
      .filter(({ state }) => state === "ready").map(({ name }) => name).join();
  }
}

Deno.test("UnusedQueueReconciler deletes expired queues, and polls no others", async () => {
  const rig = new Rig();
  rig.make("stays", 0);
  await rig.clock.advance(600_000);
  assertEquals([rig.questions, rig.clock.timerCount], [0, 0]);
  rig.make("minute", 60_000);
  rig.make("hour", 3_600_000, 3);
  await rig.clock.advance(58_000);
  assertEquals(rig.left, "hour,minute,stays");
  await rig.clock.advance(4_000);
  assertEquals(rig.left, "hour,stays");
  await rig.clock.advance(3_520_000);
  assertEquals(rig.left, "hour,stays");
  await rig.clock.advance(30_000);
  assertEquals(rig.left, "stays");
  // One queue was polled about ten times, and the other as often in each of three shards.
  assertEquals(rig.questions <= 45, true, `${rig.questions}`);
  const { questions } = rig;
  await rig.clock.advance(600_000);
  assertEquals([rig.questions, rig.clock.timerCount], [questions, 0]);
});

Deno.test("UnusedQueueReconciler restarts the idle timer when a partition was used, or its shard does not know", async () => {
  const rig = new Rig();
  const [first, second] = rig.make("a", 60_000, 2);
  await rig.clock.advance(50_000);
  rig.uses.set(second!, 50_000);
  await rig.clock.advance(55_000);
  // A consumer that attached and detached between two polls shows only as a new last use.
  assertEquals(rig.left, "a");
  rig.uses.set(first!, null);
  await rig.clock.advance(300_000);
  rig.uses.set(first!, 0);
  await rig.clock.advance(59_000);
  assertEquals(rig.left, "a");
  rig.uses.set(first!, undefined);
  await rig.clock.advance(300_000);
  assertEquals(rig.left, "a");
  rig.uses.set(first!, 0);
  await rig.clock.advance(9_000);
  assertEquals(rig.left, "");
});

Deno.test("UnusedQueueReconciler restarts the idle timer on each failover and queue change", async () => {
  const rig = new Rig();
  rig.make("a", 60_000);
  await rig.clock.advance(50_000);
  rig.reconciler.setLeading(false);
  await rig.clock.advance(100_000);
  rig.reconciler.setLeading(true);
  await rig.clock.advance(50_000);
  rig.apply({ kind: "editQueue", name: "a", settings: { leaseMs: 1_000 } });
  await rig.clock.advance(50_000);
  assertEquals(rig.left, "a");
  await rig.clock.advance(15_000);
  assertEquals(rig.left, "");
});

Deno.test("UnusedQueueReconciler keeps a queue that was changed or recreated at the last moment", async () => {
  const rig = new Rig();
  rig.make("a", 10_000);
  rig.make("b", 10_000);
  let isFirst = true;
  rig.before = () => {
    if (!isFirst) return;
    isFirst = false;
    rig.apply({ kind: "editQueue", name: "a", settings: { removeUnusedMs: 0 } });
    rig.apply({ kind: "deleteQueue", name: "b" });
    const { id: partitionId } = rig.machine.catalog!.find("b")!.partitions[0]!;
    rig.apply({ kind: "partitionDone", partitionId, action: "delete" });
    rig.make("b", 10_000);
  };
  await rig.clock.advance(15_000);
  assertEquals([isFirst, rig.left], [false, "a,b"]);
  await rig.clock.advance(15_000);
  assertEquals(rig.left, "a");
});
