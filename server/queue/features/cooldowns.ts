/**
 * Cooldowns: pauses of one key, or of the whole partition, that end at a time.
 *
 * A cooldown only holds back deliveries. Its messages stay ready, so they keep their order and use
 * no attempt. `key_line.ts` treats a key with a cooldown as blocked.
 *
 * @module
 */

import { type Cooldown, PART_ITEMS_MAX, type PartOf } from "../../../format/machine_snapshot.ts";
import type { Messages } from "../messages/messages.ts";
import { DeadlineHeap } from "../structures/deadline_heap.ts";
import { invariant } from "../structures/invariant.ts";
import { hashKey, NO_KEY } from "../structures/key_hash.ts";
import { LargeMap } from "../structures/large_collections.ts";
import { countStep } from "../structures/work.ts";
import { FEATURE_DEFAULTS, type PartitionFeature } from "./feature.ts";
import { groupsOf } from "../structures/groups.ts";

/** The memory of a cooldown. */
export function cooldownBytes(key = ""): number {
  return 200 + 2 * key.length;
}

export class Cooldowns {
  memoryBytes = 0;
  readonly #messages: Messages;
  /** By the hash of their key; `NO_KEY` stands for the whole partition. */
  readonly #byHash = new LargeMap<number, Cooldown>();
  readonly #ends = new DeadlineHeap();

  constructor(messages: Messages) {
    this.#messages = messages;
  }

  get size(): number {
    return this.#byHash.size;
  }

  get firstDeadlineMs(): number {
    return this.#ends.firstDeadlineMs ?? Infinity;
  }

  /** The cooldown of a key, or else that of the whole partition. */
  get(key?: string): Cooldown | undefined {
    return this.#byHash.get(hashOf(key));
  }

  /** The key of a live message, if that key has a cooldown. */
  keyOf(offset: number): string | undefined {
    return this.#byHash.get(this.#messages.table.hashOf(offset))?.key;
  }

  /** Whether a live message may not be delivered. */
  covers(offset: number): boolean {
    return this.#byHash.has(NO_KEY) || this.#byHash.has(this.#messages.table.hashOf(offset));
  }

  /** Starts or extends a cooldown, and returns its end. */
  add(cooldown: Cooldown): number {
    const hash = hashOf(cooldown.key);
    const before = this.#byHash.get(hash);
    if (before !== undefined && before.untilMs >= cooldown.untilMs) return before.untilMs;
    this.memoryBytes += cooldownBytes(cooldown.key) - (before ? cooldownBytes(before.key) : 0);
    this.#byHash.set(hash, cooldown);
    this.#ends.set(hash, cooldown.untilMs);
    this.#messages.ensureKeyed()?.setCooldowns(this.#byHash);
    return cooldown.untilMs;
  }

  /** Ends the cooldown of a key, or else all, and returns their number. */
  lift(key?: string): number {
    const lifted = key === undefined ? this.list() : [this.get(key) ?? []].flat();
    for (const one of lifted) this.#end(hashOf(one.key));
    return lifted.length;
  }

  /** Ends up to `countMax` cooldowns that are due, and returns their number. */
  endDue(nowMs: number, countMax: number): number {
    let count = 0;
    for (; count < countMax && this.firstDeadlineMs <= nowMs; count++) {
      this.#end(this.#ends.firstId!);
    }
    return count;
  }

  /** Ends the cooldowns of keys if the queue now ignores keys. */
  applySettings(): void {
    this.#messages.ensureKeyed()?.setCooldowns(this.#byHash);
    for (const { key } of this.#messages.usesKeys ? [] : this.list()) {
      if (key !== undefined) this.#end(hashOf(key));
    }
  }

  /** In the order in which they end. */
  list(): Cooldown[] {
    return [...this.#byHash].sort(([a, one], [b, other]) => one.untilMs - other.untilMs || a - b)
      .map(([, cooldown]) => cooldown);
  }

  checkInvariants(): void {
    this.#ends.checkInvariants();
    invariant(this.#ends.size === this.size, "Every cooldown has a deadline");
  }

  #end(hash: number): void {
    countStep();
    this.memoryBytes -= cooldownBytes(this.#byHash.get(hash)!.key);
    this.#byHash.delete(hash);
    this.#ends.delete(hash);
    if (hash !== NO_KEY) this.#messages.keyed?.wake(hash);
  }
}

export const COOLDOWNS: PartitionFeature<Cooldowns, PartOf<"cooldowns">> = {
  ...FEATURE_DEFAULTS,
  create: (host) => new Cooldowns(host.messages),
  applySettings: (cooldowns) => cooldowns.applySettings(),
  isUnused: (cooldowns) => cooldowns.size === 0,
  isIdle: () => false,
  memoryBytes: (cooldowns) => cooldowns.memoryBytes,
  retainedBytes: (cooldowns) => ({ otherBytes: cooldowns.memoryBytes }),
  release: null,
  published: null,
  ending: null,
  purging: null,
  deadlines: {
    firstMs: (cooldowns) => cooldowns.firstDeadlineMs,
    advance: (cooldowns, _, nowMs, countMax) => cooldowns.endDue(nowMs, countMax),
  },
  logEntries: null,
  retention: null,
  checkInvariants: (cooldowns) => cooldowns.checkInvariants(),
  capture: (cooldowns) =>
    groupsOf(cooldowns.list(), PART_ITEMS_MAX).map((some) => ({
      kind: "cooldowns",
      cooldowns: some,
    })),
  parts: {
    cooldowns: {
      restore: (cooldowns, part) => part.cooldowns.forEach((one) => cooldowns.add(one)),
      moved: ({ kind, cooldowns }, { shiftMs }) => ({
        kind,
        cooldowns: cooldowns.map((one) => ({ ...one, untilMs: one.untilMs + shiftMs })),
      }),
      restored: null,
      retains: null,
      needs: { feature: "cooldowns", subject: "Cooldowns" },
    },
  },
};

function hashOf(key: string | undefined): number {
  return key === undefined ? NO_KEY : hashKey(key);
}
