import { assertEquals } from "@std/assert";
import * as fc from "fast-check";
import { searchSize } from "../../../tests/search_size.ts";
import { JobsShard } from "../_model/jobs_shard.ts";
import type { MessageDetails, SettleOperation } from "../../../format/commands.ts";
import { FEATURE_LEVEL } from "../../../format/feature_level.ts";
import { type QueueSettings, queueSettings } from "../../../format/settings.ts";
import { LiveEntries } from "../partition/live_entries.ts";
import { skippedTo } from "../structures/offset_gaps.ts";
import { ShardMachine } from "./machine.ts";

const partitionId = 1;

/** One partition, whose messages are named by their position in publish order. */
class Twin extends JobsShard {
  readonly offsets: number[] = [];
  readonly #sessionId: number;

  constructor(settings: Partial<QueueSettings>) {
    super();
    this.apply({ kind: "raiseLevel", level: FEATURE_LEVEL });
    const place = { partitionId, queueId: 1, queueName: "jobs", partitionNumber: 0 };
    this.apply({ kind: "createPartition", ...place, settings: queueSettings(settings) });
    this.#sessionId = this.session(60_000);
  }

  add(options: MessageDetails[]): string {
    const hasOptions = options.some((one) => Object.keys(one).length > 0);
    const reply = this.apply({
      kind: "publish",
      sessionId: this.#sessionId,
      partitionId,
      baseSequence: this.offsets.length,
      count: options.length,
      bytes: 10 * options.length,
      ...(hasOptions && { details: { hasOptions, at: (at: number) => options[at]! } }),
    });
    if (reply.kind === "published") {
      this.offsets.push(...options.map((_, at) => reply.firstOffset + at));
    }
    return reply.kind;
  }

  skip(count: number): void {
    const parts = [...this.machine.capture().parts()].map((part) =>
      part.kind === "partition" ? { ...part, ...skippedTo(part, part.nextOffset + count) } : part
    );
    this.machine = ShardMachine.restore({ shard: 0 }, structuredClone(parts));
  }

  work(countMax: number, operation: SettleOperation | undefined): number[] {
    const reply = this.apply({ kind: "receive", partitionId, countMax, leaseMs: 300 });
    if (reply.kind !== "received") throw new Error(reply.kind);
    const offsets = reply.messages.map(({ offset }) => offset);
    const deliveryCounts = reply.messages.map(({ deliveryCount }) => deliveryCount);
    if (operation !== undefined) {
      this.settle(0, offsets, { consumerId: 0, operation, deliveryCounts });
    }
    return offsets.map((offset) => this.offsets.indexOf(offset));
  }

  /** All that clients and compaction can observe, except offsets. */
  observed() {
    const view = this.machine.partition(partitionId)!;
    const { nextOffset: _, ...stats } = view.stats();
    const listed = [];
    for (let fromOffset: number | undefined = 0; fromOffset !== undefined;) {
      const page = view.scan({ fromOffset, messagesMax: 2, offsetsMax: 3 });
      listed.push(
        ...page.messages.map(({ offset, state }) => [this.offsets.indexOf(offset), state]),
      );
      fromOffset = page.nextOffset;
    }
    const entries = new Set<number>();
    const live = new LiveEntries((index) => entries.add(index));
    for (const part of this.machine.capture().parts()) live.take(part);
    while (live.step());
    return { stats, listed, entries, jobs: this.offsets.map((offset) => view.job(offset).state) };
  }
}

const settings = fc.record(
  {
    ttlMs: fc.constant(500),
    maxBytes: fc.constant(80),
    overflow: fc.constant("dropOldest" as const),
    order: fc.constant("key" as const),
    historyMs: fc.constant(1_000),
    resultTtlMs: fc.constant(60_000),
    maxDeliveries: fc.constant(2),
  },
  { requiredKeys: [] },
);

const options = fc.oneof(
  { weight: 3, arbitrary: fc.constant({}) },
  fc.constantFrom<MessageDetails>(
    { delayMs: 200 },
    { priority: 3 },
    { key: "k" },
    { ttlMs: 100 },
    { unique: "u" },
  ),
);

type Step = (twin: Twin, isSkipping: boolean) => unknown;

const step: fc.Arbitrary<Step> = fc.oneof(
  {
    weight: 4,
    arbitrary: fc.array(options, { minLength: 1, maxLength: 3 }).map((all): Step => (twin) =>
      twin.add(all)
    ),
  },
  {
    weight: 3,
    arbitrary: fc.constantFrom(1, 5, 4_096, 1e13).map((count): Step => (twin, isSkipping) =>
      twin.skip(isSkipping ? count : 0)
    ),
  },
  {
    weight: 3,
    arbitrary: fc.tuple(
      fc.integer({ min: 1, max: 4 }),
      fc.constantFrom(undefined, 0 as const, 1 as const),
    )
      .map(([count, operation]): Step => (twin) => twin.work(count, operation)),
  },
  fc.constantFrom(150, 400).map((ms): Step => (twin) => twin.pass(ms)),
  fc.nat(8).map((at): Step => (twin) =>
    twin.outcome({ kind: "cancelJob", partitionId, offset: twin.offsets[at] ?? 2 ** 52, token: 0 })
  ),
  fc.constant<Step>((twin) => twin.apply({ kind: "purgePartition", partitionId })),
);

Deno.test("a partition that skips offsets behaves like one that does not", async () => {
  await fc.assert(
    fc.property(settings, fc.array(step, { maxLength: 25, size: "max" }), (settings, steps) => {
      const [plain, skipping] = [new Twin(settings), new Twin(settings)];
      for (const step of steps) {
        assertEquals(step(skipping, true), step(plain, false));
        assertEquals(skipping.observed(), plain.observed());
      }
    }),
    { numRuns: searchSize(400) },
  );
});

Deno.test("a late createPartition does not skip offsets again, and a repeated deletion keeps the end", () => {
  const shard = new JobsShard();
  shard.apply({ kind: "raiseLevel", level: FEATURE_LEVEL });
  const place = { partitionId, queueId: 1, queueName: "jobs", partitionNumber: 0 };
  for (const firstOffset of [50, 90]) {
    shard.apply({ kind: "createPartition", ...place, settings: queueSettings(), firstOffset });
  }
  shard.publish(shard.session(), 0, 2);
  assertEquals(
    shard.outcome({ kind: "cancelJob", partitionId, offset: 49, token: 0 }),
    "messageNotFound",
  );
  for (let attempt = 0; attempt < 2; attempt++) {
    shard.apply({ kind: "deletePartition", partitionId });
    shard.restart();
    assertEquals(shard.machine.endOffsetOf(partitionId), 52);
  }
});
