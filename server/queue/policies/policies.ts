/**
 * The policies of the catalog (`docs/internals/design/policies.md`).
 *
 * A policy acts when a queue is created or edited, and never changes an existing queue.
 * Its counts are derived from the catalog, and kept current as entries come and go, so the cost of
 * a creation does not depend on the number of queues.
 *
 * @module
 */

import type { Policy, PolicyInfo, QueueInfo } from "../../../format/queue_info.ts";
import { limitReached, refused, type Reply } from "../../../format/replies.ts";
import { isReplyQueue } from "../../../format/reply_queue.ts";
import { pickSettings, type QueueSettings } from "../../../format/settings.ts";
import { invariant } from "../structures/invariant.ts";
import {
  aliasOf,
  bySpecificity,
  formatValue,
  type LimitName,
  limitsOf,
  magnitude,
  matchesPolicy,
  normalPolicy,
  policyProblem,
  READY_LIMITS,
  type SettingName,
} from "../../../format/rules/policy_rules.ts";

export const POLICIES_MAX = 1_000;

/** The memory of a policy, and of each name in its set of exceeding queues. */
const POLICY_BYTES = 1_000;
const EXCEEDING_BYTES = 40;

/** The parts of a catalog entry that policies check. */
type Entry = Pick<QueueInfo, "name" | "settings" | "topic">;

interface Row {
  readonly policy: Policy;
  /** The number of catalog entries that it covers, including those being deleted. */
  queues: number;
  /** The names of those with a setting above a limit. */
  readonly exceeding: Set<string>;
}

const NONE: readonly never[] = [];

export class Policies {
  readonly #entries: () => Iterable<Entry>;
  readonly #rows = new Map<string, Row>();
  /** By the length and then the text of the part of a pattern before its first `*`. */
  readonly #byPrefix = new Map<number, Map<string, Set<Row>>>();
  /** Caches `topicLimit`, which every publish to a topic needs. */
  readonly #topicLimits = new Map<string, Policy | undefined>();
  #exceedingCount = 0;
  #list: readonly Policy[] | undefined;

  /** @param entries Lists the queues and topics of the catalog. */
  constructor(entries: () => Iterable<Entry>) {
    this.#entries = entries;
  }

  get memoryBytes(): number {
    return this.#rows.size * POLICY_BYTES + this.#exceedingCount * EXCEEDING_BYTES;
  }

  /** All policies, sorted by name. It returns the same array until one changes. */
  list(): readonly Policy[] {
    return this.#list ??= Array.from(this.#rows.values(), ({ policy }) => policy)
      .sort((a, b) => a.name < b.name ? -1 : 1);
  }

  /** The policies that cover a name, most specific first. */
  of(name: string): Policy[] {
    return this.#rowsOf(name).map(({ policy }) => policy);
  }

