/**
 * Repeats one sample in rounds of growing length, for as long as memory grows.
 *
 * @module
 */

import { FlowMQError } from "../../../mod.ts";
import { errorName } from "../../../lib/wire/mod.ts";
import { within } from "../../waiting.ts";
import { type Application, Caller, type Sample } from "./application.ts";
import { growthOf, type Memory, NOISE_BYTES } from "./memory_meter.ts";
import { Rejection, rejectionOf } from "./ports.ts";

export interface Bound {
  readonly count: number;
  readonly ms: number;
}

/**
 * Each round has a part of the time. The short ones also have a minimum count, so that a slow
 * machine sees growth too.
 */
const ROUNDS = [
  { callers: 2, part: 0.01, countMin: 32 },
  { callers: 4, part: 0.04, countMin: 64 },
  { callers: 32, part: 0.2, countMin: 0 },
  { callers: 32, part: 0.75, countMin: 0 },
] as const;

/** The other tenant and the compiler add about this much during a round. */
export const ROUND_NOISE_BYTES: number = 512 << 10;

/** What a new caller may add once: a connection, and a session and its fixtures. */
const CALLER_BYTES = 64 << 10;
const CALLER_STATE_BYTES = 3 << 10;

/** A single caller makes at least this many attempts to confirm a refusal. */
const CONFIRMING_COUNT = 32;

export function asRejection(error: unknown): Rejection {
  if (error instanceof Rejection) return error;
  if (error instanceof FlowMQError) return rejectionOf(errorName(error.code)!, error.message);
  return new Rejection("invalid", String(error));
}

export class Repetition {
  /** The repetitions that succeeded, or that were denied as they must be. */
  count = 0;
  /** The error that ended it. */
  rejection: Rejection | undefined;
  /** The last error of any kind. */
  lastRejection: Rejection | undefined;
  #started = 0;
  readonly #callers: Caller[] = [];

  constructor(readonly app: Application, readonly sample: Sample) {}

  /** Returns the reason for the end, and the memory at that time. */
  async run(
    bound: Bound,
    before: Memory[],
    measure: () => Promise<Memory[]>,
  ): Promise<{ end: string; after: Memory[] }> {
    for (const { callers, part, countMin } of ROUNDS) {
      const [count, added] = [this.count, Math.max(0, callers - this.#callers.length)];
      await this.#round(callers, countMin, bound.count, bound.ms * part);
      const after = await measure();
      if (this.rejection !== undefined) return { end: this.rejection.kind, after };
      if (this.count >= bound.count) return { end: "bound", after };
      // At a lower rate, the growth would still be noise at the bound. The charge is exact,
      // so after a short round its growth per repetition counts too.
      const bytesMin = NOISE_BYTES * part;
      const chargeMin = countMin > 0 ? Math.min(bytesMin, 200 * (this.count - count)) : bytesMin;
      const grows = growthOf(before, after).some(({ live, charged, state }) =>
        state - added * CALLER_STATE_BYTES >= chargeMin ||
        charged - added * CALLER_BYTES >= chargeMin ||
        live - ROUND_NOISE_BYTES - added * CALLER_BYTES >= bytesMin
      );
      if (!grows && this.count > count) return { end: countMin > 0 ? "no growth" : "slow", after };
      before = after;
    }
    return { end: "bound", after: before };
  }

  /** Repeats the sample once more, with a new caller. */
  retry(): Promise<Rejection | undefined> {
    this.#callers.length = 0;
    return this.#step(0);
  }

  /** Repeats the sample until it is rejected, for at most a second. */
  untilRefused(): Promise<void> {
    return this.#round(ROUNDS.at(-1)!.callers, 0, Infinity, 1_000);
  }

  async #round(callers: number, countMin: number, countMax: number, ms: number): Promise<void> {
    const endMs = performance.now() + ms;
    let startedMin = this.#started + countMin;
    const goesOn = (): boolean =>
      (performance.now() < endMs || this.#started < startedMin) && this.count < countMax;
    const loop = async (index: number): Promise<Rejection | undefined> => {
      do {
        const rejection = await this.#step(index);
        if (rejection !== undefined && rejection.kind !== "interrupted") return rejection;
      } while (goesOn());
      return undefined;
    };
    const length = Math.min(callers, countMax);
    const rejections = await Promise.all(Array.from({ length }, (_, index) => loop(index)));
    this.rejection = rejections.find((one) => one !== undefined && one.kind !== "refused");
    // Requests in flight count as used, so only the refusal of a single caller shows a limit.
    if (rejections.every((one) => one === undefined)) return;
    startedMin = this.#started + CONFIRMING_COUNT;
    this.rejection ??= await loop(0);
  }

  async #step(index: number): Promise<Rejection | undefined> {
    const { app, sample } = this;
    const step = "denied" in sample ? sample.denied : sample;
    const caller = this.#callers[index] ??= new Caller(app);
    try {
      await within("the node responds", step(caller, this.#started++));
      if (app.lateErrors.length > 0) throw app.lateErrors.splice(0)[0];
      if ("denied" in sample) throw new Error("A tenant was allowed to make this request");
    } catch (error) {
      this.#callers[index] = new Caller(app);
      const rejection = this.lastRejection = asRejection(error);
      if (!("denied" in sample && rejection.kind === "denied")) return rejection;
    }
    this.count++;
    return undefined;
  }
}
