/**
 * Limits the unanswered steps of running jobs (checkpoints, progress and settles) that a connection
 * has sent to one shard.
 *
 * A node reads a connection in order, so a lease extension waits for all bytes that precede it.
 * Extensions bypass this window, and so overtake the steps that wait here.
 *
 * @module
 */

import type { FrameWriter } from "../../lib/wire/mod.ts";
import { clientLimits } from "../common/options.ts";

export class StepWindow {
  /** In order, so that a job's settle follows its last checkpoint. */
  readonly #waiting: Uint8Array[] = [];
  #inFlightBytes = 0;

  constructor(readonly writer: Pick<FrameWriter, "send">) {}

  send(frame: Uint8Array): void {
    this.#waiting.push(frame);
    this.release(0);
  }

  /** Frees the bytes of an answered step, and sends the steps that fit. */
  release(bytes: number): void {
    this.#inFlightBytes -= bytes;
    while (this.#waiting.length > 0 && this.#inFlightBytes < clientLimits.stepBytesInFlightSoft) {
      const frame = this.#waiting.shift()!;
      this.#inFlightBytes += frame.length;
      this.writer.send(frame);
    }
  }
}
