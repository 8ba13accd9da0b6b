import { assert, assertEquals } from "@std/assert";
import fc from "fast-check";
import { queueSettings, ShardMachine } from "../../queue/mod.ts";
import { liveSetOf } from "./live_set.ts";

const settings = queueSettings({ backoffFirstMs: 0 });
const identity = { queueId: 1, queueName: "jobs", partitionNumber: 0, settings };

/** A state machine with one partition and one consumer, and a simple reference model. */
class Rig {
  readonly machine = new ShardMachine({ shard: 0 });
  /** By offset: the entry, and whether it was acked. */
  readonly messages: { readonly entryIndex: number; acked: boolean }[] = [];
  #index = 0;
  #sequence = 0;

  constructor(prefetch: number) {
    this.#apply({ kind: "createPartition", partitionId: 5, ...identity });
    this.#apply({ kind: "openSession", timeoutMs: 10_000, clientName: "test" });
    this.#apply({
      kind: "attachConsumer",
      sessionId: 2,
      consumerId: 1,
      partitionId: 5,
      prefetch,
      drain: false,
    });
  }

  publish(count: number): void {
    const baseSequence = this.#sequence;
    this.#sequence += count;
    this.#apply({ kind: "publish", sessionId: 2, partitionId: 5, baseSequence, count, bytes: 1 });
    for (let i = 0; i < count; i++) this.messages.push({ entryIndex: this.#index, acked: false });
  }

  /** Acks (0) or nacks (1) some of the consumer's leased messages. */
  settle(operation: 0 | 1, picks: readonly number[]): void {
    const held = this.machine.partition(5)!.leases(2, 1);
    const chosen = [...new Set(picks.map((pick) => held[pick % held.length]))]
      .filter((one) => one !== undefined);
    if (chosen.length === 0) return;
    this.#apply({
      kind: "settle",
      sessionId: 2,
      consumerId: 1,
      partitionId: 5,
      operation,
      offsets: chosen.map(({ offset }) => offset),
      deliveryCounts: chosen.map(({ deliveryCount }) => deliveryCount),
    });
    if (operation === 0) { for (const { offset } of chosen) this.messages[offset]!.acked = true; }
  }

  #apply(command: Parameters<ShardMachine["apply"]>[1]): void {
    const index = ++this.#index;
    const reply = this.machine.apply({ index, term: 1, timestampMs: 1_000 + index }, command);
    assert(reply.kind !== "refused");
  }
}

Deno.test("liveSetOf() has the entries of all unacked messages", () => {
  const step = fc.oneof(
    fc.record({ publish: fc.integer({ min: 1, max: 5 }) }),
    fc.record({ operation: fc.constantFrom(0 as const, 1 as const), picks: fc.array(fc.nat(9)) }),
  );
  fc.assert(fc.property(fc.nat(4), fc.array(step, { maxLength: 40 }), (prefetch, steps) => {
    const rig = new Rig(prefetch + 1);
    for (const step of steps) {
      if ("publish" in step) rig.publish(step.publish);
      else rig.settle(step.operation, step.picks);
    }
    const partition = rig.machine.partition(5)!;
    const held = new Set(partition.leases(2, 1).map(({ offset }) => offset));
    const live = new Set<number>();
    for (const [offset, { entryIndex, acked }] of rig.messages.entries()) {
      const expected = acked ? undefined : held.has(offset) ? "leased" : "ready";
      assertEquals(partition.stateOf(offset), expected);
      if (!acked) live.add(entryIndex);
    }
    assertEquals([...liveSetOf(rig.machine).from(0)], [...live]);
  }));
});
