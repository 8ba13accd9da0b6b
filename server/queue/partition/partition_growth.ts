/**
 * The state of a partition while partitions are being added to its queue.
 *
 * An old partition drains: the messages that it had when the queue grew must be gone. Until all old
 * partitions are drained, the new ones hold back keyed messages, because older messages with the
 * same key may be elsewhere. The new partitions also inherit the deduplication windows of the old
 * ones.
 *
 * A cooldown or the retries of a message can keep an old partition from draining for a day, and a
 * dead letter that blocks its key can do so forever. Once each old partition has drained except for
 * such keys, the new ones therefore hold back only those keys.
 *
 * @module
 */

import { hasFeature } from "../../../format/feature_level.ts";
import { BLOCKED_KEYS } from "../features/blocked_keys.ts";
import { COOLDOWNS } from "../features/cooldowns.ts";
import { DEBOUNCE_ORDER } from "../features/debounce_order.ts";
import { DEDUPLICATION } from "../features/deduplication.ts";
import type { FeatureHost } from "../features/feature.ts";
import { invariant } from "../structures/invariant.ts";
import type { PartitionPart } from "../../../format/machine_snapshot.ts";
import { MessageState } from "../messages/message_table.ts";
import type { DedupWindow } from "../messages/dedup_windows.ts";
import { hashKey, NO_KEY } from "../structures/key_hash.ts";
import { LargeMap, LargeSet } from "../structures/large_collections.ts";

/** The growth fields of the partition's snapshot header. */
type GrowthPart = Pick<
  PartitionPart,
  "drainTo" | "inheritedFrom" | "awaitedKeys" | "uniqueKeys" | "liftedKeys"
>;

/** One check of `isDrained` scans at most this many delayed messages. */
const SCAN_COUNT_MAX = 4_096;

/** With more paused keys than this in an old partition, the new ones hold back all keys. */
const AWAITED_KEYS_MAX = 1_000;

/**
 * How many lifted cooldowns a new partition stores. Only a recent lift can arrive before the old
 * partition's handover of that cooldown.
 */
const LIFTED_KEYS_MAX = 1_000;

export class PartitionGrowth {
  /** Whether the last check of `isDrained` stopped at its limit, so that the next one continues. */
  isScanning = false;
  /** Its `growingFrom` is set. */
  readonly #partition: FeatureHost;
  /** In an old partition: it is drained when the messages below this offset are gone. */
  #drainTo: number | undefined;
  /**
   * In a new partition: the numbers of the old partitions that have sent all their deduplication
   * windows.
   */
  readonly #inheritedFrom = new LargeSet<number>();
  /**
   * Earlier checks found only exempt messages below this offset. One that has become due since is
   * treated like one that becomes due after the growth. This is not part of the replicated state.
   */
  #exemptBelow = 0;
  /** In a new partition, by old partition: the hashes of the keys that have yet to drain there. */
  readonly #awaited = new LargeMap<number, readonly number[]>();
  /**
   * In a new partition, by old partition: the hashes of the keys that still have a message with
   * `unique` there.
   */
  readonly #unique = new LargeMap<number, readonly number[]>();
  /** All hashes in `#unique`, once every old partition has reported. */
  #heldUnique: ReadonlySet<number> | undefined;
  /**
   * In a new partition: the hashes of the keys whose cooldowns were lifted, or `NO_KEY` for all.
   */
  #lifted: readonly number[] = [];
  /** The progress of `undrainedKeys`, and the paused keys that it found. Not replicated. */
  #scannedBelow = 0;
  readonly #pausedKeys = new LargeSet<string>();
  readonly #stalledHashes = new LargeSet<number>();

  constructor(partition: FeatureHost) {
    this.#partition = partition;
    if (!this.isNew) this.#drainTo = partition.messages.nextOffset;
  }

  /** Whether the partition is one of those being added. */
  get isNew(): boolean {
    const { number, growingFrom } = this.#partition.identity;
    return number >= growingFrom!;
  }

  /** Whether other partitions wait for this one to drain. */
  get mustDrain(): boolean {
    return this.#drainTo !== undefined;
  }

