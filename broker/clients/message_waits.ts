/**
 * Clients that wait for messages without a consumer: each hears once that a partition has some, and then asks for them.
 *
 * Nothing of this is in the log. As many clients are woken as there are messages that nobody is asking for, in the order
 * in which they came. A client that was woken may have left, or want no messages any more. So if it does not ask for
 * them, others are woken a moment later.
 *
 * @module
 */

import type { PartitionStats } from "../../queue/mod.ts";
import type { Clock, TimerId } from "../../runtime/runtime.ts";
import type { ClientLink } from "../cluster/client_link.ts";
import type { RunningShard } from "../common/running_shard.ts";

/** How long a client has to ask for messages when it was woken, in milliseconds. */
const CLAIM_MS_MAX = 250;

/** The longest that a client waits before it has to ask again, in milliseconds. */
const WAIT_MS_MAX = 60_000;

/** The most clients that wait for messages of a shard. */
const WAITS_MAX = 100_000;

/** A receiver counts as a consumer for this long after its last request, in milliseconds. */
const RECEIVER_TTL_MS = 30_000;

/** Requests that follow each other faster than this do not renew that time, in milliseconds. */
const RECEIVER_RENEWAL_MS = 1_000;

/** A client that waits. */
export interface MessageWait {
  readonly link: ClientLink;
  /** Unique on its link. */
  readonly waitId: number;
  /** The partitions that it waits for. */
  readonly partitions: readonly number[];
  /** Names the partitions that have messages, none when the time is over. */
  answer(partitions: readonly number[]): void;
  /** One of the partitions is not here any more, or this node leads no longer. */
  refuse(why: "gone" | "notLeader"): void;
}

interface Waiting extends MessageWait {
  readonly timer: TimerId;
}

/** Clients of a partition that were woken, and have not asked for its messages yet. */
interface Woken {
  count: number;
  readonly timer: TimerId;
}

/** The clients that wait for messages of one shard. */
export class MessageWaits {
  readonly #shard: RunningShard;
  readonly #clock: Clock;
  readonly #ofLink = new Map<ClientLink, Map<number, Waiting>>();
  /** By partition, in the order in which they came. */
  readonly #lines = new Map<number, Set<Waiting>>();
  readonly #woken = new Map<number, Woken>();
  /** By partition: how many clients are asking for messages. Each gets one at least, if there is one. */
  readonly #asking = new Map<number, number>();
  /** By partition, oldest first: when a receiver last polled it. */
  readonly #polledAtMs = new Map<number, number>();
  #size = 0;

  constructor(shard: RunningShard, clock: Clock) {
    this.#shard = shard;
    this.#clock = clock;
  }

  /** Whether there is room for one more. */
  get hasRoom(): boolean {
    return this.#size < WAITS_MAX;
  }

  /** Whether clients wait for messages of a partition. */
  areFor(partitionId: number): boolean {
    return this.#lines.has(partitionId);
  }

  /** Whether a receiver is polling a partition, or has done so recently. */
  isPolled(partitionId: number): boolean {
    if (this.areFor(partitionId)) return true;
    const atMs = this.#polledAtMs.get(partitionId);
    return atMs !== undefined && this.#clock.monotonic() - atMs < RECEIVER_TTL_MS;
  }

