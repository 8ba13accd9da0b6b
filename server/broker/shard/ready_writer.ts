/**
 * Writes each Raft `Ready` to disk, sends its messages, and notifies the core once it is durable.
 *
 * The core must be notified in the order in which it produced the readies. A ready with nothing to
 * write waits only for earlier ones, and heartbeats wait for none. Votes and acknowledgments assert
 * that data is on disk, so they are sent only after the write is durable.
 *
 * @module
 */

import { isAwaited, type Message, type Raft, type Ready } from "../../../raft/mod.ts";
import type { ShardLimits } from "../common/config.ts";
import type { ShardHost } from "../cluster/shard_host.ts";
import type { Shard } from "./shard.ts";
import { WriteTimes } from "./write_times.ts";

/** A ready that has not been reported to the Raft core as durable yet. */
interface Written {
  readonly ready: Ready;
  durable: boolean;
}

export class ReadyWriter {
  /** Disk write latency. */
  readonly times: WriteTimes;
  readonly #shard: Shard;
  readonly #raft: Raft;
  readonly #host: ShardHost;
  readonly #fail: (error: unknown) => void;
  /** A leader with more unwritten bytes than this counts as lagging: see `lagsBehind`. */
  readonly #unwrittenBytesMax: number;
  /** Readies not yet reported as durable, in order. */
  readonly #written: Written[] = [];

  constructor(
    shard: Shard,
    raft: Raft,
    host: ShardHost,
    limits: ShardLimits,
    fail: (error: unknown) => void,
  ) {
    this.#shard = shard;
    this.#raft = raft;
    this.#host = host;
    // If the quorum needs the leader's own write, its unwritten bytes stay within the uncommitted
    // limit. Twice that means that the followers are committing without it.
    this.#unwrittenBytesMax = 2 * limits.uncommittedBytesMax;
    this.#fail = fail;
    this.times = new WriteTimes(host.clock);
  }

  /**
   * Whether this node leads but its disk is slower than the followers'. They commit without it, and
   * its unwritten entries fill its memory.
   */
  get lagsBehind(): boolean {
    return this.#shard.leading && this.#shard.store.pendingBytes > this.#unwrittenBytesMax;
  }

  /** Whether a change of this node's term or vote is being written to disk. */
  get isVoting(): boolean {
    return this.#written.some(({ ready }) => ready.hardState !== undefined);
  }

  /** Starts writing a ready, and sends the messages that do not depend on the write. */
  take(ready: Ready): void {
    const written: Written = { ready, durable: !ready.mustPersist };
    if (isAwaited(ready)) this.#written.push(written);
    else this.#persisted(ready);
    if (ready.mustPersist) this.#write(written);
    this.#send(ready.messages);
    // A ready with nothing to write waits only for earlier ones.
    this.#reportDurable();
  }

  #write(written: Written): void {
    const { hardState, entries } = written.ready;
    const begunMs = this.times.begin();
    this.#shard.store.persist(hardState, entries).then(
      () => {
        this.times.end(begunMs);
        written.durable = true;
        this.#shard.scrubber.written(begunMs);
        this.#shard.enter(() => this.#reportDurable());
      },
      (error) => this.#fail(error),
    );
    // A leader has charged its entries when they were proposed.
    if (this.#shard.leading) return;
    this.#host.disk.charge(entries.reduce((sum, { data }) => sum + data.length, 0));
  }

  /** Reports durable readies to the core, in order. */
  #reportDurable(): void {
    while (this.#written.length > 0 && this.#written[0]!.durable) {
      this.#persisted(this.#written.shift()!.ready);
    }
  }

  /** Reports one durable ready, and sends the votes and acknowledgments that waited for it. */
  #persisted(ready: Ready): void {
    this.#host.observer?.durable(this.#shard, ready);
    this.#raft.persisted(ready);
    this.#send(ready.messagesAfterPersist);
  }

  #send(messages: readonly Message[]): void {
    for (const message of messages) this.#shard.peers.send(message);
  }
}
