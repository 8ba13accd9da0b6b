import { assertEquals, assertStringIncludes } from "@std/assert";
import { JobsShard } from "../_model/jobs_shard.ts";
import { type CommandOf, SettleOperation, SHARED_CONSUMER_ID } from "../../../format/commands.ts";
import { FEATURES } from "../../../format/feature_level.ts";
import { type GivenSettings, queueSettings } from "../../../format/settings.ts";
import { columnsOf } from "../messages/dedup_windows.ts";

const LEASE_MS = 1_000;

/** A shard with one partition that has ten messages. */
class Bench extends JobsShard {
  readonly sessionId: number;
  #revision = 0;

  constructor(settings: GivenSettings, more: Partial<CommandOf<"createPartition">> = {}) {
    super();
    this.apply({ kind: "raiseLevel", level: FEATURES.queueConcurrency });
    this.apply({
      kind: "createPartition",
      partitionId: 1,
      queueId: 1,
      queueName: "jobs",
      partitionNumber: 0,
      settings: queueSettings({ leaseMs: LEASE_MS, backoffFirstMs: 0, ...settings }),
      ...more,
    });
    this.sessionId = this.session();
    this.apply({
      kind: "publish",
      sessionId: this.sessionId,
      partitionId: 1,
      baseSequence: 0,
      count: 10,
      bytes: 10,
      details: { hasOptions: false, at: () => settings.order === "key" ? { key: "a" } : {} },
    });
  }

  receive(countMax: number, more: Partial<CommandOf<"receive">> = {}): number[] {
    const reply = this.apply({ kind: "receive", partitionId: 1, countMax, leaseMs: 0, ...more });
    return reply.kind === "received" ? reply.messages.map(({ offset }) => offset) : [-1];
  }

  setLimit(maxConcurrency: number): void {
    const settings = queueSettings({ leaseMs: LEASE_MS, maxConcurrency });
    const revision = ++this.#revision;
    this.apply({ kind: "updatePartition", partitionId: 1, revision, settings, paused: false });
  }

  get leased(): number {
    return this.machine.stats(1)!.leased;
  }
}

Deno.test("consumers and receivers share the concurrency limit", () => {
  const bench = new Bench({ maxConcurrency: 3 });
  assertEquals([bench.receive(1), bench.machine.available(1)], [[0], 2]);
  bench.attach(bench.sessionId);
  assertEquals([bench.leased, bench.machine.available(1), bench.receive(5)], [3, 0, []]);
  bench.settle(bench.sessionId, [1]);
  assertEquals(bench.delivered(), `${bench.sessionId}:3`);
});

Deno.test("a lowered concurrency limit lets running jobs finish, and a raised one applies at once", () => {
  const bench = new Bench({ maxConcurrency: 3 });
  bench.attach(bench.sessionId);
  bench.setLimit(1);
  bench.settle(bench.sessionId, [0, 1]);
  assertEquals([bench.delivered(), bench.leased], ["", 1]);
  bench.setLimit(4);
  assertEquals(bench.leased, 4);
});

Deno.test("a run of one key stops at the concurrency limit", () => {
  const bench = new Bench({ maxConcurrency: 2, order: "key" });
  assertEquals(bench.receive(10, { keyRuns: true, shared: true }), [0, 1]);
});

Deno.test("an expired shared lease cannot be extended at the concurrency limit", () => {
  const bench = new Bench({ maxConcurrency: 1, backoffFirstMs: 60_000 });
  const extend = () =>
    bench.settle(0, [0], { consumerId: SHARED_CONSUMER_ID, operation: SettleOperation.extend });
  bench.receive(1, { shared: true });
  bench.nowMs += LEASE_MS;
  assertEquals(bench.receive(1), [1]);
  assertEquals(extend(), { kind: "settled", statuses: Uint8Array.of(1) });
  bench.settle(0, [1], { consumerId: 0 });
  assertEquals(extend(), { kind: "settled", statuses: Uint8Array.of(0) });
});

Deno.test("the shares of the partitions add up to the concurrency limit", () => {
  const shares = [0, 1, 2].map((partitionNumber) =>
    new Bench({ maxConcurrency: 7, partitions: 3 }, { partitionNumber }).receive(10).length
  );
  assertEquals(shares, [3, 2, 2]);
});

Deno.test("a new partition gets its share after the handover of every old one", () => {
  const bench = new Bench(
    { maxConcurrency: 6, partitions: 3 },
    { partitionNumber: 2, growingFrom: 2 },
  );
  bench.attach(bench.sessionId);
  const leased = [0, 1].map((from) => {
    const handover = { from, atMs: bench.nowMs, isLast: true, texts: columnsOf([]) };
    bench.apply({ kind: "inheritTexts", partitionId: 1, ...handover });
    return bench.leased;
  });
  assertEquals(leased, [0, 2]);
});

Deno.test("a concurrency limit below the partition count is rejected", () => {
  const bench = new Bench({});
  const create = (maxConcurrency: number) => {
    const settings = queueSettings({ maxConcurrency, partitions: 2 });
    return bench.apply({
      kind: "createQueue",
      name: "a",
      settings,
      shardCount: 1,
      acceptExisting: false,
    });
  };
  const edit = (settings: GivenSettings) =>
    JSON.stringify(bench.apply({ kind: "editQueue", name: "a", settings, shardCount: 1 }));
  assertStringIncludes(JSON.stringify(create(1)), "Set maxConcurrency to 2 or more");
  assertEquals(create(2).kind, "queue");
  assertStringIncludes(edit({ maxConcurrency: 1 }), "maxConcurrency of 1 across 2 partitions");
  assertStringIncludes(edit({ partitions: 3 }), "maxConcurrency of 2 across 3 partitions");
});
