import { assert, assertEquals } from "@std/assert";
import { movePartition } from "../_model/partition_mover.ts";
import type { Command, CommandOf } from "../../../format/commands.ts";
import { FEATURE_LEVEL } from "../../../format/feature_level.ts";
import type { DeadLetterBatch, Redrive } from "../../../format/redrive.ts";
import type { Reply } from "../../../format/replies.ts";
import { queueSettings } from "../../../format/settings.ts";
import { ENDED_REDRIVES_MAX } from "../tables/redrive_table.ts";
import { ShardMachine } from "./machine.ts";

/** A shard with `mail.dead` as partition 1, which has some dead letters in one entry. */
class Shard {
  machine: ShardMachine;
  index = 0;
  nowMs = 1_000;

  constructor(letters: number, outboxTransfers = 100_000, level = FEATURE_LEVEL) {
    this.machine = new ShardMachine({ shard: 0, limits: { outboxTransfers } });
    if (level > 0) this.apply({ kind: "raiseLevel", level });
    this.#createPartition(1, "mail.dead");
    this.apply({ kind: "openSession", timeoutMs: 10_000, clientName: "test" });
    this.publish(letters);
  }

  apply(command: Command): Reply {
    const meta = { index: ++this.index, term: 1, timestampMs: this.nowMs };
    const reply = this.machine.apply(meta, command);
    this.machine.checkInvariants();
    return reply;
  }

  publish(count: number): void {
    const baseSequence = this.machine.stats(1)!.published;
    const { sessionId } = this.machine.sessions()[0]!;
    const batch = { sessionId, partitionId: 1, baseSequence, count, bytes: count };
    assertEquals(this.apply({ kind: "publish", ...batch }).kind, "published");
  }

  start(id: string, options: Partial<CommandOf<"startRedrive">> = {}): Reply {
    return this.apply({ kind: "startRedrive", partitionId: 1, id, ...options });
  }

  /** Moves dead letters to partition 0 of `mail`. */
  move(id: string, fromOffset: number, nextOffset: number, ...offsets: number[]): Reply {
    const letters: DeadLetterBatch[] = [
      { queue: "mail", offsets, partitions: offsets.map(() => 0) },
    ];
    const step = { partitionId: 1, id, fromOffset, nextOffset, left: 0, letters };
    return this.apply({ kind: "moveDeadLetters", ...step });
  }

  redrive(id: string): Redrive {
    return this.machine.redrives.list(1).find((one) => one.id === id)!;
  }

  /** The transfers in the outbox, as `position queue`. */
  get transfers(): string[] {
    return [...this.machine.outbox.lanes].flatMap(({ transfers }) =>
      Array.from(transfers.values(), ({ position, target, as }) => {
        assertEquals(as, "redrive");
        return `${position} ${target.queue}`;
      })
    );
  }

  /** Restores the machine from a snapshot. */
  restart(): void {
    const { machine } = this;
    const parts = structuredClone([...machine.capture().parts()]);
    this.machine = ShardMachine.restore({ shard: 0 }, parts);
    assertEquals(this.machine.stateHash(), machine.stateHash());
  }

  #createPartition(partitionId: number, queueName: string): void {
    const place = { partitionId, queueId: partitionId, queueName, partitionNumber: 0 };
    this.apply({ kind: "createPartition", ...place, settings: queueSettings() });
  }
}

function reasonOf(reply: Reply): string {
  return reply.kind === "refused" ? reply.reason : reply.kind;
}

Deno.test("a redrive moves each dead letter that existed at its start exactly once", () => {
  const shard = new Shard(5);
  assertEquals(reasonOf(shard.start("a")), "redrive");
  shard.publish(2);
  assertEquals(shard.redrive("a").total, 5);
  shard.move("a", 0, 2, 0, 1);
  // A former leader's command arrives late, after a new leader proposed the same.
  shard.move("a", 0, 3, 0, 1, 2);
  assertEquals(shard.transfers, ["0 mail", "1 mail"]);
  shard.restart();
  shard.move("a", 2, 5, 2, 3, 4);
  assertEquals(shard.transfers.length, 5);
  const { state, moved, left, endedAtMs } = shard.redrive("a");
  assertEquals([state, moved, left, endedAtMs], ["done", 5, 0, 1_000]);
  assertEquals([...shard.machine.redrives.running], []);
  const { ready, acked } = shard.machine.stats(1)!;
  assertEquals([ready, acked], [2, 5]);
  assertEquals(reasonOf(shard.move("a", 5, 5)), "redrive", "nothing happens after the end");
  assertEquals(shard.redrive("a").moved, 5);
});