  /**
   * Whether its messages from before the queue grew are gone. Messages published with a delay are
   * exempt, because they have no position in their key's order. A message with a deduplication key
   * is not exempt, because duplicates must be detected in its partition.
   */
  get isDrained(): boolean {
    const end = this.#drainTo;
    this.isScanning = false;
    if (end === undefined) return false;
    const { messages, features, shard: { nowMs } } = this.#partition;
    if (!this.#blockedHashes(end).next().done) return false;
    if (messages.lowOffset >= end) return true;
    if (messages.oldestReady < end) return false;
    if (features.get(DEDUPLICATION)?.hasLiveKeysBelow(end, nowMs)) return false;
    let count = 0;
    for (const offset of messages.table.offsets(this.#exemptBelow, end)) {
      if (count++ === SCAN_COUNT_MAX) {
        this.#exemptBelow = offset;
        this.isScanning = true;
        return false;
      }
      if (!this.#isExempt(offset)) return false;
    }
    return true;
  }

  /** Makes the drain wait for a redriven message, if it waited for the dead letter. */
  extendDrain(formerOffset: number, offset: number): void {
    if (formerOffset < (this.#drainTo ?? 0)) this.#drainTo = offset + 1;
  }

  /** The hashes of the keys that are blocked by a message from below an offset. */
  *#blockedHashes(end: number): Generator<number> {
    const blockers = this.#partition.features.get(BLOCKED_KEYS)?.byToken.values() ?? [];
    for (const { hash, offset } of blockers) if (offset < end) yield hash;
  }

  /**
   * The keys that the last list of `undrainedKeys` omits, because only their hashes are known: they
   * have waited for a retry or a dead letter.
   */
  get stalledHashes(): number[] {
    return [...this.#stalledHashes];
  }

  /**
   * In an old partition that has drained except for keys with a cooldown: those keys. A key stays
   * listed until its messages are gone, even if its cooldown ends, so the list only shrinks. Each
   * call continues the scan of the previous one.
   */
  undrainedKeys(): string[] | undefined {
    const end = this.#drainTo;
    const { messages, features, shard } = this.#partition;
    if (end === undefined || !messages.usesKeys || messages.oldestFresh < end) return undefined;
    const paused = this.#pausedKeys;
    const stalled = this.#stalledHashes;
    const blocked = new LargeSet(this.#blockedHashes(end).take(AWAITED_KEYS_MAX + 1));
    for (const hash of blocked) stalled.add(hash);
    if (stalled.size > AWAITED_KEYS_MAX) return void this.#restartScan();
    let count = 0;
    for (const offset of messages.table.offsets(this.#scannedBelow, end)) {
      this.#scannedBelow = offset;
      if (count++ === SCAN_COUNT_MAX) return undefined;
      if (this.#isExempt(offset)) continue;
      const key = features.get(COOLDOWNS)?.keyOf(offset);
      const hash = messages.table.hashOf(offset);
      const isStalled = stalled.has(hash) || stalled.size < AWAITED_KEYS_MAX &&
          messages.keyed?.isRetrying(hash) && hasFeature(shard.level, "blockedKeys");
      if (key === undefined && isStalled) {
        stalled.add(hash);
        continue;
      }
      if (key === undefined || paused.size === AWAITED_KEYS_MAX && !paused.has(key)) {
        return undefined;
      }
      paused.add(key);
    }
    this.#scannedBelow = end;
    // A key that has not moved can get new messages, which must not put it back on the list.
    for (const key of [...paused]) {
      if (!messages.keyed?.hasMessages(hashKey(key))) paused.delete(key);
    }
    for (const hash of [...stalled]) {
      if (!blocked.has(hash) && !messages.keyed?.hasMessages(hash)) stalled.delete(hash);
    }
    return [...paused];
  }

  #restartScan(): void {
    this.#stalledHashes.clear();
    this.#scannedBelow = 0;
  }

  /**
   * In an old partition for which `undrainedKeys` returns a list: for each key of its earlier
   * messages with `unique`, the offset of one, if all those keys are paused or stalled. Unlike that
   * list, this one covers delayed messages.
   */
  uniqueOffsets(): number[] | undefined {
    const { features, messages } = this.#partition;
    const byHash = new LargeMap<number, number>();
    const isComplete = features.get(DEDUPLICATION)?.everyOwnerBelow(this.#drainTo!, (offset) => {
      const hash = messages.table.hashOf(offset);
      const isPaused = features.get(COOLDOWNS)?.keyOf(offset) !== undefined;
      return (isPaused || this.#stalledHashes.has(hash)) &&
        byHash.set(hash, offset).size <= AWAITED_KEYS_MAX;
    });
    return isComplete === false ? undefined : [...byHash.values()];
  }

  /**
   * Whether the drain need not wait for a message, because a delay has taken it out of its key's
   * order. The queue's default delay and an ordered debounce keep a message in that order.
   */
  #isExempt(offset: number): boolean {
    const { messages: { table }, features, shard, identity: { settings } } = this.#partition;
    const untilMs = settings.delayMs > 0 ? shard.nowMs + settings.delayMs : 0;
    return table.stateOf(offset) === MessageState.delayed && table.deliveryCountOf(offset) === 0 &&
      table.dueMsOf(offset)! > untilMs && !features.get(DEBOUNCE_ORDER)?.offsets.has(offset);
  }

  /**
   * Records that an old partition has drained except for some keys. Reports can arrive out of
   * order, but a drained key stays drained, so only the keys in all of them are awaited.
   */
  awaitOnly(from: number, hashes: readonly number[], uniqueHashes?: readonly number[]): void {
    if (!this.isNew) return;
    const awaited = this.#narrow(this.#awaited, from, hashes);
    if (awaited !== undefined) this.#partition.messages.hold(true, awaited);
    if (uniqueHashes !== undefined) {
      this.#heldUnique = this.#narrow(this.#unique, from, uniqueHashes);
    }
  }

  /** Adds a report, and returns the hashes of all old partitions once each has reported. */
  #narrow(
    reports: LargeMap<number, readonly number[]>,
    from: number,
    hashes: readonly number[],
  ): Set<number> | undefined {
    const reported = new LargeSet(hashes);
    reports.set(from, (reports.get(from) ?? hashes).filter((one) => reported.has(one)));
    if (reports.size !== this.#partition.identity.growingFrom) return undefined;
    return new LargeSet([...reports.values()].flat());
  }

  /**
   * In a new partition: whether an old one may have a message with `unique` for a partitioning key.
   */
  holdsUnique(key: string): boolean {
    return this.#heldUnique?.has(hashKey(key)) ?? true;
  }

  /**
   * Whether it accepts messages with a deduplication window. A new partition must first inherit the
   * entries of all old ones.
   */
  get hasAllWindows(): boolean {
    return !this.isNew || this.#inheritedFrom.size === this.#partition.identity.growingFrom;
  }

  /**
   * Adds deduplication windows from an old partition. Batches that arrive after that partition's
   * last one are late duplicates, whose windows may have ended, so they are ignored.
   */
  inherit(from: number, texts: Iterable<DedupWindow>, isLast: boolean, isHashed: boolean): void {
    if (!this.isNew || this.#inheritedFrom.has(from)) return;
    const { features, shard } = this.#partition;
    features.ensure(DEDUPLICATION).inherit(texts, isHashed, shard.nowMs);
    if (isLast) this.#inheritedFrom.add(from);
  }

  /** Records that the cooldown of a key, or else every cooldown, was lifted. */
  recordLift(key: string | undefined): void {
    if (!this.inheritsCooldown(key)) return;
    const hash = key === undefined ? NO_KEY : hashKey(key);
    this.#lifted = [...this.#lifted, hash].slice(-LIFTED_KEYS_MAX);
  }

  /**
   * Whether this partition accepts a cooldown that an old partition hands over. The cooldown may
   * have been lifted before the handover arrives, and must then stay lifted. Clients start later
   * cooldowns directly in the new partition.
   */
  inheritsCooldown(key: string | undefined): boolean {
    if (!this.isNew || this.#lifted.includes(NO_KEY)) return false;
    return key === undefined || !this.#lifted.includes(hashKey(key));
  }

  /** Its fields in the partition's snapshot header. */
  get part(): GrowthPart {
    const from = this.#inheritedFrom;
    return {
      ...(this.#drainTo === undefined ? {} : { drainTo: this.#drainTo }),
      ...(from.size === 0 ? {} : { inheritedFrom: Uint32Array.from(from) }),
      ...(this.#awaited.size === 0 ? {} : { awaitedKeys: [...this.#awaited] }),
      ...(this.#unique.size === 0 ? {} : { uniqueKeys: [...this.#unique] }),
      ...(this.#lifted.length === 0 ? {} : { liftedKeys: this.#lifted }),
    };
  }

  restore(part: GrowthPart): void {
    const { drainTo, inheritedFrom = new Uint32Array(), awaitedKeys = [], uniqueKeys = [] } = part;
    this.#drainTo = drainTo;
    this.#lifted = part.liftedKeys ?? [];
    for (const number of inheritedFrom) this.#inheritedFrom.add(number);
    for (const [from, hashes] of awaitedKeys) this.awaitOnly(from, hashes);
    for (const [from, hashes] of uniqueKeys) {
      this.#heldUnique = this.#narrow(this.#unique, from, hashes);
    }
  }

  checkInvariants(): void {
    invariant(
      this.#partition.messages.isHolding === this.isNew && !(this.isNew && this.mustDrain),
      "A partition of a growing queue either holds messages back or drains",
    );
  }
}
