import { assertEquals, assertGreaterOrEqual, assertStrictEquals } from "@std/assert";
import { setImmediate } from "node:timers";
import { FEATURE_LEVEL, type Reply, type ScheduleTiming, ShardMachine } from "../../queue/mod.ts";
import { queueSettings } from "../../../format/settings.ts";
import { decodeCommand, decodeMessage, messageEnd, messageStart } from "../../../lib/wire/mod.ts";
import { runningShard, shardHost } from "../cluster/_testing.ts";
import { ScheduleReconciler } from "./schedule_reconciler.ts";
import type { OutcomeCallback } from "../common/running_shard.ts";

/** Runs pending microtasks. The version in `lib/runtime/` is too slow to call this often. */
function runMicrotasks(): Promise<void> {
  return new Promise((resolve) => void setImmediate(resolve));
}

/** A shard that this node leads, with a manual clock. */
class FakeShard {
  readonly id = 0;
  readonly machine = new ShardMachine({ shard: 0 });
  /** Log time. */
  nowMs = Date.UTC(2026, 0, 1);
  /** The bodies that were published, with the due times that they were for. */
  readonly published: string[] = [];
  readonly proposals: { readonly command: Uint8Array; readonly done: OutcomeCallback }[] = [];
  readonly reconciler: ScheduleReconciler;
  canPublish = () => true;
  readonly admission = { admit: () => this.canPublish() ? undefined : { resource: "disk" } };
  #index = 0;
  #timers = new Map<number, { readonly atMs: number; readonly callback: () => void }>();
  #timerId = 0;
  #aheadMs = 0;

  constructor() {
    const clock = {
      now: () => this.nowMs,
      monotonic: () => this.nowMs,
      setTimeout: (callback: () => void, ms: number) => {
        this.#timers.set(++this.#timerId, { atMs: this.nowMs + ms, callback });
        return this.#timerId;
      },
      clearTimeout: (id: number) => void this.#timers.delete(id),
    };
    const memory = { tenants: { of: (queue: string) => queue.startsWith("shop.") ? 0 : 1 } };
    this.reconciler = new ScheduleReconciler(runningShard(this), shardHost({ clock, memory }));
    this.addQueue(1, "reports");
  }

