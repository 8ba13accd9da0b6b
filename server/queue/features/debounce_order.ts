/**
 * Debouncing in a queue with key order: a later message of a key ends the burst of the key's
 * debounced message (`debounce.ts`). That message becomes ready, so it precedes the later one. It
 * is no longer replaced either, because its replacement would follow the later message.
 *
 * A key thus has at most one burst that can continue: that of its last message.
 *
 * @module
 */

import { hasFeature } from "../../../format/feature_level.ts";
import { PART_ITEMS_MAX, type PartOf } from "../../../format/machine_snapshot.ts";
import type { StoredSettings } from "../../../format/settings.ts";
import type { Messages } from "../messages/messages.ts";
import { invariant } from "../structures/invariant.ts";
import { NO_KEY } from "../structures/key_hash.ts";
import { LargeMap } from "../structures/large_collections.ts";
import { OffsetSet } from "../structures/offset_set.ts";
import { FEATURE_DEFAULTS, type FeatureHost, type PartitionFeature } from "./feature.ts";
import { groupsOf } from "../structures/groups.ts";

/** The memory of an entry in the map. */
const ENTRY_BYTES = 80;

/** Whether debounced messages keep their place in their key's order. */
export function ordersBursts({ identity: { settings }, shard }: FeatureHost): boolean {
  return hasFeature(shard.level, "debounceKeys")
    ? settings.order === "key"
    : (settings as StoredSettings).orderedDebounce === true;
}

/** The live debounced messages that are the last of their key. */
export class OpenBursts {
  readonly offsets: OffsetSet = new OffsetSet();
  readonly #byHash = new LargeMap<number, number>();
  readonly #table: Messages["table"];

  constructor(messages: Messages) {
    this.#table = messages.table;
  }

  add(offset: number): void {
    const hash = this.#table.hashOf(offset);
    if (hash === NO_KEY) return;
    this.#byHash.set(hash, offset);
    this.offsets.add(offset);
  }

  /** Ends the burst of the key of a message, and returns the burst's offset if there was one. */
  endForKeyOf(offset: number): number | undefined {
    const hash = this.#table.hashOf(offset);
    const last = this.#byHash.get(hash);
    if (last === undefined) return undefined;
    this.#byHash.delete(hash);
    this.offsets.delete(last);
    return last;
  }

  clear(): void {
    this.#byHash.clear();
    this.offsets.clear();
  }

  checkInvariants(): void {
    invariant(
      this.#byHash.size === this.offsets.size &&
        [...this.offsets].every((one) => this.#byHash.get(this.#table.hashOf(one)) === one),
      "An open burst is a live message, indexed by its key",
    );
  }
}

export const DEBOUNCE_ORDER: PartitionFeature<OpenBursts, PartOf<"openBursts">> = {
  ...FEATURE_DEFAULTS,
  create: (host) => new OpenBursts(host.messages),
  applySettings(bursts, host) {
    if (!ordersBursts(host)) bursts.clear();
  },
  isUnused: (bursts) => bursts.offsets.size === 0,
  isIdle: (bursts) => bursts.offsets.size === 0,
  memoryBytes: ({ offsets }) => offsets.memoryBytes + offsets.size * ENTRY_BYTES,
  retainedBytes: null,
  release: null,
  published: null,
  ending(bursts, _, offset) {
    if (bursts.offsets.has(offset)) bursts.endForKeyOf(offset);
  },
  purging: (bursts) => bursts.clear(),
  logEntries: null,
  retention: null,
  checkInvariants: (bursts) => bursts.checkInvariants(),
  capture: (bursts) => groupsOf(bursts.offsets.capture(), PART_ITEMS_MAX).map((some) => ({
    kind: "openBursts",
    offset: Float64Array.from(some),
  })),
  parts: {
    openBursts: {
      restore: (bursts, part) => part.offset.forEach((offset) => bursts.add(offset)),
      moved: null,
      restored: null,
      retains: null,
      needs: { feature: "orderedDebounce", subject: "Ordered debounces" },
    },
  },
};
