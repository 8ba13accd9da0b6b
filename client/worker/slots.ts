/**
 * Decides how many messages a worker may hold of each partition of its queue.
 *
 * A worker has as many slots as it does jobs at a time, and each slot holds one message. The slots of a partition are the
 * prefetch of the worker's consumer there. Slots travel, so that they all can serve one busy partition, and that a
 * single one serves all partitions in turn. This file decides where to. It knows how many messages are at hand, and is
 * told which partitions have messages that nobody takes; whoever uses it carries out what it decides.
 *
 * 1. Slots that are free, or idle, go to partitions that need some.
 * 2. If all are at work, a partition that has more than its share gives up slots to one that has less. It keeps each of
 *    them until the job in it is done.
 * 3. If there are more partitions than slots, a partition has its slot only for a while when others wait.
 *
 * @module
 */

/** How long a partition keeps its slot while others have none. */
const TURN_MS = 500;

/** A partition, as the worker serves it. */
interface Place {
  readonly id: number;
  /** How many messages the worker may hold. */
  slots: number;
  /** How many it holds. It holds more while it gives up slots. */
  busy: number;
  /** Since when it has had some slots, or none. */
  sinceMs: number;
  /** How many slots were free in all of the time since the last tick. */
  freeSinceTick: number;
  /** How many slots nobody has needed for a whole round. */
  idle: number;
  /** The partition had nothing to deliver, and no message has come since. */
  isDrained: boolean;
}

/** See the module comment. */
export class Slots {
  readonly #count: number;
  readonly #places = new Map<number, Place>();
  /** When a partition has last given up a slot with a job in it. */
  #givenUpMs = -Infinity;

  /** @param count How many messages the worker may hold at a time. */
  constructor(count: number) {
    this.#count = count;
  }

  /** How many messages the worker may hold of a partition. */
  of(partition: number): number {
    return this.#places.get(partition)?.slots ?? 0;
  }

  /** Adds partitions, and shares out the free slots among them. */
  add(partitions: readonly number[], nowMs: number): void {
    let free = this.#free;
    for (const [i, id] of partitions.entries()) {
      const slots = Math.ceil(free / (partitions.length - i));
      free -= slots;
      const place = { id, slots, busy: 0, sinceMs: nowMs, freeSinceTick: slots, idle: 0 };
      this.#places.set(id, { ...place, isDrained: false });
    }
  }

  /** A message has come. */
  began(partition: number): void {
    const place = this.#places.get(partition);
    if (place === undefined) return;
    place.busy++;
    place.isDrained = false;
    place.freeSinceTick = Math.min(place.freeSinceTick, place.slots - place.busy);
  }

  /** The worker does not hold a message any more. @returns Whether its slot may go to another partition at once. */
  ended(partition: number): boolean {
    const place = this.#places.get(partition);
    if (place === undefined) return false;
    place.busy--;
    return place.busy >= place.slots || place.isDrained;
  }

  /** A partition has nothing to deliver now. */
  drained(partition: number): void {
    const place = this.#places.get(partition);
    if (place !== undefined) place.isDrained = true;
  }

  /**
   * Looks which slots nobody has needed since the last tick. Where nothing can come, as after the death of a leader, that
   * says nothing: messages may have gathered meanwhile.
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
   * The partitions that would get a slot now if they had messages that nobody takes, in the order of their turns; none
   * if no slot can move.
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
   * Moves slots to partitions that have messages which nobody takes.
   *
   * @returns The partitions that have more or fewer slots now. Those that give some up come first.
   */
  give(partitions: readonly number[], nowMs: number): number[] {
    const full = new Set(partitions);
    const givers = new Set<number>();
    const takers: number[] = [];
    for (const id of this.seekers(nowMs)) {
      if (!full.has(id)) continue;
      const taker = this.#places.get(id)!;
      // Nobody says how many messages there are. So a busy partition gets twice as many slots, and again.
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
      // The slot is free once the job in it is done.
      this.#change(giver, -1, nowMs);
      this.#givenUpMs = nowMs;
      givers.add(giver.id);
      break;
    }
    return [...givers, ...takers];
  }

  /** How many slots no partition has. */
  get #free(): number {
    let free = this.#count;
    for (const { slots, busy } of this.#places.values()) free -= Math.max(slots, busy);
    return Math.max(0, free);
  }

  /** How many slots each partition may keep while others need some. */
  get #share(): number {
    return Math.max(1, Math.floor(this.#count / this.#places.size));
  }

  /** The partition with the most slots that are idle. */
  get #idlest(): Place | undefined {
    let idlest: Place | undefined;
    for (const place of this.#places.values()) {
      if (idleSlots(place) > (idlest === undefined ? 0 : idleSlots(idlest))) idlest = place;
    }
    return idlest;
  }

  /** The partition that has to give up a slot with a job in it, if one has to now. */
  #giver(nowMs: number): Place | undefined {
    const places = [...this.#places.values()];
    // One after the other: it may be that the partition which needs it has a single message. But jobs can take hours.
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
    // Whether it needs the new ones is not known yet.
    place.idle = Math.max(0, by < 0 ? place.idle + by : 0);
    place.freeSinceTick = by < 0 ? place.freeSinceTick + by : 0;
    if (by > 0) place.isDrained = false;
  }
}

/** Whether a partition could use more slots. While it gives up its last one, it gets none. */
function needsSlots({ slots, busy }: Place): boolean {
  return busy >= slots && (slots > 0 || busy === 0);
}

/** How many slots of a partition nobody needs. */
function idleSlots({ slots, busy, idle, isDrained }: Place): number {
  return Math.max(0, isDrained ? slots - busy : Math.min(idle, slots - busy));
}
