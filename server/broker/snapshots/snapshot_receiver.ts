/**
 * Receives a shard's snapshots, with the log entries that they reference.
 *
 * Chunks are written to a staging directory as they arrive, and acked once on disk. If the
 * connection breaks, the partial transfer is kept for a while, and resumes if any leader offers the
 * same snapshot again.
 *
 * Nothing is used until everything is verified: each record's checksum and its order by index and
 * term, the state's checksum, that the state decodes, and that the entries are exactly those it
 * references. Only then does the Raft core get the leader's message and decide.
 *
 * @module
 */

import type { NodeId } from "../../../raft/mod.ts";
import {
  decodeRecords,
  DiskFullError,
  MalformedRecordError,
  type ShardSnapshotMetadata,
  type StagedShard,
} from "../../../storage/mod.ts";
import {
  encodeSnapshotAbort,
  encodeSnapshotAck,
  type SnapshotBegin,
  type SnapshotChunk,
} from "../../../lib/wire/mod.ts";
import type { TimerId } from "../../../lib/runtime/runtime.ts";
import { asError } from "../../../lib/runtime/thrown.ts";
import { gatherLiveSet } from "./live_set.ts";
import { MachineDecoder, MalformedStateError } from "./machine_codec.ts";
import type { RunningShard } from "../common/running_shard.ts";
import type { ShardHost } from "../cluster/shard_host.ts";
import { Slices } from "../common/slices.ts";

/** The maximum number of unwritten chunks: more than a sender ever has in flight. */
const CHUNKS_WAITING_MAX = 64;

/** How long a stalled partial transfer is kept. */
const STALL_TIMEOUT_MS = 60_000;

/** How often the sender is notified that verification is still running. */
const CHECKING_MS = 1_000;

/** An incoming snapshot. */
interface IncomingSnapshot {
  from: NodeId;
  begin: SnapshotBegin;
  staged: StagedShard | undefined;
  /** The progress on disk: bytes of the state, then a count of entries. */
  position: number;
  /** The final position. */
  readonly end: number;
  waiting: SnapshotChunk[];
  /** Chunks are being written. */
  busy: boolean;
  /** The sender waits for an ack. */
  ackDue: boolean;
  ackedAtMs: number;
  /** Set once the transfer is abandoned. Its files are removed after any write in progress. */
  dropped: boolean;
  /** Abandons the transfer if it stalls. */
  timer: TimerId | undefined;
}

/** Receives the snapshots of one shard, one at a time. */
export class SnapshotReceiver {
  readonly #shard: RunningShard;
  readonly #host: ShardHost;
  #incoming: IncomingSnapshot | undefined;
  #closed = false;

  constructor(shard: RunningShard, host: ShardHost) {
    this.#shard = shard;
    this.#host = host;
  }

