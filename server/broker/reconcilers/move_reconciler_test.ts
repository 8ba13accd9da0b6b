import { assertEquals } from "@std/assert";
import { ManualClock } from "../../../lib/runtime/_testing.ts";
import { movePartition } from "../../queue/_model/partition_mover.ts";
import {
  type Command,
  type CommandOf,
  FEATURE_LEVEL,
  type QueueSettings,
  queueSettings,
  type Reply,
  SettleOperation,
  ShardMachine,
} from "../../queue/mod.ts";
import { type Entry, EntryKind } from "../../../raft/mod.ts";
import {
  decodeCommand,
  decodeMessage,
  type EncodableCommand,
  messageEnd,
  messageStart,
} from "../../../lib/wire/mod.ts";
import { encodePublishCommand } from "../../../lib/wire/commands/_publish_command.ts";
import type { ArrivalProgress, ClusterClient } from "../cluster/internal_client.ts";
import { runningShard, shardHost } from "../cluster/_testing.ts";
import { MoveReconciler } from "./move_reconciler.ts";
import { ClusterCapacity } from "../cluster/cluster_capacity.ts";

const P = 7;
const [OLD, NEW] = [1, 2];

/** Two shards: a partition has to move from the old one to the new one. */
class Rig {
  readonly machine = new ShardMachine({ shard: OLD });
  readonly target = new ShardMachine({ shard: NEW });
  readonly clock = new ManualClock();
  /** The reconciler's requests, in order. */
  readonly actions: string[] = [];
  /** By offset: the messages in the log of the new shard. */
  readonly arrived = new Map<number, string>();
  /** How many more commands the new shard rejects, and how many more responses are lost. */
  refused = 0;
  answersLost = 0;
  isCatalogAway = false;
  /** The free space on this node and on its peers. */
  readonly disk = { writableBytes: Infinity };
  readonly room = new ClusterCapacity();
  reconciler!: MoveReconciler;
  readonly #entries = new Map<number, Entry>();
  readonly #settings: QueueSettings;
  #index = 0;
  #targetIndex = 100;

