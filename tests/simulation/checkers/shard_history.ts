/**
 * The history of one shard across all incarnations of all nodes, and the Raft invariants that it
 * must satisfy. See `raft_checker.ts`.
 *
 * @module
 */

import {
  type Configuration,
  type Entry,
  EntryKind,
  type Message,
  type Ready,
} from "../../../raft/mod.ts";
import { liveSetOf } from "../../../server/broker/snapshots/live_set.ts";
import { NODE_ID_MAX, nodeOf } from "../../../server/broker/mod.ts";
import type { Shard } from "../../../server/broker/shard/shard.ts";
import { COMMANDS } from "../../../format/command_table.ts";
import {
  commandHeaderBytes,
  isTrimmed,
  messageBoundsIn,
  publishCount,
  trimmedAtIndex,
  trimmedPositions,
} from "../../../lib/wire/mod.ts";
import { digestOf } from "../world/digest.ts";
import type { World } from "../world/world.ts";

/** The first write of an entry with a given index and term. Every node's copy must match it. */
interface Written {
  readonly previousTerm: number;
  readonly digest: number;
}

interface Applied {
  readonly term: number;
  readonly digest: number;
  /**
   * The highest term that had a leader when the entry was first applied. Every leader of a later
   * term must have the entry.
   */
  readonly committedInTerm: number;
  /** For a batch that compaction may trim: the digests of its messages. */
  readonly messages?: readonly number[];
}

/** Covers a message, and the partition and time in its command's header. */
function messageDigest(data: Uint8Array, position: number): number {
  const bounds = { start: 0, end: 0 };
  messageBoundsIn(data, position, bounds);
  return digestOf(data.subarray(1, commandHeaderBytes)) +
    digestOf(data.subarray(bounds.start, bounds.end));
}

function messageDigests({ kind, data }: Entry): number[] {
  const isBatch = kind === EntryKind.command &&
    (data[0] === COMMANDS.publish.code || data[0] === COMMANDS.transfer.code);
  return Array.from(
    { length: isBatch ? publishCount(data) : 0 },
    (_, at) => messageDigest(data, at),
  );
}

/** The faults that a node's disk has had. */
export interface DiskFaults {
  /** The disk was damaged or replaced, so a replica on it may be discarded. */
  readonly isForgetful: boolean;
  /** The disk was rolled back to an older state. */
  readonly isRolledBack: boolean;
}

/** The log of a node's current replica of one shard. */
class NodeLog {
  /** The replica id, or 0 before the first start. */
  replica = 0;
  /**
   * Whether the replica has run a Raft step. Until then it has not voted or acknowledged anything,
   * so it may be discarded.
   */
  hasRun = false;
  /** Terms of the entries submitted to the disk, by index. Index 0 is the start of the log. */
  written: number[] = [0];
  /** Terms of the entries that the node knows to be durable. */
  durable: number[] = [0];
  durableTerm = 0;
  durableVote = 0;
  /** The term and vote last submitted to the disk, durable or not. */
  term = 0;
  vote = 0;
  /** The first index of each write that is not yet known to be durable. */
  readonly unsynced = new Map<Ready, number>();
  role = "follower";
  appliedIndex = 0;
  commitIndex = 0;
  /** The node's term if it was the leader at the last check, or else 0. */
  commitTerm = 0;
  /** Number of partial log rewrites. */
  rewritings = 0;
  shard: Shard | undefined;
}

/**
 * The minimum number of entries between two state hashes. Hashing takes time proportional to the
 * state, which grows with the log, so the interval grows too.
 */
export const HASH_STEP_MIN = 32;
const HASH_STEP_SHARE = 1 / 4;

/** Reading all live entries is slow, so it is done once per this many rewrites. */
const REWRITINGS_A_CHECK = 8;

/** One shard's history. */
export class ShardHistory {
  readonly id: number;
  readonly #world: World;
  readonly nodes = new Map<number, NodeLog>();
  readonly #leaders = new Map<number, number>();
  #highestTerm = 0;
  /** Every entry that any node has written, by index and then term. */
  readonly #entries: Map<number, Written>[] = [];
  readonly applied: Applied[] = [{ term: 0, digest: 0, committedInTerm: 0 }];
  /** The durable logs of discarded replicas. */
  readonly #lost = new Map<number, readonly number[]>();
  /** By replica id: the logs of discarded replicas, which may return after a repair. */
  readonly #setAside = new Map<number, NodeLog>();
  /** The membership configuration of the newest applied entry, and the configuration before it. */
  #configuration: Configuration | undefined;
  #previous: Configuration | undefined;
  readonly #hashes = new Map<number, { readonly node: number; readonly hash: string }>();

