/**
 * Tests the settings that apply a changed TTL or delay to existing messages, and that make a purge
 * clear the deduplication windows.
 */
import { assertEquals } from "@std/assert";
import { deadLetteringShard } from "../_model/test_shard.ts";
import type { MessageDetails } from "../../../format/commands.ts";
import { FEATURE_LEVEL } from "../../../format/feature_level.ts";
import { type QueueSettings, queueSettings } from "../../../format/settings.ts";
import { DedupBudget } from "../messages/dedup_windows.ts";
import { Partition } from "./partition.ts";

class Rig {
  readonly partition: Partition;
  readonly dedupBudget = new DedupBudget(1_000_000);
  #entryIndex = 1;

  constructor(settings: Partial<QueueSettings>) {
    const queue = { id: 1, queueId: 1, queueName: "jobs", number: 0, paused: false, revision: 0 };
    const shard = {
      ...deadLetteringShard(() => true),
      dedupBudget: this.dedupBudget,
      level: FEATURE_LEVEL,
    };
    this.partition = new Partition({ ...queue, settings: queueSettings(settings) }, shard);
  }

  publish(nowMs: number, asked: MessageDetails = {}, count = 1): void {
    const details = { hasOptions: true, at: () => asked };
    this.partition.publish({
      publisher: 0,
      count,
      bytes: count,
      entryIndex: this.#entryIndex++,
      term: 1,
      details,
    }, nowMs);
  }

  edit(nowMs: number, change: Partial<QueueSettings>): void {
    const { settings, revision } = this.partition.identity;
    const state = { settings: { ...settings, ...change }, paused: false, revision: revision + 1 };
    this.partition.update(state, nowMs);
    this.partition.checkInvariants();
  }

  /** Advances time, and counts the ready messages. */
  readyAt(nowMs: number): number {
    this.partition.advanceTime(nowMs, Infinity);
    this.partition.checkInvariants();
    return this.partition.ready;
  }
}

Deno.test("by default, a change of TTL or delay leaves existing messages alone", () => {
  const rig = new Rig({ ttlMs: 1_000, delayMs: 500 });
  rig.publish(0);
  rig.edit(100, { ttlMs: 9_000, delayMs: 0 });
  assertEquals([499, 500, 1_499, 1_500].map((ms) => rig.readyAt(ms)), [0, 1, 1, 0]);
});

Deno.test("a longer retroactive TTL counts from each publish", () => {
  const rig = new Rig({ ttlMs: 1_000, retroactiveTtl: true });
  rig.publish(0);
  rig.publish(300);
  rig.edit(900, { ttlMs: 5_000 });
  assertEquals([4_999, 5_000, 5_300].map((ms) => rig.readyAt(ms)), [2, 1, 0]);
});

Deno.test("a shorter retroactive TTL expires old messages, also after others have expired", () => {
  const rig = new Rig({ ttlMs: 5_000, retroactiveTtl: true });
  for (const ms of [0, 1_000, 4_900]) rig.publish(ms);
  assertEquals(rig.readyAt(5_000), 2);
  rig.edit(5_000, { ttlMs: 1_000 });
  assertEquals([5_000, 5_899, 5_900].map((ms) => rig.readyAt(ms)), [1, 1, 0]);
});

Deno.test("a message with its own TTL keeps its expiry", () => {
  for (const ttlMs of [0, 100, 60_000]) {
    const rig = new Rig({ ttlMs: 5_000, retroactiveTtl: true });
    rig.publish(0, { ttlMs: 2_000 });
    rig.edit(500, { ttlMs });
    assertEquals([1_999, 2_000].map((ms) => rig.readyAt(ms)), [1, 0]);
  }
});

Deno.test("a retroactive TTL can be removed, and a first one counts from the change", () => {
  const rig = new Rig({ ttlMs: 1_000, retroactiveTtl: true });
  rig.publish(0);
  rig.edit(500, { ttlMs: 0 });
  rig.publish(600, {}, 20_000);
  assertEquals(rig.readyAt(50_000), 20_001);
  rig.edit(50_000, { ttlMs: 1_000 });
  assertEquals(rig.readyAt(50_999), 20_001);
  assertEquals(rig.partition.advanceTime(51_000, 100), 4_096, "they expire in portions");
  assertEquals(rig.readyAt(51_000), 0);
});

Deno.test("a retroactive delay moves delayed messages, but not those with a date", () => {
  const rig = new Rig({ delayMs: 1_000, retroactiveDelay: true });
  rig.publish(0);
  rig.publish(200);
  rig.edit(500, { delayMs: 3_000 });
  assertEquals([2_999, 3_000].map((ms) => rig.readyAt(ms)), [0, 1]);
  rig.publish(3_000, {}, 20_000);
  rig.publish(3_000, { atMs: 9_000 });
  rig.edit(3_000, { delayMs: 0 });
  assertEquals(rig.partition.dispatcher.available, 0, "no later message can overtake them");
  assertEquals([8_999, 9_000].map((ms) => rig.readyAt(ms)), [20_002, 20_003]);
  assertEquals(rig.partition.dispatcher.available, 20_003);
});

Deno.test("a purge ends deduplication windows only with purgeDeduplication", () => {
  for (const purgeDeduplication of [false, true]) {
    const rig = new Rig({ purgeDeduplication });
    const asked = { unique: "u", uniqueForMs: 5_000 };
    rig.publish(0, asked);
    rig.partition.lifecycle.purge();
    assertEquals(rig.partition.lifecycle.features.memoryBytes === 0, purgeDeduplication);
    rig.publish(1, asked);
    assertEquals(rig.readyAt(1), purgeDeduplication ? 1 : 0);
  }
});
