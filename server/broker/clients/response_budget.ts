/**
 * Limits the memory and the CPU time that the responses to one token's reads take.
 *
 * A few kilobytes can hold thousands of requests, and one ack can end thousands of waits. Every
 * response is therefore built only when it fits, and is then charged at its measured size until it
 * has been sent. Each kind of response has its own line, so small kinds never wait for large ones.
 * Within a line, connections take turns.
 *
 * @module
 */

import { Counts } from "../../queue/structures/counts.ts";
import type { Clock } from "../../../lib/runtime/runtime.ts";
import { soon } from "../../../lib/runtime/soon.ts";
import type { Frame, ServerReply } from "../../../lib/wire/mod.ts";
import type { ClientLink } from "../cluster/client_link.ts";
import type { WhenCollected } from "../common/node_memory.ts";
import { TimeShare } from "../common/slices.ts";
import { encodeResponse, rejectRequest } from "./responses.ts";

const LINE_BYTES_MAX = 16 << 20;
const LINK_BYTES_MAX = 4 << 20;

/** Charged while a response is being built: the usual limit of a page. */
const PAGE_BYTES = 1 << 20;

/** A smaller response takes no more memory than its request did. */
export const CHARGED_BYTES_MIN = 1_024;

/** A stalled client must not stop the others in its line, so its bytes count there this long. */
const COUNTED_MS = 10_000;

/** Beyond this many waiting requests in a line, each connection can add only its first. */
const WAITING_MAX = 20_000;

/** Builds a response, possibly asynchronously, and then calls `end`. */
type Build = (end: () => void) => void;

export class ResponseBudget {
  readonly #clock: Clock;
  readonly #lines = new Map<string, Line>();
  readonly #whenCollected: WhenCollected | undefined;

  constructor(clock: Clock, whenCollected?: WhenCollected) {
    this.#clock = clock;
    this.#whenCollected = whenCollected;
  }

  /**
   * Calls `build` once a response fits, unless the client has disconnected. Rejects the request if
   * too many wait.
   */
  whenFits(
    link: ClientLink,
    frame: Frame,
    kind: ServerReply["kind"],
    build: Build,
    bytes: number = PAGE_BYTES,
  ): void {
    if (this.#lineOf(link, kind).add(link, build, bytes)) return;
    const message = `Too many pending read requests (${WAITING_MAX}). Send fewer at once`;
    rejectRequest(link, frame, "overloaded", message);
  }

  /** Whether the line is below its limit. */
  hasMemory(link: ClientLink, kind: ServerReply["kind"]): boolean {
    return !this.#lines.get(keyOf(link, kind))?.isFull();
  }

  send(link: ClientLink, frame: Frame, reply: ServerReply): void {
    const bytes = encodeResponse(frame, reply);
    link.send(bytes);
    if (bytes.length < CHARGED_BYTES_MIN) return;
    const { length } = bytes;
    const end = this.#lineOf(link, reply.kind).charge(link, length);
    const sent = (): unknown => this.#whenCollected?.(length)?.then(end) ?? end();
    link.flushed().then(sent, sent);
  }

  #lineOf(link: ClientLink, kind: ServerReply["kind"]): Line {
    const key = keyOf(link, kind);
    let line = this.#lines.get(key);
    if (line === undefined) {
      this.#lines.set(key, line = new Line(this.#clock, () => this.#lines.delete(key)));
    }
    return line;
  }
}

function keyOf(link: ClientLink, kind: ServerReply["kind"]): string {
  return `${kind} ${link.isNode || link.tokenHash}`;
}

class Line {
  readonly #clock: Clock;
  readonly #onUnused: () => void;
  /** In the order in which the connections are served. */
  readonly #waiting = new Map<ClientLink, (readonly [Build, bytes: number])[]>();
  #waitingCount = 0;
  readonly #bytesByLink = new Counts<ClientLink>();
  /** The charges that still count for the whole line, oldest first. */
  readonly #counted = new Set<{ readonly bytes: number; readonly atMs: number }>();
  #countedBytes = 0;
  readonly #time: TimeShare;
  /** Set while responses are being built, and during a pause. */
  #isAdvancing = false;
  #isCheckScheduled = false;

  constructor(clock: Clock, onUnused: () => void) {
    this.#clock = clock;
    this.#onUnused = onUnused;
    this.#time = new TimeShare(clock);
  }

  add(link: ClientLink, build: Build, bytes: number): boolean {
    const turns = this.#waiting.get(link);
    if (turns === undefined) this.#waiting.set(link, [[build, bytes]]);
    else if (this.#waitingCount < WAITING_MAX) turns.push([build, bytes]);
    else return false;
    this.#waitingCount++;
    this.#advance();
    return true;
  }

  /** Returns the function that ends the charge. */
  charge(link: ClientLink, bytes: number): () => void {
    const charge = { bytes, atMs: this.#clock.monotonic() };
    this.#counted.add(charge);
    this.#countedBytes += bytes;
    this.#bytesByLink.add(link, bytes);
    return () => {
      if (this.#counted.delete(charge)) this.#countedBytes -= bytes;
      this.#bytesByLink.add(link, -bytes);
      this.#checkSoon();
    };
  }

  /** Deferred, so that a line keeps its CPU time through a burst of requests. */
  #checkSoon(): void {
    if (this.#isCheckScheduled) return;
    this.#isCheckScheduled = true;
    soon(() => {
      this.#isCheckScheduled = false;
      if (this.#waitingCount > 0) this.#advance();
      else if (this.#bytesByLink.size === 0) this.#onUnused();
    });
  }

  #advance(): void {
    if (this.#isAdvancing) return;
    this.#isAdvancing = true;
    // A connection that is added again comes up again in this loop.
    for (const [link, turns] of this.#waiting) {
      if (this.#time.pause() !== undefined) return void this.#pause();
      if (this.isFull()) break;
      if (!link.closed && this.#bytesByLink.of(link) > LINK_BYTES_MAX) continue;
      const [build, bytes] = turns.shift()!;
      this.#waitingCount--;
      this.#waiting.delete(link);
      if (turns.length > 0) this.#waiting.set(link, turns);
      if (link.closed) this.#checkSoon();
      else this.#time.run(() => build(this.charge(link, bytes)));
    }
    this.#isAdvancing = false;
  }

  async #pause(): Promise<void> {
    await this.#time.pause();
    this.#isAdvancing = false;
    this.#advance();
  }

  isFull(): boolean {
    const nowMs = this.#clock.monotonic();
    for (const charge of this.#counted) {
      if (nowMs - charge.atMs < COUNTED_MS) break;
      this.#counted.delete(charge);
      this.#countedBytes -= charge.bytes;
    }
    return this.#countedBytes >= LINE_BYTES_MAX;
  }
}
