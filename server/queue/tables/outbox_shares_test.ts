import { assert, assertEquals } from "@std/assert";
import { FEATURE_LEVEL } from "../../../format/feature_level.ts";
import { DEFAULT_LIMITS } from "../../../format/limits.ts";
import type { TransferTarget } from "../../../format/transfer.ts";
import { Outbox } from "./outbox.ts";

const { outboxTransfers, outboxDeadLetters } = DEFAULT_LIMITS;

const DEATH = {
  queue: "source",
  partition: 0,
  offset: 0,
  entryIndex: 1,
  position: 0,
  deliveryCount: 1,
  reason: "rejected",
  atMs: 0,
} as const;

Deno.test("a redrive leaves half of the bytes to acks, and copies use none", () => {
  const outbox = new Outbox(outboxTransfers, outboxDeadLetters, { level: FEATURE_LEVEL }, 1_000);
  const target = { queue: "slow", partition: 0 };
  while (outbox.freeCapacityFor(target) > 0) outbox.post(target, 1, 0, 100, "redrive");
  assertEquals(outbox.size, 5);
  while (outbox.fullTargetOf([target]) === undefined) outbox.post(target, 1, 0, 100);
  assertEquals([outbox.size, outbox.copy(target, 1, 0)], [10, true]);
  assert(outbox.freeCapacityFor({ queue: "other", partition: 0 }) > 0);
  outbox.reroute(target, 1, [1, 2], 1);
  assertEquals([...outbox.lanes].map(({ bytes }) => bytes), [800, 200]);
  outbox.checkInvariants();
});

/** Each adds one transfer, and returns whether the outbox admitted it. */
const SOURCES: Record<string, (outbox: Outbox, target: TransferTarget) => boolean> = {
  ack(outbox, target) {
    if (outbox.fullTargetOf([target]) !== undefined) return false;
    outbox.post(target, 1, 0);
    return true;
  },
  deadLetter: (outbox, { queue }) =>
    outbox.admitsDeadLetter(queue) && outbox.deadLetter(DEATH, queue),
  feed: (outbox, target) => outbox.copy(target, 1, 0),
  topic: (outbox, target) => outbox.copy(target, 1, 0, "events"),
  replay: (outbox, target) => outbox.replay(target, 0, 1, 0),
};

function newOutbox(capacity = outboxTransfers): Outbox {
  return new Outbox(capacity, outboxDeadLetters, { level: FEATURE_LEVEL });
}

/** Adds transfers until the outbox rejects one, and returns their number. */
function fill(outbox: Outbox, source: string, queue: string, partition = 0): number {
  let count = 0;
  while (SOURCES[source]!(outbox, { queue, partition })) count++;
  return count;
}

Deno.test("any number of blocked targets leaves room for another, whatever their sources", () => {
  for (const blocked of Object.keys(SOURCES)) {
    const outbox = newOutbox(100);
    for (let at = 0; at < 300; at++) fill(outbox, blocked, `blocked${at}`);
    for (const source of Object.keys(SOURCES)) {
      assert(fill(outbox, source, source) > 0, `${source} after ${blocked}`);
    }
    outbox.checkInvariants();
  }
});

Deno.test("a target's share depends on the number of targets, not on their backlog", () => {
  const outbox = newOutbox();
  const counts = ["a", "b", "c", "d"].map((queue) => fill(outbox, "deadLetter", queue));
  assertEquals(counts, [10_000, 5_000, 3_333, 2_500]);
  assertEquals(fill(outbox, "topic", "e"), 1_000);
  assertEquals(fill(outbox, "replay", "e"), 1_000);
});

Deno.test("a blocked partition leaves a share for another partition of its queue", () => {
  const outbox = newOutbox();
  assertEquals([fill(outbox, "replay", "a", 0), fill(outbox, "replay", "a", 1)], [10_000, 5_000]);
});

Deno.test("the largest ack fits while copies keep its target's share filled", () => {
  const outbox = newOutbox();
  for (let at = 0; at < 100; at++) fill(outbox, "topic", `q${at}`);
  const target = { queue: "q99", partition: 0 };
  assertEquals(outbox.fullTargetOf(Array(1_024).fill(target)), undefined);
  assertEquals(fill(outbox, "ack", "q99"), 1_024);
  assertEquals(outbox.fullTargetOf([{ queue: "other", partition: 0 }, target]), target);
});

Deno.test("a dead letter that cannot wait may exceed the share", () => {
  const outbox = newOutbox();
  fill(outbox, "deadLetter", "dead");
  assertEquals(
    [outbox.admitsDeadLetter("dead"), outbox.admitsDeadLetter("dead", false)],
    [false, true],
  );
});
