/**
 * Exchanges single log entries between the replicas of a shard, to repair corrupt segments. A
 * committed entry has the same bytes on every replica, so any peer that has applied it can send it.
 * The exception is a trimmed entry, which serves only the states from its snapshot on.
 * A replica that was set aside (`replica_repair.ts`) requests any entry, and proves its identity.
 *
 * @module
 */

import type { NodeId } from "../../../raft/mod.ts";
import {
  CorruptRecordError,
  decodeRecords,
  encodeRecords,
  type RecordEntry,
} from "../../../storage/mod.ts";
import {
  encodeEntriesRequest,
  encodeEntriesResponse,
  type EntriesResponse,
  requestedEntriesMax,
  trimmedAtIndex,
} from "../../../lib/wire/mod.ts";
import type { ShardHost } from "../cluster/shard_host.ts";
import type { RunningShard } from "../common/running_shard.ts";

/** The size of a response, unless its only record is larger. */
const RESPONSE_BYTES_MAX = 256 << 10;

/** How long to wait for a peer before trying the next. */
const TIMEOUT_MS = 10_000;

/** Shorter, because these requests follow a start, when peers that are starting too drop them. */
const ANY_TIMEOUT_MS = 2_000;

interface Request {
  readonly isAny: boolean;
  readonly to: NodeId;
  readonly indexes: readonly number[];
  readonly end: (entries: readonly RecordEntry[]) => void;
}

type Filter = (entries: readonly RecordEntry[]) => readonly RecordEntry[];

/** The prefix of the entries that has all messages that the state at `index` needs. */
export function usableAt(index: number, entries: readonly RecordEntry[]): readonly RecordEntry[] {
  const end = entries.findIndex(({ data }) => trimmedAtIndex(data) > index);
  return end < 0 ? entries : entries.slice(0, end);
}

export class EntryExchange {
  readonly #shard: RunningShard;
  readonly #host: ShardHost;
  #request: Request | undefined;
  /** Reads an entry of the replica that this one replaces. */
  readSetAside: ((index: number) => RecordEntry | undefined) | undefined;

  constructor(shard: RunningShard, host: ShardHost) {
    this.#shard = shard;
    this.#host = host;
  }

  /**
   * Fetches the entries of a prefix of `indexes` from the first peer that has any. Only one call
   * may be pending.
   *
   * @param termMax Their highest possible term, because the terms of archived entries are unknown.
   */
  async fetch(indexes: readonly number[], termMax: number): Promise<readonly RecordEntry[]> {
    // After a disk rollback, a peer may have committed other entries at these indexes.
    const isOwn = ({ index, term }: RecordEntry): boolean =>
      term <= termMax && term === (this.#shard.store.term(index) ?? term);
    return await this.#fetch(indexes, false, (entries) => entries.every(isOwn) ? entries : []);
  }

  /** Like `fetch()`, for entries that may be uncommitted. `proven` returns those to accept. */
  fetchAny(indexes: readonly number[], proven: Filter): Promise<readonly RecordEntry[]> {
    return this.#fetch(indexes, true, (entries) => proven(usableAt(0, entries)));
  }

  async #fetch(
    indexes: readonly number[],
    isAny: boolean,
    accepted: Filter,
  ): Promise<readonly RecordEntry[]> {
    const { members, levels } = this.#host;
    for (const node of members.others) {
      if (this.#shard.isClosed) break;
      if (levels.of(node) === undefined) continue;
      const entries = accepted(
        await this.#fetchFrom(node, indexes.slice(0, requestedEntriesMax), isAny),
      );
      if (entries.length > 0) return entries;
    }
    return [];
  }

  #fetchFrom(
    to: NodeId,
    indexes: readonly number[],
    isAny: boolean,
  ): Promise<readonly RecordEntry[]> {
    const { clock } = this.#host;
    return new Promise((resolve) => {
      const end = (entries: readonly RecordEntry[]): void => {
        clock.clearTimeout(timer);
        if (this.#request?.end === end) this.#request = undefined;
        resolve(entries);
      };
      const timer = clock.setTimeout(() => end([]), isAny ? ANY_TIMEOUT_MS : TIMEOUT_MS);
      this.#request = { isAny, to, indexes, end };
      if (!this.#host.send(to, [encodeEntriesRequest(this.#shard.id, indexes, isAny)])) end([]);
    });
  }

  /** Responds to a peer's request. A halted replica does too: it may have the only intact copy. */
  requested(from: NodeId, indexes: readonly number[], isAny = false): void {
    const shard = this.#shard;
    if (shard.isClosed && shard.failedEntry === undefined) return;
    const { store } = shard;
    const lastIndex = Math.min(isAny ? Infinity : shard.status().appliedIndex, store.lastIndex());
    const entries: RecordEntry[] = [];
    let bytes = 0;
    for (const index of indexes) {
      const own = index < store.reachIndex || index > lastIndex ? undefined : this.#read(index);
      const entry = own ?? (isAny ? this.readSetAside?.(index) : undefined);
      if (entry === undefined) break;
      bytes += entry.end - entry.start;
      if (bytes > RESPONSE_BYTES_MAX && entries.length > 0) break;
      entries.push(entry);
    }
    const response = { firstIndex: indexes[0]!, records: encodeRecords(entries) };
    this.#host.send(from, [encodeEntriesResponse(shard.id, response, isAny)]);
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
  responded(from: NodeId, { firstIndex, records }: EntriesResponse, isAny = false): void {
    const request = this.#request;
    if (request?.to !== from || request.isAny !== isAny || request.indexes[0] !== firstIndex) {
      return;
    }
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
