/**
 * Connects the history (`history.ts`) to a partition.
 *
 * @module
 */

import { PART_LEASES_MAX, PART_RUNS_MAX, type PartOf } from "../../../format/machine_snapshot.ts";
import { FEATURE_DEFAULTS, type PartitionFeature } from "./feature.ts";
import { History, type HistoryState } from "./history.ts";
import { HistoryEventKind } from "./history_events.ts";

type Part = PartOf<"history" | "happenings" | "replayable" | "replaying">;

export const HISTORY: PartitionFeature<History, Part> = {
  ...FEATURE_DEFAULTS,
  create: (host) => new History(host.shard, host.identity.id, () => host.dropUnneeded()),
  isEnabled: ({ settings }) => settings.historyMs > 0,
  applySettings: (history, { identity }) => history.setWindow(identity.settings.historyMs),
  isUnused: (history) => history.isUnused,
  isIdle: () => false,
  memoryBytes: (history) => history.bytes,
  retainedBytes: (history) => ({ historyBytes: history.bytes }),
  release: (history) => history.releaseBudget(),
  published: (history, _, { firstOffset, given: { count, sessionId } }) =>
    history.recordRange(HistoryEventKind.published, firstOffset, count, sessionId),
  delivered: (history, _, offset, to, deliveryCount) =>
    history.record(HistoryEventKind.leased, offset, to, deliveryCount),
  released: (history, { messages }, offset, by, reason) =>
    history.record(HistoryEventKind.returned, offset, by, messages.deliveryCountOf(offset), reason),
  failed: (history, { messages }, offset, { event, by, reason }) =>
    history.record(HistoryEventKind[event], offset, by, messages.deliveryCountOf(offset), reason),
  ending(history, _, offset, { event, isReplayable }, { by, deliveryCount, detail }) {
    if (isReplayable) history.keep(offset);
    history.record(HistoryEventKind[event], offset, by, deliveryCount, detail);
  },
  purging(history, { messages: { ready, delayed, lowOffset, nextOffset } }, { event }) {
    if (ready + delayed === 0) return;
    history.recordRange(HistoryEventKind[event], lowOffset, nextOffset - lowOffset);
  },
  arrived: (history) => history.trim(),
  deadlines: {
    firstMs: (history) => history.firstDeadlineMs ?? Infinity,
    advance(history, host, _, countMax) {
      const { identity: { queueName: queue, number: partition }, messages, ranges, shard } = host;
      const count = history.evictExpired(countMax);
      return count + history.drainReplay(Math.max(0, countMax - count), (offset) => {
        const { entryIndex, position } = ranges.locate(offset);
        return shard.outbox.replay(
          { queue, partition },
          offset,
          entryIndex,
          position,
          messages.averageBytes,
          host.publisherOf(offset),
        );
      });
    },
  },
  logEntries: null,
  retention: {
    count: (history) => history.kept,
    lowest: (history, lowOffset) => history.lowestKept(lowOffset),
    next: (history, from, end) => history.nextKept(from, end),
    offsets: (history) => history.keptOffsets(),
  },
  checkInvariants: (history, { messages }) =>
    history.checkInvariants((offset) => messages.hasEnded(offset)),
  capture: (history) => partsOfHistory(history.capture()),
  parts: {
    history: {
      restore: (history, part) => history.restore(part),
      moved: (part, { shiftMs, sessionIn }) => ({
        ...part,
        beganMs: part.beganMs + shiftMs,
        feedMs: part.feedMs + shiftMs,
        clients: part.clients.map(([id, name]) => [sessionIn(id), name]),
      }),
      restored: (part, { sessionNumbers: numbers }) => {
        // A restore maps all sessions to one range of ids (`BACKUP_HOME`), which the events of an
        // earlier restore already use. Numbering them from 1 keeps them apart.
        for (const [id] of part.clients) numbers.set(id, numbers.size + 1);
        return { ...part, clients: part.clients.map(([id, name]) => [numbers.get(id)!, name]) };
      },
      retains: null,
      needs: null,
    },
    happenings: {
      restore: (history, part) => history.restoreEvents(part),
      moved: (part, { shiftMs, index, sessionIn }) => ({
        ...part,
        // Replays select events by log index, so the events need an index in this shard's log.
        index: part.index.map(() => index),
        atMs: part.atMs.map((ms) => ms + shiftMs),
        sessionId: part.sessionId.map(sessionIn),
      }),
      restored: (part, { sessionNumbers }) => ({
        ...part,
        sessionId: part.sessionId.map((id) => sessionNumbers.get(id) ?? 0),
      }),
      retains: null,
      needs: null,
    },
    replayable: {
      restore: (history, part) => history.restoreReplayable(part),
      moved: null,
      restored: null,
      retains: (part) => part,
      needs: null,
    },
    replaying: {
      restore: (history, part) => history.restoreReplaying(part),
      moved: null,
      restored: null,
      retains: (part) => part,
      needs: null,
    },
  },
};

function* partsOfHistory(state: HistoryState): Generator<Part> {
  const { clients, ...part } = state.part;
  // Emit at least one part, even without clients.
  for (let at = 0; at === 0 || at < clients.length; at += PART_LEASES_MAX) {
    yield { kind: "history", ...part, clients: clients.slice(at, at + PART_LEASES_MAX) };
  }
  yield* state.happenings.parts();
  for (const runs of state.replayable.runs(PART_RUNS_MAX)) yield { kind: "replayable", ...runs };
  for (const runs of state.replaying.runs(PART_RUNS_MAX)) yield { kind: "replaying", ...runs };
}
