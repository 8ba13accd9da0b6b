import { assertThrows } from "@std/assert";
import { Conservation } from "./conservation.ts";
import { plainConsumer, plainMessage, standalonePartition } from "../model/_testing.ts";
import { ReadChecker } from "./read_checker.ts";
import { Violation, World } from "../world/world.ts";
import { queueSettings } from "../../../server/queue/mod.ts";

const partitionId = 7;

/** Entry 1 creates a queue with one partition, 2 and 3 each publish a message, and 4 acks one. */
function setUp(): ReadChecker {
  const world = new World(1);
  const conservation = new Conservation(0, world);
  const reads = new ReadChecker(world, [conservation]);
  const partition = standalonePartition({ queue: "jobs" });
  const record = (index: number) => {
    conservation.record(index, new Map([[partitionId, partition]]));
    reads.applied(0, index, [{ id: 1, name: "jobs", state: "ready" }]);
  };
  record(1);
  for (const index of [2, 3]) {
    partition.store(plainMessage(`${index}`, index));
    record(index);
  }
  partition.deliver(partition.messages[0]!, plainConsumer());
  partition.ack(partition.messages[0]!);
  record(4);
  return reads;
}

function report(published: number, acked: number, partitions = 1) {
  const none = { leased: 0, delayed: 0, dead: 0, expired: 0, dropped: 0, purged: 0, repeated: 0 };
  const counts = { ...none, published, acked, ready: published - acked };
  const rest = { retrying: 0, failedAttempts: 0, redelivered: 0, bytesPublished: 0, consumers: 0 };
  const one = { ...counts, ...rest, partitionId, partition: 0, shard: 0, nextOffset: published };
  const settings = queueSettings({ partitions, leaseMs: 1_000 });
  return { name: "jobs", id: 1, settings, paused: false, ...counts, ...rest, partitions: [one] };
}

Deno.test("a read may return any state since it began", () => {
  for (const [published, acked] of [[0, 0], [1, 0], [2, 0], [2, 1]] as const) {
    const reads = setUp();
    reads.gotReport(reads.ask(), report(published, acked));
  }
});

Deno.test("detects a read that misses an earlier confirmed write", () => {
  const reads = setUp();
  reads.told(0, 3);
  const asked = reads.ask();
  assertThrows(() => reads.gotReport(asked, report(1, 0)), Violation, "from entry 3 to 4");
});

Deno.test("detects a read that is older than an earlier read", () => {
  const reads = setUp();
  reads.gotReport(reads.ask(), report(2, 0));
  const asked = reads.ask();
  assertThrows(() => reads.gotReport(asked, report(0, 0)), Violation, "linearizable");
});

Deno.test("concurrent reads may return states in any order", () => {
  const reads = setUp();
  const asked = reads.ask();
  reads.gotReport(asked, report(2, 1));
  reads.gotReport(asked, report(0, 0));
});

Deno.test("detects a read of a state that never existed", () => {
  const reads = setUp();
  const asked = reads.ask();
  assertThrows(() => reads.gotReport(asked, report(3, 0)), Violation, "linearizable");
  assertThrows(() => reads.gotReport(asked, report(1, 1)), Violation, "linearizable");
});

Deno.test("detects a ready queue that has lost a partition", () => {
  const reads = setUp();
  const asked = reads.ask();
  assertThrows(() => reads.gotReport(asked, report(2, 0, 2)), Violation, "all its partitions");
});

Deno.test("a queue list is no older than its request", () => {
  const reads = setUp();
  const before = reads.ask();
  reads.toldOfQueue(before, "jobs", true);
  const asked = reads.ask();
  reads.gotList(before, []);
  reads.gotNotFound(before, "jobs");
  reads.gotList(asked, [{ id: 1, name: "jobs", state: "ready" }]);
  assertThrows(() => reads.gotList(asked, []), Violation, "linearizable");
  assertThrows(() => reads.gotNotFound(asked, "jobs"), Violation, "no queue jobs");
  assertThrows(() => reads.toldOfQueue(asked, "jobs", false), Violation, "is deleted");
});
