/**
 * Allocates a worker's concurrency among the partitions of its queue.
 *
 * A worker has one slot per concurrent job, and each slot holds one message. A partition's slots
 * are the prefetch of the worker's consumer there. Slots move, so that all of them can serve one
 * busy partition, or a single slot can serve all partitions in turn. This class only decides, from
 * the number of leased messages and the partitions with unclaimed messages. The caller applies its
 * decisions.
 *
 * 1. Free or idle slots go to partitions that need them.
 * 2. If all slots are busy, a partition above its fair share yields slots to one below it. Each
 *    slot moves when its job finishes.
 * 3. With more partitions than slots, a partition keeps its slot for one time slice while others
 *    wait.
 *
 * @module
 */

/** The time slice: how long a partition keeps its slot while others have none. */
const TURN_MS = 500;

/** The slot state of one partition. */
interface Place {
  readonly id: number;
  slots: number;
  /** The number of leased messages. Exceeds `slots` while the partition is yielding slots. */
  busy: number;
  /** When `slots` last changed between zero and nonzero. */
  sinceMs: number;
  /** The minimum number of free slots since the last tick. */
  freeSinceTick: number;
  /** The number of slots that were unused for a whole tick. */
  idle: number;
  /** The partition had nothing to deliver, and no message has arrived since. */
  isDrained: boolean;
}

export class Slots {
  readonly #count: number;
  readonly #places = new Map<number, Place>();
  /** When a partition last yielded a busy slot. */
  #givenUpMs = -Infinity;

  /** @param count The worker's concurrency. */
  constructor(count: number) {
    this.#count = count;
  }

  /** Returns a partition's number of slots. */
  of(partition: number): number {
    return this.#places.get(partition)?.slots ?? 0;
  }

  /** Adds partitions, and divides the free slots among them. */
  add(partitions: readonly number[], nowMs: number): void {
    let free = this.#free;
    for (const [i, id] of partitions.entries()) {
      const slots = Math.ceil(free / (partitions.length - i));
      free -= slots;
      const place = { id, slots, busy: 0, sinceMs: nowMs, freeSinceTick: slots, idle: 0 };
      this.#places.set(id, { ...place, isDrained: false });
    }
  }

  /** Records that a message has arrived. */
  began(partition: number): void {
    const place = this.#places.get(partition);
    if (place === undefined) return;
    place.busy++;
    place.isDrained = false;
    place.freeSinceTick = Math.min(place.freeSinceTick, place.slots - place.busy);
  }

  /**
   * Records that a job has ended. Returns whether its slot can move to another partition
   * immediately.
   */
  ended(partition: number): boolean {
    const place = this.#places.get(partition);
    if (place === undefined) return false;
    place.busy--;
    return place.busy >= place.slots || place.isDrained;
  }

  /** Records that a partition has nothing to deliver now. */
  drained(partition: number): void {
    const place = this.#places.get(partition);
    if (place !== undefined) place.isDrained = true;
  }

  /**
   * Finds slots that were unused since the last tick. A disconnected partition, such as one in a
   * failover, is not idle: it may have a backlog.
   */
  tick(isConnected: (partition: number) => boolean): void {
    for (const place of this.#places.values()) {
      const isKnown = isConnected(place.id);
      place.idle = isKnown ? Math.max(0, place.freeSinceTick) : 0;
      place.freeSinceTick = isKnown ? place.slots - place.busy : 0;
      // Only a free slot proves that the partition still has nothing.
      place.isDrained &&= isKnown && place.busy < place.slots;
    }
  }

