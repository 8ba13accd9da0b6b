/**
 * Keeps a shortage from using a job's attempt.
 *
 * A client retries a refused ack only until its timeout. It then nacks the job, or lets the lease
 * expire. Both count as a failure, although the job has succeeded. The leader therefore remembers
 * the leases whose acks it has refused, and ends them with a release instead. The same holds for a
 * refused extension or checkpoint, and for the progress of a sessionless lease.
 *
 * @module
 */

import { backoffMs } from "../../queue/messages/backoff.ts";
import type { Command } from "../../queue/mod.ts";
import {
  decodeSettle,
  encodeSettle,
  isNack,
  messageTimeMsMax,
  type SettleCommand,
  SettleOperation,
} from "../../../lib/wire/mod.ts";
import type { RunningShard } from "../common/running_shard.ts";

type Leases = Pick<
  SettleCommand,
  "sessionId" | "consumerId" | "partitionId" | "offsets" | "deliveryCounts"
>;

type Step = "ack" | "extend" | "saveCheckpoint" | "reportProgress";

interface RefusedAck {
  /** The steps that were refused, and have not been admitted since. */
  readonly steps: Set<Step>;
  /** Exactly one lease. */
  readonly lease: Leases;
  /** In log time. */
  checkAtMs: number;
}

/** At most this many leases are tracked. A job beyond the limit can lose its attempt. */
const LEASES_MAX = 20_000;

/**
 * A lease is checked at this interval. It is released this long before it expires, or when a
 * quarter of its duration is left if that is later.
 */
const MARGIN_MS = 1_000;

/**
 * The minimum delay when a nack becomes a release. Releases do not count toward `maxDeliveries`, so
 * the job could otherwise be redelivered in a tight loop.
 */
const DELAY_MS_MIN = 1_000;

export class RefusedAcks {
  readonly #shard: Pick<RunningShard, "machine" | "leading" | "propose">;
  readonly #byLease = new Map<string, RefusedAck>();

  constructor(shard: Pick<RunningShard, "machine" | "leading" | "propose">) {
    this.#shard = shard;
  }

  get isEmpty(): boolean {
    return this.#byLease.size === 0;
  }

  get use(): readonly [rows: number, capacity: number] {
    return [this.#byLease.size, LEASES_MAX];
  }

  add(ack: Leases, step: Step = "ack"): void {
    const { sessionId, consumerId, partitionId } = ack;
    for (const [at, key] of keysOf(ack).entries()) {
      const known = this.#byLease.get(key);
      known?.steps.add(step);
      if (known || this.#byLease.size >= LEASES_MAX) continue;
      const [offsets, deliveryCounts] = [[ack.offsets[at]!], [ack.deliveryCounts[at]!]];
      const lease = { sessionId, consumerId, partitionId, offsets, deliveryCounts };
      this.#byLease.set(key, { steps: new Set([step]), lease, checkAtMs: 0 });
    }
  }

  /** Call when a step is admitted. If the job still fails, the shortage was not the cause. */
  delete(ack: Leases, step: Step = "ack"): void {
    for (const key of keysOf(ack)) {
      const steps = this.#byLease.get(key)?.steps;
      if (steps?.delete(step) && steps.size === 0) this.#byLease.delete(key);
    }
  }

  /** Records a refused command, if jobs wait for it. */
  addCommand(command: Command): void {
    const step = stepOf(command);
    if (step) this.add(...step);
  }

  /** The counterpart of `addCommand`. Call it before the proposal, which the floor may refuse. */
  deleteCommand(command: Command): void {
    const step = this.isEmpty ? undefined : stepOf(command);
    if (step) this.delete(...step);
  }

  /**
   * Turns a nack into a release if the acks of all its jobs were refused. Returns other settles
   * unchanged.
   */
  withoutFailure(encoded: Uint8Array): Uint8Array {
    if (!isNack(encoded)) return encoded;
    // A release records no stack trace, and with one, the options could exceed their size limit.
    const { stack: _, ...nack } = decodeSettle(encoded);
    const { partitionId, offsets, deliveryCounts } = nack;
    const settings = this.#shard.machine.identity(partitionId)?.settings;
    if (!settings || !keysOf(nack).every((key) => this.#byLease.has(key))) return encoded;
    const waitMs = nack.delayMs ??
      backoffMs(settings, partitionId, offsets[0]!, deliveryCounts[0]!, this.#shard.machine.level);
    const delayMs = Math.min(messageTimeMsMax, Math.max(DELAY_MS_MIN, waitMs));
    return encodeSettle({ ...nack, operation: SettleOperation.return, delayMs });
  }

  /** Releases the leases that are about to expire, and forgets those that have ended. */
  check(nowMs: number): void {
    if (!this.#shard.leading) return this.#byLease.clear();
    for (const [key, ack] of this.#byLease) {
      if (nowMs < ack.checkAtMs) continue;
      const { partitionId, offsets, deliveryCounts } = ack.lease;
      const { lease, deliveryCount } =
        this.#shard.machine.partition(partitionId)?.find(offsets[0]!) ?? {};
      if (lease === undefined || deliveryCount !== deliveryCounts[0]) {
        this.#byLease.delete(key);
        continue;
      }
      const releaseAtMs = lease.endsAtMs -
        Math.min(MARGIN_MS, (lease.endsAtMs - lease.sinceMs) / 4);
      ack.checkAtMs = Math.min(releaseAtMs, nowMs + MARGIN_MS);
      if (nowMs < releaseAtMs) continue;
      this.#shard.propose(
        encodeSettle({ kind: "settle", ...ack.lease, operation: SettleOperation.return }),
      );
      // Delete the entry only after the proposal. A refused release adds the lease again, so the
      // loop would otherwise never end.
      this.#byLease.delete(key);
    }
  }
}

/** The step of a command, and the leases of the jobs that wait for it. */
function stepOf(command: Command): [Leases, Step] | undefined {
  switch (command.kind) {
    case "settle":
      return [command, command.operation === SettleOperation.extend ? "extend" : "ack"];
    case "settleAndPublish":
      return [command, "ack"];
    case "saveCheckpoint": {
      const { offset, deliveryCount, sessionId = 0, kind } = command;
      return [{ ...command, sessionId, offsets: [offset], deliveryCounts: [deliveryCount] }, kind];
    }
    case "reportProgress":
      // A consumer resends progress in the background, so a refusal does not fail its job.
      return command.sessionId ? undefined : [{ ...command, sessionId: 0 }, command.kind];
    default:
      return undefined;
  }
}

/** The keys include the holder, so that another client's request cannot affect its leases. */
function keysOf({ sessionId, consumerId, partitionId, offsets, deliveryCounts }: Leases): string[] {
  return offsets.map((offset, at) =>
    `${sessionId} ${consumerId} ${partitionId} ${offset} ${deliveryCounts[at]}`
  );
}
