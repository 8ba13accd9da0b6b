/**
 * Finds the targets whose subscriptions match a message. Topics and `feeds` both use it.
 *
 * Subscriptions are indexed by routing key first (a map for exact keys, a trie for patterns), and
 * then by header, so a lookup costs what it matches and not what is subscribed. The result is
 * sorted by name. It therefore does not depend on the order of earlier changes, and a router that
 * is rebuilt from a snapshot returns the same.
 *
 * @module
 */

import { FILTER_BOUNDS } from "../../../format/topic.ts";
import { type Filter, FilterIndex, type RoutingLabels } from "./filter_index.ts";
import { PatternCost } from "./pattern_cost.ts";
import { PatternTrie } from "./pattern_trie.ts";
import { type TargetSet, union } from "./target_set.ts";

export type { RoutingLabels };

/** The part of a subscription that routing needs. A message must pass all filters that are set. */
export interface Route extends Filter {
  readonly target: string;
  /** An exact routing key. Excludes `pattern`. */
  readonly routingKey?: string;
  /** Words separated by dots. `*` matches one word, and `#` matches zero or more. */
  readonly pattern?: string;
}

/**
 * The subscriptions of one topic. Equal routes are counted, so each `add` needs its own `delete`.
 *
 * @example
 * ```ts
 * import { assertEquals } from "@std/assert";
 *
 * const router = new Router();
 * router.add({ target: "eu", pattern: "order.*.eu" });
 * router.add({ target: "audit" });
 * assertEquals(router.match({ routingKey: "order.paid.eu" }), ["audit", "eu"]);
 * ```
 */
export class Router {
  /** Routes that accept every routing key. */
  readonly #anyKey = new FilterIndex();
  readonly #byKey = new Map<string, FilterIndex>();
  readonly #byPattern = new PatternTrie<FilterIndex>();
  #patternCost: PatternCost | undefined;
  #size = 0;
  #headerFilters = 0;
  #keyFilters = 0;

  get size(): number {
    return this.#size;
  }

  /** Whether `match` needs `labels.headers`. */
  get readsHeaders(): boolean {
    return this.#headerFilters > 0;
  }

  /** Whether `match` needs `labels.key`. */
  get readsKey(): boolean {
    return this.#keyFilters > 0;
  }

  /** The cost of all patterns, if this one were added: see `pattern_cost.ts`. */
  costWith(pattern: string): number {
    const cost = this.#patternCost ?? new PatternCost();
    return cost.total + cost.of(pattern);
  }

  add(route: Route): void {
    let index = this.#indexOf(route);
    if (index === undefined) {
      index = new FilterIndex();
      if (route.routingKey !== undefined) this.#byKey.set(route.routingKey, index);
      else {
        this.#byPattern.set(route.pattern!, index);
        (this.#patternCost ??= new PatternCost()).add(route.pattern!);
      }
    }
    index.add(route, route.target);
    this.#count(route, 1);
  }

  /** Removes one route with the same target and filters. Returns `false` if there is none. */
  delete(route: Route): boolean {
    const index = this.#indexOf(route);
    if (index === undefined || !index.delete(route, route.target)) return false;
    this.#count(route, -1);
    if (!index.isEmpty) return true;
    if (route.routingKey !== undefined) this.#byKey.delete(route.routingKey);
    else if (route.pattern !== undefined) {
      this.#byPattern.delete(route.pattern);
      this.#patternCost!.delete(route.pattern);
    }
    return true;
  }

  /** The matching targets, each once, sorted by name. The array may be shared between calls. */
  match(labels: RoutingLabels): readonly string[] {
    return union(this.matchingSets(labels));
  }

  /** The targets of each matching filter, in no defined order. */
  matchingSets(labels: RoutingLabels): TargetSet[] {
    const found: TargetSet[] = [];
    this.#anyKey.collect(labels, found);
    const routingKey = labels.routingKey ?? "";
    this.#byKey.get(routingKey)?.collect(labels, found);
    // Only a raw header can hold a longer key, whose words would multiply the cost of each pattern.
    if (routingKey.length > FILTER_BOUNDS.routingKeyBytesMax) return found;
    for (const index of this.#byPattern.match(routingKey)) index.collect(labels, found);
    return found;
  }

  #indexOf({ routingKey, pattern }: Route): FilterIndex | undefined {
    if (routingKey !== undefined) return this.#byKey.get(routingKey);
    return pattern === undefined ? this.#anyKey : this.#byPattern.get(pattern);
  }

  #count({ headers, headerGlobs, keyGlob }: Route, change: number): void {
    this.#size += change;
    if (headers !== undefined || headerGlobs !== undefined) this.#headerFilters += change;
    if (keyGlob !== undefined) this.#keyFilters += change;
  }
}
