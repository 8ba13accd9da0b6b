import { assert, assertEquals } from "@std/assert";
import { CommitDelay } from "./commit_delay.ts";

/** A shard whose writes take 4 ms, on a manual clock. */
class Leader {
  nowMs = 0;
  timer: { readonly callback: () => void; readonly atMs: number } | undefined;
  timerCount = 0;
  wakes = 0;
  readonly delay = new CommitDelay(
    {
      now: () => this.nowMs,
      monotonic: () => this.nowMs,
      setTimeout: (callback, ms) => {
        this.timer = { callback, atMs: this.nowMs + ms };
        return ++this.timerCount;
      },
      clearTimeout: () => this.timer = undefined,
    },
    { lastMs: 4 },
    () => this.wakes++,
  );

  delays(count: number, unapplied: number, bytes = 100): boolean {
    return this.delay.delays({ count, bytes }, unapplied);
  }

  /** Two proposals arrive `gapMs` apart. Returns whether the first was delayed. */
  pair(gapMs: number): boolean {
    const isDelayed = this.delays(1, 0);
    if (!isDelayed && !this.delays(1, 1)) return false;
    if (this.advance(gapMs)) assert(!this.delays(1, 0) && !this.delays(1, 1));
    else assert(!this.delays(2, 0));
    return true;
  }

  /** Lets time pass, at most until a delay times out. Returns whether one did. */
  advance(ms: number): boolean {
    const [endMs, wakes] = [this.nowMs + ms, this.wakes];
    while (this.timer !== undefined && this.timer.atMs < endMs) {
      const { callback, atMs } = this.timer;
      [this.timer, this.nowMs] = [undefined, atMs];
      callback();
      if (this.wakes > wakes) return true;
    }
    this.nowMs = endMs;
    return false;
  }

  /** The number of delayed pairs. */
  pairs(count: number, gapMs: number): number {
    return Array.from({ length: count }, () => this.pair(gapMs)).filter(Boolean).length;
  }
}

Deno.test("CommitDelay never delays a single client, heavy load or large proposals", () => {
  const loads = [[1, 0, 100], [1, 2, 100], [3, 0, 100], [1, 1, 20_000]] as const;
  for (const [count, unapplied, bytes] of loads) {
    const leader = new Leader();
    for (let i = 0; i < 100; i++) assert(!leader.delays(count, unapplied, bytes));
  }
});

Deno.test("CommitDelay ignores pairs that are only occasional", () => {
  const leader = new Leader();
  for (let i = 0; i < 100; i++) assert(!leader.delays(1, 0) && !leader.pair(1));
});

Deno.test("CommitDelay lets two clients share each sync after a streak of pairs", () => {
  assertEquals(new Leader().pairs(100, 1), 92);
});

Deno.test("CommitDelay times out once when the second client stops", () => {
  const leader = new Leader();
  leader.pairs(100, 1);
  assert(leader.delays(1, 0));
  assert(leader.delays(1, 0), "another turn of the loop does not end the delay");
  assert(leader.advance(10.5));
  assertEquals([leader.wakes, leader.timer], [1, undefined]);
  for (let i = 0; i < 100; i++) assert(!leader.delays(1, 0));
});

Deno.test("CommitDelay times out after half a write if the streak is short", () => {
  const leader = new Leader();
  leader.pairs(8, 1);
  assert(leader.delays(1, 0) && leader.advance(100));
  assertEquals(leader.nowMs, 2);
});

Deno.test("CommitDelay shares one timer among the delays of a long streak", () => {
  const leader = new Leader();
  leader.pairs(100, 1);
  const { timerCount } = leader;
  assertEquals([leader.pairs(100, 1), leader.wakes], [100, 0]);
  assert(leader.timerCount - timerCount <= 20);
  assert(!leader.advance(100), "the timer does nothing without a delay");
  assertEquals(leader.timer, undefined);
});

Deno.test("CommitDelay backs off while delays do not pay, and resumes when they do", () => {
  const leader = new Leader();
  leader.pairs(5_000, 3);
  assert(leader.pairs(10_000, 3) < 200);
  // Interruptions of the streak must not prolong the suspension.
  for (let i = 0; i < 20; i++) {
    leader.delays(3, 0);
    leader.pairs(100, 1);
  }
  assertEquals(leader.pairs(100, 1), 100);
});

Deno.test("CommitDelay.cancel() clears the timer", () => {
  const leader = new Leader();
  leader.pairs(100, 1);
  assert(leader.delays(1, 0));
  leader.delay.cancel();
  assertEquals(leader.timer, undefined);
  assert(!leader.delays(1, 0));
});