  addQueue(partitionId: number, queueName: string): void {
    this.#apply({
      kind: "createPartition",
      partitionId,
      queueId: partitionId,
      queueName,
      partitionNumber: 0,
      settings: queueSettings(),
    });
  }

  get calendarMs(): number {
    return this.nowMs + this.#aheadMs;
  }

  get timers(): number {
    return this.#timers.size;
  }

  add(id: string, timing: ScheduleTiming, nextMs: number, partitionId = 1): void {
    const message = { headers: { kind: "x" }, body: new TextEncoder().encode(id) };
    this.#apply({ kind: "addSchedule", partitionId, id, timing, message, nextMs });
    this.reconciler.check();
  }

  remove(id: string): void {
    this.#apply({ kind: "removeSchedule", partitionId: 1, id });
  }

  raiseLevel(): void {
    this.#apply({ kind: "raiseLevel", level: FEATURE_LEVEL });
  }

  /** Shifts the system clocks by `byMs`, and the cluster clock with them. */
  setClocks(byMs: number): void {
    this.#aheadMs += byMs;
    this.#apply({ kind: "setCalendar", aheadMs: this.#aheadMs });
    this.reconciler.check();
  }

  propose(command: Uint8Array, done: OutcomeCallback): void {
    this.proposals.push({ command, done });
  }

  /** Advances time without committing anything. */
  async pass(ms: number): Promise<void> {
    const end = this.nowMs + ms;
    for (;;) {
      const next = [...this.#timers].sort((a, b) => a[1].atMs - b[1].atMs)[0];
      if (next === undefined || next[1].atMs > end) break;
      this.nowMs = Math.max(this.nowMs, next[1].atMs);
      this.#timers.delete(next[0]);
      next[1].callback();
      await runMicrotasks();
    }
    this.nowMs = end;
  }

  /** Commits and applies all proposals. */
  async commit(): Promise<void> {
    for (const { command, done } of this.proposals.splice(0)) {
      const reply = this.#apply(decodeCommand(command));
      if (reply.kind === "published") {
        const start = messageStart(command, 0);
        const { headers, body } = decodeMessage(command, start, messageEnd(command, 0));
        const text = new TextDecoder().decode(body);
        assertEquals([headers["kind"], headers["flowmq-schedule"]], ["x", text]);
        this.published.push(`${text} ${headers["flowmq-schedule-due-at"]}`);
      }
      done({ kind: "applied", reply, index: this.#index, term: 1 });
    }
    await runMicrotasks();
    this.reconciler.check();
  }

  /** Fails all proposals. */
  async lose(): Promise<void> {
    for (const { done } of this.proposals.splice(0)) done({ kind: "leadershipLost" });
    await runMicrotasks();
    this.reconciler.check();
  }

  #apply(command: Parameters<ShardMachine["apply"]>[1]): Reply {
    const meta = { index: ++this.#index, term: 1, timestampMs: this.nowMs };
    return this.machine.apply(meta, command);
  }
}

const minutely = { cron: "* * * * *", timeZone: "UTC" };

Deno.test("ScheduleReconciler fires a schedule at its due time, and again at the next", async () => {
  const shard = new FakeShard();
  shard.reconciler.setLeading(true);
  shard.add("beat", minutely, shard.calendarMs + 60_000);
  await shard.pass(59_999);
  assertEquals(shard.proposals.length, 0);
  await shard.pass(1);
  await shard.commit();
  await shard.pass(60_000);
  await shard.commit();
  assertEquals(shard.published, ["beat 2026-01-01T00:01:00.000Z", "beat 2026-01-01T00:02:00.000Z"]);
});

Deno.test("ScheduleReconciler fires the latest missed due time when it becomes leader", async () => {
  const shard = new FakeShard();
  shard.add("cron", minutely, shard.calendarMs + 60_000);
  shard.add("every", { everyMs: 7_000 }, shard.calendarMs + 7_000);
  await shard.pass(10 * 60_000 + 30_000);
  assertEquals(shard.proposals.length, 0);
  shard.reconciler.setLeading(true);
  await shard.commit();
  await shard.commit();
  assertEquals(shard.published, [
    "cron 2026-01-01T00:10:00.000Z",
    "every 2026-01-01T00:10:30.000Z",
  ]);
});

Deno.test("ScheduleReconciler retries lost proposals after a delay, while it leads", async () => {
  const shard = new FakeShard();
  shard.reconciler.setLeading(true);
  shard.add("beat", minutely, shard.calendarMs + 60_000);
  await shard.pass(60_000);
  await shard.lose();
  assertEquals(shard.proposals.length, 0);
  await shard.pass(50);
  await shard.commit();
  assertEquals(shard.published, ["beat 2026-01-01T00:01:00.000Z"]);
  await shard.pass(60_000);
  assertEquals(shard.proposals.length, 1);
  shard.reconciler.setLeading(false);
  await shard.lose();
  await shard.pass(60_000);
  assertEquals([shard.proposals.length, shard.timers], [0, 0]);
});

Deno.test("ScheduleReconciler recovers after clocks that were far ahead or behind are corrected", async () => {
  for (const days of [100, -100]) {
    const shard = new FakeShard();
    shard.raiseLevel();
    shard.reconciler.setLeading(true);
    const begunMs = shard.calendarMs;
    shard.add("daily", { cron: "0 6 * * *", timeZone: "UTC" }, begunMs + 6 * 3_600_000);
    shard.add("minutely", minutely, begunMs + 60_000);
    const pass = async (minutes: number) => {
      for (let i = 0; i < minutes; i++) {
        await shard.pass(60_000);
        // Due schedules fire, and stale ones are replanned.
        for (let round = 0; round < 3; round++) await shard.commit();
      }
    };
    await pass(7 * 60);
    assertEquals(shard.published.length, 7 * 60 + 1);
    shard.setClocks(days * 86_400_000);
    await pass(5);
    shard.setClocks(-days * 86_400_000);
    shard.published.length = 0;
    await pass(24 * 60 - 5);
    const daily = shard.published.filter((one) => one.startsWith("daily"));
    assertEquals(daily, ["daily 2026-01-02T06:00:00.000Z"]);
    // The minute in which the clocks were corrected forward also fired for the wrong date.
    assertEquals(shard.published.length - daily.length, 24 * 60 - 5 + Number(days < 0));
    assertEquals(new Set(shard.published).size, shard.published.length);
  }
});

Deno.test("ScheduleReconciler waits while the shard cannot accept messages", async () => {
  const shard = new FakeShard();
  shard.reconciler.setLeading(true);
  shard.canPublish = () => false;
  shard.add("beat", minutely, shard.calendarMs + 60_000);
  await shard.pass(61_500);
  assertEquals(shard.proposals.length, 0);
  shard.canPublish = () => true;
  await shard.pass(1_000);
  await shard.commit();
  assertEquals(shard.published, ["beat 2026-01-01T00:01:00.000Z"]);
});

Deno.test("ScheduleReconciler notices that its clock was set forward", async () => {
  const shard = new FakeShard();
  shard.reconciler.setLeading(true);
  shard.add("beat", minutely, shard.calendarMs + 60_000);
  // The reconciler waits for its timer.
  shard.nowMs += 3_600_000;
  shard.reconciler.check();
  await shard.commit();
  assertEquals(shard.published, ["beat 2026-01-01T01:00:00.000Z"]);
});

Deno.test("ScheduleReconciler fires many simultaneously due schedules in rounds, missing none", async () => {
  const shard = new FakeShard();
  shard.reconciler.setLeading(true);
  const dueMs = shard.calendarMs + 60_000;
  for (let i = 0; i < 100; i++) shard.add(`beat-${i}`, minutely, dueMs);
  await shard.pass(60_000);
  assertEquals(shard.proposals.length, 8);
  while (shard.proposals.length > 0) await shard.commit();
  assertEquals(shard.published.length, 100);
  assertEquals(new Set(shard.published).size, 100);
});

Deno.test("ScheduleReconciler fires valid schedules, however many others it cannot parse", async () => {
  const shard = new FakeShard();
  shard.reconciler.setLeading(true);
  for (let i = 0; i < 20; i++) {
    const timing = { cron: "* * * * *", timeZone: "Moon/Tranquility" };
    shard.add(`unknown-${i}`, timing, shard.calendarMs + 1_000);
  }
  shard.add("beat", minutely, shard.calendarMs + 60_000);
  await shard.pass(60_000);
  await shard.commit();
  assertEquals(shard.published, ["beat 2026-01-01T00:01:00.000Z"]);
});

Deno.test("an overload of schedules serves tenants in turns, then queues, then schedules", async () => {
  const shard = new FakeShard();
  const [everySecond, dueMs] = [{ everyMs: 1_000 }, shard.calendarMs + 1_000];
  shard.addQueue(2, "shop.large");
  shard.addQueue(3, "shop.small");
  for (let i = 0; i < 100; i++) shard.add(`large-${i}`, everySecond, dueMs, 2);
  shard.add("small", everySecond, dueMs, 3);
  shard.add("other", everySecond, dueMs);
  shard.reconciler.setLeading(true);
  // Each commit takes a second, so every schedule is due in every round.
  for (let round = 0; round < 20; round++) {
    await shard.pass(1_000);
    await shard.commit();
  }
  const runs = Map.groupBy(shard.published, (one) => one.split(" ")[0]!);
  assertEquals(runs.size, 102);
  assertGreaterOrEqual(runs.get("other")!.length, 9);
  assertGreaterOrEqual(runs.get("small")!.length, 9);
});

Deno.test("a schedule that is removed while it waits for its turn does not fire", async () => {
  const shard = new FakeShard();
  for (let i = 0; i < 10; i++) shard.add(`beat-${i}`, minutely, shard.calendarMs + 60_000);
  shard.reconciler.setLeading(true);
  await shard.pass(60_000);
  shard.remove("beat-8");
  await shard.commit();
  assertEquals(shard.proposals.length, 1);
});

Deno.test("schedules that stay behind are reported as late, but not those that catch up", async () => {
  const shard = new FakeShard();
  shard.add("beat", minutely, shard.calendarMs + 60_000);
  await shard.pass(600_000);
  shard.reconciler.setLeading(true);
  assertEquals(shard.reconciler.late, undefined);
  await shard.commit();
  await shard.pass(69_999);
  assertEquals(shard.reconciler.late, undefined);
  await shard.pass(1);
  assertEquals(shard.reconciler.late, { count: 1, lateMs: 10_000, queues: ["reports"] });
  await shard.commit();
  assertEquals(shard.reconciler.late, undefined);
});

Deno.test("a mild overload that skips runs is reported at every moment", async () => {
  const shard = new FakeShard();
  for (let i = 0; i < 96; i++) shard.add(`beat-${i}`, { everyMs: 1_000 }, shard.calendarMs + 1_000);
  shard.reconciler.setLeading(true);
  // The shard fires 80 per second.
  for (let round = 0; round < 150; round++) {
    await shard.pass(100);
    await shard.commit();
    if (round > 120) assertEquals(shard.reconciler.late?.queues, ["reports"]);
  }
});

Deno.test("late schedules are counted once per second, however often the status is read", async () => {
  const shard = new FakeShard();
  shard.add("beat", minutely, shard.calendarMs + 60_000);
  shard.reconciler.setLeading(true);
  await shard.pass(70_000);
  const first = shard.reconciler.late;
  assertEquals(first?.lateMs, 10_000);
  await shard.pass(999);
  assertStrictEquals(shard.reconciler.late, first);
  await shard.pass(1);
  assertEquals(shard.reconciler.late?.lateMs, 11_000);
});