  constructor(id: number, world: World, nodes: readonly number[]) {
    this.id = id;
    this.#world = world;
    for (const node of nodes) this.addNode(node);
  }

  addNode(id: number): void {
    this.nodes.set(id, new NodeLog());
  }

  opened(node: number, shard: Shard, { isForgetful, isRolledBack }: DiskFaults): void {
    let log = this.nodes.get(node)!;
    // Replica ids derive from the time, so a clock that was set back may give the new replica the
    // id of the lost one. The other nodes detect this as they detect a rolled-back disk.
    const isNamesake = isForgetful && shard.replica > NODE_ID_MAX && shard.term === 0 &&
      log.durableTerm > 0;
    if (log.replica !== shard.replica || isRolledBack || isNamesake) {
      if (log.replica !== 0) {
        this.#replaced(node, log, shard.replica, isForgetful || !log.hasRun);
        this.#lost.set(log.replica, log.durable);
        this.#setAside.set(log.replica, log);
      }
      // A repaired replica must return with everything that it had made durable.
      const repaired = isRolledBack || isNamesake ? undefined : this.#setAside.get(shard.replica);
      if (repaired !== undefined) this.#world.counters.add("replica: repaired");
      log = repaired ?? new NodeLog();
      log.replica = shard.replica;
      this.nodes.set(node, log);
    }
    const { term, vote } = shard.status();
    const back = term < log.durableTerm ||
      (term === log.durableTerm && log.durableVote !== 0 && vote !== log.durableVote);
    if (back) {
      this.#violated(
        "term and vote never regress",
        `node ${node} restarted with term ${term} and vote ${vote}, after it knew term ` +
          `${log.durableTerm} and vote ${log.durableVote} to be durable`,
      );
    }
    const { store } = shard;
    const found = this.#foundBy(node, shard);
    // An unsynced write may have replaced the entries from its first index on, so only earlier ones
    // are checked.
    const sure = Math.min(log.durable.length, ...log.unsynced.values());
    for (let i = 1; i < sure; i++) {
      if (found[i] === log.durable[i]) continue;
      this.#violated(
        "durable entries survive a restart",
        `entry ${i} of term ${log.durable[i]} was durable on node ${node} and is ` +
          (found[i] === undefined ? "gone" : `of term ${found[i]}`) + " after a restart",
      );
    }
    if (found.length < log.written.length) this.#world.counters.add("raft: tails lost at restart");
    log.written = found;
    log.durable = [...found];
    log.durableTerm = log.term = term;
    log.durableVote = log.vote = vote;
    log.unsynced.clear();
    log.role = "follower";
    log.commitIndex = 0;
    log.commitTerm = 0;
    log.appliedIndex = store.storedSnapshot?.index ?? 0;
    log.shard = shard;
    if (log.appliedIndex === 0) return;
    this.#world.counters.add("snapshot: restored at startup");
    if (!isForgetful) this.checkLiveEntries(node, shard);
    this.compareState(node, shard, log.appliedIndex);
  }

  /** A node may discard its replica and create a new one only if its disk has lost data. */
  #replaced(node: number, { replica }: NodeLog, next: number, mayForget: boolean): void {
    this.#world.note(`node ${node} replaces replica ${replica} of shard ${this.id} by ${next}`);
    this.#world.counters.add("replica: discarded");
    if (mayForget) return;
    this.#violated(
      "a replica is discarded only if its disk lost data",
      `node ${node} replaced ${replica} by ${next}`,
    );
  }

  /**
   * The term of each entry in a node's log on disk, by index, including the entries that its
   * snapshot covers.
   */
  #foundBy(node: number, { store }: Shard): number[] {
    const found = this.#appliedTo(node, store.storedSnapshot);
    for (let i = Math.max(1, store.firstIndex()); i <= store.lastIndex(); i++) {
      const term = store.term(i)!;
      if (found[i] !== undefined && found[i] !== term) {
        this.#violated(
          "a log agrees with its snapshot",
          `node ${node} has entry ${i} of term ${term}, which was applied with term ${found[i]}`,
        );
      }
      found[i] = term;
    }
    return found;
  }

  /** The terms of the entries that a snapshot covers. */
  #appliedTo(node: number, snapshot: { index: number; term: number } | undefined): number[] {
    const { index, term } = snapshot ?? { index: 0, term: 0 };
    if (this.applied[index]?.term !== term) {
      this.#violated(
        "a snapshot matches the applied entries",
        `node ${node} has a snapshot at entry ${index} of term ${term}`,
      );
    }
    return this.applied.slice(0, index + 1).map((entry) => entry.term);
  }

  /** Called after part of a log was rewritten. */
  rewritten(node: number, shard: Shard): void {
    if (this.nodes.get(node)!.rewritings++ % REWRITINGS_A_CHECK === 0) {
      this.checkLiveEntries(node, shard);
    }
  }

  /**
   * Checks that every entry with a live message is readable, wherever its record has moved, and
   * that a trimmed one has all needed messages, unchanged.
   */
  checkLiveEntries(node: number, { machine, store }: Shard): void {
    const trimmed = new Map<number, readonly number[]>();
    for (const index of liveSetOf(machine).from(0)) {
      const { term, data, kind } = store.entry(index);
      const known = this.applied[index];
      if (known?.term === term && known.digest === digestOf(data) + kind) continue;
      if (known?.term === term && isTrimmed(data)) {
        const positions = trimmedPositions(data);
        trimmed.set(index, positions);
        const isIntact = positions.every((at) => known.messages?.[at] === messageDigest(data, at));
        if (isIntact && trimmedAtIndex(data) <= store.storedSnapshot!.index) continue;
      }
      this.#violated(
        "a rewrite preserves entries",
        `node ${node} has another entry ${index} than was applied`,
      );
    }
    this.#world.counters.add("log: live entries checked");
    if (trimmed.size === 0) return;
    this.#world.counters.add("log: trimmed entries checked", trimmed.size);
    const places = [
      ...machine.readablePartitions().flatMap((partition) => partition.needed(0, Infinity)),
      ...machine.outbox.lanes.flatMap(({ transfers }) => transfers.values()),
    ];
    for (const { entryIndex, position } of places) {
      if (trimmed.get(entryIndex)?.includes(position) ?? true) continue;
      this.#violated(
        "a trimmed entry has every needed message",
        `node ${node} lacks message ${position} of entry ${entryIndex}`,
      );
    }
  }

  /** Called when a node restores another node's snapshot. */
  restored(node: number, shard: Shard, index: number): void {
    const log = this.nodes.get(node)!;
    this.#world.counters.add("snapshot: installed");
    this.#world.note(`node ${node} goes on from a snapshot of shard ${this.id} at ${index}`);
    if (index <= log.appliedIndex) {
      this.#violated(
        "a state machine never regresses",
        `node ${node} has applied ${log.appliedIndex} and resumes from ${index}`,
      );
    }
    log.appliedIndex = index;
    this.compareState(node, shard, index);
    this.checkLiveEntries(node, shard);
  }

  ready(node: number, ready: Ready): void {
    const log = this.nodes.get(node)!;
    log.hasRun = true;
    if (ready.hardState !== undefined) this.#hardState(node, log, ready.hardState);
    const wasLeading = log.role === "leader";
    if (ready.leadership !== undefined) this.#leadership(node, log, ready.leadership);
    if (ready.snapshot !== undefined) {
      // Installing a snapshot replaces the log, so a crash may lose the old entries after the
      // applied index.
      log.unsynced.set(ready, log.appliedIndex + 1);
      log.written = this.#appliedTo(node, ready.snapshot.metadata);
    }
    const first = ready.entries[0];
    if (first === undefined) {
      if (ready.mustPersist && ready.snapshot === undefined) log.unsynced.set(ready, Infinity);
      return;
    }
    if (ready.snapshot === undefined) log.unsynced.set(ready, first.index);
    if (first.index > log.written.length) {
      this.#violated("logs have no gaps", `node ${node} writes ${first.index} after a gap`);
    }
    if (first.index < log.written.length) {
      this.#world.counters.add("raft: truncations");
      if (wasLeading && log.role === "leader") {
        this.#violated(
          "leader append-only",
          `node ${node} leads and replaces entry ${first.index} of its own log`,
        );
      }
      const committed = Math.min(this.applied.length, log.written.length);
      for (let i = first.index; i < committed; i++) {
        const entry = ready.entries[i - first.index];
        if (this.applied[i]!.term !== log.written[i]) break;
        if (entry !== undefined && entry.term === log.written[i]) continue;
        this.#violated(
          "committed entries are never replaced",
          `node ${node} discards entry ${i} of term ${log.written[i]}, which was applied`,
        );
      }
      log.written.length = first.index;
    }
    for (const entry of ready.entries) this.#write(node, log, entry);
  }

  /** Checks that a received vote or append acknowledgment is durable on the sender's disk. */
  received(message: Message): void {
    const { from, to, term } = message;
    const sender = this.nodes.get(nodeOf(from))!;
    // The sender may have a new replica or a later term by now, and then the message can no longer
    // be checked.
    if (sender.replica !== from || sender.durableTerm > term) return;
    if (message.kind === "appendResponse" && !message.rejected) {
      const last = sender.durable.length - 1;
      if (sender.durableTerm === term && message.index <= last) return;
      this.#violated(
        "no acknowledgment before the sync",
        `node ${from} acknowledged ${message.index} in term ${term}; its disk has ${last}, and ` +
          `term ${sender.durableTerm}`,
      );
    }
    if (message.kind === "voteResponse" && message.granted) {
      if (sender.durableTerm === term && sender.durableVote === to) return;
      this.#violated(
        "no vote before the sync",
        `node ${from} voted for ${to} in term ${term}; its disk has term ${sender.durableTerm} and ` +
          `vote ${sender.durableVote}`,
      );
    }
  }

  /**
   * Checks that a leader advances its commit index only to an entry of its own term (Raft paper,
   * section 5.4.2).
   */
  look(node: number, shard: Shard): void {
    const log = this.nodes.get(node)!;
    const { role, term, commitIndex } = shard.status();
    const hasAdvanced = commitIndex > log.commitIndex;
    log.commitIndex = commitIndex;
    if (role !== "leader" || log.commitTerm !== term) {
      // Skip followers, and a new leader's first commit index, which it learned from the previous
      // leader.
      log.commitTerm = role === "leader" ? term : 0;
    } else if (hasAdvanced && log.written[commitIndex] !== term) {
      this.#violated(
        "a leader commits only through entries of its own term",
        `node ${node} leads in term ${term} and commits ${commitIndex}, of term ` +
          `${log.written[commitIndex]}`,
      );
    }
  }

  durable(ready: Ready, node: number): void {
    const log = this.nodes.get(node)!;
    log.unsynced.delete(ready);
    if (ready.hardState !== undefined) {
      log.durableTerm = ready.hardState.term;
      log.durableVote = ready.hardState.vote;
    }
    if (ready.snapshot !== undefined) {
      log.durable = this.#appliedTo(node, ready.snapshot.metadata);
    }
    const first = ready.entries[0];
    if (first === undefined) return;
    log.durable.length = Math.min(log.durable.length, first.index);
    for (const { index, term } of ready.entries) log.durable[index] = term;
  }

  /** Checks an applied entry. Returns whether this node is the first to apply it. */
  apply(node: number, shard: Shard, entry: Entry): boolean {
    const log = this.nodes.get(node)!;
    const { index, term } = entry;
    const digest = digestOf(entry.data) + entry.kind;
    if (index !== log.appliedIndex + 1) {
      this.#violated(
        "entries are applied in order",
        `node ${node} applied ${index} after ${log.appliedIndex}`,
      );
    }
    log.appliedIndex = index;
    const before = this.applied[index];
    if (before === undefined) {
      const messages = messageDigests(entry);
      this.applied[index] = { term, digest, committedInTerm: this.#highestTerm, messages };
      this.#checkDurable(index, term, shard.configuration);
    } else if (before.term !== term || before.digest !== digest) {
      this.#violated(
        "state machine safety",
        `node ${node} applied another entry at ${index} (term ${term}) than was applied there ` +
          `before (term ${before.term})`,
      );
    }
    if (index % hashStep(index) === 0) this.compareState(node, shard, index);
    return before === undefined;
  }

  compareState(node: number, shard: Shard, index: number): void {
    const hash = shard.machine.stateHash();
    const known = this.#hashes.get(index);
    if (known === undefined) this.#hashes.set(index, { node, hash });
    else if (known.hash !== hash) {
      this.#violated(
        "same index, same state",
        `after entry ${index} node ${node} has state ${hash}, node ${known.node} has ${known.hash}`,
      );
    }
  }

  #hardState(node: number, log: NodeLog, { term, vote }: { term: number; vote: number }): void {
    if (term < log.term || (term === log.term && log.vote !== 0 && vote !== log.vote)) {
      this.#violated(
        "one vote per term",
        `node ${node} goes from term ${log.term} and vote ${log.vote} to ${term} and ${vote}`,
      );
    }
    if (term > log.term) this.#world.counters.add("raft: terms started");
    log.term = term;
    log.vote = vote;
  }

  #leadership(node: number, log: NodeLog, { role, term }: { role: string; term: number }): void {
    if (role === "leader" && log.role !== "leader") {
      this.#world.counters.add("raft: elections won");
      this.#world.note(`node ${node} leads shard ${this.id} in term ${term}`);
      const other = this.#leaders.get(term);
      if (other !== undefined && other !== node) {
        this.#violated("election safety", `nodes ${other} and ${node} both lead in term ${term}`);
      }
      this.#leaders.set(term, node);
      if (log.durableTerm !== term || log.durableVote !== log.replica) {
        this.#violated(
          "a candidate's own vote is durable before it leads",
          `node ${node} leads in term ${term}; its disk has term ${log.durableTerm} and vote ` +
            `${log.durableVote}`,
        );
      }
      this.#highestTerm = Math.max(this.#highestTerm, term);
      for (let i = 1; i < this.applied.length; i++) {
        const { term: appliedTerm, committedInTerm } = this.applied[i]!;
        // A candidate of an old term may win late, long after a later leader has taken over.
        if (log.written[i] === appliedTerm || committedInTerm >= term) continue;
        this.#violated(
          "leader completeness",
          `node ${node} leads in term ${term} without entry ${i} of term ` +
            `${this.applied[i]!.term}, which was applied`,
        );
      }
    }
    if (role !== "leader" && log.role === "leader") {
      this.#world.counters.add("raft: leaders deposed");
    }
    log.role = role;
  }

  #write(node: number, log: NodeLog, entry: Entry): void {
    const { index, term } = entry;
    const previousTerm = log.written[index - 1]!;
    if (term < previousTerm) {
      this.#violated(
        "terms never decrease along a log",
        `node ${node} writes term ${term} at ${index}`,
      );
    }
    log.written[index] = term;
    const digest = digestOf(entry.data) + entry.kind;
    const terms = this.#entries[index] ??= new Map();
    const known = terms.get(term);
    if (known === undefined) terms.set(term, { previousTerm, digest });
    else if (known.previousTerm !== previousTerm || known.digest !== digest) {
      this.#violated(
        "log matching",
        `node ${node} writes another entry ${index} of term ${term} than was written before`,
      );
    }
  }

  /**
   * Called the first time any node applies an entry. The entry must be durable on a quorum of the
   * current configuration or of the previous one, which the leader may still have been using.
   */
  #checkDurable(index: number, term: number, configuration: Configuration): void {
    const replicas = new Set<number>();
    for (const { replica, durable } of this.nodes.values()) {
      if (durable[index] === term) replicas.add(replica);
    }
    // Acknowledgments that a replica sent before it was lost still count.
    for (const [replica, durable] of this.#lost) {
      if (durable[index] === term) replicas.add(replica);
    }
    if (configuration !== this.#configuration) {
      this.#previous = this.#configuration ?? configuration;
      this.#configuration = configuration;
    }
    if (isQuorum(configuration, replicas) || isQuorum(this.#previous!, replicas)) return;
    this.#violated(
      "applied entries are durable on a majority",
      `entry ${index} of term ${term} was applied, and is known to be durable on ` +
        `${[...replicas]} of ${JSON.stringify(configuration)}`,
    );
  }

  #violated(invariant: string, details: string): never {
    throw this.#world.violated(invariant, `shard ${this.id}: ${details}`);
  }
}

/** The interval at which states are compared near an index. */
function hashStep(index: number): number {
  const powerOfTwo = 2 ** Math.floor(Math.log2(index));
  return Math.max(HASH_STEP_MIN, powerOfTwo * HASH_STEP_SHARE);
}

/** Whether the replicas are a majority of the voters, in both halves of a joint configuration. */
function isQuorum(configuration: Configuration, replicas: ReadonlySet<number>): boolean {
  const { voters, votersOutgoing } = configuration;
  return [voters, votersOutgoing].every((half) => {
    return half.length === 0 || half.filter((id) => replicas.has(id)).length * 2 > half.length;
  });
}
