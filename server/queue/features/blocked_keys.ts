/**
 * Keys that wait for a dead letter.
 *
 * In a queue with key order, a message that runs out of attempts is dead-lettered like any other,
 * so every interface treats it as a failed job. Its key stays blocked while that dead letter
 * exists. The same holds for a reject with `blocksKey`.
 *
 * The dead letter has a token as its deduplication key, and a redrive keeps it. The message that
 * returns with the token frees the key, and is delivered first. If the dead letter ends in any
 * other way, `server/broker/reconcilers/keys/blocked_key_reconciler.ts` frees the key.
 *
 * @module
 */

import type { MessageDetails } from "../../../format/commands.ts";
import { hasFeature } from "../../../format/feature_level.ts";
import { PART_ITEMS_MAX, type PartOf } from "../../../format/machine_snapshot.ts";
import { routeTargetOf } from "../../../format/rules/dead_letter_route.ts";
import { BLOCK_TOKEN_PREFIX, type KeyBlocker } from "../../../format/transfer.ts";
import type { Messages } from "../messages/messages.ts";
import { NO_KEY } from "../structures/key_hash.ts";
import { LargeMap } from "../structures/large_collections.ts";
import { FEATURE_DEFAULTS, type FeatureHost, type PartitionFeature } from "./feature.ts";
import { groupsOf } from "../structures/groups.ts";

/** The memory of a blocker, with its token and its entries in both maps. */
const BLOCKER_BYTES = 400;

/**
 * The token with which a message blocks its key if it is dead-lettered now; `undefined` if it
 * would not. Only a dead-letter queue keeps a message for a redrive, and an SQS FIFO queue frees
 * the message group.
 */
export function blockTokenOf(host: FeatureHost, offset: number): string | undefined {
  const { identity: { id, queueName, settings }, messages, shard } = host;
  const blocks = settings.order === "key" && messages.table.hashOf(offset) !== NO_KEY &&
    routeTargetOf(settings) === undefined && !queueName.endsWith(".fifo") &&
    hasFeature(shard.level, "blockedKeys");
  // The time tells it from a token that was restored from another cluster.
  return blocks ? `${BLOCK_TOKEN_PREFIX}${id}/${offset}/${shard.nowMs}` : undefined;
}

export class BlockedKeys {
  /** Oldest first. */
  readonly byToken = new LargeMap<string, KeyBlocker>();
  /** A key has several blockers only if its messages were received together. */
  readonly byHash = new LargeMap<number, readonly KeyBlocker[]>();
  readonly #messages: Messages;

  constructor(messages: Messages) {
    this.#messages = messages;
  }

  /**
   * The blocker whose place a new message takes, if any. A redrive never debounces, and an open
   * burst must keep its key.
   */
  replacedBy({ unique = "", debounceMs }: MessageDetails): KeyBlocker | undefined {
    return debounceMs === undefined ? this.byToken.get(unique) : undefined;
  }

  add(blocker: KeyBlocker): void {
    this.byToken.set(blocker.token, blocker);
    const others = this.byHash.get(blocker.hash) ?? [];
    this.byHash.set(blocker.hash, [...others, blocker]);
    if (others.length === 0) this.#messages.ensureKeyed()?.block(blocker.hash, this.byHash);
  }

  /** Removes a blocker, if present. */
  delete(token: string): void {
    const hash = this.byToken.get(token)?.hash;
    if (hash === undefined) return;
    this.byToken.delete(token);
    const others = this.byHash.get(hash)!.filter((other) => other.token !== token);
    if (others.length > 0) return void this.byHash.set(hash, others);
    this.byHash.delete(hash);
    this.#messages.keyed?.unblock(hash);
  }
}

export const BLOCKED_KEYS: PartitionFeature<BlockedKeys, PartOf<"blockedKeys">> = {
  ...FEATURE_DEFAULTS,
  create: (host) => new BlockedKeys(host.messages),
  applySettings(blocked, { identity }) {
    if (identity.settings.order === "key") return;
    for (const token of [...blocked.byToken.keys()]) blocked.delete(token);
  },
  isUnused: (blocked) => blocked.byToken.size === 0,
  isIdle: (blocked) => blocked.byToken.size === 0,
  memoryBytes: (blocked) => blocked.byToken.size * BLOCKER_BYTES,
  retainedBytes: (blocked) => ({ otherBytes: blocked.byToken.size * BLOCKER_BYTES }),
  release: null,
  published(blocked, host, { given: { count, details }, firstOffset }) {
    for (let position = 0; details?.hasOptions && position < count; position++) {
      const blocker = blocked.replacedBy(details.at(position));
      if (blocker === undefined || !host.messages.has(firstOffset + position)) continue;
      host.takePlaceOf(blocker, firstOffset + position);
      blocked.delete(blocker.token);
    }
  },
  ending: null,
  purging: null,
  logEntries: null,
  retention: null,
  checkInvariants: null,
  capture: (blocked) =>
    groupsOf([...blocked.byToken.values()], PART_ITEMS_MAX).map((blockers) => ({
      kind: "blockedKeys",
      blockers,
    })),
  parts: {
    blockedKeys: {
      restore: (blocked, part) => part.blockers.forEach((one) => blocked.add(one)),
      moved: null,
      restored: ({ kind, blockers }, restore) => ({
        kind,
        blockers: blockers.map((one) => ({
          ...one,
          deadLetterQueue: restore.nameOf(one.deadLetterQueue) ?? one.deadLetterQueue,
        })),
      }),
      retains: null,
      needs: { feature: "blockedKeys", subject: "Keys that wait for a dead letter" },
    },
  },
};
