/**
 * Linearizable reads (Raft thesis, section 6.4). A quorum confirms that this node still leads, and
 * its commit index becomes the read's index. The read is served once the state machine has applied
 * that index.
 *
 * @module
 */

/**
 * Called once, with whether the state machine reflects everything committed before the read began.
 */
export type ReadCallback = (current: boolean) => void;

export class PendingReads {
  /** Reads that are waiting for the quorum's confirmation, by sequence number. */
  readonly #unconfirmed = new Map<number, ReadCallback>();
  /** Reads that wait until their index is applied. */
  #waiting: { readonly index: number; readonly done: ReadCallback }[] = [];
  #lastNumber = 0;

  /**
   * Begins a read.
   *
   * @param requestIndex Requests a read index from Raft; returns `false` if rejected.
   */
  begin(requestIndex: (context: Uint8Array) => boolean, done: ReadCallback): void {
    const number = ++this.#lastNumber;
    if (requestIndex(contextOf(number))) this.#unconfirmed.set(number, done);
    else done(false);
  }

  /** A quorum has confirmed the leader: the read may be served once `index` is applied. */
  confirmed(index: number, context: Uint8Array): void {
    const number = decodeReadNumber(context);
    const done = this.#unconfirmed.get(number);
    if (done === undefined) return;
    this.#unconfirmed.delete(number);
    this.#waiting.push({ index, done });
  }

  /** Serves the reads whose index is applied. */
  serve(appliedIndex: number): void {
    if (this.#waiting.length === 0) return;
    const ready = this.#waiting.filter((read) => read.index <= appliedIndex);
    if (ready.length === 0) return;
    this.#waiting = this.#waiting.filter((read) => read.index > appliedIndex);
    for (const { done } of ready) done(true);
  }

  /** Fails all reads, after a loss of leadership. */
  failAll(): void {
    const reads = [...this.#unconfirmed.values(), ...this.#waiting.map((read) => read.done)];
    this.#unconfirmed.clear();
    this.#waiting = [];
    for (const done of reads) done(false);
  }
}

/** Encodes a read's number as the opaque context that Raft passes through. */
function contextOf(number: number): Uint8Array {
  const bytes = new Uint8Array(8);
  new DataView(bytes.buffer).setFloat64(0, number, true);
  return bytes;
}

function decodeReadNumber(context: Uint8Array): number {
  return new DataView(context.buffer, context.byteOffset).getFloat64(0, true);
}
