/**
 * Deduplication windows in the reference model: a list that every query scans.
 *
 * @module
 */

import type { CommandOf, MessageDetails } from "../../../format/commands.ts";
import type { ModelShard } from "./model_shard.ts";
import type { Duplicate } from "../../../format/replies.ts";

/** A deduplication key, and its first message. */
interface ModelDedupWindow {
  readonly text: string;
  /** The token of its batch, for the window of a member. */
  readonly scope?: string | undefined;
  readonly digest: string | undefined;
  readonly endsMs: number;
  /** The location of that message. */
  readonly partition: number;
  readonly offset: number;
  readonly index: number;
  readonly term: number;
  /** Whether it began at feature level 4. */
  readonly isHashed?: boolean;
}

export class DedupWindowsModel {
  /** The old partitions of its growing queue whose entries it has inherited. */
  inheritedFrom: number[] = [];
  /** In insertion order. */
  #texts: ModelDedupWindow[] = [];
  /** The number of the partition. */
  readonly #partition: number;
  readonly #shard: ModelShard;

  constructor(partition: number, shard: ModelShard) {
    this.#partition = partition;
    this.#shard = shard;
  }

  get firstDeadlineMs(): number {
    return Math.min(...this.#texts.map(droppedMs));
  }

  /** Drops up to `countMax` expired entries, and returns their number. */
  dropExpired(countMax: number): number {
    const over = this.#texts.filter((one) => droppedMs(one) <= this.#shard.nowMs)
      .sort((a, b) => droppedMs(a) - droppedMs(b)).slice(0, Math.max(0, countMax));
    this.#texts = this.#texts.filter((one) => !over.includes(one));
    return over.length;
  }

  /** Returns the result for a message whose key has an open window, or else starts a window. */
  remember(
    asked: MessageDetails,
    { position, ...place }: Duplicate,
    scope?: string,
  ): Duplicate | undefined {
    const { unique: text, uniqueForMs, uniqueDigest: digest } = asked;
    if (text === undefined || uniqueForMs === undefined) return undefined;
    const { nowMs } = this.#shard;
    const first = this.#find(text, scope) ?? this.#find(text);
    if (first === undefined) {
      const partition = this.#partition;
      this.#add({ text, scope, digest, endsMs: nowMs + uniqueForMs, partition, ...place });
      return undefined;
    }
    const isPrefix = this.#shard.level >= 5 && digest?.at(-1) === "\x1f";
    const compared = isPrefix ? first.digest?.slice(0, digest.length) : first.digest;
    if (digest !== undefined && compared !== undefined && digest !== compared) {
      return { position, offset: 0, index: 0, term: 0, refusal: "uniqueConflict" };
    }
    const { offset, index, term, partition } = first;
    const where = partition === this.#partition ? {} : { partition };
    return { position, offset, index, term, ...where };
  }

  /** The window of an acked member applies outside its batch too. */
  acked(offset: number): void {
    const own = this.#texts.find((one) => one.scope !== undefined && one.offset === offset);
    if (own === undefined || own.endsMs <= this.#shard.nowMs || this.#find(own.text)) return;
    this.#add({ ...own, scope: undefined });
  }

  /** Adds entries from an old partition, up to its last batch. */
  inherit({ from, atMs, isLast, texts }: CommandOf<"inheritTexts">): void {
    if (this.inheritedFrom.includes(from)) return;
    const { nowMs } = this.#shard;
    for (const [at, text] of texts.texts.entries()) {
      const endsMs = texts.endsMs[at]! - atMs + nowMs;
      if (endsMs <= nowMs) continue;
      const [partition, offset] = [texts.partition[at]!, texts.offset[at]!];
      const known = this.#find(text);
      if (known !== undefined) {
        const isResent = known.partition === partition && known.offset === offset;
        if (this.#shard.level < 3 || isResent || known.endsMs >= endsMs) continue;
      }
      const [index, term] = [texts.index[at]!, texts.term[at]!];
      const digest = texts.digests[at] || undefined;
      this.#add({ text, digest, endsMs, partition, offset, index, term });
    }
    if (isLast) this.inheritedFrom.push(from);
  }

  /** Only a window that began at feature level 4 can end early. */
  shorten(text: string, forMs: number): void {
    const [one, endsMs] = [this.#find(text), this.#shard.nowMs + forMs];
    if (one?.isHashed && one.endsMs > endsMs) this.#add({ ...one, endsMs });
  }

  clear(): void {
    this.#texts = [];
  }

  /** From feature level 4, a key has one entry, whether or not its window has ended. */
  #add(added: ModelDedupWindow): void {
    this.#texts = this.#texts.filter((one) =>
      !(one.isHashed && one.text === added.text && one.scope === added.scope)
    );
    this.#texts.push({ ...added, isHashed: this.#shard.level >= 4 });
  }

  #find(text: string, scope?: string): ModelDedupWindow | undefined {
    return this.#texts.findLast((one) =>
      one.text === text && one.scope === scope && one.endsMs > this.#shard.nowMs
    );
  }
}

/** Entries are dropped in steps of ten seconds. */
function droppedMs({ endsMs }: ModelDedupWindow): number {
  return Math.ceil(endsMs / 10_000) * 10_000;
}
