/**
 * Sends a shard's snapshots to followers that need entries the log no longer has.
 *
 * A transfer consists of the newest snapshot on disk and the log entries that it references, so the
 * follower gets both the state and the live messages. Both are pinned on disk until the transfer
 * ends. The bytes depend only on the snapshot, so another node can resume the transfer. Only a few
 * chunks are in flight, each sent once the follower has written an earlier one. The transfer thus
 * runs at the speed of the slower disk, and delays appends and heartbeats by at most those chunks.
 *
 * The outcome of every transfer is reported to the Raft core. After a failure the core offers the
 * snapshot again, and the follower reports where to resume.
 *
 * @module
 */

import type { InstallSnapshot, NodeId } from "../../../raft/mod.ts";
import {
  CorruptFileError,
  countRecords,
  type PinnedSnapshot,
  type RecordEntry,
  recordSpans,
} from "../../../storage/mod.ts";
import {
  encodeSnapshotBegin,
  encodeSnapshotChunkHead,
  type SnapshotAck,
} from "../../../lib/wire/mod.ts";
import type { TimerId } from "../../../lib/runtime/runtime.ts";
import { nodeOf, type ReplicaId } from "../common/replica_id.ts";
import type { RunningShard } from "../common/running_shard.ts";
import type { ShardHost } from "../cluster/shard_host.ts";
import { Slices } from "../common/slices.ts";

/** The maximum number of chunks in flight. */
const CHUNKS_MAX = 4;

/** A transfer is abandoned after this long without an ack. */
const ACK_TIMEOUT_MS = 10_000;

/** How often that timeout is checked. */
const CHECK_MS = 1_000;

interface Transfer {
  readonly number: number;
  /** The target node and replica. */
  readonly to: NodeId;
  readonly replica: ReplicaId;
  readonly pin: PinnedSnapshot;
  /** The final position. Positions count the bytes of the state, then the entries. */
  readonly end: number;
  /** Set once the follower has reported where to start. */
  begun: boolean;
  position: number;
  /** The end positions of the chunks in flight. */
  readonly inFlight: number[];
  readonly startedAtMs: number;
  ackedAtMs: number;
  timer: TimerId;
}

/** The transfers of one shard's snapshots to other nodes. */
export class SnapshotSender {
  readonly #shard: RunningShard;
  readonly #host: ShardHost;
  readonly #chunkBytes: number;
  readonly #transfers = new Map<number, Transfer>();
  #number = 0;

  /** @param chunkBytes The chunk size. A single record may exceed it. */
  constructor(
    shard: RunningShard,
    host: ShardHost,
    chunkBytes: number,
  ) {
    this.#shard = shard;
    this.#host = host;
    this.#chunkBytes = chunkBytes;
  }

