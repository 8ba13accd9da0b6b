/**
 * Long polls: clients that wait for messages without a consumer. Each is notified once that a
 * partition has messages, and then requests them.
 *
 * Long polls are not replicated. One client is woken per unclaimed message, in arrival order. A
 * woken client may have disconnected or stopped polling, so if it does not request messages
 * promptly, others are woken.
 *
 * @module
 */

import type { PartitionStats } from "../../queue/mod.ts";
import type { Clock, TimerId } from "../../../lib/runtime/runtime.ts";
import type { ClientLink, SessionBindings } from "../cluster/client_link.ts";
import type { RunningShard } from "../common/running_shard.ts";
import { Counts } from "../../queue/structures/counts.ts";

/** How long a woken client has to request messages. */
const CLAIM_MS_MAX = 250;

/** The maximum duration of a long poll. */
const WAIT_MS_MAX = 60_000;

/** The maximum number of long polls per shard. */
const WAITS_MAX = 100_000;

/**
 * A receiver (a client that polls without a session) counts as a consumer for this long after its
 * last request.
 */
const RECEIVER_TTL_MS = 30_000;

/** The time of a partition's last poll is updated at most this often. */
const RECEIVER_RENEWAL_MS = 1_000;

/** One long poll. */
export interface LongPoll {
  readonly link: ClientLink;
  /** Unique on its link. */
  readonly waitId: number;
  readonly partitions: readonly number[];
  /** Set by a worker, which attaches a consumer instead of receiving. */
  readonly isWorker?: boolean | undefined;
  /** Responds with the partitions that have messages; empty on timeout. */
  respond(partitions: readonly number[]): void;
  /** Fails the poll, because a partition is no longer here or this node lost leadership. */
  reject(why: "gone" | "notLeader"): void;
  /** Charges the poll once it waits, and returns the function that ends the charge. */
  hold?(): () => void;
}

interface PendingPoll extends LongPoll {
  readonly release: (() => void) | undefined;
  readonly timer: TimerId;
}

/** A partition's woken clients that have not requested messages yet. */
interface Woken {
  count: number;
  readonly timer: TimerId;
}

/** The last poll of a partition. */
interface LastPoll {
  readonly atMs: number;
  /** The link of a long poll, which may be a worker's. `undefined` for a receive. */
  readonly link: WeakRef<ClientLink> | undefined;
  readonly isWorker: boolean | undefined;
}

/** The long polls of one shard. */
export class LongPolls {
  readonly #shard: RunningShard;
  readonly #clock: Clock;
  readonly #bindings: Pick<SessionBindings, "link">;
  readonly #pollsByLink = new Map<ClientLink, Map<number, PendingPoll>>();
  /** By partition, in arrival order. */
  readonly #waitersByPartition = new Map<number, Set<PendingPoll>>();
  readonly #woken = new Map<number, Woken>();
  /** By partition: the number of receives in flight. Each claims at least one message. */
  readonly #receivesInFlight = new Counts<number>();
  /** By partition, oldest first: its last poll. */
  readonly #lastPolls = new Map<number, LastPoll>();
  readonly #capacity: number;
  #size = 0;

  constructor(
    shard: RunningShard,
    clock: Clock,
    bindings: Pick<SessionBindings, "link">,
    capacity = WAITS_MAX,
  ) {
    this.#capacity = capacity;
    this.#bindings = bindings;
    this.#shard = shard;
    this.#clock = clock;
  }

