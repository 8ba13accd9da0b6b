import { assertEquals } from "@std/assert";
import { ManualClock, runMicrotasks } from "../../../lib/runtime/_testing.ts";
import {
  type Command,
  type CommandOf,
  type QueueInfo,
  queueSettings,
  ShardMachine,
} from "../../queue/mod.ts";
import { type EncodableCommand, fnv1a, partitionOfKey } from "../../../lib/wire/mod.ts";
import { runningShard, shardHost } from "../cluster/_testing.ts";
import { GrowthReconciler } from "./growth_reconciler.ts";

/** A clock that advances with each read. */
class SlowClock extends ManualClock {
  stepMs = 0;
  #passedMs = 0;

  override monotonic(): number {
    return super.monotonic() + (this.#passedMs += this.stepMs);
  }
}

/**
 * A shard with a partition of a growing queue. Records the commands that its reconciler proposes in
 * shard 0.
 */
class Rig {
  readonly machine = new ShardMachine({ shard: 1 });
  readonly clock = new SlowClock();
  readonly actions: string[] = [];
  readonly passedOn: CommandOf<"inheritTexts">[] = [];
  isAvailable = true;
  /** Whether the new partitions accept keys even while shard 0 is unavailable. */
  acceptsKeys = false;
  /** Whether the new partitions lack the memory for their last keys. */
  isFull = false;
  readonly reconciler: GrowthReconciler;
  #index = 0;

  constructor() {
    const identity = { partitionId: 7, queueId: 1, queueName: "a", partitionNumber: 0 };
    this.apply({ kind: "createPartition", ...identity, settings: queueSettings() });
    this.apply({ kind: "openSession", timeoutMs: 1_000_000, clientName: "" });
    const target = { sessionId: 2, partitionId: 7, baseSequence: 0 };
    this.apply({ kind: "publish", ...target, count: 1, bytes: 1 });
    const submit = (shard: number, command: EncodableCommand) => {
      if (command.kind === "inheritTexts") return this.#inherit(shard, command);
      if (command.kind === "setCooldown") return Promise.reject(new Error("no memory"));
      if (shard !== 0 || command.kind !== "partitionDone") throw new Error(command.kind);
      this.actions.push(`${command.action} ${command.partitionId} at ${command.revision}`);
      return this.isAvailable ? Promise.resolve() : Promise.reject(new Error("no leader"));
    };
    const partitions = [7, 8, 9].map((id, number) => ({ id, number, shard: id }));
    const findQueue = () => Promise.resolve({ partitions } as unknown as QueueInfo);
    const host = shardHost({ clock: this.clock }, { submit, findQueue });
    this.reconciler = new GrowthReconciler(runningShard(this), host);
  }

  /** Log time. */
  readonly nowMs = 1_000;

  #inherit(shard: number, command: CommandOf<"inheritTexts">): Promise<void> {
    if (shard !== command.partitionId) throw new Error(`There is no partition in shard ${shard}`);
    this.passedOn.push(command);
    if (this.isFull && command.isLast) return Promise.reject(new Error("no memory"));
    return this.isAvailable || this.acceptsKeys
      ? Promise.resolve()
      : Promise.reject(new Error("no leader"));
  }

  /** Publishes messages with a deduplication window. */
  publishTexts(texts: readonly string[]): void {
    const at = (position: number) => {
      const unique = texts[position]!;
      return { unique, uniqueForMs: 5_000, placeHash: fnv1a(unique) };
    };
    const details = { hasOptions: true, at };
    const target = { sessionId: 2, partitionId: 7, baseSequence: 1, count: texts.length };
    this.apply({ kind: "publish", ...target, bytes: 1, details });
  }