  /** Handles a leader's offer of a snapshot. */
  begin(from: NodeId, begin: SnapshotBegin): void {
    if (this.#closed) return;
    const shard = this.#shard;
    const { index, term } = begin.message.snapshot.metadata;
    const end = begin.stateBytes + begin.entries;
    const known = this.#incoming;
    if (shard.installer.covers(index, term)) {
      if (known !== undefined) this.#drop(known);
      shard.step(begin.message);
      const ack = { transfer: begin.transfer, position: end };
      this.#host.send(from, [encodeSnapshotAck(shard.id, ack)]);
      return;
    }
    if (known !== undefined && isSame(known.begin, begin)) {
      this.#host.log.info("Resuming a snapshot transfer", {
        shard: shard.id,
        from,
        at: known.position,
      });
      this.#restartTimer(known);
      known.from = from;
      known.begin = begin;
      known.waiting = [];
      known.ackDue = true;
      return this.#work(known);
    }
    if (known !== undefined) this.#drop(known);
    const incoming: IncomingSnapshot = {
      from,
      begin,
      staged: undefined,
      position: 0,
      end,
      waiting: [],
      busy: false,
      ackDue: true,
      ackedAtMs: 0,
      dropped: false,
      timer: undefined,
    };
    this.#incoming = incoming;
    this.#restartTimer(incoming);
    this.#host.log.info("Receiving a snapshot", { shard: shard.id, from, index });
    this.#work(incoming);
  }

  chunk(from: NodeId, chunk: SnapshotChunk): void {
    const incoming = this.#incoming;
    if (incoming?.from !== from || incoming.begin.transfer !== chunk.transfer) return;
    this.#restartTimer(incoming);
    incoming.waiting.push(chunk);
    if (incoming.waiting.length > CHUNKS_WAITING_MAX) {
      return this.#reject(incoming, "too many chunks in flight");
    }
    this.#work(incoming);
  }

  /** The connection from a node broke. The transfer may resume on another one. */
  lost(from: NodeId): void {
    if (this.#incoming?.from !== from) return;
    this.#incoming.waiting = [];
    this.#restartTimer(this.#incoming);
  }

  /**
   * Restarts the stall timer, which is needed because a sender that loses leadership stops without
   * notice.
   */
  #restartTimer(incoming: IncomingSnapshot): void {
    this.#stopTimer(incoming);
    incoming.timer = this.#host.clock.setTimeout(() => {
      if (incoming.busy) this.#restartTimer(incoming);
      else this.#drop(incoming);
    }, STALL_TIMEOUT_MS);
  }

  /** Stops receiving. The next start removes the files of an incomplete snapshot. */
  close(): void {
    this.#closed = true;
    const incoming = this.#incoming;
    if (incoming === undefined) return;
    this.#stopTimer(incoming);
    incoming.dropped = true;
    if (!incoming.busy) incoming.staged?.abandon();
    this.#incoming = undefined;
  }

  /** Writes the pending chunks, unless a write is already in progress. */
  #work(incoming: IncomingSnapshot): void {
    if (incoming.busy) return;
    incoming.busy = true;
    this.#write(incoming).catch((error) => this.#failed(incoming, error)).then(() => {
      incoming.busy = false;
      if (incoming.dropped) this.#cleanUp(incoming);
      else if (this.#incoming === incoming && (incoming.waiting.length > 0 || incoming.ackDue)) {
        this.#work(incoming);
      }
    });
  }

  #failed(incoming: IncomingSnapshot, error: unknown): void {
    const isMalformed = error instanceof MalformedRecordError ||
      error instanceof MalformedStateError;
    if (isMalformed || error instanceof DiskFullError) {
      return this.#reject(incoming, error.message);
    }
    this.#drop(incoming);
    if (!this.#closed) {
      this.#host.fail(asError(error), this.#shard);
    }
    this.#closed = true;
  }

  async #write(incoming: IncomingSnapshot): Promise<void> {
    const slices = new Slices(this.#host.clock);
    const staged = incoming.staged ??= await this.#shard.store.stage(metadataOf(incoming.begin));
    while (!incoming.dropped) {
      const chunk = incoming.waiting.shift();
      if (chunk === undefined) break;
      // Skip a chunk that was sent before the sender learned where to resume.
      if (chunk.transfer !== incoming.begin.transfer || chunk.position !== incoming.position) {
        continue;
      }
      this.#take(incoming, staged, chunk.bytes);
      await staged.flush(() => slices.pause());
      if (incoming.position < incoming.end) this.#acknowledge(incoming);
    }
    if (incoming.dropped) return;
    if (incoming.position === incoming.end) await this.#complete(incoming, staged);
    else if (incoming.ackDue) this.#acknowledge(incoming);
  }

  #take(incoming: IncomingSnapshot, staged: StagedShard, bytes: Uint8Array): void {
    const left = incoming.begin.stateBytes - incoming.position;
    if (left > 0) {
      if (bytes.length === 0 || bytes.length > left) {
        throw new MalformedStateError(
          `received ${bytes.length} bytes of state, but ${left} remain`,
        );
      }
      staged.writeState(bytes);
      incoming.position += bytes.length;
    } else {
      const entries = decodeRecords(bytes, true);
      staged.append(entries);
      incoming.position += entries.length;
    }
  }

  /**
   * Periodically acks all but the last position, so that a long verification does not time out the
   * sender.
   */
  #reportProgress(incoming: IncomingSnapshot): void {
    if (this.#host.clock.monotonic() - incoming.ackedAtMs < CHECKING_MS) return;
    this.#acknowledge(incoming, incoming.end - 1);
  }

  /** Verifies the complete snapshot, and offers it to the installer. */
  async #complete(incoming: IncomingSnapshot, staged: StagedShard): Promise<void> {
    const slices = new Slices(this.#host.clock, () => this.#reportProgress(incoming));
    const isGood = await staged.finish(incoming.begin.stateCrc, () => slices.pause());
    if (incoming.dropped) return;
    if (!isGood) throw new MalformedStateError("the data does not match its checksum or metadata");
    const decoder = new MachineDecoder(this.#shard.id, this.#shard.machine.limits);
    for (const piece of staged.readState()) {
      decoder.push(piece);
      while (decoder.step()) {
        await slices.step();
        if (incoming.dropped) return;
      }
    }
    const machine = decoder.finish();
    const live = await gatherLiveSet(machine.capture().parts(), slices);
    if (incoming.dropped) return;
    if (!staged.indexes.equals(live)) {
      throw new MalformedStateError("the entries do not match those that the state references");
    }
    this.#stopTimer(incoming);
    this.#incoming = undefined;
    this.#shard.installer.offer(incoming.begin.message, staged, machine);
    this.#acknowledge(incoming);
  }

  #acknowledge(incoming: IncomingSnapshot, position = incoming.position): void {
    incoming.ackDue = false;
    incoming.ackedAtMs = this.#host.clock.monotonic();
    const { from, begin: { transfer } } = incoming;
    this.#host.send(from, [encodeSnapshotAck(this.#shard.id, { transfer, position })]);
  }

  #reject(incoming: IncomingSnapshot, reason: string): void {
    if (this.#incoming !== incoming) return;
    const { from, begin: { transfer } } = incoming;
    const { id: shard } = this.#shard;
    this.#host.log.warn("Rejected a snapshot", { shard, from, reason });
    this.#host.send(from, [encodeSnapshotAbort(shard, transfer)]);
    this.#drop(incoming);
  }

  #stopTimer(incoming: IncomingSnapshot): void {
    if (incoming.timer !== undefined) this.#host.clock.clearTimeout(incoming.timer);
    incoming.timer = undefined;
  }

  #drop(incoming: IncomingSnapshot): void {
    this.#stopTimer(incoming);
    if (this.#incoming === incoming) this.#incoming = undefined;
    incoming.dropped = true;
    if (!incoming.busy) this.#cleanUp(incoming);
  }

  #cleanUp({ staged }: IncomingSnapshot): void {
    if (this.#closed) return staged?.abandon();
    staged?.discard().catch((error) => this.#host.fail(error, this.#shard));
  }
}

function metadataOf({ message, neededIndex }: SnapshotBegin): ShardSnapshotMetadata {
  return { ...message.snapshot.metadata, neededIndex };
}

/**
 * Whether two offers describe the same stream. The state determines the entries, and committed
 * entries are identical on all nodes.
 */
function isSame(a: SnapshotBegin, b: SnapshotBegin): boolean {
  const { index, term } = a.message.snapshot.metadata;
  const other = b.message.snapshot.metadata;
  return index === other.index && term === other.term && a.neededIndex === b.neededIndex &&
    a.entries === b.entries && a.stateBytes === b.stateBytes && a.stateCrc === b.stateCrc;
}
