import { assertEquals } from "@std/assert";
import { ManualClock, runMicrotasks } from "../../../lib/runtime/_testing.ts";
import { runningShard, shardHost } from "../cluster/_testing.ts";
import { silentLogger } from "../common/logger.ts";
import { Reconciler } from "./reconciler.ts";

/** A reconciler whose tasks are words, each pending until it is done. */
class WordReconciler extends Reconciler<string> {
  protected override readonly failureMessage = "Could not do a word yet";
  protected override readonly tasksMax = 2;
  readonly clock: ManualClock;
  readonly requests = new Set<string>();
  /** The attempts, in order. */
  readonly tried: string[] = [];
  readonly warnings: unknown[];
  /** Words that fail. */
  readonly hard = new Set<string>();

  constructor() {
    const clock = new ManualClock();
    const warnings: unknown[] = [];
    const log = { ...silentLogger, warn: (...line: unknown[]) => void warnings.push(line) };
    super(runningShard({ id: 3 }), shardHost({ clock, log }));
    this.clock = clock;
    this.warnings = warnings;
  }

  whenDone(word: string, tell: (isDone: boolean) => void): void {
    this.when(() => !this.requests.has(word), tell);
  }

  why(word: string): string | undefined {
    return this.lastFailure(word);
  }

  protected override tasks(): Iterable<string> {
    return this.requests;
  }

  protected override async execute(word: string): Promise<void> {
    this.tried.push(word);
    await Promise.resolve();
    if (this.hard.has(word)) throw new Error("It is hard");
    this.requests.delete(word);
  }

  ask(...words: string[]): void {
    for (const word of words) this.requests.add(word);
    this.check();
  }
}

Deno.test("a reconciler executes pending tasks while this node leads", async () => {
  const reconciler = new WordReconciler();
  reconciler.ask("a", "b", "c");
  assertEquals(reconciler.tried, []);
  reconciler.setLeading(true);
  assertEquals(reconciler.tried, ["a", "b"], "not more at a time");
  reconciler.check();
  await runMicrotasks();
  assertEquals(
    [reconciler.tried, reconciler.requests.size],
    [["a", "b", "c"], 0],
    "each of them once",
  );
  reconciler.setLeading(false);
  reconciler.ask("d");
  await runMicrotasks();
  assertEquals(reconciler.tried.length, 3);
});

Deno.test("a failed task is retried after a delay, during which other tasks run", async () => {
  const reconciler = new WordReconciler();
  reconciler.hard.add("a").add("b");
  reconciler.setLeading(true);
  reconciler.ask("a", "b", "c");
  await runMicrotasks();
  assertEquals([reconciler.tried, reconciler.why("a")], [["a", "b", "c"], "It is hard"]);
  await reconciler.clock.advance(49);
  assertEquals(reconciler.tried.length, 3);
  reconciler.hard.delete("a");
  await reconciler.clock.advance(1);
  assertEquals([reconciler.tried.slice(3), reconciler.why("a")], [["a", "b"], undefined]);
  await reconciler.clock.advance(20_000);
  const fields = { shard: 3, error: "It is hard" };
  assertEquals(
    reconciler.warnings,
    [["Could not do a word yet", fields]],
    "people hear of it once",
  );
  reconciler.requests.delete("b");
  await reconciler.clock.advance(50);
  assertEquals([reconciler.why("b"), reconciler.clock.timerCount], [undefined, 0]);
});

Deno.test("waiters are notified on completion or on loss of leadership", async () => {
  const reconciler = new WordReconciler();
  const notified: string[] = [];
  const wait = (word: string) =>
    reconciler.whenDone(word, (isDone) => notified.push(`${word} ${isDone}`));
  wait("a");
  reconciler.hard.add("b");
  reconciler.setLeading(true);
  reconciler.ask("a", "b");
  for (const word of ["a", "b", "c"]) wait(word);
  assertEquals(notified, ["a false", "c true"]);
  await runMicrotasks();
  assertEquals(notified.slice(2), ["a true"]);
  reconciler.setLeading(false);
  await runMicrotasks();
  assertEquals([notified.slice(3), reconciler.clock.timerCount], [["b false"], 0]);
});

Deno.test("a stopped reconciler starts no task and no timer, even if its node then leads", async () => {
  class EagerReconciler extends WordReconciler {
    protected override get isActive() {
      return true;
    }

    scheduleCheck() {
      this.checkIn(1_000);
      return this.isCheckScheduled;
    }
  }
  const reconciler = new EagerReconciler();
  reconciler.hard.add("a");
  reconciler.ask("a");
  await runMicrotasks();
  reconciler.stop();
  await runMicrotasks();
  reconciler.setLeading(true);
  reconciler.ask("b");
  await runMicrotasks();
  assertEquals([reconciler.tried, reconciler.scheduleCheck()], [["a"], false]);
});

Deno.test("the tasks of a reconciler that names their queues take turns, and obsolete ones are skipped", async () => {
  class FairReconciler extends WordReconciler {
    protected override queueOf(word: string) {
      return this.requests.has(word) ? word[0] : undefined;
    }
  }
  const reconciler = new FairReconciler();
  reconciler.ask("a1", "a2", "a3", "a4", "b1", "b2");
  reconciler.setLeading(true);
  reconciler.requests.delete("a3");
  await runMicrotasks();
  assertEquals(reconciler.tried, ["a1", "b1", "a2", "b2", "a4"]);
});
