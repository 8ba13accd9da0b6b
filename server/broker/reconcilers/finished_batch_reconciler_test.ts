import { assertEquals } from "@std/assert";
import { ManualClock } from "../../../lib/runtime/_testing.ts";
import {
  type Command,
  FEATURE_LEVEL,
  queueSettings,
  type Reply,
  ShardMachine,
} from "../../queue/mod.ts";
import { runningShard, shardHost } from "../cluster/_testing.ts";
import type { Refusal } from "../common/demand.ts";
import type { OutcomeCallback } from "../common/running_shard.ts";
import { FinishedBatchReconciler } from "./finished_batch_reconciler.ts";

const NO_MEMORY = { resource: "memory", owner: { kind: "queue", name: "q1" } } as Refusal;

/** An idle shard whose memory is full. */
class Rig {
  readonly admission = { preview: () => NO_MEMORY };
  readonly machine = new ShardMachine({ shard: 0 });
  readonly clock = new ManualClock();
  proposals = 0;

  constructor() {
    this.#apply({ kind: "raiseLevel", level: FEATURE_LEVEL });
  }

  get nowMs(): number {
    return 1_000 + this.clock.monotonic();
  }

  proposeOwn(command: Command, done: OutcomeCallback): void {
    this.proposals++;
    const reply = this.#apply(command);
    done({ kind: "applied", reply, index: this.machine.appliedIndex, term: 1 });
  }

  /** Creates a partition with batches whose completion jobs have ended. */
  finish(partitionId: number, count: number, hasKeys: boolean): void {
    const queue = { queueId: partitionId, queueName: `q${partitionId}`, settings: queueSettings() };
    this.#apply({ kind: "createPartition", partitionId, partitionNumber: 0, ...queue });
    const rules = { onFailure: "continue", expiresInMs: 1_000, bytes: 1, priority: 0 } as const;
    for (let offset = 0; offset < count; offset++) {
      const token = String(offset).padStart(32, "0");
      const key = hasKeys ? { unique: token } : {};
      this.#apply({ kind: "createBatch", partitionId, token, ...key, ...rules });
      this.#apply({ kind: "removeMessage", partitionId, offset });
    }
  }

  lead(): void {
    const memory = { tenants: { of: () => undefined } };
    const host = shardHost({ clock: this.clock, memory, shardCount: () => 1 });
    new FinishedBatchReconciler(runningShard(this), host).setLeading(true);
  }

  kept(partitionId: number): number {
    return this.machine.jobBatches.batchesOf(partitionId).size;
  }

  #apply(command: Command): Reply {
    const meta = { index: this.machine.appliedIndex + 1, term: 1, timestampMs: this.nowMs };
    return this.machine.apply(meta, command);
  }
}

Deno.test("an idle shard drops other batches first, and those with keys after ten minutes", async () => {
  const rig = new Rig();
  rig.finish(1, 100, true);
  rig.finish(2, 10, false);
  rig.lead();
  await rig.clock.advance(10_000);
  assertEquals([rig.kept(1), rig.kept(2)], [100, 0]);
  rig.proposals = 0;
  await rig.clock.advance(580_000);
  assertEquals(rig.proposals, 0);
  await rig.clock.advance(20_000);
  assertEquals([rig.kept(1) < 50, rig.kept(1) > 0, rig.clock.timerCount], [true, true, 0]);
});

Deno.test("a drop that log skip has paused is not proposed, and other partitions give way", async () => {
  const rig = new Rig();
  rig.finish(1, 100, false);
  rig.finish(2, 10, false);
  rig.machine.pause({ kind: "dropFinishedBatches", partitionId: 1, records: 1 });
  rig.lead();
  await rig.clock.advance(10_000);
  rig.proposals = 0;
  await rig.clock.advance(10_000);
  assertEquals([rig.kept(1), rig.kept(2), rig.proposals], [100, 0, 0]);
});
