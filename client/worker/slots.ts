/**
 * Allocates a worker's concurrency among the partitions of its queue.
 *
 * A worker has one slot per concurrent job, and each slot holds one message. A partition's slots
 * are the prefetch of the worker's consumer there. Slots move, so that all of them can serve one
 * busy partition, or a single slot can serve all partitions in turn. This class only decides, from
 * the number of leased messages and the partitions that have unclaimed (ready and not yet leased)
 * messages. The caller applies its decisions.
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
interface PartitionSlots {
  readonly id: number;
  slots: number;
  /** The number of leased messages. Exceeds `slots` while the partition is yielding slots. */
  busy: number;
  /** When `slots` last changed between zero and nonzero. */
  sinceMs: number;
  /** The minimum number of free slots since the last `tick()`, which runs ten times per second. */
  freeSinceTick: number;
  /** The number of slots that were unused for a whole tick. */
  idle: number;
  /** Set when the partition had nothing to deliver, and no message has arrived since. */
  isDrained: boolean;
}

export class Slots {
  readonly #count: number;
  readonly #partitions = new Map<number, PartitionSlots>();
  /** When a partition last yielded a busy slot. */
  #yieldedAtMs = -Infinity;

  /** @param count The worker's concurrency. */
  constructor(count: number) {
    this.#count = count;
  }

  /** Returns a partition's number of slots. */
  of(partition: number): number {
    return this.#partitions.get(partition)?.slots ?? 0;
  }

  /** Adds partitions, and divides the free slots among them. */
  add(partitions: readonly number[], nowMs: number): void {
    let free = this.#free;
    for (const [i, id] of partitions.entries()) {
      const slots = Math.ceil(free / (partitions.length - i));
      free -= slots;
      const state = { id, slots, busy: 0, sinceMs: nowMs, freeSinceTick: slots, idle: 0 };
      this.#partitions.set(id, { ...state, isDrained: false });
    }
  }

  /** Records that a message has arrived. */
  began(partition: number): void {
    const state = this.#partitions.get(partition);
    if (state === undefined) return;
    state.busy++;
    state.isDrained = false;
    state.freeSinceTick = Math.min(state.freeSinceTick, state.slots - state.busy);
  }

  /**
   * Records that a job has ended. Returns whether its slot can move to another partition
   * immediately.
   */
  ended(partition: number): boolean {
    const state = this.#partitions.get(partition);
    if (state === undefined) return false;
    // The job may be from before the partitions were looked up again.
    if (state.busy > 0) state.busy--;
    return state.busy >= state.slots || state.isDrained;
  }

  /** Records that a partition has nothing to deliver now. */
  drained(partition: number): void {
    const state = this.#partitions.get(partition);
    if (state !== undefined) state.isDrained = true;
  }

  /**
   * Finds slots that were unused since the last tick. A disconnected partition, such as one in a
   * failover, is not idle: it may have a backlog.
   */
  tick(isConnected: (partition: number) => boolean): void {
    for (const state of this.#partitions.values()) {
      const isKnown = isConnected(state.id);
      state.idle = isKnown ? Math.max(0, state.freeSinceTick) : 0;
      state.freeSinceTick = isKnown ? state.slots - state.busy : 0;
      // Trust `isDrained` only while a slot is free: with all slots busy, the partition could not
      // deliver a new message anyway.
      state.isDrained &&= isKnown && state.busy < state.slots;
    }
  }

