/**
 * Groups queues into tenants, which share resources as one owner
 * (`docs/internals/design/quotas.md`).
 *
 * @module
 */

import {
  hasQuotas,
  type Policy,
  QUOTA_FIELDS,
  type QuotaName,
} from "../../../format/queue_info.ts";
import { Policies, prefixOf } from "./policies.ts";

const CACHED_NAMES_MAX = 16_384;

/**
 * Immutable. It needs no catalog, so every shard can use it. A tenant is an index in `policies`.
 */
export class Tenants {
  /** A pattern without a prefix, such as `*` or `*.dead`, spans tenants and is left out. */
  readonly policies: readonly Policy[];
  /** The tenants that can have queues. The other policies only refine the settings of one. */
  readonly owners: readonly number[];
  /** Whether any policy states a quota or a maximum for the resource. */
  readonly statesMemory: boolean;
  readonly statesDisk: boolean;
  readonly #cache = new Map<string, number | undefined>();
  readonly #index = new Policies(() => []);
  readonly #numbers = new Map<string, number>();

  constructor(policies: readonly Policy[]) {
    this.policies = policies.filter((policy) => prefixOf(policy) !== "");
    for (const [number, policy] of this.policies.entries()) {
      this.#index.restore(policy);
      this.#numbers.set(policy.name, number);
    }
    const states = (names: readonly QuotaName[]): boolean =>
      this.policies.some((policy) => names.some((name) => policy[name] !== undefined));
    this.statesMemory = states(QUOTA_FIELDS.memory);
    this.statesDisk = states(QUOTA_FIELDS.disk);
    this.owners = [...this.policies.keys()].filter((one) =>
      this.of(this.policies[one]!.pattern) === one
    );
  }

  /**
   * The tenant of a queue or topic: its most specific policy with a quota or a maximum, or else
   * with `maxQueues`, or else its most specific one. A policy that only refines settings thus adds
   * no share.
   */
  of(name: string): number | undefined {
    if (this.policies.length === 0 || this.#cache.has(name)) return this.#cache.get(name);
    const policies = this.#index.of(name);
    const policy = policies.find(hasQuotas) ??
      policies.find(({ maxQueues }) => maxQueues > 0) ?? policies[0];
    const tenant = policy && this.#numbers.get(policy.name);
    if (this.#cache.size >= CACHED_NAMES_MAX) this.#cache.clear();
    this.#cache.set(name, tenant);
    return tenant;
  }
}
