/**
 * Connects the copies for a topic's subscribers or a queue's `feeds` (`copies.ts`) to a partition.
 *
 * @module
 */

import type { Copies, WaitingCopies } from "../fanout/copies.ts";
import { FeedCopies } from "../fanout/feed_copies.ts";
import { TopicCopies } from "../fanout/topic_copies.ts";
import { PART_RUNS_MAX, type PartOf } from "../../../format/machine_snapshot.ts";
import { FEATURE_DEFAULTS, type PartitionFeature } from "./feature.ts";

export const FAN_OUT: PartitionFeature<Copies, PartOf<"copies">> = {
  ...FEATURE_DEFAULTS,
  create: ({ identity: { isTopic, queueName }, shard }) =>
    isTopic ? new TopicCopies(shard, queueName) : new FeedCopies(shard.outbox),
  isEnabled: ({ isTopic = false, settings }) => isTopic || settings.feeds.length > 0,
  applySettings: (copies, { identity, messages, shard }) =>
    copies.applySettings(identity, messages.nextOffset, shard.level),
  isUnused: (copies) => copies.isUnused,
  isIdle: (copies) => !copies.hasPending,
  memoryBytes: (copies) => copies.memoryBytes,
  retainedBytes: (copies, { messages, ranges }) => {
    // Waiting copies also keep the log locations of their messages.
    const fraction = copies.size / (copies.size + messages.count || 1);
    return { copyBytes: copies.memoryBytes + Math.floor(fraction * ranges.memoryBytes) };
  },
  release: null,
  published(copies, host, { firstOffset, given: { count, entryIndex, labels } }) {
    if (labels === undefined) return;
    copies.copy({
      firstOffset,
      count,
      entryIndex,
      labels,
      publisherOf: (offset) => host.publisherOf(offset),
      isStored: (offset) => host.messages.has(offset),
      routed: (offset, isMatched) => host.route(offset, isMatched),
    });
    host.freeEnded();
  },
  ending: null,
  purging: null,
  outbox: {
    isWaiting: (copies) => copies.hasPending,
    send: (copies, host, freed) =>
      copies.flush((offset) => {
        const { entryIndex, position } = host.ranges.locate(offset);
        return { entryIndex, position, publisher: host.publisherOf(offset) };
      }, freed),
  },
  logEntries: null,
  retention: {
    count: (copies) => copies.size,
    lowest: (copies) => copies.lowest,
    next: (copies, from, end) => copies.nextKept(from, end),
    offsets: (copies) => copies.offsets(),
  },
  checkInvariants: (copies, { messages }) => copies.checkInvariants(messages.nextOffset),
  capture: (copies) => partsOfCopies(copies.capture()),
  parts: {
    copies: {
      restore: (copies, part) => copies.restore(part),
      moved: null,
      restored: (part, { nameOf }) => {
        // The command reports the copies that this drops
        // (`server/broker/restore/restore_scope.ts`).
        const queue = nameOf(part.queue);
        return queue === undefined ? undefined : { ...part, queue };
      },
      retains: (part) => part,
      needs: null,
    },
  },
};

function* partsOfCopies(lanes: readonly WaitingCopies[]): Generator<PartOf<"copies">> {
  for (const { target, offsets, ...growth } of lanes) {
    for (const runs of offsets.runs(PART_RUNS_MAX)) {
      yield { kind: "copies", ...target, ...growth, ...runs };
    }
  }
}
