import { assert, assertEquals } from "@std/assert";
import { FEATURE_LEVEL, FEATURES } from "../../../format/feature_level.ts";
import { JobsShard } from "../_model/jobs_shard.ts";

const RECENT_ENTRIES = 256;
const RECENT_MS = 8_000;
const KEPT = 4;
const HOUR_MS = 3_600_000;

/** A shard with one partition, to which a session has published 100 single messages. */
class Publishing extends JobsShard {
  readonly sessionId: number;

  constructor(level = FEATURE_LEVEL) {
    super({
      windowBatchesKept: KEPT,
      windowRecentEntries: RECENT_ENTRIES,
      windowRecentMs: RECENT_MS,
      producerRetentionMs: 2 * HOUR_MS,
    });
    this.apply({ kind: "raiseLevel", level });
    this.partition(1);
    this.sessionId = this.session(HOUR_MS);
    for (let sequence = 0; sequence < 100; sequence++) this.publish(this.sessionId, sequence, 1);
  }

  /** The number of batches whose responses are kept. */
  get size(): number {
    const parts = [...this.machine.capture().parts()];
    return parts.find((part) => part.kind === "producers")!.producers[0]!.batches.length / 5;
  }

  get chargedBytes(): number {
    return this.machine.memory.retainedBy(1).producerBytes!;
  }

  /** The first offset of a resent batch, or the reason for its rejection. Nothing may be stored. */
  resend(sequence: number): number | string {
    const reply = this.publish(this.sessionId, sequence, 1);
    assertEquals(this.machine.stats(1)!.ready, 100);
    if (reply.kind === "refused") return reply.reason;
    return reply.kind === "published" && reply.duplicate ? reply.firstOffset : "not a duplicate";
  }

  passEntries(count: number): void {
    this.index += count;
    this.pass(0);
  }

  detach(): void {
    this.apply({ kind: "detachSession", sessionId: this.sessionId, attachIndex: this.sessionId });
  }
}

Deno.test("a producer window keeps all recent batches, and only its last ones after a while", () => {
  const shard = new Publishing();
  const { chargedBytes } = shard;
  shard.pass(RECENT_MS - 1);
  assertEquals([shard.size, shard.resend(0)], [100, 0]);
  shard.restart();
  shard.pass(RECENT_MS / 8);
  assertEquals([shard.size, shard.resend(95), shard.resend(96)], [KEPT, "sequenceTooOld", 96]);
  assert(shard.chargedBytes < chargedBytes - 90 * 20, `${shard.chargedBytes} bytes`);
});

Deno.test("the entries of a busy shard trim producer windows, however little time passes", () => {
  const shard = new Publishing();
  shard.passEntries(RECENT_ENTRIES - 51);
  assertEquals([shard.size, shard.resend(49), shard.resend(50)], [50, "sequenceTooOld", 50]);
  shard.passEntries(RECENT_ENTRIES);
  assertEquals(shard.size, KEPT);
});

Deno.test("a client that reconnects can resend all its batches, however long it was away", () => {
  const shard = new Publishing();
  shard.detach();
  shard.passEntries(10 * RECENT_ENTRIES);
  shard.pass(HOUR_MS / 2);
  shard.apply({ kind: "attachSession", sessionId: shard.sessionId });
  shard.pass(RECENT_MS);
  assertEquals(shard.resend(0), 0);
  shard.passEntries(RECENT_ENTRIES / 8);
  assertEquals(shard.size, KEPT);
});

Deno.test("the windows of a session that has timed out are trimmed", () => {
  const shard = new Publishing();
  shard.detach();
  shard.pass(HOUR_MS);
  assertEquals([shard.size, shard.resend(99)], [KEPT, 99]);
});

Deno.test("existing producer windows are trimmed when the upgrade is finalized, and not before", () => {
  const shard = new Publishing(FEATURES.trimmedWindows - 1);
  shard.pass(HOUR_MS);
  shard.passEntries(RECENT_ENTRIES);
  shard.restart();
  shard.apply({ kind: "beginTerm" });
  assertEquals(shard.size, 100);
  shard.apply({ kind: "raiseLevel", level: FEATURES.trimmedWindows });
  assertEquals(shard.size, KEPT);
});

Deno.test("a window that a named producer has taken over is trimmed", () => {
  const shard = new Publishing();
  const open = { kind: "openSession", timeoutMs: HOUR_MS, clientName: "", producer: "p" } as const;
  shard.apply({ kind: "closeSession", sessionId: shard.sessionId });
  shard.apply(open);
  const first = shard.index;
  for (let sequence = 0; sequence < 10; sequence++) shard.publish(first, sequence, 1);
  shard.apply(open);
  assertEquals(shard.size, 10);
  shard.passEntries(RECENT_ENTRIES);
  assertEquals(shard.size, KEPT);
});