  constructor(bodies: readonly string[], resultTtlMs = 0) {
    this.#settings = queueSettings({ resultTtlMs });
    for (const machine of [this.machine, this.target]) {
      machine.apply(
        { index: 1, term: 1, timestampMs: 1 },
        { kind: "raiseLevel", level: FEATURE_LEVEL },
      );
    }
    this.#index = 1;
    const identity = { partitionId: P, queueId: 1, queueName: "jobs", partitionNumber: 0 };
    this.apply({ kind: "createPartition", ...identity, settings: this.#settings });
    this.apply({ kind: "openSession", timeoutMs: 1_000_000, clientName: "" });
    for (const [baseSequence, body] of bodies.entries()) {
      const head = { partitionId: P, sessionId: 3, baseSequence };
      const data = encodePublishCommand(head, [{ body }]);
      this.apply(decodeCommand(data), data);
    }
    this.replaceLeader();
  }

  apply(command: Command, data: Uint8Array = new Uint8Array()): Reply {
    const index = ++this.#index;
    this.#entries.set(index, { index, term: 1, kind: EntryKind.command, data });
    return this.machine.apply({ index, term: 1, timestampMs: 1 }, command);
  }

  applyThere(command: Command): Reply {
    return this.target.apply({ index: ++this.#targetIndex, term: 1, timestampMs: 5_000 }, command);
  }

  /** Applies the catalog's command to move the partition. */
  send(revision = 1): void {
    this.apply(moveCommand(NEW, revision, this.#settings));
    this.reconciler.check();
  }

  /** Simulates a failover of the old shard. */
  replaceLeader(): void {
    this.reconciler?.setLeading(false);
    const source = runningShard({
      id: OLD,
      admission: { admit: () => undefined },
      machine: this.machine,
      entry: (index: number) => this.#entries.get(index)!,
      dateOf: (logMs: number) => logMs,
    });
    const client: Partial<ClusterClient> = {
      submit: (shard, command) => this.#submit(shard, command),
      arrive: (shard, command) => this.#arrive(shard, command),
    };
    const { clock, disk, room } = this;
    this.reconciler = new MoveReconciler(
      source,
      shardHost({ clock, disk, capacity: room }, client),
    );
    this.reconciler.setLeading(true);
  }

  #submit(shard: number, command: EncodableCommand): Promise<void> {
    this.actions.push(`${command.kind} in ${shard}`);
    if (shard === 0 && this.isCatalogAway) {
      return Promise.reject(new Error("Shard 0 has no leader"));
    }
    if (shard === OLD) this.apply(command as Command);
    return Promise.resolve();
  }

  #arrive(shard: number, bytes: Uint8Array): Promise<ArrivalProgress> {
    const command = decodeCommand(bytes);
    this.actions.push(`${command.kind} in ${shard}`);
    if (this.refused > 0) {
      this.refused--;
      return Promise.reject(new Error("Shard 2 has no leader"));
    }
    const reply = this.applyThere(command);
    if (reply.kind !== "arriving") throw new Error(JSON.stringify(reply));
    if (command.kind === "arriveMessages") {
      for (let i = 0; i < command.count; i++) {
        const { body } = decodeMessage(bytes, messageStart(bytes, i), messageEnd(bytes, i));
        this.arrived.set(command.firstOffset + i, new TextDecoder().decode(body));
      }
    }
    if (this.answersLost-- > 0) return Promise.reject(new Error("The connection was lost"));
    return Promise.resolve(reply);
  }
}

/** The catalog's command to move a partition. */
function moveCommand(movingTo: number, revision: number, settings = queueSettings()): Command {
  return {
    kind: "updatePartition",
    partitionId: P,
    settings,
    paused: false,
    revision,
    movingTo,
  };
}

const STEPS = [
  // A single message probes the progress of an earlier leader.
  "arriveMessages in 2",
  "arriveMessages in 2",
  "closePartition in 1",
  "arriveState in 2",
  "partitionMoved in 0",
  "leavePartition in 1",
];

Deno.test("MoveReconciler moves a partition, and records that in the catalog and the old shard", async () => {
  const rig = new Rig(["a", "b", "c"]);
  const before = rig.machine.stats(P);
  rig.send();
  assertEquals(rig.reconciler.progressOf(P), { shard: NEW, percent: 0 });
  await rig.clock.advance(0);
  assertEquals(rig.actions, STEPS);
  assertEquals([...rig.arrived], [[0, "a"], [1, "b"], [2, "c"]]);
  assertEquals([rig.target.stats(P), rig.machine.stats(P)], [before, undefined]);
  assertEquals([rig.machine.locationOf(P), rig.machine.isMoving], [NEW, false]);
  assertEquals(rig.reconciler.progressOf(P), undefined);
});

Deno.test("MoveReconciler copies job records before it closes the partition, also across a failover", async () => {
  const rig = new Rig([], 60_000);
  const count = 1_000;
  const consumer = { sessionId: 3, consumerId: 1, partitionId: P };
  rig.apply({ kind: "attachConsumer", ...consumer, prefetch: count, drain: false });
  rig.apply({ kind: "publish", partitionId: P, sessionId: 3, baseSequence: 0, count, bytes: 0 });
  const offsets = Array.from({ length: count }, (_, offset) => offset);
  const acks = { operation: SettleOperation.ack, offsets, deliveryCounts: offsets.map(() => 1) };
  rig.apply({ kind: "settle", ...consumer, ...acks });
  rig.send();
  while (rig.actions.length < 2) await Promise.resolve();
  rig.replaceLeader();
  await rig.clock.advance(0);
  const closedAt = rig.actions.indexOf("closePartition in 1");
  assertEquals(rig.actions.slice(closedAt), STEPS.slice(2));
  // Each leader requests the progress, and the records take four rounds.
  assertEquals(rig.actions.filter((action) => action === "arriveRecords in 2").length, 6);
  assertEquals(rig.target.partition(P)!.results!.recordCount, count);
  rig.target.checkInvariants();
});

Deno.test("MoveReconciler moves a partition that has never had a message", async () => {
  const rig = new Rig([]);
  rig.disk.writableBytes = 0;
  rig.refused = 1;
  rig.send();
  await rig.clock.advance(0);
  // The partition stays usable until the new shard accepts it.
  assertEquals(rig.actions, ["arriveState in 2"]);
  await rig.clock.advance(1_000);
  assertEquals([rig.machine.locationOf(P), rig.target.stats(P)?.published], [NEW, 0]);
});

Deno.test("MoveReconciler.progressOf() reports the percentage that has arrived", async () => {
  const rig = new Rig(Array.from({ length: 1_000 }, () => ""));
  rig.send();
  while (rig.reconciler.progressOf(P)?.percent === 0) await Promise.resolve();
  // The single probe message and one full round have been copied.
  assertEquals(rig.reconciler.progressOf(P), { shard: NEW, percent: 51 });
});

Deno.test("MoveReconciler retries with backoff, and reports the error", async () => {
  const rig = new Rig(["a", "b"]);
  rig.refused = 4;
  rig.send();
  await rig.clock.advance(0);
  const obstacle = "Shard 2 has no leader";
  assertEquals(rig.reconciler.progressOf(P), { shard: NEW, percent: 0, obstacle });
  const attempts = [];
  for (let i = 0; i < 4; i++) {
    attempts.push(rig.actions.length);
    await rig.clock.advance(50);
  }
  // The retries happen after about 20, 60 and 140 ms.
  assertEquals(attempts, [1, 2, 3, 4]);
  await rig.clock.advance(1_000);
  assertEquals(rig.target.stats(P)?.ready, 2);
});

Deno.test("MoveReconciler waits until all disks have space for the whole partition", async () => {
  const rig = new Rig(Array.from({ length: 10 }, () => "x".repeat(1_000)));
  rig.disk.writableBytes = 10_000;
  rig.room.record(2, false, 11_000);
  rig.room.record(3, false, 10_000);
  rig.send();
  await rig.clock.advance(5_000);
  const obstacle = () => rig.reconciler.progressOf(P)?.obstacle;
  const lacking = "The disks of nodes 1, 3 have no space for another 1 MB";
  assertEquals([obstacle(), rig.actions], [lacking, []]);
  rig.disk.writableBytes = 11_000;
  await rig.clock.advance(5_000);
  assertEquals([obstacle(), rig.actions], ["The disk of node 3 has no space for another 1 MB", []]);
  rig.room.record(3, false, 11_000);
  await rig.clock.advance(5_000);
  assertEquals(rig.target.stats(P)?.ready, 10);
});

Deno.test("MoveReconciler resumes an earlier leader's move, at every step", async () => {
  for (let step = 1; step <= STEPS.length; step++) {
    const rig = new Rig(["a", "b", "c"]);
    const before = rig.machine.stats(P);
    rig.send();
    while (rig.actions.length < step) await Promise.resolve();
    rig.replaceLeader();
    await rig.clock.advance(10_000);
    assertEquals(rig.target.stats(P), before, `after step ${step}`);
    assertEquals([rig.machine.locationOf(P), rig.machine.isMoving], [NEW, false]);
  }
});

Deno.test("MoveReconciler copies each message once despite lost responses", async () => {
  const rig = new Rig(["a", "b", "c"]);
  const before = rig.machine.stats(P);
  rig.answersLost = 3;
  rig.send();
  await rig.clock.advance(10_000);
  assertEquals(rig.target.stats(P), before);
  assertEquals(rig.machine.locationOf(P), NEW);
});

Deno.test("MoveReconciler restarts the move of a partition that has moved back meanwhile", async () => {
  const rig = new Rig(["a", "b"]);
  rig.isCatalogAway = true;
  rig.send();
  await rig.clock.advance(0);
  assertEquals(rig.target.stats(P)?.ready, 2);
  const there = { machine: rig.target, apply: (command: Command) => rig.applyThere(command) };
  there.apply(moveCommand(OLD, 2));
  const here = {
    machine: rig.machine,
    apply(command: Command) {
      const count = command.kind === "arriveMessages" ? command.count : 0;
      const head = { partitionId: P, sessionId: 3, baseSequence: 0 };
      const messages = Array.from({ length: count }, () => ({ body: "back" }));
      return rig.apply(command, encodePublishCommand(head, messages));
    },
  };
  movePartition(there, here, P);
  assertEquals(rig.machine.partition(P)?.needed(0, 9).length, 2);
  // The partition must move again, before the reconciler has learned that the first move completed.
  rig.arrived.clear();
  rig.isCatalogAway = false;
  rig.send(3);
  await rig.clock.advance(10_000);
  assertEquals(rig.machine.locationOf(P), NEW);
  assertEquals([...rig.arrived.keys()], [0, 1]);
});

Deno.test("MoveReconciler restarts when its move is canceled and another one begins", async () => {
  for (let step = 1; step <= 2; step++) {
    const rig = new Rig(["a", "b", "c"]);
    const before = rig.machine.stats(P);
    rig.send();
    while (rig.actions.length < step) await Promise.resolve();
    const { movingTo: _, ...stays } = moveCommand(NEW, 2) as CommandOf<"updatePartition">;
    rig.apply(stays);
    assertEquals(rig.reconciler.progressOf(P), undefined);
    rig.applyThere({ kind: "leavePartition", partitionId: P, revision: 2, shard: OLD });
    rig.apply(moveCommand(NEW, 3));
    await rig.clock.advance(10_000);
    assertEquals([rig.machine.locationOf(P), rig.target.stats(P)], [NEW, before]);
    assertEquals(rig.target.partition(P)!.needed(0, 9).length, 3, "all messages are there");
  }
});

Deno.test("MoveReconciler stops when its move is canceled", async () => {
  const rig = new Rig(["a", "b", "c"]);
  rig.send();
  while (rig.actions.length < 1) await Promise.resolve();
  const { movingTo: _, ...stays } = moveCommand(NEW, 2) as CommandOf<"updatePartition">;
  rig.apply(stays);
  await rig.clock.advance(10_000);
  assertEquals([rig.actions, rig.machine.stats(P)?.ready], [STEPS.slice(0, 1), 3]);
});

Deno.test("MoveReconciler skips finished messages, and preserves the offsets of the rest", async () => {
  const rig = new Rig(Array.from({ length: 200 }, (_, i) => `${i}`));
  for (let offset = 0; offset < 200; offset++) {
    if (![3, 5, 7, 190].includes(offset)) {
      rig.apply({ kind: "removeMessage", partitionId: P, offset });
    }
  }
  const before = rig.machine.stats(P);
  rig.send();
  await rig.clock.advance(0);
  // Short gaps are filled with empty messages.
  assertEquals([...rig.arrived], [[3, "3"], [5, "5"], [6, ""], [7, "7"], [190, "190"]]);
  assertEquals(rig.target.stats(P), before);
});

/** Puts the first message into the outbox, as a dead letter. */
function rejectFirst(rig: Rig): void {
  rig.apply({ kind: "receive", partitionId: P, countMax: 1, leaseMs: 1_000 });
  const lease = { sessionId: 0, consumerId: 0, partitionId: P, offsets: [0], deliveryCounts: [1] };
  rig.apply({ kind: "settle", ...lease, operation: SettleOperation.reject });
  assertEquals(rig.machine.outbox.size, 1);
}

Deno.test("MoveReconciler opens a partition in its new shard only after its transfers have arrived", async () => {
  const rig = new Rig(["a", "b", "c"]);
  rig.send();
  rejectFirst(rig);
  await rig.clock.advance(1_000);
  assertEquals(rig.machine.locationOf(P), "closed");
  rig.apply({ kind: "transferDone", ids: [1] });
  await rig.clock.advance(10);
  assertEquals(rig.machine.locationOf(P), NEW);
});

Deno.test("MoveReconciler does not keep a partition closed for a transfer that was already stuck", async () => {
  const rig = new Rig(["a", "b", "c"]);
  rejectFirst(rig);
  rig.send();
  await rig.clock.advance(1_900);
  assertEquals(rig.actions, []);
  await rig.clock.advance(200);
  assertEquals(rig.machine.locationOf(P), NEW);
});
