/**
 * Limits the concurrency, per client, of reads whose responses may be large.
 *
 * A few kilobytes can hold thousands of such requests. Backpressure is based on queued responses,
 * and none exist yet when the requests arrive, so all responses would be built in memory at once.
 * Instead, the requests are queued, and the next one starts only when the client's unread responses
 * are below a limit.
 *
 * @module
 */

import type { Clock } from "../../runtime/runtime.ts";
import type { ClientLink } from "../cluster/client_link.ts";
import { WAITING_BYTES_MAX } from "../common/config.ts";
import { Slices } from "../common/slices.ts";

/** The maximum number of concurrent reads per client. */
const CONCURRENT_MAX = 4;

/** The maximum number of queued reads per client. */
const WAITING_MAX = 10_000;

/** Responds to one read over the given link, possibly asynchronously. */
type BulkyRead = (link: ClientLink) => void;

interface Client {
  readonly slices: Slices;
  readonly waiting: BulkyRead[];
  running: number;
}

export class BulkyReads {
  readonly #clock: Clock;
  readonly #clients = new WeakMap<ClientLink, Client>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /**
   * Queues `read`, which is skipped if the client disconnects first. Returns `false` if the queue
   * is full.
   */
  add(link: ClientLink, read: BulkyRead): boolean {
    let client = this.#clients.get(link);
    if (client === undefined) {
      client = { slices: new Slices(this.#clock), waiting: [], running: 0 };
      this.#clients.set(link, client);
    }
    if (client.waiting.length >= WAITING_MAX) return false;
    client.waiting.push(read);
    this.#startNext(link, client);
    return true;
  }

  #startNext(link: ClientLink, client: Client): void {
    while (client.running < CONCURRENT_MAX && client.waiting.length > 0) {
      client.running++;
      client.waiting.shift()!(new ResponseTracker(link, () => void this.#onResponse(link, client)));
    }
  }

  async #onResponse(link: ClientLink, client: Client): Promise<void> {
    await client.slices.step();
    if (link.waitingBytes > WAITING_BYTES_MAX.client) await link.flushed();
    client.running--;
    if (link.closed) client.waiting.length = 0;
    this.#startNext(link, client);
  }
}

/** Wraps a link to detect when the response has been sent. */
class ResponseTracker implements ClientLink {
  readonly #link: ClientLink;
  readonly #onResponse: () => void;

  constructor(link: ClientLink, onResponse: () => void) {
    this.#link = link;
    this.#onResponse = onResponse;
  }

  get name(): string {
    return this.#link.name;
  }

  get relayed(): boolean {
    return this.#link.relayed;
  }

  get closed(): boolean {
    return this.#link.closed;
  }

  get tokenHash(): string | undefined {
    return this.#link.tokenHash;
  }

  get isNode(): boolean {
    return this.#link.isNode === true;
  }

  get readsLargeFrames(): boolean | undefined {
    return this.#link.readsLargeFrames;
  }

  get waitingBytes(): number {
    return this.#link.waitingBytes;
  }

  flushed(): Promise<void> {
    return this.#link.flushed();
  }

  send(head: Uint8Array, body?: Uint8Array): void {
    this.#link.send(head, body);
    this.#onResponse();
  }

  close(): void {
    this.#link.close();
  }
}