Deno.test("a redrive skips dead letters that are leased or have ended", () => {
  const shard = new Shard(4);
  shard.apply({ kind: "receive", partitionId: 1, countMax: 1, leaseMs: 5_000 });
  shard.apply({ kind: "removeMessage", partitionId: 1, offset: 2 });
  shard.start("a");
  assertEquals(shard.redrive("a").total, 2);
  shard.move("a", 0, 4, 0, 1, 2, 3);
  assertEquals(shard.transfers, ["1 mail", "3 mail"]);
  assertEquals([shard.redrive("a").moved, shard.machine.stats(1)!.leased], [2, 1]);
});

Deno.test("a dead letter that does not fit in the outbox is retried", () => {
  // Redriven messages may use only a small share of the outbox: here, one per target partition.
  const shard = new Shard(3, 10);
  shard.start("a");
  shard.move("a", 0, 3, 0, 1, 2);
  assertEquals(shard.transfers, ["0 mail"]);
  assertEquals([shard.redrive("a").nextOffset, shard.redrive("a").state], [1, "running"]);
  assertEquals(shard.machine.outbox.freeCapacityFor({ queue: "mail", partition: 0 }), 0);
  shard.apply({ kind: "transferDone", ids: [1] });
  shard.move("a", 1, 3, 1, 2);
  assertEquals([shard.transfers, shard.redrive("a").moved], [["1 mail"], 2]);
});

Deno.test("a redrive respects its rate limit, even after a failover", () => {
  const shard = new Shard(10);
  shard.start("a", { ratePerSecond: 2 });
  shard.move("a", 0, 1, 0);
  assertEquals(shard.redrive("a").restsUntilMs, 1_500);
  shard.restart();
  shard.nowMs = 1_499;
  shard.move("a", 1, 2, 1);
  assertEquals(shard.redrive("a").moved, 1);
  // It catches up on a short lag, but not on a long time without a leader.
  for (const [nowMs, restsUntilMs] of [[1_550, 2_000], [9_000, 9_300]] as const) {
    shard.nowMs = nowMs;
    const { nextOffset } = shard.redrive("a");
    shard.move("a", nextOffset, nextOffset + 1, nextOffset);
    assertEquals(shard.redrive("a").restsUntilMs, restsUntilMs);
  }
});

Deno.test("only one redrive runs at a time, and a retried request starts no new one", () => {
  const shard = new Shard(1);
  shard.start("a");
  assertEquals(reasonOf(shard.start("a")), "redrive");
  assertEquals(reasonOf(shard.start("b")), "redriveRunning");
  const cancel = { kind: "cancelRedrive", partitionId: 1 } as const;
  assertEquals(reasonOf(shard.apply({ ...cancel, id: "b" })), "redriveNotFound");
  for (let i = 0; i < 2; i++) {
    assertEquals(reasonOf(shard.apply({ ...cancel, id: "a" })), "redrive");
  }
  assertEquals(shard.redrive("a").state, "cancelled");
  shard.move("a", 0, 1, 0);
  assertEquals(shard.transfers, [], "one that was cancelled moves nothing");
  shard.start("b", { to: "attic" });
  shard.apply({ kind: "failRedrive", partitionId: 1, id: "b", reason: "no attic" });
  assertEquals([shard.redrive("b").state, shard.redrive("b").reason], ["failed", "no attic"]);
});

Deno.test("the most recently ended redrives are kept until the queue is deleted", () => {
  const shard = new Shard(1);
  for (let i = 0; i < ENDED_REDRIVES_MAX + 3; i++) {
    shard.start(`r${i}`);
    shard.apply({ kind: "cancelRedrive", partitionId: 1, id: `r${i}` });
  }
  shard.start("last");
  const ids = shard.machine.redrives.list(1).map(({ id }) => id);
  assertEquals([ids.length, ids[0], ids.at(-1)], [ENDED_REDRIVES_MAX + 1, "r3", "last"]);
  shard.apply({ kind: "deletePartition", partitionId: 1 });
  assertEquals([shard.machine.redrives.list(1), [...shard.machine.redrives.running]], [[], []]);
});

Deno.test("an invalid redrive is rejected", () => {
  const shard = new Shard(1);
  const bad = [
    { id: "" },
    { id: "a", to: "" },
    { id: "a", to: "mail.dead" },
    { id: "a", ratePerSecond: 0 },
    { id: "a", diedIn: "a\n" },
  ];
  for (const { id, ...options } of bad) {
    assertEquals(reasonOf(shard.start(id, options)), "invalidArgument");
  }
  const place = { partitionId: 2, queueId: 2, queueName: "mail", partitionNumber: 0 };
  shard.apply({ kind: "createPartition", ...place, settings: queueSettings() });
  assertEquals(reasonOf(shard.start("a", { partitionId: 2 })), "invalidArgument");
  assertEquals(reasonOf(shard.start("a", { partitionId: 3 })), "partitionNotFound");
  shard.start("a");
  assertEquals(reasonOf(shard.move("a", 0, 2, 0)), "invalidArgument", "beyond its end");
  assertEquals(reasonOf(shard.move("a", 0, 1, 1)), "invalidArgument");
  assertEquals(reasonOf(shard.move("a", 0, 1, 0, 0)), "invalidArgument");
  assertEquals(reasonOf(shard.move("b", 0, 1, 0)), "redriveNotFound");
});

