/** Deduplication windows while partitions are added to a queue. */
import { assertEquals } from "@std/assert";
import type { Command } from "../../../format/commands.ts";
import { queueSettings } from "../../../format/settings.ts";
import { TestShard } from "../_model/test_shard.ts";

/** A shard with the third partition of a queue that had two. */
class Newcomer extends TestShard {
  #next = 0;

  constructor() {
    super();
    this.apply({ kind: "openSession", timeoutMs: 1_000_000, clientName: "" });
    this.apply({ kind: "createPartition", ...this.#queue(2), partitionNumber: 2 });
  }

  #queue(growingFrom?: number) {
    const settings = queueSettings({ partitions: 3 });
    const identity = { partitionId: 3, queueId: 1, queueName: "a", settings };
    return growingFrom === undefined ? identity : { ...identity, growingFrom };
  }

  /** Publishes a message with a deduplication key, and returns the result or the rejection. */
  publish(unique: string, uniqueForMs?: number): unknown {
    const time = uniqueForMs === undefined ? {} : { uniqueForMs };
    const details = { hasOptions: true, at: () => ({ unique, ...time }) };
    const target = { sessionId: 1, partitionId: 3, baseSequence: this.#next, partitionCount: 3 };
    const reply = this.apply({ kind: "publish", ...target, count: 1, bytes: 1, details });
    if (reply.kind !== "published") return reply.kind === "refused" && reply.reason;
    this.#next++;
    return reply.repeats?.[0] ?? "stored";
  }

  inherit(from: number, text: string, endsMs: number, isLast = true): void {
    const place = { placeHash: [1], partition: [from], offset: [7], index: [8], term: [9] };
    const texts = { texts: [text], digests: [""], endsMs: [endsMs], ...place };
    const command: Command = {
      kind: "inheritTexts",
      partitionId: 3,
      from,
      atMs: 100,
      texts,
      isLast,
    };
    this.apply(command);
  }

  endGrowth(): void {
    this.apply({ kind: "updatePartition", ...this.#queue(), revision: 1, paused: false });
  }
}

Deno.test("a new partition accepts messages with a deduplication window once it has the entries of all old ones", () => {
  const shard = new Newcomer();
  assertEquals(shard.publish("free", 1_000), "queueGrowing");
  // The times are in the log time of the old partitions, which differs from this shard's.
  shard.inherit(1, "b", 150);
  shard.inherit(0, "a", 1_100, false);
  shard.restart();
  assertEquals(shard.publish("free", 1_000), "queueGrowing");
  shard.inherit(0, "c", 1_100);
  shard.restart();
  assertEquals(shard.publish("free", 1_000), "stored");
  const first = { position: 0, offset: 7, index: 8, term: 9 };
  assertEquals(shard.publish("a", 1_000), { ...first, partition: 0 });
  assertEquals(shard.publish("b", 1_000), { ...first, partition: 1 });
  assertEquals(
    shard.publish("a"),
    "queueGrowing",
    "without a window, it waits for the old messages",
  );
  shard.pass(60);
  assertEquals(shard.publish("b", 1_000), "stored");
  shard.endGrowth();
  assertEquals(shard.publish("c", 1_000), { ...first, partition: 0 });
  shard.pass(1_000);
  assertEquals(shard.publish("c", 1_000), "stored");
});

Deno.test("a duplicated or late entry does not extend a deduplication window", () => {
  const shard = new Newcomer();
  shard.apply({ kind: "raiseLevel", level: 3 });
  shard.inherit(0, "a", 200, false);
  shard.pass(50);
  // A new leader of the old partitions' shard sends all entries again.
  shard.inherit(0, "a", 200);
  shard.inherit(1, "b", 200);
  shard.pass(50);
  assertEquals(shard.publish("a", 10), "stored");
  shard.pass(10);
  shard.inherit(0, "a", 200);
  assertEquals(shard.publish("a", 10), "stored");
  shard.endGrowth();
  shard.inherit(0, "x", 200);
  assertEquals(shard.publish("x", 10), "stored");
});

for (const [first, second] of [[200, 5_000], [5_000, 200]] as const) {
  Deno.test(`the longest deduplication window survives a growth: ${first} ms, then ${second} ms`, () => {
    const shard = new Newcomer();
    shard.apply({ kind: "raiseLevel", level: 3 });
    shard.inherit(0, "a", first);
    shard.inherit(1, "a", second);
    shard.restart();
    shard.pass(1_000);
    const partition = first > second ? 0 : 1;
    assertEquals(shard.publish("a", 10), { position: 0, offset: 7, index: 8, term: 9, partition });
    shard.pass(4_000);
    assertEquals(shard.publish("a", 10), "stored");
  });
}

Deno.test("below feature level 3 the first deduplication window applies", () => {
  const shard = new Newcomer();
  shard.apply({ kind: "raiseLevel", level: 2 });
  shard.inherit(0, "a", 200);
  shard.inherit(1, "a", 5_000);
  shard.pass(1_000);
  assertEquals(shard.publish("a", 10), "stored");
});

Deno.test("windows from before and after feature level 4 apply side by side", () => {
  const shard = new Newcomer();
  shard.apply({ kind: "raiseLevel", level: 3 });
  shard.endGrowth();
  const kinds = () =>
    [...shard.machine.capture().parts()].map(({ kind }) => kind)
      .filter((kind) => kind === "remembered" || kind === "fingerprints");
  assertEquals(shard.publish("old", 5_000), "stored");
  const old = shard.publish("old", 5_000);
  assertEquals(kinds(), ["remembered"]);
  shard.apply({ kind: "raiseLevel", level: 4 });
  assertEquals(shard.publish("new", 60_000), "stored");
  const added = shard.publish("new", 60_000);
  shard.restart();
  assertEquals(kinds(), ["remembered", "fingerprints"]);
  assertEquals([shard.publish("old", 1), shard.publish("new", 1)], [old, added]);
  shard.pass(20_000);
  assertEquals([kinds(), shard.publish("new", 1)], [["fingerprints"], added]);
  shard.apply({ kind: "shortenWindows", partitionId: 3, keys: ["new", "unknown"], forMs: 100 });
  shard.restart();
  assertEquals(shard.publish("new", 1), added);
  shard.pass(100);
  assertEquals(shard.publish("new", 1), "stored");
});
