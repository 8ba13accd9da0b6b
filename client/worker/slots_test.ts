import { assertEquals } from "@std/assert";
import * as fc from "fast-check";
import { Slots } from "./slots.ts";

/** Simulates a worker that applies the decisions of `Slots` to partitions with a given backlog. */
class Simulation {
  nowMs = 0;
  readonly slots: Slots;
  readonly ready: number[];
  /** The leased messages, by partition. */
  readonly held: number[];
  /** The partitions that have no leader. */
  readonly away = new Set<number>();
  /** The completed jobs, by partition. */
  readonly done: number[];

  constructor(readonly count: number, ready: readonly number[]) {
    this.slots = new Slots(count);
    this.ready = [...ready];
    this.held = ready.map(() => 0);
    this.done = ready.map(() => 0);
    this.slots.add([...ready.keys()], 0);
    this.deliver();
  }

  get dealt(): number[] {
    return this.ready.map((_, i) => this.slots.of(i));
  }

  get heldCount(): number {
    return this.held.reduce((sum, count) => sum + count, 0);
  }

  /** Partitions deliver as many messages as they have slots, and report when they are drained. */
  deliver(): void {
    for (const i of this.ready.keys()) {
      if (this.away.has(i)) continue;
      while (this.ready[i]! > 0 && this.held[i]! < this.slots.of(i)) {
        this.ready[i]!--;
        this.held[i]!++;
        this.slots.began(i);
      }
      if (this.ready[i] === 0 && this.slots.of(i) > 0) this.slots.drained(i);
    }
  }

  finish(partition: number): void {
    this.held[partition]!--;
    this.done[partition]!++;
    this.slots.ended(partition);
    this.settle();
  }

  /** Gives slots to partitions with messages, until nothing changes. */
  settle(): void {
    this.deliver();
    for (;;) {
      const seekers = this.slots.candidates(this.nowMs);
      const full = seekers.filter((i) => this.ready[i]! > 0);
      if (full.length === 0 || this.slots.grant(full, this.nowMs).length === 0) return;
      this.deliver();
    }
  }

  pass(ms: number): void {
    for (let passed = 0; passed < ms; passed += 100) {
      this.nowMs += 100;
      this.slots.tick((id) => !this.away.has(id));
      this.settle();
    }
  }

  /** Each job takes a tenth of a second. */
  work(ms: number): void {
    for (let passed = 0; passed < ms; passed += 100) {
      for (const i of this.held.keys()) {
        for (let left = this.held[i]!; left > 0; left--) this.finish(i);
      }
      this.pass(100);
    }
  }
}

Deno.test("a single partition has all slots, and never polls", () => {
  const worker = new Simulation(5, [100]);
  assertEquals([worker.dealt, worker.held], [[5], [5]]);
  worker.work(2_000);
  assertEquals([worker.dealt, worker.done], [[5], [100]]);
  assertEquals(worker.slots.candidates(worker.nowMs), []);
});

Deno.test("slots are divided evenly, and no partition seeks one while it has a free one", () => {
  const worker = new Simulation(6, [0, 0, 0, 0]);
  assertEquals(worker.dealt, [2, 2, 1, 1]);
  worker.pass(1_000);
  assertEquals([worker.dealt, worker.slots.candidates(worker.nowMs)], [[2, 2, 1, 1], []]);
});

Deno.test("all slots serve the only busy partition, and return when others have messages", () => {
  const worker = new Simulation(8, [1_000, 0, 0, 0]);
  worker.settle();
  assertEquals([worker.dealt, worker.held], [[8, 0, 0, 0], [8, 0, 0, 0]]);
  worker.ready[2] = 1_000;
  worker.work(3_000);
  // The fair share is two. Slots that the others do not need stay where they are.
  assertEquals(worker.dealt, [6, 0, 2, 0]);
  worker.ready[0] = 0;
  worker.work(1_000);
  assertEquals(worker.dealt, [0, 0, 8, 0]);
});

Deno.test("a partition that briefly has no leader keeps its slots", () => {
  const worker = new Simulation(4, [0, 100]);
  worker.away.add(0);
  worker.pass(1_000);
  worker.ready[0] = 100;
  worker.work(1_000);
  assertEquals([worker.dealt, worker.done[0]], [[2, 2], 0]);
  worker.away.delete(0);
  worker.work(1_000);
  assertEquals([worker.dealt, worker.done[0]], [[2, 2], 18]);
});

Deno.test("a single slot leases one message, and moves to partitions with messages", () => {
  const worker = new Simulation(1, [0, 0, 0, 0]);
  assertEquals(worker.dealt, [1, 0, 0, 0]);
  worker.ready[2] = 3;
  worker.settle();
  assertEquals([worker.dealt, worker.held], [[0, 0, 1, 0], [0, 0, 1, 0]]);
  worker.ready[0] = 1;
  worker.settle();
  assertEquals(worker.heldCount, 1);
  for (let i = 0; i < 3; i++) worker.finish(2);
  assertEquals([worker.dealt, worker.held], [[1, 0, 0, 0], [1, 0, 0, 0]]);
});

Deno.test("a single slot serves all partitions in turn when all have messages", () => {
  const worker = new Simulation(1, [1_000, 1_000, 1_000, 1_000]);
  worker.work(20_000);
  const least = Math.min(...worker.done);
  const most = Math.max(...worker.done);
  assertEquals(least > 30 && most <= least + 10, true, `${worker.done}`);
});

Deno.test("a job that never ends does not block other slots from moving", () => {
  const worker = new Simulation(2, [1_000, 1_000, 5]);
  // The job of the first partition never ends.
  for (let i = 0; i < 100; i++) {
    if (worker.held[1]! > 0) worker.finish(1);
    if (worker.held[2]! > 0) worker.finish(2);
    worker.pass(100);
  }
  assertEquals([worker.held[0], worker.done[2]], [1, 5]);
});

Deno.test("slots are neither created nor lost, and each partition gets its turn", async () => {
  const step = fc.oneof(
    fc.record({ publish: fc.nat(7), count: fc.integer({ min: 1, max: 40 }) }),
    fc.record({ finish: fc.nat(7) }),
    fc.record({ pass: fc.constantFrom(100, 1_000) }),
  );
  const run = (count: number, partitions: number, steps: readonly object[]) => {
    const worker = new Simulation(count, new Array(partitions).fill(0));
    for (
      const one of steps as { publish?: number; count?: number; finish?: number; pass?: number }[]
    ) {
      if (one.publish !== undefined) worker.ready[one.publish % partitions]! += one.count!;
      if (one.finish !== undefined && worker.held[one.finish % partitions]! > 0) {
        worker.finish(one.finish % partitions);
      }
      worker.pass(one.pass ?? 0);
      const used = worker.dealt.reduce(
        (sum, slots, i) => sum + Math.max(slots, worker.held[i]!),
        0,
      );
      if (used > count) return false;
    }
    worker.work(60_000);
    return worker.ready.every((left) => left === 0) && worker.heldCount === 0;
  };
  await fc.assert(
    fc.property(
      fc.integer({ min: 1, max: 12 }),
      fc.integer({ min: 1, max: 8 }),
      fc.array(step, { maxLength: 60 }),
      run,
    ),
  );
});
