/**
 * The subscriptions that share a routing key filter, indexed by their header filters.
 *
 * @module
 */

import { matches } from "../../../format/rules/glob.ts";
import { TargetSet } from "./target_set.ts";

/** The fields of a message that filters read. */
export interface RoutingLabels {
  /** A message without a routing key has the empty one. */
  readonly routingKey?: string | undefined;
  readonly headers?: { readonly [name: string]: string } | undefined;
  /** The message key. */
  readonly key?: string | undefined;
}

/** Conditions on a message, apart from its routing key. */
export interface Filter {
  /** Exact header values. `null` requires only that the header is present. */
  readonly headers?: { readonly [name: string]: string | null };
  /** How many of `headers` must match. As in RabbitMQ, `any` of an empty list matches nothing. */
  readonly match?: "all" | "any";
  /** For `feeds`: the message key, in which `*` matches any string. */
  readonly keyGlob?: string;
  /** For `feeds`: required headers, in whose values `*` matches any string. */
  readonly headerGlobs?: { readonly [name: string]: string };
}

type Condition = readonly [name: string, value: string | null];

/** One distinct filter. */
interface Group {
  readonly filter: Filter;
  readonly targets: TargetSet;
  /** Where the group is listed in the index. A message that passes meets at least one of these. */
  readonly indexedBy: readonly Condition[];
}

/** Filters and their targets. */
export class FilterIndex {
  /** By `idOf` their filter. */
  readonly #groups = new Map<string, Group>();
  /** By header name, then by value. */
  #byHeader: Map<string, Map<string | null, Set<Group>>> | undefined;
  /** The groups without exact headers, which are tested for every message. */
  #unindexed: readonly Group[] = [];

  get isEmpty(): boolean {
    return this.#groups.size === 0;
  }

  add(filter: Filter, target: string): void {
    const id = idOf(filter);
    if (!this.#groups.has(id)) this.#groups.set(id, this.#newGroup(filter));
    this.#groups.get(id)!.targets.add(target);
  }

  delete(filter: Filter, target: string): boolean {
    const id = idOf(filter);
    const group = this.#groups.get(id);
    if (group === undefined || !group.targets.delete(target)) return false;
    if (!group.targets.isEmpty) return true;
    this.#groups.delete(id);
    this.#unindexed = this.#unindexed.filter((other) => other !== group);
    for (const [name, value] of group.indexedBy) {
      const byValue = this.#byHeader!.get(name)!;
      byValue.get(value)!.delete(group);
      if (byValue.get(value)!.size === 0) byValue.delete(value);
      if (byValue.size === 0) this.#byHeader!.delete(name);
    }
    return true;
  }

  /** Appends the targets of every filter that the message passes. */
  collect(labels: RoutingLabels, found: TargetSet[]): void {
    for (const { filter, targets } of this.#unindexed) {
      if (passes(filter, labels)) found.push(targets);
    }
    if (this.#byHeader === undefined || labels.headers === undefined) return;
    const candidates = new Set<Group>();
    for (const [name, value] of Object.entries(labels.headers)) {
      const byValue = this.#byHeader.get(name);
      for (const group of byValue?.get(value) ?? []) candidates.add(group);
      for (const group of byValue?.get(null) ?? []) candidates.add(group);
    }
    for (const { filter, targets } of candidates) if (passes(filter, labels)) found.push(targets);
  }

  #newGroup(filter: Filter): Group {
    const conditions: Condition[] = Object.entries(filter.headers ?? {});
    // One condition of an `all` filter is enough. The rarest yields the fewest false candidates.
    const indexedBy = filter.match === "any"
      ? conditions
      : conditions.sort((a, b) => this.#popularityOf(a) - this.#popularityOf(b)).slice(0, 1);
    const group = { filter, targets: new TargetSet(), indexedBy };
    if (indexedBy.length === 0) this.#unindexed = [...this.#unindexed, group];
    for (const [name, value] of indexedBy) {
      const byHeader = this.#byHeader ??= new Map();
      if (!byHeader.has(name)) byHeader.set(name, new Map());
      const byValue = byHeader.get(name)!;
      if (!byValue.has(value)) byValue.set(value, new Set());
      byValue.get(value)!.add(group);
    }
    return group;
  }

  #popularityOf([name, value]: Condition): number {
    return this.#byHeader?.get(name)?.get(value)?.size ?? 0;
  }
}

function passes({ headers, match, keyGlob, headerGlobs }: Filter, labels: RoutingLabels): boolean {
  if (keyGlob !== undefined && (labels.key === undefined || !matches(keyGlob, labels.key))) {
    return false;
  }
  if (headers === undefined && headerGlobs === undefined) return true;
  const own = labels.headers ?? {};
  for (const [name, glob] of Object.entries(headerGlobs ?? {})) {
    if (!Object.hasOwn(own, name) || !matches(glob, own[name]!)) return false;
  }
  if (headers === undefined) return true;
  const isMet = ([name, value]: Condition) =>
    Object.hasOwn(own, name) && (value === null || own[name] === value);
  const conditions = Object.entries(headers);
  return match === "any" ? conditions.some(isMet) : conditions.every(isMet);
}

/** Equal for equal filters, regardless of the order of their headers. */
function idOf({ headers, match, keyGlob, headerGlobs }: Filter): string {
  if (headers === undefined && keyGlob === undefined && headerGlobs === undefined) return "";
  const sorted = (record: Filter["headers"]) =>
    record && Object.entries(record).sort(([a], [b]) => a < b ? -1 : 1);
  return JSON.stringify([sorted(headers), match === "any", keyGlob, sorted(headerGlobs)]);
}
