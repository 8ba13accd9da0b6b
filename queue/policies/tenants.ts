/**
 * Groups queues into tenants, which share memory as one owner (`docs/design/memory.md`).
 *
 * @module
 */

import type { Policy } from "../format/queue_info.ts";
import { Policies, prefixOf } from "./policies.ts";

/** Immutable. It needs no catalog, so every shard can use it. A tenant is an index in `policies`. */
export class Tenants {
  /** A pattern without a prefix, such as `*` or `*.dead`, spans tenants and is left out. */
  readonly policies: readonly Policy[];
  /** The tenants that can have queues. The other policies only refine the settings of one. */
  readonly owners: readonly number[];
  readonly #index = new Policies(() => []);
  readonly #numbers = new Map<string, number>();

  constructor(policies: readonly Policy[]) {
    this.policies = policies.filter((policy) => prefixOf(policy) !== "");
    for (const [number, policy] of this.policies.entries()) {
      this.#index.restore(policy);
      this.#numbers.set(policy.name, number);
    }
    this.owners = [...this.policies.keys()].filter((one) =>
      this.of(this.policies[one]!.pattern) === one
    );
  }

  /**
   * The tenant of a queue or topic: its most specific policy with `maxQueues`, or else its most
   * specific one. A policy that only refines a tenant's settings thus adds no share.
   */
  of(name: string): number | undefined {
    const policies = this.#index.of(name);
    const policy = policies.find(({ maxQueues }) => maxQueues > 0) ?? policies[0];
    return policy && this.#numbers.get(policy.name);
  }
}