  /**
   * Returns the partitions that would get a slot now if they had unclaimed messages, in priority
   * order. Empty if no slot can move.
   */
  candidates(nowMs: number): number[] {
    if (this.#partitions.size < 2) return [];
    const states = [...this.#partitions.values()];
    let candidates = states.filter(needsSlots);
    if (this.#free === 0 && !states.some((state) => idleSlots(state) > 0)) {
      if (this.#donor(nowMs) === undefined) return [];
      candidates = candidates.filter(({ slots }) => slots < this.#share);
    }
    const share = this.#share;
    return candidates
      .sort((a, b) => Math.min(a.slots, share) - Math.min(b.slots, share) || a.sinceMs - b.sinceMs)
      .map(({ id }) => id);
  }

  /**
   * Moves slots to partitions that have unclaimed messages.
   *
   * @returns The partitions whose slot count changed. Those that lost slots come first.
   */
  grant(partitions: readonly number[], nowMs: number): number[] {
    const nonEmpty = new Set(partitions);
    const donors = new Set<number>();
    const recipients: number[] = [];
    for (const id of this.candidates(nowMs)) {
      if (!nonEmpty.has(id)) continue;
      const recipient = this.#partitions.get(id)!;
      // The backlog size is unknown, so a busy partition doubles its slots each time.
      const wanted = Math.max(1, recipient.slots);
      let given = Math.min(wanted, this.#free);
      while (given < wanted) {
        const donor = this.#idlest;
        if (donor === undefined) break;
        const count = Math.min(wanted - given, idleSlots(donor));
        this.#change(donor, -count, nowMs);
        donors.add(donor.id);
        given += count;
      }
      if (given > 0) {
        this.#change(recipient, given, nowMs);
        recipients.push(id);
        continue;
      }
      const donor = this.#donor(nowMs);
      if (donor === undefined || recipient.slots >= this.#share) continue;
      // The recipient gets the slot in a later call, once the donor's job has finished and freed
      // it.
      this.#change(donor, -1, nowMs);
      this.#yieldedAtMs = nowMs;
      donors.add(donor.id);
      break;
    }
    return [...donors, ...recipients];
  }

  /** The number of unallocated slots. */
  get #free(): number {
    let free = this.#count;
    for (const { slots, busy } of this.#partitions.values()) free -= Math.max(slots, busy);
    return Math.max(0, free);
  }

  /** The fair share: how many slots a partition may keep while others need some. */
  get #share(): number {
    return Math.max(1, Math.floor(this.#count / this.#partitions.size));
  }

  /** The partition with the most idle slots. */
  get #idlest(): PartitionSlots | undefined {
    let idlest: PartitionSlots | undefined;
    for (const state of this.#partitions.values()) {
      if (idleSlots(state) > (idlest === undefined ? 0 : idleSlots(idlest))) idlest = state;
    }
    return idlest;
  }

  /** The partition that must yield a busy slot now, if any. */
  #donor(nowMs: number): PartitionSlots | undefined {
    const states = [...this.#partitions.values()];
    // Yield one busy slot at a time, since the partition in need may have only one message. But
    // wait at most one time slice for the previous one to be freed, since jobs can take hours.
    const isUnderWay = states.some(({ slots, busy }) => busy > slots);
    if (isUnderWay && nowMs < this.#yieldedAtMs + TURN_MS) return undefined;
    const share = this.#share;
    const [largest] = states.sort((a, b) => b.slots - a.slots || a.sinceMs - b.sinceMs);
    if (largest!.slots > share) return largest;
    const isOver = largest!.slots === 1 && this.#count < states.length &&
      nowMs >= largest!.sinceMs + TURN_MS;
    return isOver ? largest : undefined;
  }

  #change(state: PartitionSlots, by: number, nowMs: number): void {
    const had = state.slots;
    state.slots += by;
    if (had === 0 || state.slots === 0) state.sinceMs = nowMs;
    // New slots do not count as idle yet.
    state.idle = Math.max(0, by < 0 ? state.idle + by : 0);
    state.freeSinceTick = by < 0 ? state.freeSinceTick + by : 0;
    if (by > 0) state.isDrained = false;
  }
}

/** Whether a partition could use more slots. It gets none while it is yielding its last one. */
function needsSlots({ slots, busy }: PartitionSlots): boolean {
  return busy >= slots && (slots > 0 || busy === 0);
}

function idleSlots({ slots, busy, idle, isDrained }: PartitionSlots): number {
  return Math.max(0, isDrained ? slots - busy : Math.min(idle, slots - busy));
}