  apply(command: Command): void {
    this.machine.apply({ index: ++this.#index, term: 1, timestampMs: 1_000 }, command);
    this.reconciler?.check();
  }

  update(revision: number, partitions: number, growingFrom?: number): void {
    const settings = queueSettings({ partitions });
    const growth = growingFrom === undefined ? {} : { growingFrom };
    const command = { partitionId: 7, revision, settings, paused: false, ...growth };
    this.apply({ kind: "updatePartition", ...command });
  }

  async pass(ms: number): Promise<void> {
    await this.clock.advance(ms);
    await runMicrotasks();
  }
}

Deno.test("GrowthReconciler reports a drained partition once, retrying until it succeeds", async () => {
  const rig = new Rig();
  rig.reconciler.setLeading(true);
  assertEquals(rig.clock.timerCount, 0);
  rig.update(1, 2, 1);
  await rig.pass(1_000);
  assertEquals(rig.actions, []);
  rig.isAvailable = false;
  rig.apply({ kind: "purgePartition", partitionId: 7 });
  await rig.pass(250);
  assertEquals(rig.actions, ["drain 7 at 1", "drain 7 at 1"]);
  rig.isAvailable = true;
  await rig.pass(1_000);
  assertEquals(rig.actions.length, 3);
  // The queue finishes growing and then grows again, which must be reported again.
  rig.update(2, 2);
  await rig.pass(1_000);
  assertEquals([rig.actions.length, rig.clock.timerCount], [3, 0]);
  rig.update(3, 4, 2);
  await rig.pass(1_000);
  assertEquals(rig.actions.slice(3), ["drain 7 at 3"]);
});

Deno.test("GrowthReconciler is idle unless it leads, and a new leader reports again", async () => {
  const rig = new Rig();
  rig.update(1, 2, 1);
  rig.apply({ kind: "purgePartition", partitionId: 7 });
  await rig.pass(1_000);
  assertEquals(rig.actions, []);
  for (let i = 0; i < 2; i++) {
    rig.reconciler.setLeading(true);
    await rig.pass(1_000);
    rig.reconciler.setLeading(false);
    await rig.pass(1_000);
  }
  assertEquals(rig.actions, ["drain 7 at 1", "drain 7 at 1"]);
  assertEquals(rig.clock.timerCount, 0);
});

Deno.test("GrowthReconciler scans many delayed messages in slices, without waiting for a poll", async () => {
  const rig = new Rig();
  rig.apply({ kind: "purgePartition", partitionId: 7 });
  const target = { kind: "publish", sessionId: 2, partitionId: 7, bytes: 1 } as const;
  const details = { hasOptions: true, at: () => ({ delayMs: 3_600_000 }) };
  for (let baseSequence = 1; baseSequence < 10_000; baseSequence += 1_000) {
    rig.apply({ ...target, baseSequence, count: 1_000, details });
  }
  rig.update(1, 2, 1);
  assertEquals(rig.machine.drained(), []);
  rig.reconciler.setLeading(true);
  await rig.pass(10);
  assertEquals(rig.actions, ["drain 7 at 1"]);
  rig.reconciler.setLeading(false);
});

Deno.test("GrowthReconciler polls less often when polls are slow", async () => {
  const rig = new Rig();
  rig.clock.stepMs = 50;
  rig.isAvailable = false;
  rig.acceptsKeys = true;
  rig.update(1, 2, 1);
  rig.apply({ kind: "purgePartition", partitionId: 7 });
  rig.reconciler.setLeading(true);
  await rig.pass(900);
  assertEquals(rig.actions.length, 1);
  await rig.pass(200);
  assertEquals(rig.actions.length, 2);
  rig.reconciler.setLeading(false);
});

Deno.test("GrowthReconciler hands deduplication keys to their new partitions before it reports a drain", async () => {
  const rig = new Rig();
  rig.apply({ kind: "raiseLevel", level: 2 });
  const texts = Array.from({ length: 5_000 }, (_, i) => `text-${i}`);
  rig.publishTexts(texts);
  rig.apply({ kind: "purgePartition", partitionId: 7 });
  rig.isAvailable = false;
  rig.reconciler.setLeading(true);
  rig.update(1, 3, 1);
  await rig.pass(1_000);
  assertEquals(rig.actions, []);
  rig.passedOn.length = 0;
  rig.isAvailable = true;
  await rig.pass(1_000);
  assertEquals(rig.actions, ["drain 7 at 1"]);
  for (const partition of [1, 2]) {
    const commands = rig.passedOn.filter(({ partitionId }) => partitionId === 7 + partition);
    const isLast = commands.map((command) => command.isLast);
    assertEquals(isLast, [...isLast.slice(1).fill(false), true]);
    const moved = texts.filter((text) => partitionOfKey(text, 3) === partition);
    assertEquals(commands.flatMap((command) => command.texts.texts), moved);
    assertEquals(
      [commands[0]!.from, commands[0]!.atMs, commands[0]!.texts.endsMs[0]],
      [0, 1_000, 6_000],
    );
  }
  // A new leader has no record of the handover, so it repeats it.
  rig.reconciler.setLeading(false);
  rig.reconciler.setLeading(true);
  await rig.pass(1_000);
  assertEquals(rig.actions.length, 2);
  rig.reconciler.setLeading(false);
});

Deno.test("GrowthReconciler retries a refused handover of many keys rarely", async () => {
  const rig = new Rig();
  rig.apply({ kind: "raiseLevel", level: 2 });
  rig.publishTexts(Array.from({ length: 25_000 }, (_, i) => `text-${i}`));
  rig.isFull = true;
  rig.reconciler.setLeading(true);
  rig.update(1, 3, 1);
  for (let i = 0; i < 25; i++) await rig.pass(100);
  const attempts = rig.passedOn.filter(({ isLast, partitionId }) => isLast && partitionId === 8);
  assertEquals(attempts.length, 3);
  rig.reconciler.setLeading(false);
});

Deno.test("GrowthReconciler also retries rarely if only a cooldown is refused", async () => {
  const rig = new Rig();
  rig.apply({ kind: "raiseLevel", level: 6 });
  rig.publishTexts(Array.from({ length: 10_000 }, (_, i) => `text-${i}`));
  rig.apply({ kind: "setCooldown", partitionId: 7, forMs: 60_000 });
  rig.reconciler.setLeading(true);
  rig.update(1, 3, 1);
  for (let i = 0; i < 10; i++) await rig.pass(100);
  const attempts = rig.passedOn.filter(({ isLast, partitionId }) => isLast && partitionId === 8);
  assertEquals(attempts.length, 3);
  rig.reconciler.setLeading(false);
});
