/**
 * A change of settings that affects more messages than one command may process. It continues in
 * slices, as due work.
 *
 * The partition delivers nothing meanwhile, so consumers never see a half-applied change. The
 * leader responds to the request when it has finished (`server/broker/shard/deadlines.ts`).
 *
 * @module
 */

import { FEATURE_DEFAULTS, type FeatureHost, type PartitionFeature } from "./feature.ts";

export class BulkChange {
  /** Whether it drops the ready messages above `maxReady` or `maxReadyBytes`. */
  dropsReady = false;
  isFinished = false;

  /** The steps that precede the partition's other due work. Returns their number. */
  begin(host: FeatureHost, nowMs: number, countMax: number): number {
    const count = host.identity.settings.discardDeadLetters ? host.sendParked(nowMs, countMax) : 0;
    host.freeEnded();
    return count;
  }

  /**
   * The steps that follow that work. The change has finished once fewer than `countMax` are left.
   */
  end(host: FeatureHost, countMax: number): number {
    host.freeEnded();
    let count = host.dropWhile("isOverfull", countMax);
    if (this.dropsReady) count += host.dropWhile("hasExcessReady", countMax - count);
    this.isFinished = count < countMax;
    return count;
  }
}

export const BULK_CHANGE: PartitionFeature<BulkChange> = {
  ...FEATURE_DEFAULTS,
  create: () => new BulkChange(),
  isUnused: (bulk) => bulk.isFinished,
  isIdle: () => false,
  memoryBytes: () => 0,
  retainedBytes: null,
  release: null,
  published: null,
  ending: null,
  purging: null,
  deadlines: {
    firstMs: (_, { shard }) => shard.nowMs,
    advance: (bulk, host, _nowMs, countMax) => bulk.end(host, countMax),
  },
  logEntries: null,
  retention: null,
  checkInvariants: null,
  capture: null,
  parts: {},
  header: {
    capture: ({ dropsReady }) => ({ bulk: dropsReady ? { dropsReady } : {} }),
    isIn: (part) => part.bulk !== undefined,
    restore: (bulk, part) => void (bulk.dropsReady = part.bulk!.dropsReady === true),
    moved: () => ({}),
  },
};
