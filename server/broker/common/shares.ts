/**
 * The rule that divides every resource: an owner within its quota is never refused because of
 * another owner. Above it, the owner borrows from what is not reserved. Among borrowers, and within
 * one owner, the largest waits first. `docs/internals/design/quotas.md` has the reasons.
 *
 * @module
 */

/** With this factor, a single owner can use 91% of the capacity. */
const SHARE_FACTOR = 128;

/**
 * An owner's limit is at least this multiple of its quota, so that one queue can fill the quota.
 */
const QUOTA_SLACK = 1.1;

/** Stated quotas may total this fraction of the capacity. */
const STATED_FRACTION = 0.8;

/** A tenant or a user. */
export interface OwnerUsage {
  readonly used: number;
  readonly quota: number;
  /** The hard maximum, or `Infinity`. */
  readonly max: number;
}

/** The use of a resource, as seen by a queue or connection that wants more. */
export interface Usage {
  readonly capacity: number;
  /** The use of all owners. */
  readonly used: number;
  /** The unused quotas of the other owners. */
  readonly reserved: number;
  /** Absent for a queue without a tenant, which has no quota. */
  readonly owner?: OwnerUsage | undefined;
  /** The use of the queue or connection. */
  readonly own: number;
}

/**
 * The most that one part may have of a resource. It shrinks with the square of what is free, so
 * the largest parts wait first, and any number of them leaves some for the others.
 */
export function fairShare(used: number, capacity: number): number {
  const free = capacity - used;
  return free <= 0 ? 0 : SHARE_FACTOR * free * (free / capacity);
}

/** The size at which the owner, or a queue without one, reaches `shares` times its fair share. */
export function limitOf({ capacity, used, reserved, owner, own }: Usage, shares = 1): number {
  const { used: ownerUsed = own, quota = 0, max = Infinity } = owner ?? {};
  if (capacity === Infinity) return max;
  const available = Math.max(0, capacity - reserved - Math.max(0, used - ownerUsed));
  const factor = shares * SHARE_FACTOR;
  const root = Math.sqrt(1 + 4 * factor * available / (capacity || 1));
  const withBorrowing = available - capacity * (root - 1) / (2 * factor);
  return Math.min(max, Math.max(QUOTA_SLACK * quota, withBorrowing));
}

/**
 * How much the queue or connection may add; negative above its share.
 *
 * @param shares A higher number waits later.
 */
export function headroom(usage: Usage, shares = 1): number {
  const { owner, own } = usage;
  const capacity = owner ? limitOf(usage, shares) : usage.capacity;
  if (capacity === Infinity) return Infinity;
  const used = owner ? owner.used : usage.used + usage.reserved;
  // One request must not take all that is left.
  const shared = Math.min(shares * fairShare(used, capacity) - own, (capacity - used) / 2);
  return owner ? Math.max(shared, Math.min(owner.quota, owner.max / QUOTA_SLACK) - used) : shared;
}

/** Whether a higher quota could let the owner add more. Stated quotas cannot take all capacity. */
export function canQuotaHelp({ capacity, owner }: Usage): boolean {
  return owner !== undefined && Math.max(owner.used, owner.quota) < STATED_FRACTION * capacity;
}

/**
 * The quotas of all owners, from those that are stated. The others divide half of the rest equally.
 *
 * @param stated `undefined` for an owner that states none.
 */
export function quotasOf(stated: readonly (number | undefined)[], capacity: number): number[] {
  const ascending = stated.filter((quota) => quota !== undefined).sort((a, b) => a - b);
  // Only the largest are lowered, so that a typo in one policy does not shrink the others.
  let [sum, ceiling] = [0, Infinity];
  for (const [at, quota] of ascending.entries()) {
    ceiling = (STATED_FRACTION * capacity - sum) / (ascending.length - at);
    sum += Math.min(quota, ceiling);
  }
  const equal = (capacity - sum) / 2 / (stated.length - ascending.length);
  return stated.map((quota) => quota === undefined ? equal : Math.min(quota, ceiling));
}

/** A policy's numbers for one resource. */
export type Stated = readonly [quota: number | undefined, max: number | undefined];

/**
 * The quotas of all tenants for one resource, and their unused parts at the time of its creation.
 */
export class Quotas {
  /** The unused parts of all quotas, and of the stated ones. */
  readonly unused: number = 0;
  readonly unusedStated: number = 0;
  readonly #rows = new Map<number, { quota: number; max: number; unused: number }>();

  constructor(
    readonly capacity: number,
    tenants: readonly number[],
    statedBy: (tenant: number) => Stated,
    readonly measure: (tenant: number) => number,
  ) {
    const quotas = quotasOf(tenants.map((tenant) => statedBy(tenant)[0]), capacity);
    for (const [at, tenant] of tenants.entries()) {
      const [stated, max = Infinity] = statedBy(tenant);
      const quota = Math.min(quotas[at]!, max);
      const unused = Math.max(0, (stated ? QUOTA_SLACK : 1) * quota - measure(tenant));
      this.#rows.set(tenant, { quota, max, unused });
      this.unused += unused;
      if (stated) this.unusedStated += unused;
    }
  }

  /** A queue without a tenant may borrow default quotas, as it could before there were any. */
  usage(used: number, tenant: number | undefined, own: number): Usage {
    const { capacity } = this;
    if (tenant === undefined) return { capacity, used, reserved: this.unusedStated, own };
    const { quota = 0, max = Infinity, unused = 0 } = this.#rows.get(tenant) ?? {};
    const owner = { used: this.measure(tenant), quota, max };
    return { capacity, used, reserved: this.unused - unused, owner, own };
  }
}
