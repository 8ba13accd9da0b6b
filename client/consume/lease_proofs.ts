/**
 * Computes until when the leases of a partition consumer are certain to run, however long the
 * client or the network has stalled, and limits its prefetch to what arrives in time.
 * `docs/internals/design/consumers.md` has the reasoning.
 *
 * @module
 */

import { deliveredLeaseShareMin, type PushOf } from "../../lib/wire/mod.ts";
import type { ClientCore } from "../cluster/core.ts";
import { CLOCK_RATE_MIN, type ElapsedClock } from "../common/elapsed_clock.ts";
import { warnOnce } from "../common/warnings.ts";
import type { Attachment } from "./attachment.ts";
import type { LeasedOffsets } from "./leased_offsets.ts";

/**
 * The leader is probed this many times per lease duration, so that most of the proven lease time is
 * left when a delivery arrives.
 */
const PROBES_PER_LEASE = 8;

/**
 * A delivery is early if more than this share of its proven lease time is left. It can then wait
 * for its first regular extension.
 */
const EARLY_SHARE = 3 / 4;

/** How many entries of settled messages `#renewals` may always keep, so that pruning stays rare. */
const RENEWALS_SLACK = 64;

export class LeaseProofs {
  readonly #clock: ElapsedClock;
  readonly #held: LeasedOffsets;
  readonly #sessionTimeoutMs: number;
  #leaseMs: number;
  /**
   * The sum of all reductions of the lease duration. It is added to the clock, so that a reduction
   * also shortens the proofs that were computed before it.
   */
  #shortenedMs = 0;
  /** The lease time that is left for the next deliveries, from a `leaseNotice`. */
  #leftMs = Infinity;
  /** By offset: until when the last confirmed extension proves the lease. */
  #renewals: Map<number, number> | undefined;

  constructor(clock: ElapsedClock, held: LeasedOffsets, leaseMs: number, sessionTimeoutMs: number) {
    this.#clock = clock;
    this.#held = held;
    this.#leaseMs = leaseMs;
    this.#sessionTimeoutMs = sessionTimeoutMs;
  }

  /** How long a lease lasts without contact with the leader. A lease also ends with its session. */
  get durationMs(): number {
    return Math.min(this.#leaseMs, this.#sessionTimeoutMs);
  }

  get probeIntervalMs(): number {
    return this.durationMs / PROBES_PER_LEASE;
  }

  get #nowMs(): number {
    return this.#clock.now() + this.#shortenedMs;
  }

