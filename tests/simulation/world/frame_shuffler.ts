/**
 * Duplicates and reorders Raft messages.
 *
 * A single TCP connection does neither, but two successive connections can do both: bytes of the
 * old one may arrive while the new one is in use, and a message may be resent on the new one. Raft
 * must tolerate this at any time, so the shuffler does it without a reconnect. All other frames
 * between brokers depend on stream order and keep it.
 *
 * @module
 */

import { readU32 } from "../../../lib/wire/format/bytes.ts";
import { PeerFrameType } from "../../../lib/wire/mod.ts";
import type { Counters } from "./counters.ts";
import type { Random } from "./random.ts";
import { copyOf } from "../../../lib/runtime/memory/disk.ts";

/** Fault probabilities per frame. */
export interface FrameFaults {
  readonly duplicateChance: number;
  readonly lateChance: number;
}

/** No frame faults. */
export const NO_FRAME_FAULTS: FrameFaults = { duplicateChance: 0, lateChance: 0 };

/** Maximum number of frames that may overtake a held frame. */
const OVERTAKEN_MAX = 20;

const NOTHING = new Uint8Array(0);

/** One direction of a stream between brokers. */
export class FrameShuffler {
  readonly #faults: () => FrameFaults;
  readonly #random: Random;
  readonly #counters: Counters;
  /** The start of a frame whose remaining bytes have not arrived yet. */
  #rest = NOTHING;
  #held: { readonly frame: Uint8Array; overtakenBy: number }[] = [];

  constructor(faults: () => FrameFaults, random: Random, counters: Counters) {
    this.#faults = faults;
    this.#random = random;
    this.#counters = counters;
  }

  /** Takes the next bytes of the stream and returns the complete frames to send now. */
  take(bytes: Uint8Array): Uint8Array[] {
    let stream = bytes;
    if (this.#rest.length > 0) {
      stream = new Uint8Array(this.#rest.length + bytes.length);
      stream.set(this.#rest);
      stream.set(bytes, this.#rest.length);
    }
    const { duplicateChance, lateChance } = this.#faults();
    const isOrderly = duplicateChance === 0 && lateChance === 0 &&
      this.#held.length === 0;
    const out: Uint8Array[] = [];
    let at = 0;
    for (;;) {
      const end = at + frameBytes(stream, at);
      if (!(end <= stream.length)) break;
      const frame = stream.subarray(at, end);
      if (!isOrderly) this.#pass(frame, out);
      at = end;
    }
    if (isOrderly && at > 0) out.push(stream.subarray(0, at));
    this.#rest = at === stream.length ? NOTHING : stream.slice(at);
    return out;
  }

  #pass(frame: Uint8Array, out: Uint8Array[]): void {
    const { duplicateChance, lateChance } = this.#faults();
    const random = this.#random;
    const isRaft = frame[4] === PeerFrameType.raft;
    const isLate = isRaft && random.chance(lateChance);
    const isTwice = isRaft && random.chance(duplicateChance);
    if (!isLate) out.push(frame);
    if (this.#held.length > 0) this.#letPass(out);
    if (isLate) this.#hold(frame, "network: frames reordered");
    if (isTwice) this.#hold(frame, "network: frames duplicated");
  }

  /**
   * Counts one more frame as having overtaken the held ones, and releases those that have waited
   * long enough.
   */
  #letPass(out: Uint8Array[]): void {
    for (const held of this.#held) {
      if (--held.overtakenBy === 0) out.push(held.frame);
    }
    this.#held = this.#held.filter(({ overtakenBy }) => overtakenBy > 0);
  }

  #hold(frame: Uint8Array, counter: string): void {
    this.#held.push({ frame: copyOf(frame), overtakenBy: this.#random.integer(1, OVERTAKEN_MAX) });
    this.#counters.add(counter);
  }
}

/**
 * The length of the frame at `at`, including its header, or `NaN` if the length has not arrived
 * yet.
 */
function frameBytes(bytes: Uint8Array, at: number): number {
  if (at + 4 > bytes.length) return NaN;
  return 4 + readU32(bytes, at);
}
