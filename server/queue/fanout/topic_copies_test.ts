import { assert, assertEquals } from "@std/assert";
import { TestShard } from "../_model/test_shard.ts";
import type { Command } from "../../../format/commands.ts";
import { FEATURE_LEVEL } from "../../../format/feature_level.ts";
import type { MachineLimits } from "../../../format/limits.ts";
import { queueSettings } from "../../../format/settings.ts";

const TOPIC = 1;

const labels = { keyOf: () => undefined, headersOf: () => ({}), partitionOf: () => undefined };

/** A shard with a topic, to which the queues `q0`, `q1`, … subscribe. */
class Shard extends TestShard {
  readonly #sessionId: number;
  #sequence = 0;

  constructor(subscribers: number, limits: Partial<MachineLimits> = {}) {
    super(limits);
    this.apply({ kind: "raiseLevel", level: FEATURE_LEVEL });
    this.apply({ kind: "createTopic", topic: "t", options: {}, ifExists: "reject" });
    this.apply({ kind: "openSession", timeoutMs: 60_000, clientName: "shop" });
    this.#sessionId = this.index;
    const queue = { settings: queueSettings(), shardCount: 4, acceptExisting: false };
    for (let at = 0; at < subscribers; at++) {
      this.applyUnchecked({ kind: "createQueue", name: `q${at}`, ...queue });
      this.applyUnchecked({ kind: "subscribe", subscription: { topic: "t", target: `q${at}` } });
    }
  }

  /** Skips the invariants, whose cost is linear in the subscribers. */
  applyUnchecked(command: Command): void {
    this.machine.apply({ index: ++this.index, term: 1, timestampMs: this.nowMs }, command);
  }

  publish(count: number): string {
    const batch = { baseSequence: this.#sequence, count, bytes: count, labels };
    const sender = { sessionId: this.#sessionId, partitionId: TOPIC };
    const outcome = this.outcome({ kind: "publish", ...sender, ...batch });
    if (outcome === "published") this.#sequence += count;
    return outcome;
  }

  /** Publishes with `failsWhenFull`. Returns the number of rejected messages. */
  tryPublish(count: number): number {
    const batch = { baseSequence: this.#sequence, count, bytes: count, labels };
    const sender = { sessionId: this.#sessionId, partitionId: TOPIC, failsWhenFull: true };
    const reply = this.apply({ kind: "publish", ...sender, ...batch });
    if (reply.kind !== "published") throw new Error(`Unexpected reply: ${reply.kind}`);
    this.#sequence += count;
    return reply.repeats?.length ?? 0;
  }

  /** Completes the transfers to a queue until none is left. Returns their positions. */
  drain(queue: string): number[] {
    const positions: number[] = [];
    for (let lane; (lane = this.machine.outbox.lane({ queue, partition: 0 }));) {
      positions.push(...lane.transfers.values().map(({ position }) => position));
      this.applyUnchecked({ kind: "transferDone", ids: [...lane.transfers.keys()] });
    }
    return positions;
  }
}

Deno.test("a subscriber gets all its copies while thousands of others are stalled", () => {
  const shard = new Shard(2_000);
  assertEquals(shard.publish(1_024), "published");
  // The last queue by name finds the outbox at its fullest.
  assertEquals(shard.drain("q999"), Array.from({ length: 1_024 }, (_, at) => at));
  assertEquals(shard.machine.copiesTo("q999"), 0);
  assert(shard.machine.copiesTo("q998") > 1_000);
});

Deno.test("a topic rejects large batches, and all while too many copies wait", () => {
  const shard = new Shard(2, { outboxTransfers: 4, topicCopies: 10 });
  assertEquals(shard.publish(1_025), "invalidArgument");
  assertEquals([shard.publish(6), shard.publish(1)], ["published", "queueFull"]);
  shard.restart();
  assertEquals(shard.publish(1), "queueFull");
  shard.apply({ kind: "deleteQueue", name: "q0" });
  assertEquals([shard.machine.copiesTo("q0"), shard.drain("q0")], [0, []]);
  assertEquals(shard.publish(1), "published");
  assertEquals(shard.drain("q1"), [0, 1, 2, 3, 4, 5, 0]);
  assertEquals(shard.machine.lowestLiveEntryIndex(), undefined);
});

Deno.test("failWhenFull does not bypass the limit on a topic's pending copies", () => {
  const shard = new Shard(2, { outboxTransfers: 4, topicCopies: 10 });
  assertEquals([shard.tryPublish(6), shard.tryPublish(3)], [0, 3]);
  assertEquals(shard.drain("q1"), [0, 1, 2, 3, 4, 5]);
  assertEquals(shard.tryPublish(3), 0);
});