  noticed({ leaseMs = this.#leaseMs, leftMs }: PushOf<"leaseNotice">): void {
    this.#shortenedMs += Math.max(0, this.#leaseMs - leaseMs);
    this.#leaseMs = leaseMs;
    this.#leftMs = Math.min(this.#leftMs, leftMs);
  }

  /** Returns until when the leases of a frame of deliveries are proven; see `Session.contactMs`. */
  delivered(contactMs: number): number {
    const leftMs = Math.min(this.#leftMs, this.#leaseMs * deliveredLeaseShareMin);
    this.#leftMs = Infinity;
    // Every delivery stores the value, and an integer needs no allocation.
    return Math.floor(this.#endOf(contactMs, leftMs));
  }

  /**
   * Rates a delivery that arrives now. `untilMs` is the result of `delivered()`, if there is one.
   */
  arrival(contactMs: number, untilMs?: number): "early" | "inTime" | "late" {
    const fullMs = this.#endOf(contactMs, this.#leaseMs * deliveredLeaseShareMin);
    const leftMs = (untilMs ?? fullMs) - this.#nowMs;
    if (leftMs <= 0) return "late";
    return leftMs > (fullMs - contactMs - this.#shortenedMs) * EARLY_SHARE ? "early" : "inTime";
  }

  /** Records a confirmed extension that was sent at `sentMs`. */
  extended(offset: number, sentMs: number): void {
    const renewals = this.#renewals ??= new Map();
    renewals.set(offset, this.#endOf(sentMs, this.#leaseMs));
    if (renewals.size <= 2 * this.#held.size + RENEWALS_SLACK) return;
    for (const one of renewals.keys()) if (this.#held.get(one) === undefined) renewals.delete(one);
  }

  /**
   * Whether the lease of a message is certain to be running now. If not, an extension finds out.
   *
   * @param untilMs The result of `delivered()` for the message.
   */
  isRunning(offset: number, untilMs: number): boolean {
    const nowMs = this.#nowMs;
    return nowMs < untilMs || nowMs < (this.#renewals?.get(offset) ?? -Infinity);
  }

  /** Whether a confirmed extension was sent within the last `ms`. */
  wasExtendedWithin(offset: number, ms: number): boolean {
    const untilMs = this.#renewals?.get(offset) ?? -Infinity;
    return untilMs >= this.#endOf(this.#clock.now() - ms, this.#leaseMs);
  }

  /** A lease also ends with its session, whose timeout may have begun just after `sinceMs`. */
  #endOf(sinceMs: number, leftMs: number): number {
    return sinceMs + this.#shortenedMs + Math.min(leftMs, this.#sessionTimeoutMs) * CLOCK_RATE_MIN;
  }
}

/** If deliveries are still late after this many prefetch cuts, the prefetch is not the cause. */
const FUTILE_CUTS = 3;

/**
 * By client: the last queued increase of a window. A client's windows share its network link, so
 * they grow one at a time.
 */
const increases = new WeakMap<ClientCore, Promise<void>>();

/** The part of `PartitionLeases` that its window reads. */
interface WindowOwner {
  readonly core: ClientCore;
  readonly held: LeasedOffsets;
  readonly proofs: LeaseProofs;
  readonly hasDeferred: boolean;
}

/**
 * Limits the prefetch of a partition consumer whose deliveries arrive too late to be proven. The
 * confirmation of a lease waits behind the deliveries on the same connection, so a prefetch that
 * takes longer than the lease to transfer would be lost and transferred again forever.
 */
export class CongestionWindow {
  readonly #leases: WindowOwner;
  readonly #attachment: Attachment;
  #step = 1;
  /** The number of cuts since a delivery arrived in time. */
  #cuts = 0;
  #isGrowing = false;

  constructor(leases: WindowOwner, attachment: Attachment) {
    this.#leases = leases;
    this.#attachment = attachment;
  }

  /** Call for each frame of deliveries, with the end of its proof unless the frame is dropped. */
  arrived(provenUntilMs?: number): void {
    const { proofs } = this.#leases;
    const arrival = proofs.arrival(this.#attachment.session.contactMs, provenUntilMs);
    if (arrival !== "late") return void (this.#cuts = 0);
    if (this.#attachment.prefetchLimit === 0) return;
    this.#cuts++;
    this.#step = 1;
    void this.#resize(0);
  }

  sweep(): void {
    if (this.#isGrowing || !this.#isFull) return;
    this.#isGrowing = true;
    const { core } = this.#leases;
    increases.set(core, Promise.resolve(increases.get(core)).then(() => this.#grow()));
  }

  /** Call when a lease is lost. A late delivery whose lease has survived needs no warning. */
  warnIfLate(leaseMs: number): void {
    if (this.#cuts === 0) return;
    const advice = this.#cuts >= FUTILE_CUTS
      ? "even one at a time. Raise leaseMs above the time that a message takes to arrive."
      : "because the network is slow or the process stalled. It has lowered its prefetch for now. " +
        "If this recurs, raise leaseMs, or lower prefetch or concurrency.";
    const queue = JSON.stringify(this.#attachment.partition.queue);
    const problem = `receives messages of queue ${queue} too late for their lease of ${leaseMs} ms`;
    warnOnce(advice, `${problem}, ${advice}`);
  }

  /**
   * Whether the prefetch limit is in full use. Only then does a round trip show that the link can
   * carry the window, because an idle link always looks fast.
   */
  get #isFull(): boolean {
    return this.#leases.held.size >= this.#attachment.prefetchLimit && !this.#leases.hasDeferred;
  }

  async #grow(): Promise<void> {
    const cuts = this.#cuts;
    const isFast = await this.#isFast(() => this.#attachment.flush());
    const { prefetch, prefetchLimit } = this.#attachment;
    // A paused consumer resumes even on a slow link. Otherwise the other partitions could keep the
    // link to themselves.
    if ((isFast || prefetchLimit === 0) && this.#isFull && this.#cuts <= cuts) {
      const limit = prefetchLimit + this.#step;
      this.#step *= 2;
      if (!await this.#isFast(() => this.#resize(limit < prefetch ? limit : Infinity))) {
        this.#step = 1;
      }
    }
    this.#isGrowing = false;
  }

  /** Whether a delivery that took as long as this round trip would be early. */
  async #isFast(roundTrip: () => Promise<unknown>): Promise<boolean> {
    const sentMs = this.#attachment.session.elapsed.now();
    return await roundTrip().then(
      () => this.#leases.proofs.arrival(sentMs) === "early",
      () => false,
    );
  }

  /** Sets the prefetch limit without an attach, which would resend the deliveries in transit. */
  async #resize(limit: number): Promise<void> {
    this.#attachment.prefetchLimit = limit;
    await this.#attachment.control({}, true);
  }
}
