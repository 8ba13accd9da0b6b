/**
 * Finds out whether a job with a custom id is on its way to a queue: see
 * `docs/internals/design/jobs.md`.
 *
 * The id is a header, which only the log has. The leader therefore reads the messages in transit to
 * a queue when it is asked about them, and indexes their ids, so that it reads each message once.
 *
 * @module
 */

import { customIdOf } from "../../../format/job_record.ts";
import type { TransitLine } from "../../queue/machine/outbox_commands.ts";
import { hashKey } from "../../queue/structures/key_hash.ts";
import type { TimerId } from "../../../lib/runtime/runtime.ts";
import { decodeMessage } from "../../../lib/wire/mod.ts";
import type { ShardHost } from "../cluster/shard_host.ts";
import { StepReader } from "../common/message_reader.ts";
import type { RunningShard } from "../common/running_shard.ts";
import { Slices } from "../common/slices.ts";

/** The most ids in the indexes of a shard, at about 50 bytes each. */
const IDS_MAX = 500_000;

/** The messages that one step reads, and the duration of a search. A repeated search continues. */
const STEP_COUNT_MAX = 1_024;
const SEARCH_MS_MAX = 1_000;

/** The indexes are dropped this often, because their messages may have arrived. */
const KEEP_MS = 60_000;

/** The queues and topics in one request to a shard. */
const TARGETS_MAX = 500;

/** The ids of the messages in a line, up to the offset `end`. */
interface Index {
  end: number;
  /** By the hash of an id: the offset of its newest message, ascending. */
  readonly offsets: Map<number, number>;
}

export class JobsInTransit {
  readonly #shard: RunningShard;
  readonly #host: ShardHost;
  /** By line, least recently used first. */
  readonly #indexes = new Map<object, Index>();
  #idCount = 0;
  #timer: TimerId | undefined;

  constructor(shard: RunningShard, host: ShardHost) {
    this.#shard = shard;
    this.#host = host;
  }

  /**
   * In shard 0: whether any shard may have the job for a queue, or for a topic or queue that would
   * forward it there.
   *
   * A search would miss a job that moves to a shard that it has passed. Topics are in shard 0, so
   * that comes last, and it is repeated for each queue that can forward the job to any shard.
   */
  async find(queue: string, customId: string): Promise<boolean> {
    const { client, shardCount } = this.#host;
    const catalog = this.#shard.machine.catalog!;
    const targets = [queue, ...catalog.sourcesOf(queue)];
    const others = Array.from({ length: shardCount() - 1 }, (_, at) => at + 1);
    for (const _ of targets.filter((name) => catalog.topics.isQueue(name))) {
      for (let at = 0; at < targets.length; at += TARGETS_MAX) {
        const some = targets.slice(at, at + TARGETS_MAX);
        const found = await Promise.all(
          others.map((id) => client.searchTransit(id, some, customId)),
        );
        if (found.includes(true)) return true;
      }
      if (await this.search(targets, customId)) return true;
    }
    return false;
  }

  /**
   * Whether this shard may have the job for one of the targets. It is `true` if it cannot tell yet.
   */
  async search(targets: readonly string[], customId: string): Promise<boolean> {
    const { clock } = this.#host;
    const slices = new Slices(clock);
    for (const endMs = clock.monotonic() + SEARCH_MS_MAX;; await slices.pause()) {
      if (!this.#shard.leading || this.#shard.isClosed) return true;
      const found = this.#step(targets, hashKey(customId));
      if (found !== undefined || clock.monotonic() >= endMs) return found ?? true;
    }
  }

  clear(): void {
    if (this.#timer !== undefined) this.#host.clock.clearTimeout(this.#timer);
    this.#timer = undefined;
    this.#indexes.clear();
    this.#idCount = 0;
  }

  /** Returns `undefined` if more messages must be read. */
  #step(targets: readonly string[], hash: number): boolean | undefined {
    const reader = new StepReader(this.#shard, this.#host.clock);
    let count = 0;
    for (const line of targets.values().flatMap((one) => this.#shard.machine.transitLines(one))) {
      const index = this.#indexOf(line);
      const known = index.offsets.get(hash);
      if (known !== undefined && line.has(known)) return true;
      for (const { offset, entryIndex, position } of line.from(index.end)) {
        if (++count > STEP_COUNT_MAX || count > 1 && reader.pauseBefore(entryIndex)) {
          return undefined;
        }
        if (this.#idCount >= IDS_MAX && !this.#evictBeside(line)) return true;
        const data = reader.read(entryIndex, position);
        const id = customIdOf(decodeMessage(data, reader.bounds.start, reader.bounds.end).headers);
        index.end = offset + 1;
        if (id === undefined) continue;
        const own = hashKey(id);
        if (!index.offsets.delete(own)) this.#idCount++;
        index.offsets.set(own, offset);
        if (own === hash) return true;
      }
    }
    return false;
  }

  /** The index of a line, without the messages that have left it. */
  #indexOf(line: TransitLine): Index {
    const index = this.#indexes.get(line.id) ?? { end: 0, offsets: new Map<number, number>() };
    this.#indexes.delete(line.id);
    this.#indexes.set(line.id, index);
    this.#timer ??= this.#host.clock.setTimeout(() => this.clear(), KEEP_MS);
    for (const [hash, offset] of index.offsets) {
      if (line.has(offset)) break;
      index.offsets.delete(hash);
      this.#idCount--;
    }
    return index;
  }

  /** Drops the indexes of other lines until another id fits. Returns whether it does. */
  #evictBeside(line: TransitLine): boolean {
    for (const [id, { offsets }] of this.#indexes) {
      if (id === line.id || this.#idCount < IDS_MAX) break;
      this.#indexes.delete(id);
      this.#idCount -= offsets.size;
    }
    return this.#idCount < IDS_MAX;
  }
}