  /** The partitions for which `isPolled()` may be true. */
  get polled(): number[] {
    return [...this.#lines.keys(), ...this.#polledAtMs.keys()];
  }

  /**
   * Estimates the sessionless receivers of a partition. They have no identity, so each open long poll counts as one.
   * Without any, a recent request or a lease that no consumer can hold shows that there is at least one.
   */
  receivers(
    { partitionId, consumers, leased }: Pick<
      PartitionStats,
      "partitionId" | "consumers" | "leased"
    >,
  ): number {
    return this.#lines.get(partitionId)?.size ??
      Number(this.isPolled(partitionId) || consumers === 0 && leased > 0);
  }

  /** Lets a client wait, unless there is something for it now. */
  add(wait: MessageWait, waitMs: number): void {
    const { link, waitId, partitions } = wait;
    this.end(link, waitId);
    for (const id of partitions) this.#notePoll(id);
    const full = partitions.find((id) => this.#unclaimed(id) > 0);
    if (full !== undefined) return this.#wake(wait, full);
    if (waitMs === 0 || link.closed) return wait.answer([]);
    const timer = this.#clock.setTimeout(
      () => this.end(link, waitId),
      Math.min(waitMs, WAIT_MS_MAX),
    );
    const waiting = { ...wait, timer };
    let ofLink = this.#ofLink.get(link);
    if (ofLink === undefined) this.#ofLink.set(link, ofLink = new Map());
    ofLink.set(waitId, waiting);
    this.#size++;
    for (const id of partitions) {
      const line = this.#lines.get(id);
      if (line === undefined) this.#lines.set(id, new Set([waiting]));
      else line.add(waiting);
    }
  }

  /** Ends a wait with nothing, if the client still waits. */
  end(link: ClientLink, waitId: number): void {
    const waiting = this.#ofLink.get(link)?.get(waitId);
    if (waiting === undefined) return;
    this.#remove(waiting);
    waiting.answer([]);
  }

  /** Something has become of partitions: they have messages, or are gone. */
  look(partitions: readonly number[]): void {
    if (this.#size === 0) return;
    for (const id of partitions) this.#look(id);
  }

  /** Whether a partition has messages beyond one for each client that is asking for them. */
  hasLeft(partitionId: number): boolean {
    return this.#shard.machine.available(partitionId) > (this.#asking.get(partitionId) ?? 0);
  }

  /** A client asks for messages of a partition. Returns what to call when it has got them, or there are none. */
  claim(partitionId: number): () => void {
    this.#notePoll(partitionId);
    this.#come(partitionId, 1);
    const asking = this.#asking;
    asking.set(partitionId, (asking.get(partitionId) ?? 0) + 1);
    return () => {
      const others = asking.get(partitionId)! - 1;
      if (others === 0) asking.delete(partitionId);
      else asking.set(partitionId, others);
      this.#look(partitionId);
    };
  }

  /**
   * A client has got so many messages, for itself or for several that were woken. Whoever was woken for one of them and is
   * still to come finds nothing, and waits again.
   */
  taken(partitionId: number, count: number): void {
    if (count <= 1) return;
    this.#come(partitionId, count - 1);
    this.#look(partitionId);
  }

  /** A client has left. */
  linkClosed(link: ClientLink): void {
    for (const waiting of this.#ofLink.get(link)?.values() ?? []) this.#remove(waiting);
  }

  /** This node leads no longer: its clients have to look for the new leader. */
  leadershipLost(): void {
    for (const [id, woken] of this.#woken) this.#forgetWoken(id, woken);
    for (const ofLink of [...this.#ofLink.values()]) {
      for (const waiting of [...ofLink.values()]) {
        this.#remove(waiting);
        waiting.refuse("notLeader");
      }
    }
    this.#polledAtMs.clear();
  }

  #notePoll(partitionId: number): void {
    const polls = this.#polledAtMs;
    const nowMs = this.#clock.monotonic();
    if (nowMs - (polls.get(partitionId) ?? -Infinity) < RECEIVER_RENEWAL_MS) return;
    polls.delete(partitionId);
    for (const [id, atMs] of polls) {
      if (nowMs - atMs < RECEIVER_TTL_MS) break;
      polls.delete(id);
    }
    // Requests for unknown partitions must not grow the table.
    if (this.#shard.machine.stats(partitionId) !== undefined) polls.set(partitionId, nowMs);
  }

  #look(partitionId: number): void {
    const line = this.#lines.get(partitionId);
    if (line === undefined) return;
    const { machine } = this.#shard;
    const isGone = machine.stats(partitionId) === undefined;
    for (const waiting of line) {
      if (!isGone && this.#unclaimed(partitionId) <= 0) return;
      this.#remove(waiting);
      if (isGone) waiting.refuse("gone");
      else this.#wake(waiting, partitionId);
    }
  }

  /** How many messages are there beyond one for each client that was woken for them, or is asking. */
  #unclaimed(partitionId: number): number {
    const count = (this.#woken.get(partitionId)?.count ?? 0) + (this.#asking.get(partitionId) ?? 0);
    return this.#shard.machine.available(partitionId) - count;
  }

  #wake(wait: MessageWait, partitionId: number): void {
    const woken = this.#woken.get(partitionId);
    if (woken !== undefined) woken.count++;
    else {
      const timer = this.#clock.setTimeout(() => {
        this.#woken.delete(partitionId);
        this.#look(partitionId);
      }, CLAIM_MS_MAX);
      this.#woken.set(partitionId, { count: 1, timer });
    }
    const { machine } = this.#shard;
    const others = wait.partitions.filter((id) => id !== partitionId && machine.available(id) > 0);
    wait.answer([partitionId, ...others]);
  }

  /** So many that were woken need not be waited for any more. */
  #come(partitionId: number, count: number): void {
    const woken = this.#woken.get(partitionId);
    if (woken === undefined) return;
    woken.count -= count;
    if (woken.count <= 0) this.#forgetWoken(partitionId, woken);
  }

  #forgetWoken(partitionId: number, { timer }: Woken): void {
    this.#clock.clearTimeout(timer);
    this.#woken.delete(partitionId);
  }

  #remove(waiting: Waiting): void {
    const { link, waitId, partitions, timer } = waiting;
    this.#clock.clearTimeout(timer);
    this.#size--;
    const ofLink = this.#ofLink.get(link)!;
    ofLink.delete(waitId);
    if (ofLink.size === 0) this.#ofLink.delete(link);
    for (const id of partitions) {
      const line = this.#lines.get(id);
      line?.delete(waiting);
      this.#notePoll(id);
      if (line?.size === 0) this.#lines.delete(id);
    }
  }
}
