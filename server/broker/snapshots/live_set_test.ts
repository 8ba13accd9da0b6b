import { assert, assertEquals } from "@std/assert";
import * as fc from "fast-check";
import { queueSettings, ShardMachine } from "../../queue/mod.ts";
import { FEATURE_LEVEL, FEATURES } from "../../../format/feature_level.ts";
import { PublishArena, PublishBatch } from "../../../lib/wire/mod.ts";
import type { IndexSet } from "../../../storage/mod.ts";
import { LiveSetBuilder, liveSetOf } from "./live_set.ts";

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
    this.apply({ kind: "createPartition", partitionId: 5, ...identity });
    this.apply({ kind: "openSession", timeoutMs: 10_000, clientName: "test" });
    this.apply({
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
    this.apply({ kind: "publish", sessionId: 2, partitionId: 5, baseSequence, count, bytes: 1 });
    for (let i = 0; i < count; i++) this.messages.push({ entryIndex: this.#index, acked: false });
  }

  /** Acks (0) or nacks (1) some of the consumer's leased messages. */
  settle(operation: 0 | 1, picks: readonly number[]): void {
    const held = this.machine.partition(5)!.leases(2, 1);
    const chosen = [...new Set(picks.map((pick) => held[pick % held.length]))]
      .filter((one) => one !== undefined);
    if (chosen.length === 0) return;
    this.apply({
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

  apply(command: Parameters<ShardMachine["apply"]>[1]): void {
    const index = ++this.#index;
    const reply = this.machine.apply({ index, term: 1, timestampMs: 1_000 + index }, command);
    assert(reply.kind !== "refused");
  }
}

Deno.test("liveSetOf() has the entries of all unacked messages", async () => {
  const step = fc.oneof(
    fc.record({ publish: fc.integer({ min: 1, max: 5 }) }),
    fc.record({ operation: fc.constantFrom(0 as const, 1 as const), picks: fc.array(fc.nat(9)) }),
  );
  await fc.assert(fc.property(fc.nat(4), fc.array(step, { maxLength: 40 }), (prefetch, steps) => {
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

/** The first 40 messages of a batch are leased, and those up to `acked` are then acked. */
function liveSetAfterAcks(count: number, acked: number, level: number = FEATURE_LEVEL): IndexSet {
  const rig = new Rig(40);
  rig.apply({ kind: "raiseLevel", level });
  rig.publish(count);
  rig.apply({ kind: "updatePartition", partitionId: 5, settings, paused: true, revision: 1 });
  rig.settle(0, Array.from({ length: acked }, (_, at) => at));
  return liveSetOf(rig.machine);
}

Deno.test("an entry counts as a fraction once at most a quarter of its messages is needed", () => {
  assertEquals(liveSetAfterAcks(40, 29).weightIn(0, 100), 1);
  assertEquals(liveSetAfterAcks(40, 30).weightIn(0, 100), 1 / 4);
  assertEquals(liveSetAfterAcks(40, 30, FEATURES.trimmedEntries - 1).partly, undefined);
});

Deno.test("a batch that consumers have not finished stays whole", () => {
  assertEquals(liveSetAfterAcks(41, 39).partly, undefined);
});

Deno.test("an entry that a transfer needs too stays whole, in either order of the parts", () => {
  const rig = new Rig(40);
  rig.apply({ kind: "raiseLevel", level: FEATURE_LEVEL });
  rig.publish(40);
  rig.settle(0, Array.from({ length: 39 }, (_, at) => at));
  const { entryIndex } = rig.messages[0]!;
  const transfer = { id: 1, target: { queue: "other", partition: 0 }, entryIndex, position: 3 };
  const parts = [...rig.machine.capture().parts()];
  for (const at of [1, parts.length]) {
    const builder = new LiveSetBuilder();
    const all = parts.toSpliced(at, 0, { kind: "transfers", transfers: [transfer] });
    for (const _ of builder.watch(all)) while (builder.step());
    const batch = new PublishBatch(new PublishArena());
    for (let i = 0; i < 40; i++) batch.add("body");
    const data = batch.encodeCommand({ shard: 0, partitionId: 5, sessionId: 2, baseSequence: 0 });
    assert(liveSetOf(rig.machine).partly!.trim(entryIndex, data) !== undefined);
    assertEquals(builder.set.partly!.trim(entryIndex, data), undefined);
    assertEquals(builder.set.weightIn(0, 100), 1);
  }
});
