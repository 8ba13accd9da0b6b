/**
 * Exchanges single log entries between the replicas of a shard, to repair corrupt segments. A
 * committed entry has the same bytes on every replica, so any peer that has applied it can send it.
 *
 * @module
 */

import type { NodeId } from "../../raft/mod.ts";
import {
  CorruptRecordError,
  decodeRecords,
  encodeRecords,
  type RecordEntry,
} from "../../storage/mod.ts";
import {
  encodeEntriesRequest,
  encodeEntriesResponse,
  type EntriesResponse,
  requestedEntriesMax,
} from "../../wire/mod.ts";
import type { ShardHost } from "../cluster/shard_host.ts";
import type { RunningShard } from "../common/running_shard.ts";

/** The size of a response, unless its only record is larger. */
const RESPONSE_BYTES_MAX = 256 << 10;

/** How long to wait for a peer before trying the next. */
const TIMEOUT_MS = 10_000;

interface Request {
  readonly to: NodeId;
  readonly indexes: readonly number[];
  readonly end: (entries: readonly RecordEntry[]) => void;
}

export class EntryExchange {
  readonly #shard: RunningShard;
  readonly #host: ShardHost;
  #request: Request | undefined;

  constructor(shard: RunningShard, host: ShardHost) {
    this.#shard = shard;
    this.#host = host;
  }

  /**
   * Fetches the entries of a prefix of `indexes` from the first peer that has any. Only one call may
   * be pending.
   *
   * @param termMax Their highest possible term, because the terms of archived entries are unknown.
   */
  async fetch(indexes: readonly number[], termMax: number): Promise<readonly RecordEntry[]> {
    // After a disk rollback, a peer may have committed other entries at these indexes.
    const isOwn = ({ index, term }: RecordEntry): boolean =>
      term <= termMax && term === (this.#shard.store.term(index) ?? term);
    for (const node of this.#host.members.others) {
      if (this.#shard.isClosed) break;
      const entries = await this.#fetchFrom(node, indexes.slice(0, requestedEntriesMax));
      if (entries.length > 0 && entries.every(isOwn)) return entries;
    }
    return [];
  }

  #fetchFrom(to: NodeId, indexes: readonly number[]): Promise<readonly RecordEntry[]> {
    const { clock } = this.#host;
    return new Promise((resolve) => {
      const end = (entries: readonly RecordEntry[]): void => {
        clock.clearTimeout(timer);
        this.#request = undefined;
        resolve(entries);
      };
      const timer = clock.setTimeout(() => end([]), TIMEOUT_MS);
      this.#request = { to, indexes, end };
      if (!this.#host.send(to, [encodeEntriesRequest(this.#shard.id, indexes)])) end([]);
    });
  }

  /** Responds to a peer's request. A halted replica does too: it may have the only intact copy. */
  requested(from: NodeId, indexes: readonly number[]): void {
    const shard = this.#shard;
    if (shard.isClosed && shard.failedEntry === undefined) return;
    const { store } = shard;
    const { appliedIndex } = shard.status();
    const entries: RecordEntry[] = [];
    let bytes = 0;
    for (const index of indexes) {
      if (index < store.reachIndex || index > Math.min(appliedIndex, store.lastIndex())) break;
      const entry = this.#read(index);
      if (entry === undefined) break;
      bytes += entry.end - entry.start;
      if (bytes > RESPONSE_BYTES_MAX && entries.length > 0) break;
      entries.push(entry);
    }
    const response = { firstIndex: indexes[0]!, records: encodeRecords(entries) };
    this.#host.send(from, [encodeEntriesResponse(shard.id, response)]);
  }

  #read(index: number): RecordEntry | undefined {
    try {
      return this.#shard.store.entry(index);
    } catch (error) {
      // Compaction may have dropped the entry, which the store reports as corruption.
      if (!(error instanceof CorruptRecordError)) this.#shard.failOnCorruption(error);
      return undefined;
    }
  }

  /**
   * Handles a peer's response. One to an earlier request is ignored.
   *
   * @throws {MalformedRecordError} If the records are corrupt.
   */
  responded(from: NodeId, { firstIndex, records }: EntriesResponse): void {
    const request = this.#request;
    if (request?.to !== from || request.indexes[0] !== firstIndex) return;
    const entries = decodeRecords(records.slice(), true);
    if (entries.every(({ index }, i) => index === request.indexes[i])) request.end(entries);
  }

  /** Ends a request to a peer whose connection broke. */
  lost(node: NodeId): void {
    if (this.#request?.to === node) this.#request.end([]);
  }

  close(): void {
    this.#request?.end([]);
  }
}