  /**
   * The policy with the lowest `maxBytes` limit for a topic, which caps its `maxPendingBytes`. That
   * only makes publishers wait, so it also applies to existing topics.
   */
  topicLimit(name: string): Policy | undefined {
    if (this.#rows.size === 0) return undefined;
    if (!this.#topicLimits.has(name)) this.#topicLimits.set(name, lowestByteLimit(this.of(name)));
    return this.#topicLimits.get(name);
  }

  /** A policy with its counts. */
  info(name: string): PolicyInfo | undefined {
    const row = this.#rows.get(name);
    return row && { ...row.policy, queues: row.queues, exceeding: row.exceeding.size };
  }

  /** The names of the queues with a setting above a limit of a policy, in no particular order. */
  exceeding(name: string): ReadonlySet<string> {
    return this.#rows.get(name)?.exceeding ?? new Set();
  }

  /** Creates or replaces a policy. Idempotent. Takes time linear in the size of the catalog. */
  set(given: Policy): Reply {
    const problem = policyProblem(given);
    if (problem !== undefined) return refused("settingsInvalid", problem);
    const policy = normalPolicy(given);
    const before = this.#rows.get(policy.name)?.policy;
    if (JSON.stringify(before) === JSON.stringify(policy)) {
      return { kind: "policy", changed: false };
    }
    if (before === undefined && this.#rows.size >= POLICIES_MAX) {
      return limitReached("policies", POLICIES_MAX);
    }
    this.delete(policy.name);
    this.restore(policy);
    return { kind: "policy", changed: true };
  }

  /** Idempotent. */
  delete(name: string): Reply {
    const row = this.#rows.get(name);
    if (row === undefined) return { kind: "policy", changed: false };
    this.#rows.delete(name);
    this.#list = undefined;
    this.#topicLimits.clear();
    this.#exceedingCount -= row.exceeding.size;
    const prefix = prefixOf(row.policy);
    const ofLength = this.#byPrefix.get(prefix.length)!;
    const rows = ofLength.get(prefix)!;
    rows.delete(row);
    if (rows.size === 0) ofLength.delete(prefix);
    if (ofLength.size === 0) this.#byPrefix.delete(prefix.length);
    return { kind: "policy", changed: true };
  }

  /** Adds a valid policy. A snapshot has its policies before its queues, so nothing is scanned. */
  restore(policy: Policy): void {
    const row = this.#count(policy);
    this.#rows.set(policy.name, row);
    this.#list = undefined;
    this.#topicLimits.clear();
    this.#exceedingCount += row.exceeding.size;
    const prefix = prefixOf(policy);
    const ofLength = this.#byPrefix.get(prefix.length) ?? new Map<string, Set<Row>>();
    this.#byPrefix.set(prefix.length, ofLength);
    ofLength.set(prefix, (ofLength.get(prefix) ?? new Set<Row>()).add(row));
  }

  /** Records that a name was added to the catalog (1) or removed from it (-1). */
  countEntry(name: string, change: 1 | -1): void {
    this.#topicLimits.delete(name);
    for (const row of this.#rowsOf(name)) row.queues += change;
  }

  /** Rechecks the limits after the catalog entry of a name was added, changed or removed. */
  entryChanged(name: string, entry: Entry | undefined): void {
    for (const { policy, exceeding } of this.#rowsOf(name)) {
      this.#exceedingCount -= exceeding.size;
      if (entry !== undefined && exceededLimit(policy, entry) !== undefined) exceeding.add(name);
      else exceeding.delete(name);
      this.#exceedingCount += exceeding.size;
    }
  }

  /**
   * The settings of a new queue. Those that the client did not choose get the most specific
   * default, lowered to the lowest limit.
   */
  completed(name: string, given: QueueSettings, chosen: readonly string[] = NONE): QueueSettings {
    const policies = this.of(name);
    if (policies.length === 0) return given;
    const settings = { ...given };
    // Defaults are meant for work queues: a delay or a rate limit would stall replies.
    for (const { defaults } of isReplyQueue(name) ? NONE : policies.toReversed()) {
      Object.assign(settings, defaults);
    }
    if (given.autoDelete) settings.partitions = given.partitions;
    for (const [all, ready] of READY_LIMITS) {
      // A default must not override the client's limit on ready messages.
      if (chosen.includes(ready) && given[ready] > settings[all]) settings[all] = given[all];
    }
    for (const policy of policies) {
      for (const [setting, limit] of limitsFor(policy, name, settings)) {
        if (magnitude(setting, settings[setting]) > limit) settings[setting] = limit;
      }
    }
    const wanted = { ...settings, ...pickSettings(given, chosen) };
    // AMQP's defaults suit the client's own limits. It did not agree to their effects at others.
    const isSupplied = (setting: LimitName): boolean => wanted[setting] !== given[setting];
    const isImplied = (setting: SettingName): boolean =>
      !chosen.includes(setting) && !policies.some(({ defaults }) => setting in defaults);
    if (
      given.deadLetterOverflow && !chosen.includes("deadLetterOverflow") &&
      wanted.overflow === "reject" && READY_LIMITS.flat().some(isSupplied)
    ) {
      // The publisher retries a nacked message, so a dead letter would duplicate it.
      wanted.deadLetterOverflow = false;
    }
    if (isImplied("discardDeadLetters") && isSupplied("maxDeliveries")) {
      wanted.discardDeadLetters = false;
    }
    return wanted;
  }

  /**
   * Below feature level 7, the settings to compare with an existing queue when its creation is
   * repeated. Where a policy may have supplied a value, any value matches.
   */
  tolerated(
    existing: Entry,
    given: QueueSettings,
    chosen: readonly string[] = NONE,
  ): QueueSettings {
    const supplied = this.of(existing.name)
      .flatMap(({ defaults, limits }) => Object.keys({ ...defaults, ...limits }))
      .filter((setting) => !chosen.includes(setting));
    return { ...given, ...pickSettings(existing.settings, supplied) };
  }

  /**
   * Checks an entry against all policies that cover it.
   *
   * @param current The settings of the entry that it changes, if any. A value above a
   *   limit may then stay or decrease.
   */
  rejection(entry: Entry, current: QueueSettings | undefined): Reply | undefined {
    for (const { policy, queues } of this.#rowsOf(entry.name)) {
      const subject = `Policy "${policy.name}"`;
      const exceeded = exceededLimit(policy, entry, current);
      if (exceeded !== undefined) {
        const [setting, limit] = exceeded;
        const value = formatValue(setting, entry.settings[setting]);
        return aboveLimit(policy, entry.name, setting, limit, value);
      }
      if (current === undefined && policy.maxQueues > 0 && queues >= policy.maxQueues) {
        return refused(
          "policyViolation",
          `${subject} has reached its limit of ${policy.maxQueues} queues and topics, so ` +
            `${JSON.stringify(entry.name)} cannot be created. Delete one, or change the policy`,
        );
      }
    }
    return undefined;
  }

  /** Checks a topic's `maxPendingBytes`. A value above the limit may stay or decrease. */
  pendingBytesRejection(name: string, wanted = 0, current = 0): Reply | undefined {
    if (wanted <= current) return undefined;
    const policy = this.of(name).find(({ limits }) => wanted > (limits.maxBytes ?? Infinity));
    return policy &&
      aboveLimit(policy, name, "maxPendingBytes", policy.limits.maxBytes!, String(wanted));
  }

  checkInvariants(): void {
    let exceedingCount = 0;
    for (const { policy, queues, exceeding } of this.#rows.values()) {
      const counted = this.#count(policy);
      invariant(queues === counted.queues, "A policy counts the entries that it covers");
      invariant(
        exceeding.symmetricDifference(counted.exceeding).size === 0,
        "A policy lists the entries that exceed it",
      );
      exceedingCount += exceeding.size;
    }
    invariant(exceedingCount === this.#exceedingCount, "Exceeding entries are counted");
  }

  #count(policy: Policy): Row {
    const row: Row = { policy, queues: 0, exceeding: new Set() };
    const prefix = prefixOf(policy);
    for (const entry of this.#entries()) {
      const { name } = entry;
      // An alias is a part of its name, so this cheap test rules out most entries.
      if (!name.includes(prefix)) continue;
      if (!matchesPolicy(policy, name) && !matchesPolicy(policy, aliasOf(name))) continue;
      row.queues++;
      if (exceededLimit(policy, entry) !== undefined) row.exceeding.add(name);
    }
    return row;
  }

  #rowsOf(name: string): readonly Row[] {
    if (this.#rows.size === 0) return NONE;
    const found = new Set<Row>();
    for (const text of new Set([name, aliasOf(name)])) {
      for (const [length, ofLength] of this.#byPrefix) {
        for (const row of ofLength.get(text.slice(0, length)) ?? NONE) {
          if (matchesPolicy(row.policy, text)) found.add(row);
        }
      }
    }
    return [...found].sort((a, b) => bySpecificity(a.policy, b.policy));
  }
}

/** The policy with the lowest limit on `maxBytes`, if any has one. */
export function lowestByteLimit(policies: readonly Policy[]): Policy | undefined {
  return policies.filter(({ limits }) => limits.maxBytes !== undefined)
    .sort((a, b) => a.limits.maxBytes! - b.limits.maxBytes!)[0];
}

/** The part of a pattern before its first `*`. */
export function prefixOf({ pattern }: Policy): string {
  return pattern.split("*", 1)[0]!;
}

/** `lib/text/policy_terms.ts` parses this message. */
function aboveLimit(
  policy: Policy,
  name: string,
  setting: string,
  limit: number,
  value: string,
): Reply {
  return refused(
    "policyViolation",
    `Policy "${policy.name}" limits ${setting} of ${JSON.stringify(name)} to ${limit}: ` +
      `requested value is ${value}. Lower it, or change the policy`,
  );
}

/** The limits for a queue with these settings. */
function limitsFor(policy: Policy, queue: string, settings: QueueSettings): [LimitName, number][] {
  // Replies are never dead-lettered, so their deliveries stay unlimited.
  const limits = limitsOf(policy)
    .filter(([name]) => name !== "maxDeliveries" || !isReplyQueue(queue));
  for (const [all, ready] of READY_LIMITS) {
    const limit = policy.limits[all];
    if (limit !== undefined && settings[ready] >= 0) limits.push([ready, limit]);
  }
  return limits;
}

/** The first setting that is above its limit and its `current` value, with that limit. */
function exceededLimit(
  policy: Policy,
  { name: queue, settings, topic }: Entry,
  current?: QueueSettings,
): [LimitName, number] | undefined {
  if (topic !== undefined) return undefined;
  return limitsFor(policy, queue, settings).find(([name, limit]) => {
    // Without a limit of their own, ready messages were bounded by that of all messages.
    const isNew = current === undefined || current[name] < 0 && policy.limits[name] === undefined;
    return magnitude(name, settings[name]) >
      Math.max(limit, isNew ? 0 : magnitude(name, current[name]));
  });
}
