/**
 * One repair gets the state machine past a bug in the handler of any log command.
 * `command_repair_test.ts` follows the whole procedure on clusters, for a few of them.
 */

import { assert, assertEquals, assertThrows } from "@std/assert";
import {
  COMMANDS,
  FEATURE_LEVEL,
  queueSettings,
  type Reply,
  ShardMachine,
  taskCommand,
} from "../../queue/mod.ts";
import {
  decodeCommand,
  decodeMessage,
  type EncodableCommand,
  encodeCommand,
  messageBoundsIn,
} from "../../../lib/wire/mod.ts";
import { encodePublishCommand } from "../../../lib/wire/commands/_publish_command.ts";
import { applyCommand, ApplyError } from "../snapshots/apply_failure.ts";
import { decodeMachine, encodeMachine } from "../snapshots/machine_codec.ts";
import { type Bug, BUGS, plantBug, sampleOf } from "../../../tests/cluster/command_samples.ts";
import { type FailedCommand, fails, repairedState } from "./repaired_state.ts";

const START_MS = 1_790_000_000_000;

function stateOf(machine: ShardMachine): Uint8Array[] {
  return [...encodeMachine(machine.capture().parts())];
}

/** A shard's log, and the state machine that applies it. */
class LoggedShard {
  machine: ShardMachine;
  /** The entry with index 1 comes first. */
  readonly #log: Uint8Array[] = [];

  constructor(shard: number) {
    this.machine = new ShardMachine({ shard });
    this.apply({ kind: "beginTerm" });
    this.apply({ kind: "raiseLevel", level: FEATURE_LEVEL });
  }

  /** @throws {ApplyError} If the command halts the shard. */
  apply(given: EncodableCommand | Uint8Array): Reply {
    const index = this.#log.push(given instanceof Uint8Array ? given : encodeCommand(given));
    return this.#applyEntry(this.machine, index);
  }

  /** Publishes as a new client does. */
  publish(partitionId: number, body: string): void {
    this.apply({ kind: "openSession", timeoutMs: 30_000, clientName: "test" });
    const sessionId = this.#log.length;
    const target = { sessionId, partitionId, baseSequence: 0, partitionCount: 1 };
    const reply = this.apply(encodePublishCommand(target, [{ body }]));
    assertEquals(reply.kind, "published", JSON.stringify(reply));
    this.apply({ kind: "closeSession", sessionId });
  }

  /** The bodies of a partition's ready messages. */
  texts(partitionId: number): string[] {
    assert(this.machine.isActive(partitionId), `Partition ${partitionId} is out of service`);
    const view = this.machine.partition(partitionId)!;
    const bounds = { start: 0, end: 0 };
    return view.needed(0, 10).map(({ offset, entryIndex, position }) => {
      assertEquals(view.stateOf(offset), "ready");
      const data = this.#log[entryIndex - 1]!;
      messageBoundsIn(data, position, bounds);
      return new TextDecoder().decode(decodeMessage(data, bounds.start, bounds.end).body);
    });
  }

  /** Repairs the shard as `flowmq log skip` does, with the flags that the status prints. */
  repair({ shard, entry: { index, partitionId: quarantine } }: ApplyError): void {
    const replayed = new ShardMachine({ shard });
    for (let at = 1; at < index; at++) this.#applyEntry(replayed, at);
    const before = stateOf(replayed);
    const open = () => decodeMachine(shard, before, {}, false);
    const failed = this.#entry(index);
    assert(fails(open(), failed), "The repair would need --force");
    const repaired = () => repairedState(open, failed, { quarantine }).machine;
    // Decoding checks the invariants.
    this.machine = decodeMachine(shard, stateOf(repaired()));
    assertEquals(repaired().stateHash(), this.machine.stateHash(), "The replicas differ");
  }

  #entry(index: number) {
    const meta = { index, term: 1, timestampMs: START_MS + index };
    return { meta, command: decodeCommand(this.#log[index - 1]!) } satisfies FailedCommand;
  }

  #applyEntry(machine: ShardMachine, index: number): Reply {
    const { meta, command } = this.#entry(index);
    return applyCommand(machine, meta, command);
  }
}

/** Two shards with three queues of one message: `bad` and `neighbor` in shard 0, `good` in 1. */
class TwoShards {
  readonly first = new LoggedShard(0);
  readonly second = new LoggedShard(1);
  readonly #shards = [this.first, this.second];

  constructor(nodeCount: number) {
    const nodes = Array.from({ length: nodeCount }, (_, i) => {
      return { id: i + 1, peerAddress: `node-${i + 1}:7500` };
    });
    this.first.apply({ kind: "beginMembers", uid: "cluster", nodes, shardCount: 2 });
    for (const name of ["bad", "good", "neighbor"]) {
      const queue = { name, settings: queueSettings(), shardCount: 2, acceptExisting: false };
      this.first.apply({ kind: "createQueue", ...queue });
      this.reconcile();
      const { shard, partitionId } = this.locate(name);
      assertEquals(shard, name === "good" ? this.second : this.first);
      shard.publish(partitionId, "before");
    }
  }

  /** Looks a queue up in the catalog. */
  locate(name: string): { shard: LoggedShard; partitionId: number } {
    const { shard, id } = this.first.machine.catalog!.find(name)!.partitions[0]!;
    return { shard: this.#shards[shard]!, partitionId: id };
  }

  /** Tries each of the catalog's pending tasks once, as the leaders would. */
  reconcile(): void {
    for (const task of [...this.first.machine.catalog!.tasks()]) {
      // A sample can name more shards than the cluster has.
      const reply = this.#shards[task.shard]?.apply(taskCommand(task));
      if (reply === undefined || reply.kind === "refused") continue;
      const { partitionId, action, revision } = task;
      this.first.apply({ kind: "partitionDone", partitionId, action, revision });
    }
  }

  texts(name: string): string[] {
    const { shard, partitionId } = this.locate(name);
    return shard.texts(partitionId);
  }
}

function check(nodes: number, kind: string, bug: Bug): void {
  const shards = new TwoShards(nodes);
  const { shard, partitionId } = shards.locate("bad");
  const sample = sampleOf(kind, partitionId);
  using _ = plantBug(bug, sample, partitionId, shard.machine.appliedIndex);
  if (bug === "exception") {
    shard.repair(assertThrows(() => shard.apply(sample), ApplyError, "planted bug"));
  } else {
    shard.apply(sample);
    shards.reconcile();
    // A handler that deletes the partition leaves nothing to miscount.
    if (!shard.machine.isActive(partitionId)) return assertEquals(kind, "deletePartition");
    const publish = () => shard.publish(partitionId, "detects");
    shard.repair(assertThrows(publish, ApplyError, "planted check"));
  }

  shard.apply({ kind: "beginTerm" });
  // An operator does not repeat the command that lifts a quarantine.
  if (kind !== "liftQuarantine") shard.apply(sample);
  shards.reconcile();
  shard.publish(shards.locate("neighbor").partitionId, "after");
  assertEquals(shards.texts("neighbor"), ["before", "after"]);
  assertEquals(shards.texts("good"), ["before"]);
  assertEquals(shard.machine.damagedPartitions(), []);
}

for (const kind of Object.keys(COMMANDS)) {
  for (const bug of BUGS) {
    Deno.test(`a shard resumes after one repair: ${bug} in ${kind}`, () => {
      // The handlers of the membership commands depend on the number of nodes.
      for (const nodes of [1, 3]) check(nodes, kind, bug);
    });
  }
}