  /**
   * Returns the partitions that would get a slot now if they had unclaimed messages, in priority
   * order. Empty if no slot can move.
   */
  seekers(nowMs: number): number[] {
    if (this.#places.size < 2) return [];
    const places = [...this.#places.values()];
    let seekers = places.filter(needsSlots);
    if (this.#free === 0 && !places.some((place) => idleSlots(place) > 0)) {
      if (this.#giver(nowMs) === undefined) return [];
      seekers = seekers.filter(({ slots }) => slots < this.#share);
    }
    const share = this.#share;
    return seekers
      .sort((a, b) => Math.min(a.slots, share) - Math.min(b.slots, share) || a.sinceMs - b.sinceMs)
      .map(({ id }) => id);
  }

  /**
   * Moves slots to partitions that have unclaimed messages.
   *
   * @returns The partitions whose slot count changed. Those that lost slots come first.
   */
  give(partitions: readonly number[], nowMs: number): number[] {
    const full = new Set(partitions);
    const givers = new Set<number>();
    const takers: number[] = [];
    for (const id of this.seekers(nowMs)) {
      if (!full.has(id)) continue;
      const taker = this.#places.get(id)!;
      // The backlog size is unknown, so a busy partition doubles its slots each time.
      const wanted = Math.max(1, taker.slots);
      let given = Math.min(wanted, this.#free);
      while (given < wanted) {
        const giver = this.#idlest;
        if (giver === undefined) break;
        const count = Math.min(wanted - given, idleSlots(giver));
        this.#change(giver, -count, nowMs);
        givers.add(giver.id);
        given += count;
      }
      if (given > 0) {
        this.#change(taker, given, nowMs);
        takers.push(id);
        continue;
      }
      const giver = this.#giver(nowMs);
      if (giver === undefined || taker.slots >= this.#share) continue;
      // The slot becomes free when its job finishes.
      this.#change(giver, -1, nowMs);
      this.#givenUpMs = nowMs;
      givers.add(giver.id);
      break;
    }
    return [...givers, ...takers];
  }

  /** The number of unallocated slots. */
  get #free(): number {
    let free = this.#count;
    for (const { slots, busy } of this.#places.values()) free -= Math.max(slots, busy);
    return Math.max(0, free);
  }

  /** The fair share: how many slots a partition may keep while others need some. */
  get #share(): number {
    return Math.max(1, Math.floor(this.#count / this.#places.size));
  }

  /** The partition with the most idle slots. */
  get #idlest(): Place | undefined {
    let idlest: Place | undefined;
    for (const place of this.#places.values()) {
      if (idleSlots(place) > (idlest === undefined ? 0 : idleSlots(idlest))) idlest = place;
    }
    return idlest;
  }

  /** The partition that must yield a busy slot now, if any. */
  #giver(nowMs: number): Place | undefined {
    const places = [...this.#places.values()];
    // Move one slot at a time, since the partition in need may have only one message. Do not wait
    // indefinitely, since jobs can take hours.
    const isUnderWay = places.some(({ slots, busy }) => busy > slots);
    if (isUnderWay && nowMs < this.#givenUpMs + TURN_MS) return undefined;
    const share = this.#share;
    const [richest] = places.sort((a, b) => b.slots - a.slots || a.sinceMs - b.sinceMs);
    if (richest!.slots > share) return richest;
    const isOver = richest!.slots === 1 && this.#count < places.length &&
      nowMs >= richest!.sinceMs + TURN_MS;
    return isOver ? richest : undefined;
  }

  #change(place: Place, by: number, nowMs: number): void {
    const had = place.slots;
    place.slots += by;
    if (had === 0 || place.slots === 0) place.sinceMs = nowMs;
    // New slots do not count as idle yet.
    place.idle = Math.max(0, by < 0 ? place.idle + by : 0);
    place.freeSinceTick = by < 0 ? place.freeSinceTick + by : 0;
    if (by > 0) place.isDrained = false;
  }
}

/** Whether a partition could use more slots. It gets none while it is yielding its last one. */
function needsSlots({ slots, busy }: Place): boolean {
  return busy >= slots && (slots > 0 || busy === 0);
}

function idleSlots({ slots, busy, idle, isDrained }: Place): number {
  return Math.max(0, isDrained ? slots - busy : Math.min(idle, slots - busy));
}
