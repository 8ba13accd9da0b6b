/**
 * Round-robin by key in the reference model: a list of the keys in line. Every query scans all
 * messages.
 *
 * @module
 */

import { hashKey, NO_KEY } from "../structures/key_hash.ts";
import type { QueueSettings } from "../../../format/settings.ts";

interface KeyedMessage {
  readonly offset: number;
  readonly key: string | undefined;
  readonly state: string;
  readonly deliveryCount: number;
  readonly priority: number;
}

type Messages = readonly KeyedMessage[];

/** A key, or `undefined` for the group of unkeyed messages. */
type Key = string | undefined;

/** A token bucket's refill time per token, and when its next token is available. */
export function pace(
  rate: number,
  burst: number,
  level: number,
): { tokenMs: number; freeAtMs(fullAtMs: number): number } {
  if (rate === 0) return { tokenMs: 0, freeAtMs: () => 0 };
  const isStrict = burst === 0 && rate >= 1 && level >= 3;
  const tokenMs = (isStrict ? 1_026 : 1_000) / rate;
  const fillMs = isStrict
    ? tokenMs + 25
    : burst > 0
    ? Math.max(1, burst) * tokenMs
    : Math.max(1_000, tokenMs);
  return { tokenMs, freeAtMs: (fullAtMs) => Math.round(fullAtMs - fillMs + tokenMs) };
}

export class KeyModel {
  turns: Key[] = [];
  /** The throttled keys, and when they resume. */
  rests = new Map<string, number>();
  /** When each cooldown ends. That of `undefined` pauses the whole partition. */
  readonly cooldowns = new Map<Key, number>();
  /** The only keys that a growth holds back, once every old partition has reported its own. */
  awaited: readonly string[] | undefined;
  /** The dead letters that block their keys, oldest first. */
  blockers: { readonly token: string; readonly key: string; readonly offset: number }[] = [];
  /** The offsets whose keys have yet to be read from the log, after an edit to key order. */
  unindexed: { readonly from: number; readonly end: number } | undefined;
  /** When a key's bucket is full. */
  #fullAtMs = new Map<string, number>();
  /** The delivered messages that belong to their key's run. */
  readonly #inRuns = new Set<number>();
  #settings: QueueSettings;

  readonly #shard: { readonly level: number };

  constructor(settings: QueueSettings, shard: { readonly level: number }) {
    this.#shard = shard;
    this.#settings = settings;
  }

  /** Whether the keys of new messages affect delivery. */
  get usesKeys(): boolean {
    const { order, fairKeys, keyConcurrency, keyRatePerSecond } = this.#settings;
    return order === "key" || fairKeys || keyConcurrency > 0 || keyRatePerSecond > 0;
  }

  /** Whether unkeyed messages share one turn with the keys. */
  get isFair(): boolean {
    const { fairKeys, keyConcurrency, keyRatePerSecond } = this.#settings;
    return this.#shard.level < 7 || fairKeys || keyConcurrency > 0 || keyRatePerSecond > 0;
  }

  /**
   * Without fair queuing: the next message of the key whose turn it is, and those of all
   * deliverable keys that have a priority.
   */
  candidates<T extends KeyedMessage>(messages: readonly T[]): { inLine?: T; urgent: T[] } {
    const isDeliverable = (key: Key) => key !== undefined && this.#isDeliverable(messages, key);
    while (this.turns.length > 0 && !isDeliverable(this.turns[0])) this.turns.shift();
    const ready = messages.filter(({ state }) => state === "ready");
    const heads = this.turns.filter(isDeliverable).map((key) => this.first(ready, key!));
    return { ...heads[0] && { inLine: heads[0] }, urgent: heads.filter((one) => one.priority > 0) };
  }

  /** Removes the chosen blockers, oldest first. */
  unblock(messages: Messages, isChosen: (token: string) => boolean): void {
    for (const blocker of this.blockers.filter(({ token }) => isChosen(token))) {
      this.blockers = this.blockers.filter((other) => other !== blocker);
      this.wake(messages, blocker.key);
    }
  }

