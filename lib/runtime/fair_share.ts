/**
 * Tracks a limited resource, such as connections or memory, and chooses which holder (a connection
 * or request) to evict when it runs out. Holders are grouped by owner, a name that identifies the
 * client. One owner may use all free capacity, but cannot starve another.
 *
 * @module
 */

/** Owners whose quota does not shrink with the number of users. User names have no spaces. */
export const RESERVES = { operators: "reserve for operators", files: "reserve for files" } as const;

/** A connection or request that holds a part of the resource. */
export interface Holder {
  /**
   * When the holder started waiting for its client, on the monotonic clock. `undefined` while the
   * node is processing it.
   */
  readonly waitingSinceMs: number | undefined;
}

/**
 * A holder that has waited this long for its client is stalled. It may be evicted even for another
 * holder of the same owner.
 */
const STALLED_AFTER_MS = 1_000;

interface Owner<H> {
  total: number;
  /** Each holder's amount, oldest first. */
  readonly holders: Map<H, number>;
}

/** Tracks how much of one resource each holder and each owner uses. */
export class FairShare<H extends Holder> {
  readonly #owners = new Map<string, Owner<H>>();
  readonly #ownerOf = new Map<H, string>();
  #total = 0;

  /** The sum of all amounts. */
  get total(): number {
    return this.#total;
  }

  totalOf(owner: string): number {
    return this.#owners.get(owner)?.total ?? 0;
  }

  /** Records a holder's owner and amount, replacing earlier ones. */
  set(holder: H, name: string, amount: number): void {
    if (this.#ownerOf.get(holder) !== name) this.delete(holder);
    let owner = this.#owners.get(name);
    if (owner === undefined) this.#owners.set(name, owner = { total: 0, holders: new Map() });
    const growth = amount - (owner.holders.get(holder) ?? 0);
    owner.holders.set(holder, amount);
    owner.total += growth;
    this.#total += growth;
    this.#ownerOf.set(holder, name);
  }

  delete(holder: H): void {
    const name = this.#ownerOf.get(holder);
    if (name === undefined) return;
    const owner = this.#owners.get(name)!;
    const amount = owner.holders.get(holder)!;
    owner.total -= amount;
    this.#total -= amount;
    owner.holders.delete(holder);
    this.#ownerOf.delete(holder);
    if (owner.holders.size === 0) this.#owners.delete(name);
  }

  /** The holders of the owner with the largest total, oldest first. */
  holdersOfLargest(): Iterable<H> {
    return this.#largest()?.holders.keys() ?? [];
  }

  /**
   * Chooses a holder to evict so that an owner can have `wanted` in total. Prefers a holder of an
   * owner that has more than that, then a stalled holder of the same owner. `undefined` means that
   * the request must be rejected.
   *
   * @param canEvict Excludes holders whose eviction would free nothing.
   */
  victimFor(
    name: string,
    wanted: number,
    nowMs: number,
    canEvict: (holder: H) => boolean = () => true,
  ): H | undefined {
    const largest = this.#largest();
    const isOther = largest !== undefined && largest.total > wanted;
    return (isOther ? bestVictim(largest, nowMs, canEvict) : undefined) ??
      this.stalledOf(name, nowMs, canEvict);
  }

  /** An owner's largest stalled holder. */
  stalledOf(name: string, nowMs: number, canEvict: (holder: H) => boolean): H | undefined {
    const owner = this.#owners.get(name);
    const isEligible = (holder: H) => isStalled(holder, nowMs) && canEvict(holder);
    return owner && bestVictim(owner, nowMs, isEligible);
  }

  #largest(): Owner<H> | undefined {
    let largest: Owner<H> | undefined;
    for (const owner of this.#owners.values()) {
      if (largest === undefined || owner.total > largest.total) largest = owner;
    }
    return largest;
  }
}

/** Whether a holder's client has stopped making progress. */
export function isStalled(holder: Holder, nowMs: number): boolean {
  return waitedMs(holder, nowMs) >= STALLED_AFTER_MS;
}

function waitedMs({ waitingSinceMs }: Holder, nowMs: number): number {
  return waitingSinceMs === undefined ? -1 : nowMs - waitingSinceMs;
}

/**
 * Prefers stalled holders, then large ones, then those that have waited longest, then the newest.
 */
function bestVictim<H extends Holder>(
  { holders }: Owner<H>,
  nowMs: number,
  isEligible: (holder: H) => boolean,
): H | undefined {
  let best: H | undefined;
  let [bestAmount, bestWaitedMs] = [0, -1];
  for (const [holder, amount] of holders) {
    if (!isEligible(holder)) continue;
    const waited = waitedMs(holder, nowMs);
    const order = Number(waited >= STALLED_AFTER_MS) - Number(bestWaitedMs >= STALLED_AFTER_MS) ||
      amount - bestAmount || waited - bestWaitedMs;
    if (order >= 0) [best, bestAmount, bestWaitedMs] = [holder, amount, waited];
  }
  return best;
}