Deno.test("a shard starts no redrive until all nodes support redrives", () => {
  const shard = new Shard(1, 100, 1);
  assertEquals(reasonOf(shard.start("a")), "overloaded");
  assert([...shard.machine.capture().parts()].every(({ kind }) => kind !== "redrives"));
});

Deno.test("a redrive moves with its partition to another shard", () => {
  const shard = new Shard(4);
  shard.start("a", { ratePerSecond: 100 });
  shard.move("a", 0, 1, 0);
  const before = shard.redrive("a");
  const { settings, revision } = shard.machine.identity(1)!;
  const state = { settings, paused: false, revision: revision + 1, movingTo: 1 };
  shard.apply({ kind: "updatePartition", partitionId: 1, ...state });
  const machine = new ShardMachine({ shard: 1 });
  const laterMs = 50_000;
  let index = 0;
  const apply = (command: Command) =>
    machine.apply({ index: ++index, term: 1, timestampMs: shard.nowMs + laterMs }, command);
  apply({ kind: "raiseLevel", level: FEATURE_LEVEL });
  movePartition(shard, { machine, apply }, 1);
  machine.checkInvariants();
  assertEquals([...shard.machine.redrives.running], []);
  assertEquals(
    [...machine.redrives.running],
    [{
      ...before,
      startedAtMs: before.startedAtMs + laterMs,
      restsUntilMs: before.restsUntilMs! + laterMs,
    }],
  );
});

Deno.test("background redrives conflict only if they cover the same queue, and awaited ones never", () => {
  const shard = new Shard(1);
  const starts = [{ diedIn: "a" }, { diedIn: "b" }, { awaited: true }, { diedIn: "a" }, {}];
  assertEquals(
    starts.map((options, i) => reasonOf(shard.start(`r${i}`, options))),
    ["redrive", "redrive", "redrive", "redriveRunning", "redriveRunning"],
  );
  shard.restart();
  assertEquals([...shard.machine.redrives.running].length, 3);
  const old = new Shard(1, 100, 2);
  old.start("a", { diedIn: "a" });
  assertEquals(reasonOf(old.start("b", { diedIn: "b" })), "redriveRunning");
});

Deno.test("a limited redrive scans each priority once, and stops at its limit", () => {
  const shard = new Shard(4);
  shard.start("a", { limit: 2 });
  const move = (priority: number, ...offsets: number[]) => {
    const letters = [{ queue: "mail", offsets, partitions: offsets.map(() => 0) }];
    const step = { partitionId: 1, id: "a", fromOffset: 0, nextOffset: 4, left: 0 };
    shard.apply({ kind: "moveDeadLetters", ...step, priority, letters });
  };
  move(15, 3);
  // A late command for the previous priority starts at the same offset.
  move(15, 2);
  shard.restart();
  move(14, 0, 1);
  assertEquals([shard.transfers, shard.redrive("a").state], [["3 mail", "0 mail"], "done"]);
});

Deno.test("an id stays selected until its dead letter is moved or skipped", () => {
  const shard = new Shard(4);
  const ids = ["mail/0/0", "mail/0/1", "mail/0/2"];
  shard.start("a", { ids, awaited: true });
  shard.apply({ kind: "removeMessage", partitionId: 1, offset: 1 });
  const skipped = [{ cause: "noOrigin", offsets: [2] }] as const;
  const letters = [{ queue: "mail", offsets: [0, 1], partitions: [0, 0] }];
  const step = { partitionId: 1, id: "a", fromOffset: 0, nextOffset: 4, left: 1, letters };
  shard.apply({ kind: "moveDeadLetters", ...step, skipped, ids, idOffsets: [0, 1, 2] });
  shard.restart();
  const redrive = shard.redrive("a");
  assertEquals([redrive.moved, redrive.ids, redrive.skipped], [1, ["mail/0/1"], skipped]);
});

Deno.test("a redrive is charged to its partition, and less once it has ended", () => {
  const shard = new Shard(3);
  const { memory } = shard.machine;
  const [own, total] = [memory.bytesOf(1), memory.bytes];
  shard.start("a");
  const running = memory.bytesOf(1) - own;
  assertEquals(memory.bytes - total, running);
  shard.apply({ kind: "cancelRedrive", partitionId: 1, id: "a" });
  const ended = memory.bytesOf(1) - own;
  assert(ended > 0 && running > 4 * ended, `${running}, ${ended}`);
  assertEquals(memory.retainedBy(1).otherBytes, ended);
});