  update(messages: Messages, settings: QueueSettings): void {
    const isUnused = !this.usesKeys &&
      !messages.some(({ key, state }) =>
        key !== undefined && ["ready", "delayed", "leased"].includes(state)
      );
    const { concurrency, order, keyRatePerSecond: rate } = this.#limits;
    this.#settings = settings;
    if (isUnused) this.purge();
    const now = this.#limits;
    const isSameRate = now.keyRatePerSecond === rate;
    if (now.order !== "key") this.#inRuns.clear();
    if (now.concurrency === concurrency && now.order === order && isSameRate) return;
    if (now.keyRatePerSecond === 0 || !isSameRate && rate < 1) this.#fullAtMs.clear();
    this.rests.clear();
    const keys = [...new Set(messages.map(({ key }) => key))].filter((key) => key !== undefined);
    for (const key of keys.sort((a, b) => hashKey(a) - hashKey(b))) this.wake(messages, key);
  }

  /** Adds a deliverable key to the line, unless it is there already or throttled. */
  wake(messages: Messages, key: Key): void {
    if (key === undefined || this.rests.has(key) || this.turns.includes(key)) return;
    if (this.#isDeliverable(messages, key)) this.turns.push(key);
  }

  /** Returns the next key, and ends its turn. */
  next(messages: Messages, nowMs: number): { key: Key } | "nobody" {
    const others = messages.filter(({ key, state }) => key === undefined && state === "ready");
    if (others.length > 0 && !this.turns.includes(undefined)) this.turns.push(undefined);
    while (this.turns.length > 0) {
      const key = this.turns.shift();
      if (key === undefined) {
        if (others.length > 1) this.turns.push(undefined);
        if (others.length > 0) return { key };
        continue;
      }
      if (!this.#isDeliverable(messages, key)) continue;
      const freeAtMs = this.freeAtMs(key);
      if (freeAtMs <= nowMs) return { key };
      this.rests.set(key, freeAtMs);
    }
    return "nobody";
  }

  /** When a key's rate limit allows the next delivery. */
  freeAtMs(key: string): number {
    return this.#pace.freeAtMs(this.#fullAtMs.get(key) ?? 0);
  }

  /**
   * The next ready message of a key: the oldest redelivery, or else the oldest of the highest
   * priority.
   */
  first<T extends KeyedMessage>(ready: readonly T[], key: string): T {
    const own = ready.filter((message) => message.key === key);
    const returned = own.find(({ deliveryCount }) => deliveryCount > 0);
    const top = Math.max(...own.map(({ priority }) => priority));
    return returned ?? own.find(({ priority }) => priority === top)!;
  }

  /** Records a delivery for a key. */
  taken(messages: Messages, message: KeyedMessage, nowMs: number): void {
    const { key } = message;
    this.joinRun(messages, message);
    const { keyRatePerSecond: rate } = this.#limits;
    if (key !== undefined && rate > 0) {
      this.#fullAtMs.set(key, Math.max(this.#fullAtMs.get(key) ?? 0, nowMs) + this.#pace.tokenMs);
    }
    this.wake(messages, key);
  }

  /**
   * The messages of a key that can be received together, starting at `first`. Excludes those behind
   * a leased or delayed message of the key's run.
   */
  run<T extends KeyedMessage>(messages: readonly T[], first: T): T[] {
    const { key } = first;
    if (key === undefined || this.#limits.order !== "key") return [first];
    const blocking = this.firstBlocking(messages, key);
    const run: T[] = [];
    const ready = messages.filter((message) => message.key === key && message.state === "ready");
    while (ready.length > 0) {
      const next = this.first(ready, key);
      if (blocking !== undefined && (next.deliveryCount === 0 || next.offset > blocking.offset)) {
        break;
      }
      run.push(...ready.splice(ready.indexOf(next), 1));
    }
    return run;
  }

  /** Whether a ready message is blocked by neither its key nor the key's rate limit. */
  letsGo(messages: Messages, { key, offset, deliveryCount }: KeyedMessage, nowMs: number): boolean {
    if (key === undefined) return true;
    const blocking = this.firstBlocking(messages, key);
    if (blocking !== undefined && (deliveryCount === 0 || offset > blocking.offset)) return false;
    return this.#isDeliverable(messages, key) && this.freeAtMs(key) <= nowMs;
  }

  /** Records messages as one run. */
  recordRun(run: Messages): void {
    for (const { offset } of run.length > 1 ? run : []) this.#inRuns.add(offset);
  }

  /** A delivered message that enters a state joins its key's run, if there is one. */
  joinRun(messages: Messages, { key, offset, deliveryCount }: KeyedMessage): void {
    if (key === undefined || deliveryCount === 0) return;
    if (this.begun(messages, key).length > 0) this.#inRuns.add(offset);
  }

  /** A run ends when its last message leaves its state. */
  leaveRun({ offset }: KeyedMessage): void {
    this.#inRuns.delete(offset);
  }

  /** The first leased or delayed message of a key's run. */
  firstBlocking<T extends KeyedMessage>(messages: readonly T[], key: string): T | undefined {
    return this.begun(messages, key).find(({ state }) => state !== "ready");
  }

  advanceTime(messages: Messages, nowMs: number): void {
    const due = [...this.rests].filter(([, untilMs]) => untilMs <= nowMs);
    due.sort(([a, atMs], [b, otherMs]) => atMs - otherMs || hashKey(a) - hashKey(b));
    for (const [key] of due) {
      this.rests.delete(key);
      this.wake(messages, key);
    }
  }

  /**
   * Ends up to `countMax` of the chosen cooldowns, in the order of their ends, and returns their
   * number.
   */
  endCooldowns(
    messages: Messages,
    isChosen: (key: Key, untilMs: number) => boolean,
    countMax = Infinity,
  ): number {
    const hashOf = (key: Key) => key === undefined ? NO_KEY : hashKey(key);
    const ended = [...this.cooldowns].filter((one) => isChosen(...one))
      .sort(([a, atMs], [b, otherMs]) => atMs - otherMs || hashOf(a) - hashOf(b))
      .slice(0, Math.max(0, countMax));
    for (const [key] of ended) {
      this.cooldowns.delete(key);
      this.wake(messages, key);
    }
    return ended.length;
  }

  setAwaited(messages: Messages, awaited: readonly string[] | undefined): void {
    const before = this.awaited ?? [];
    this.awaited = awaited;
    for (const key of before.toSorted((a, b) => hashKey(a) - hashKey(b))) this.wake(messages, key);
  }

  purge(): void {
    this.turns = [];
    this.rests.clear();
  }

  get #pace() {
    return pace(this.#settings.keyRatePerSecond, this.#settings.rateBurst, this.#shard.level);
  }

  get #limits() {
    const { order, keyConcurrency, keyRatePerSecond } = this.#settings;
    const concurrency = order === "key" ? 1 : keyConcurrency || Infinity;
    return { order, concurrency, keyRatePerSecond };
  }

  /** The live messages of a key's run. */
  begun<T extends KeyedMessage>(messages: readonly T[], key: string): T[] {
    return messages.filter(({ offset, key: own, state, deliveryCount }) =>
      own === key && this.#inRuns.has(offset) && deliveryCount > 0 &&
      ["ready", "delayed", "leased"].includes(state)
    );
  }

  #isDeliverable(messages: Messages, key: string): boolean {
    const own = messages.filter((message) => message.key === key);
    const { concurrency, order } = this.#limits;
    if (this.cooldowns.has(key) || this.awaited?.includes(key)) return false;
    if (this.blockers.some((blocker) => blocker.key === key)) return false;
    if (this.begun(messages, key)[0]?.state === "ready") return true;
    const isBlocked = order === "key" &&
      own.some(({ state, deliveryCount }) => state === "delayed" && deliveryCount > 0);
    return own.some(({ state }) => state === "ready") && !isBlocked &&
      own.filter(({ state }) => state === "leased").length < concurrency;
  }
}