  get use(): readonly [rows: number, capacity: number] {
    return [this.#size, this.#capacity];
  }

  countOf(partitionId: number): number {
    return this.#waitersByPartition.get(partitionId)?.size ?? 0;
  }

  /** Whether clients wait for messages of a partition. */
  areFor(partitionId: number): boolean {
    return this.#waitersByPartition.has(partitionId);
  }

  /** Whether a receiver is polling a partition, or has done so recently. */
  isPolled(partitionId: number): boolean {
    if (this.areFor(partitionId)) return true;
    const atMs = this.#lastPolls.get(partitionId)?.atMs;
    return atMs !== undefined && this.#clock.monotonic() - atMs < RECEIVER_TTL_MS;
  }

  /** The partitions for which `isPolled()` may be true. */
  get polled(): number[] {
    return [...this.#waitersByPartition.keys(), ...this.#lastPolls.keys()];
  }

  /**
   * Estimates the number of sessionless receivers of a partition. They have no identity, so each
   * open long poll counts as one. If none is open, a recent request, or a lease in a partition
   * without consumers, counts as one receiver.
   *
   * A worker long-polls too. Its polls count only in partitions where it has no consumer.
   */
  receivers(
    { partitionId, consumers, leased }: Pick<
      PartitionStats,
      "partitionId" | "consumers" | "leased"
    >,
  ): number {
    if (!this.isPolled(partitionId)) return Number(consumers === 0 && leased > 0);
    const waiters = this.#waitersByPartition.get(partitionId);
    if (consumers === 0) return waiters?.size ?? 1;
    const consuming = new Set(
      this.#shard.machine.partition(partitionId)?.consumers()
        .map(({ sessionId }) => this.#bindings.link(sessionId)),
    );
    const links = waiters === undefined
      ? [this.#lastPolls.get(partitionId)!.link?.deref()]
      : Array.from(waiters, ({ link }) => link);
    return links.filter((link) => link === undefined || !consuming.has(link)).length;
  }

  /** How many of a partition's `receivers()` are workers that wait for its messages. */
  pollingWorkers(partitionId: number, receivers: number): number {
    if (!this.isPolled(partitionId)) return 0;
    const polls = this.#waitersByPartition.get(partitionId) ?? [this.#lastPolls.get(partitionId)!];
    return Math.max(0, receivers - [...polls].filter(({ isWorker }) => !isWorker).length);
  }

  /** Registers a long poll, or responds immediately if messages are available. */
  add(wait: LongPoll, waitMs: number): void {
    const { link, waitId, partitions } = wait;
    this.end(link, waitId);
    for (const id of partitions) this.#recordPoll(id, wait);
    const full = partitions.find((id) => this.#unclaimed(id) > 0);
    if (full !== undefined) return this.#wake(wait, full);
    if (waitMs === 0 || link.closed) return wait.respond([]);
    const timer = this.#clock.setTimeout(
      () => this.end(link, waitId),
      Math.min(waitMs, WAIT_MS_MAX),
    );
    const waiting = { ...wait, timer, release: wait.hold?.() };
    let ofLink = this.#pollsByLink.get(link);
    if (ofLink === undefined) this.#pollsByLink.set(link, ofLink = new Map());
    ofLink.set(waitId, waiting);
    this.#size++;
    for (const id of partitions) {
      const waiters = this.#waitersByPartition.get(id);
      if (waiters === undefined) this.#waitersByPartition.set(id, new Set([waiting]));
      else waiters.add(waiting);
    }
  }

  /** Ends a long poll with an empty response. Returns whether it was open. */
  end(link: ClientLink, waitId: number): boolean {
    const waiting = this.#pollsByLink.get(link)?.get(waitId);
    if (waiting === undefined) return false;
    this.#remove(waiting);
    waiting.respond([]);
    return true;
  }

  /** Call when partitions have new messages, or have been deleted or moved. */
  notify(partitions: readonly number[]): void {
    if (this.#size === 0) return;
    for (const id of partitions) this.#wakeWaiters(id);
  }

  /** Whether a partition has more messages than receives in flight. */
  hasUnclaimed(partitionId: number): boolean {
    return this.#shard.machine.available(partitionId) >
      this.#receivesInFlight.of(partitionId);
  }

  /** Registers a receive in flight. Returns a function to call when it completes. */
  claim(partitionId: number): () => void {
    this.#recordPoll(partitionId);
    this.#releaseClaims(partitionId, 1);
    this.#receivesInFlight.add(partitionId, 1);
    return () => {
      this.#receivesInFlight.add(partitionId, -1);
      this.#wakeWaiters(partitionId);
    };
  }

  /**
   * Records that one receive has leased `count` messages, and releases the claims of the other
   * clients that were woken for them. Those clients find nothing, and poll again.
   */
  taken(partitionId: number, count: number): void {
    if (count <= 1) return;
    this.#releaseClaims(partitionId, count - 1);
    this.#wakeWaiters(partitionId);
  }

  linkClosed(link: ClientLink): void {
    for (const waiting of this.#pollsByLink.get(link)?.values() ?? []) this.#remove(waiting);
  }

  /** Fails all long polls, so that their clients find the new leader. */
  leadershipLost(): void {
    for (const [id, woken] of this.#woken) this.#forgetWoken(id, woken);
    for (const ofLink of [...this.#pollsByLink.values()]) {
      for (const waiting of [...ofLink.values()]) {
        this.#remove(waiting);
        waiting.reject("notLeader");
      }
    }
    this.#lastPolls.clear();
  }

  #recordPoll(partitionId: number, poll?: LongPoll): void {
    const polls = this.#lastPolls;
    const nowMs = this.#clock.monotonic();
    if (nowMs - (polls.get(partitionId)?.atMs ?? -Infinity) < RECEIVER_RENEWAL_MS) return;
    polls.delete(partitionId);
    for (const [id, { atMs }] of polls) {
      if (nowMs - atMs < RECEIVER_TTL_MS) break;
      polls.delete(id);
    }
    // Requests for unknown partitions must not grow the table.
    if (this.#shard.machine.stats(partitionId) === undefined) return;
    polls.set(partitionId, {
      atMs: nowMs,
      link: poll && new WeakRef(poll.link),
      isWorker: poll?.isWorker,
    });
  }

  #wakeWaiters(partitionId: number): void {
    const waiters = this.#waitersByPartition.get(partitionId);
    if (waiters === undefined) return;
    const { machine } = this.#shard;
    const isGone = machine.stats(partitionId) === undefined;
    for (const waiting of waiters) {
      if (!isGone && this.#unclaimed(partitionId) <= 0) return;
      this.#remove(waiting);
      if (isGone) waiting.reject("gone");
      else this.#wake(waiting, partitionId);
    }
  }

  /** The available messages, minus one for each woken client and each receive in flight. */
  #unclaimed(partitionId: number): number {
    const count = (this.#woken.get(partitionId)?.count ?? 0) +
      this.#receivesInFlight.of(partitionId);
    return this.#shard.machine.available(partitionId) - count;
  }

  #wake(wait: LongPoll, partitionId: number): void {
    const woken = this.#woken.get(partitionId);
    if (woken !== undefined) woken.count++;
    else {
      const timer = this.#clock.setTimeout(() => {
        this.#woken.delete(partitionId);
        this.#wakeWaiters(partitionId);
      }, CLAIM_MS_MAX);
      this.#woken.set(partitionId, { count: 1, timer });
    }
    const { machine } = this.#shard;
    const others = wait.partitions.filter((id) => id !== partitionId && machine.available(id) > 0);
    wait.respond([partitionId, ...others]);
  }

  /** Releases the claims of `count` woken clients. */
  #releaseClaims(partitionId: number, count: number): void {
    const woken = this.#woken.get(partitionId);
    if (woken === undefined) return;
    woken.count -= count;
    if (woken.count <= 0) this.#forgetWoken(partitionId, woken);
  }

  #forgetWoken(partitionId: number, { timer }: Woken): void {
    this.#clock.clearTimeout(timer);
    this.#woken.delete(partitionId);
  }

  #remove(waiting: PendingPoll): void {
    const { link, waitId, partitions, timer } = waiting;
    this.#clock.clearTimeout(timer);
    this.#size--;
    waiting.release?.();
    const ofLink = this.#pollsByLink.get(link)!;
    ofLink.delete(waitId);
    if (ofLink.size === 0) this.#pollsByLink.delete(link);
    for (const id of partitions) {
      const waiters = this.#waitersByPartition.get(id);
      waiters?.delete(waiting);
      this.#recordPoll(id, waiting);
      if (waiters?.size === 0) this.#waitersByPartition.delete(id);
    }
  }
}
