import { assert, assertEquals } from "@std/assert";
import { FEATURE_LEVEL, FEATURES } from "../../../format/feature_level.ts";
import { queueSettings } from "../../../format/settings.ts";
import { TestShard } from "../_model/test_shard.ts";
import { publisherIdOf } from "./job_publishers.ts";

const TTL_MS = 1_000;

class Payslips extends TestShard {
  constructor(level = FEATURE_LEVEL) {
    super();
    this.apply({ kind: "raiseLevel", level });
    const queue = { queueId: 1, queueName: "payslips", partitionNumber: 0 };
    const settings = queueSettings({ resultTtlMs: TTL_MS });
    this.apply({ kind: "createPartition", partitionId: 1, ...queue, settings });
  }

  addAdmin(): void {
    const addToken = { hash: "a".repeat(64), createdAtMs: 0 };
    const user = { name: "root", create: true, allow: ["admin"], addToken };
    assertEquals(this.outcome({ kind: "setUser", ...user }), "user");
  }

  /** Returns the offset of the job. */
  publish(user?: string): number {
    this.apply({ kind: "openSession", clientName: "", timeoutMs: 60_000, ...user && { user } });
    const sessionId = this.index;
    const batch = { partitionId: 1, baseSequence: 0, count: 1, bytes: 1 };
    const reply = this.apply({ kind: "publish", sessionId, ...batch });
    assert(reply.kind === "published");
    return reply.firstOffset;
  }

  finish(offset: number): void {
    assertEquals(this.outcome({ kind: "removeMessage", partitionId: 1, offset }), "ok");
  }

  readersOf(offset: number): string[] {
    const partition = this.machine.partition(1)!;
    const job = partition.job(offset);
    assert(job.state !== "unrecorded");
    return ["ann", "bob"].filter((user) => !partition.hidesJob(job, publisherIdOf(user)));
  }

  get rangeCount(): number {
    return [...this.machine.capture().parts()]
      .reduce((sum, part) => sum + (part.kind === "jobPublishers" ? part.value.length : 0), 0);
  }
}

Deno.test("a cluster without users stores no publishers, and its jobs stay readable", () => {
  const shard = new Payslips();
  const offset = shard.publish();
  assertEquals(shard.rangeCount, 0);
  shard.addAdmin();
  assertEquals(shard.readersOf(shard.publish("bob")), ["bob"]);
  assertEquals(shard.readersOf(offset), ["ann", "bob"]);
});

Deno.test("a job from before the upgrade stays readable, but none with an unknown publisher", () => {
  const shard = new Payslips(FEATURES.jobPublishers - 1);
  shard.addAdmin();
  const before = shard.publish("bob");
  assertEquals(shard.rangeCount, 0);
  shard.apply({ kind: "raiseLevel", level: FEATURE_LEVEL });
  const offsets = [before, shard.publish("bob"), shard.publish()];
  for (const offset of offsets) shard.finish(offset);
  shard.restart();
  assertEquals(offsets.map((offset) => shard.readersOf(offset)), [["ann", "bob"], ["bob"], []]);
});

Deno.test("a publisher is kept as long as its job or its record, and no longer", () => {
  const shard = new Payslips();
  shard.addAdmin();
  const waiting = [shard.publish("ann"), shard.publish("ann")];
  assertEquals(shard.rangeCount, 1);
  let last = { offset: waiting[0]!, user: "ann" };
  for (let round = 0; round < 300; round++) {
    const user = round % 2 === 0 ? "bob" : "ann";
    const offset = shard.publish(user);
    assertEquals(shard.readersOf(last.offset), [last.user]);
    shard.finish(offset);
    last = { offset, user };
    shard.pass(TTL_MS / 4);
  }
  assert(shard.rangeCount < 100, `${shard.rangeCount} ranges are left`);
  for (const offset of waiting) shard.finish(offset);
  assertEquals(shard.readersOf(waiting[1]!), ["ann"]);
  shard.pass(2 * TTL_MS);
  assertEquals(shard.rangeCount, 0);
});
