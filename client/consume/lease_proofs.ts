/**
 * Computes until when the leases of a partition consumer are certain to run, however long the
 * client or the network has stalled. `docs/internals/design/consumers.md` has the reasoning.
 *
 * @module
 */

import { deliveredLeaseShareMin, type PushOf } from "../../lib/wire/mod.ts";
import { CLOCK_RATE_MIN, type ElapsedClock } from "../common/elapsed_clock.ts";
import type { LeasedOffsets } from "./leased_offsets.ts";

/** The leader is probed this often per lease, so a delivery arrives with most of its proof left. */
const PROBES_PER_LEASE = 8;

/** How many renewals of settled messages are always tolerated, so that pruning stays cheap. */
const RENEWALS_SLACK = 64;

/** The time that an unbroken series of extensions covers. */
interface Renewal {
  readonly fromMs: number;
  readonly untilMs: number;
}

export class LeaseProofs {
  readonly #clock: ElapsedClock;
  readonly #held: LeasedOffsets;
  readonly #sessionTimeoutMs: number;
  #leaseMs: number;
  /** Added to the clock. A shorter lease duration thus shortens all earlier proofs. */
  #shortenedMs = 0;
  /** What a notice has reported for the next deliveries. */
  #leftMs = Infinity;
  /** Set by the first notice. Older clusters also confirm the extension of a settled message. */
  #isStrict = false;
  /** By offset. */
  #renewals: Map<number, Renewal> | undefined;

  constructor(clock: ElapsedClock, held: LeasedOffsets, leaseMs: number, sessionTimeoutMs: number) {
    this.#clock = clock;
    this.#held = held;
    this.#leaseMs = leaseMs;
    this.#sessionTimeoutMs = sessionTimeoutMs;
  }

  get probeIntervalMs(): number {
    return Math.min(this.#leaseMs, this.#sessionTimeoutMs) / PROBES_PER_LEASE;
  }

  /** How soon a lease must be extended, because an older cluster cannot renew a proof that has ended. */
  get gapMsMax(): number {
    return this.#isStrict ? Infinity : this.#sessionTimeoutMs;
  }

  get #nowMs(): number {
    return this.#clock.now() + this.#shortenedMs;
  }

  noticed({ leaseMs = this.#leaseMs, leftMs }: PushOf<"leaseNotice">): void {
    this.#isStrict = true;
    this.#shortenedMs += Math.max(0, this.#leaseMs - leaseMs);
    this.#leaseMs = leaseMs;
    this.#leftMs = Math.min(this.#leftMs, leftMs);
  }

  /** Returns the end of the proof for a frame of deliveries; see `Session.contactMs`. */
  delivered(contactMs: number): number {
    const leftMs = Math.min(this.#leftMs, this.#leaseMs * deliveredLeaseShareMin);
    this.#leftMs = Infinity;
    // Every delivery stores the value, and an integer needs no allocation.
    return Math.floor(this.#endOf(contactMs, leftMs));
  }

  /** Records a confirmed extension that was sent at `sentMs`. */
  extended(offset: number, sentMs: number): void {
    const renewals = this.#renewals ??= new Map();
    const nowMs = this.#nowMs;
    const last = renewals.get(offset);
    const fromMs = last !== undefined && nowMs < last.untilMs ? last.fromMs : nowMs;
    renewals.set(offset, { fromMs, untilMs: this.#endOf(sentMs, this.#leaseMs) });
    if (renewals.size <= 2 * this.#held.size + RENEWALS_SLACK) return;
    for (const one of renewals.keys()) if (this.#held.get(one) === undefined) renewals.delete(one);
  }

  /**
   * @param untilMs The result of `delivered()` for the message.
   * @returns `unknown` if an extension would tell, and `unknowable` if the cluster has confirmed one
   *   that proves nothing.
   */
  check(offset: number, untilMs: number): "running" | "unknown" | "unknowable" {
    const nowMs = this.#nowMs;
    if (nowMs < untilMs) return "running";
    const renewal = this.#renewals?.get(offset);
    if (renewal === undefined || nowMs >= renewal.untilMs) return "unknown";
    return this.#isStrict || renewal.fromMs < untilMs ? "running" : "unknowable";
  }

  /** Whether a confirmed extension was sent within the last `ms`. */
  wasExtendedWithin(offset: number, ms: number): boolean {
    const untilMs = this.#renewals?.get(offset)?.untilMs ?? -Infinity;
    return untilMs >= this.#endOf(this.#clock.now() - ms, this.#leaseMs);
  }

  /** A lease also ends with its session, whose timeout may have begun just after `sinceMs`. */
  #endOf(sinceMs: number, leftMs: number): number {
    return sinceMs + this.#shortenedMs + Math.min(leftMs, this.#sessionTimeoutMs) * CLOCK_RATE_MIN;
  }
}