  /** Offers a follower the newest snapshot. */
  begin(message: InstallSnapshot): void {
    const { to: replica, snapshot: { metadata } } = message;
    const to = nodeOf(replica);
    for (const other of this.#transfers.values()) {
      if (other.replica === replica) this.#release(other);
    }
    const pin = this.#pin();
    if (pin?.stored.index !== metadata.index) {
      pin?.release();
      return this.#shard.snapshotSent(replica, false);
    }
    const { index, neededIndex, bytes: stateBytes, crc: stateCrc } = pin.stored;
    const number = ++this.#number;
    const { clock } = this.#host;
    const nowMs = clock.monotonic();
    const transfer: Transfer = {
      number,
      to,
      replica,
      pin,
      end: stateBytes + pin.live.size,
      begun: false,
      position: 0,
      inFlight: [],
      startedAtMs: nowMs,
      ackedAtMs: nowMs,
      timer: clock.setTimeout(() => this.#checkTimeout(transfer), CHECK_MS),
    };
    this.#transfers.set(number, transfer);
    const { id: shard } = this.#shard;
    const frame = encodeSnapshotBegin(shard, {
      transfer: number,
      neededIndex,
      entries: pin.live.size,
      stateBytes,
      stateCrc,
      message,
    });
    if (!this.#host.send(to, [frame])) return this.#end(transfer, false);
    this.#host.log.info("Sending a snapshot", { shard, to, index, stateBytes });
  }

  /**
   * Returns `undefined` while a damaged snapshot is being replaced. Raft then offers the new one.
   */
  #pin(): PinnedSnapshot | undefined {
    if (this.#shard.repair.isSnapshotDamaged) return undefined;
    try {
      return this.#shard.store.pinSnapshot();
    } catch (error) {
      this.#shard.failOnCorruption(error);
      return undefined;
    }
  }

  /** Handles a follower's progress report. */
  acknowledged(from: NodeId, ack: SnapshotAck): void {
    const transfer = this.#transfers.get(ack.transfer);
    if (transfer?.to !== from || ack.position > transfer.end) return;
    const { inFlight: underWay } = transfer;
    transfer.ackedAtMs = this.#host.clock.monotonic();
    if (!transfer.begun) {
      transfer.begun = true;
      transfer.position = ack.position;
    }
    while (underWay.length > 0 && underWay[0]! <= ack.position) underWay.shift();
    if (ack.position === transfer.end) return this.#end(transfer, true);
    try {
      this.#fill(transfer);
    } catch (error) {
      this.#failed(transfer, error);
    }
  }

  /** Raft offers a snapshot again, and that transfer succeeds once the damage is repaired. */
  #failed(transfer: Transfer, error: unknown): void {
    const { store } = this.#shard;
    const isReplaced = transfer.pin.stored !== store.storedSnapshot &&
      error instanceof CorruptFileError;
    if (!isReplaced) this.#shard.failOnCorruption(error);
    this.#end(transfer, false);
  }

  /** Handles a follower that declined a snapshot or found it corrupt. */
  aborted(from: NodeId, number: number): void {
    const transfer = this.#transfers.get(number);
    if (transfer?.to !== from) return;
    // Stop the ack timeout, because no more acks will come and verifying a large state takes time.
    this.#host.clock.clearTimeout(transfer.timer);
    void this.#check(transfer);
  }

  /**
   * Verifies this node's own copy of a rejected snapshot, in case the corruption is on this disk.
   */
  async #check(transfer: Transfer): Promise<void> {
    const slices = new Slices(this.#host.clock);
    try {
      for (const _ of transfer.pin.check()) await slices.pause();
      this.#end(transfer, false);
    } catch (error) {
      this.#failed(transfer, error);
    }
  }

  /** Fails the transfers to a node after a connection broke, because frames may have been lost. */
  lost(node: NodeId): void {
    for (const transfer of [...this.#transfers.values()]) {
      if (transfer.to === node) this.#end(transfer, false);
    }
  }

  /** Ends all transfers. */
  close(): void {
    for (const transfer of this.#transfers.values()) this.#release(transfer);
  }

  /** Sends chunks until the window is full. */
  #fill(transfer: Transfer): void {
    const { to, pin, inFlight: underWay, end } = transfer;
    while (underWay.length < CHUNKS_MAX && transfer.position < end) {
      if (pin.stale || !this.#shard.leading) return this.#end(transfer, false);
      const { position } = transfer;
      const parts = this.#read(transfer);
      let bytes = 0;
      for (const part of parts) bytes += part.length;
      if (position < pin.stored.bytes) transfer.position += bytes;
      else for (const part of parts) transfer.position += countRecords(part);
      const at = { transfer: transfer.number, position };
      const head = encodeSnapshotChunkHead(this.#shard.id, at, bytes);
      underWay.push(transfer.position);
      if (!this.#host.send(to, [head, ...parts])) return this.#end(transfer, false);
    }
  }

  #read({ pin, position }: Transfer): Uint8Array[] {
    const { bytes: stateBytes } = pin.stored;
    if (position < stateBytes) return [pin.read(position, this.#chunkBytes)];
    const entries: RecordEntry[] = [];
    let left = this.#chunkBytes;
    for (const index of pin.live.from(pin.live.nth(position - stateBytes)!)) {
      const entry = this.#shard.store.entry(index);
      left -= entry.end - entry.start;
      if (left < 0 && entries.length > 0) break;
      entries.push(entry);
    }
    return recordSpans(entries);
  }

  #checkTimeout(transfer: Transfer): void {
    const { clock } = this.#host;
    const isSilent = clock.monotonic() - transfer.ackedAtMs > ACK_TIMEOUT_MS;
    if (isSilent || !this.#shard.leading) return this.#end(transfer, false);
    transfer.timer = clock.setTimeout(() => this.#checkTimeout(transfer), CHECK_MS);
  }

  #end(transfer: Transfer, delivered: boolean): void {
    if (!this.#release(transfer)) return;
    const { to, replica, pin: { stored: { index } }, position } = transfer;
    const ms = Math.round(this.#host.clock.monotonic() - transfer.startedAtMs);
    const fields = { shard: this.#shard.id, to, index, position, ms };
    if (delivered) this.#host.log.info("Sent a snapshot", fields);
    else this.#host.log.warn("Failed to send a snapshot", fields);
    this.#shard.snapshotSent(replica, delivered);
  }

  /** Releases a transfer. Returns whether it was still active. */
  #release(transfer: Transfer): boolean {
    if (!this.#transfers.delete(transfer.number)) return false;
    this.#host.clock.clearTimeout(transfer.timer);
    transfer.pin.release();
    return true;
  }
}
