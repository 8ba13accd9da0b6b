/**
 * Hashes the state of a shard at marks in its log, so that replicas can be compared.
 *
 * A mark is an entry that every replica applies. If a hash was requested for it, the node captures
 * its state right after that entry, as for a snapshot, and hashes it in time slices. Otherwise it
 * does nothing, so marks cost nothing in a log replay.
 *
 * @module
 */

import type { ShardMachine } from "../../queue/mod.ts";
import { crc32c } from "../../../storage/mod.ts";
import type { Clock, TimerId } from "../../../lib/runtime/runtime.ts";
import { Slices } from "../common/slices.ts";
import { encodeMachine } from "./machine_codec.ts";

/** Called with the hash, or `undefined` if this node will not compute it. */
type HashCallback = (hash: MarkedHash | undefined) => void;

/** The hash of the state after an entry. */
export interface MarkedHash {
  readonly index: number;
  readonly term: number;
  readonly hash: string;
}

/** The maximum number of pending marks. Each one costs a pass over the whole state. */
const MARKS_MAX = 8;

/** How long to wait for a mark. */
const WAIT_MS_MAX = 60_000;

interface Waiting {
  readonly done: HashCallback[];
  readonly timer: TimerId;
}

/** The pending hash requests of one shard. */
export class StateHashes {
  readonly #clock: Clock;
  readonly #waiting = new Map<number, Waiting>();
  /** The number of states being hashed. */
  #busy = 0;
  #isClosed = false;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Requests the hash at a mark that is not in the log yet. */
  request(mark: number, done: HashCallback): void {
    const known = this.#waiting.get(mark);
    if (known !== undefined) return void known.done.push(done);
    if (this.#isClosed || this.#waiting.size + this.#busy >= MARKS_MAX) return done(undefined);
    const timer = this.#clock.setTimeout(() => this.#cancel(mark), WAIT_MS_MAX);
    this.#waiting.set(mark, { done: [done], timer });
  }

  /** Call right after a mark is applied. */
  applied(mark: number, index: number, term: number, machine: ShardMachine): void {
    const waiting = this.#waiting.get(mark);
    if (waiting === undefined) return;
    this.#waiting.delete(mark);
    this.#clock.clearTimeout(waiting.timer);
    this.#busy++;
    const parts = encodeMachine(machine.capture().parts());
    void this.#hash(parts).then((hash) => {
      this.#busy--;
      for (const done of waiting.done) done(hash === undefined ? hash : { index, term, hash });
    });
  }

  close(): void {
    this.#isClosed = true;
    for (const mark of [...this.#waiting.keys()]) this.#cancel(mark);
  }

  #cancel(mark: number): void {
    const waiting = this.#waiting.get(mark);
    if (waiting === undefined) return;
    this.#waiting.delete(mark);
    this.#clock.clearTimeout(waiting.timer);
    for (const done of waiting.done) done(undefined);
  }

  /** The state's checksum and length, which is enough to detect a diverged replica. */
  async #hash(parts: Iterable<Uint8Array>): Promise<string | undefined> {
    let crc = 0;
    let bytes = 0;
    const slices = new Slices(this.#clock);
    for (const part of parts) {
      crc = crc32c(part, crc);
      bytes += part.length;
      const pause = slices.step();
      if (pause !== undefined) await pause;
      if (this.#isClosed) return undefined;
    }
    return `${crc.toString(16).padStart(8, "0")}-${bytes.toString(16)}`;
  }
}
