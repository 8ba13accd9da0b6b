/**
 * The links between queues that their settings define: dead-lettering (`deadLetterQueue`) and
 * fan-out (`feeds`).
 *
 * A queue that receives dead letters is marked `forDeadLetters`, and nothing is dead-lettered
 * there, unless it names a dead-letter queue of its own. Then it stays an ordinary queue, so dead
 * letters can form chains and retry loops. A loop must not contain a fan-out link, because every
 * round would add a copy.
 *
 * @module
 */

import { FEATURE_LEVEL, hasFeature } from "../../../format/feature_level.ts";
import type { QueueInfo } from "../../../format/queue_info.ts";
import { deadLetterQueueOf, isDeadLetterQueue } from "../../../format/queue_name.ts";
import { type QueueSettings, queueSettings } from "../../../format/settings.ts";
import {
  changesDestination,
  destinationProblem,
  routeTargetOf,
} from "../../../format/rules/dead_letter_route.ts";

/** The settings of an automatically created shared dead-letter queue. */
export const SHARED_DEAD_LETTER_SETTINGS: QueueSettings = queueSettings({ forDeadLetters: true });

const DEFAULT_SETTINGS = queueSettings();

/**
 * A reverse index: for each queue name, the queues that send messages to it. The named queue need
 * not exist.
 */
class Senders {
  readonly #senders = new Map<string, Set<string>>();

  to(queue: string): ReadonlySet<string> {
    return this.#senders.get(queue) ?? NO_SENDERS;
  }

  change(sender: string, before: readonly string[], now: readonly string[]): void {
    for (const queue of before) {
      const senders = this.#senders.get(queue);
      senders?.delete(sender);
      if (senders?.size === 0) this.#senders.delete(queue);
    }
    for (const queue of now) {
      const senders = this.#senders.get(queue);
      if (senders === undefined) this.#senders.set(queue, new Set([sender]));
      else senders.add(sender);
    }
  }
}

const NO_SENDERS: ReadonlySet<string> = new Set();

/** An index of the queues that name others in their settings. */
export class QueueLinks {
  readonly #find: (queue: string) => QueueInfo | undefined;
  readonly #shard: { readonly level: number };
  readonly #deadLetterSources = new Senders();
  readonly #fanOutSources = new Senders();

  constructor(find: (queue: string) => QueueInfo | undefined, shard: { readonly level: number }) {
    this.#find = find;
    this.#shard = shard;
  }

  get #allowsChains(): boolean {
    return hasFeature(this.#shard.level, "deadLetterChains");
  }

  /** Whether a queue with these settings forwards dead letters instead of keeping them. */
  forwardsDeadLetters(settings: QueueSettings): boolean {
    return hasDestination(settings) && this.#allowsChains;
  }

  /** Whether any queue names this one as its dead-letter queue. */
  isDeadLetterTarget(queue: string): boolean {
    return this.#deadLetterSources.to(queue).size > 0;
  }

  /**
   * Marks the settings of a queue as `forDeadLetters` if it keeps the dead letters of another
   * queue.
   */
  asTarget(queue: string, settings: QueueSettings): QueueSettings {
    const keeps = this.isDeadLetterTarget(queue) && !this.forwardsDeadLetters(settings);
    return keeps ? { ...settings, forDeadLetters: true } : settings;
  }

  /**
   * Applies an edit to a queue's settings. If it changes where dead letters go without setting
   * `forDeadLetters`, that flag is recomputed.
   */
  edited(queue: string, before: QueueSettings, edit: Partial<QueueSettings>): QueueSettings {
    const settings = { ...before, ...edit };
    const follows = this.#allowsChains && edit.forDeadLetters === undefined &&
      changesDestination(before, settings);
    return follows ? this.asTarget(queue, { ...settings, forDeadLetters: false }) : settings;
  }

  /** The queues that fan out to this one, sorted by name. */
  fanOutSourcesOf(queue: string): readonly string[] {
    const { size } = this.#fanOutSources.to(queue);
    return size === 0 ? NONE : [...this.#fanOutSources.to(queue)].sort();
  }

  /**
   * The partition count of each fan-out target, or 0 for a missing one; `undefined` without
   * targets.
   */
  feedPartitions({ feeds }: QueueSettings): readonly number[] | undefined {
    if (feeds.length === 0) return undefined;
    return feeds.map(({ queue }) => {
      const info = this.#find(queue);
      return info === undefined || info.state === "deleting" ? 0 : info.partitions.length;
    });
  }

  /** Updates the index when a queue is created, changed or deleted. */
  update(queue: string, before = DEFAULT_SETTINGS, now = DEFAULT_SETTINGS): void {
    if (before.deadLetterQueue !== now.deadLetterQueue) {
      this.#deadLetterSources.change(queue, deadLetterTargets(before), deadLetterTargets(now));
    }
    if (before.feeds !== now.feeds) {
      this.#fanOutSources.change(queue, fanOutTargets(before), fanOutTargets(now));
    }
  }

  /**
   * Returns an error message if a name cannot be a topic's, because a queue's settings have it as a
   * target.
   */
  topicProblem(name: string): string | undefined {
    const [sender] = [...this.#fanOutSources.to(name), ...this.#deadLetterSources.to(name)].sort();
    if (sender === undefined) return undefined;
    return `"${name}" cannot be a topic, because queue "${sender}" has it in feeds or as its ` +
      "deadLetterQueue. Change that queue first";
  }

  /**
   * Validates a queue's links against the other queues. Returns an error message, or `undefined`.
   */
  problem(queue: string, settings: QueueSettings): string | undefined {
    const { deadLetterQueue: target } = settings;
    const name = JSON.stringify(queue);
    if (target === queue) return `Queue ${name} cannot be its own dead-letter queue`;
    const conflict = destinationProblem(settings);
    if (conflict !== undefined) return conflict;
    if (hasDestination(settings) && isDeadLetterQueue(queue, settings)) {
      const fix = this.#allowsChains
        ? "A chain needs a queue without forDeadLetters whose name does not end in .dead"
        : "Dead-letter chains need feature level 3";
      return `Queue ${name} is a dead-letter queue and cannot have one of its own. ${fix}`;
    }
    const further = this.#find(target)?.settings.deadLetterQueue ?? "";
    if (further !== "" && !this.#allowsChains) {
      return `Queue ${
        JSON.stringify(target)
      } cannot be a dead-letter queue, because it dead-letters to ` +
        `${JSON.stringify(further)}. Dead-letter chains need feature level 3`;
    }
    const [source] = this.#deadLetterSources.to(queue);
    if (source !== undefined && !settings.forDeadLetters && !this.forwardsDeadLetters(settings)) {
      return `Queue ${name} must have forDeadLetters set, because it is the dead-letter queue of ` +
        JSON.stringify(source);
    }
    const targets = fanOutTargets(settings);
    const topic = [target, ...targets].find((one) => this.#find(one)?.topic !== undefined);
    if (topic !== undefined) {
      return `Queue ${name} cannot have "${topic}" in feeds or as its deadLetterQueue, because that is a topic`;
    }
    const loopTarget = receiversOf(queue, settings)
      .find((next) => this.#leadsTo(queue, next, this.#allowsChains && !targets.includes(next)));
    if (loopTarget === undefined) return undefined;
    return `Queue ${name} cannot send messages to queue ${
      JSON.stringify(loopTarget)
    }, because that would ` +
      "create a loop";
  }

  /**
   * Whether messages of a queue can reach `end`: by any path or, with `needsFanOut`, by one with a
   * fan-out link.
   */
  #leadsTo(end: string, queue: string, needsFanOut: boolean): boolean {
    const withoutFanOut = new Set(needsFanOut ? [queue] : []);
    const reached = new Set(needsFanOut ? [] : [queue]);
    // A breadth-first search: iterating over a `Set` also visits the items added meanwhile.
    for (const name of withoutFanOut) {
      if (name === end) continue;
      const settings = this.#find(name)?.settings ?? DEFAULT_SETTINGS;
      for (const next of fanOutTargets(settings)) reached.add(next);
      if (usesDeadLetterQueue(name, settings)) withoutFanOut.add(deadLetterQueueOf(name, settings));
    }
    for (const name of reached) {
      if (name === end) return true;
      for (const next of receiversOf(name, this.#find(name)?.settings ?? DEFAULT_SETTINGS)) {
        reached.add(next);
      }
    }
    return false;
  }
}

/**
 * Checks the links of restored queues as they will be once these have replaced the current queues
 * of the same names. Checked one at a time, they would conflict with the queues that they replace.
 */
export function replacementProblem(
  current: readonly QueueInfo[],
  restored: readonly QueueInfo[],
  level = FEATURE_LEVEL,
): string | undefined {
  const queues = new Map([...current, ...restored].map((queue) => [queue.name, queue]));
  const links = new QueueLinks((name) => queues.get(name), { level });
  for (const { name, settings } of queues.values()) links.update(name, undefined, settings);
  for (const { name, settings } of restored) {
    const problem = links.problem(name, links.asTarget(name, settings));
    if (problem !== undefined) return problem;
  }
  return undefined;
}

const NONE: readonly never[] = [];

function deadLetterTargets({ deadLetterQueue }: QueueSettings): readonly string[] {
  return deadLetterQueue === "" ? NONE : [deadLetterQueue];
}

function fanOutTargets({ feeds }: QueueSettings): readonly string[] {
  return feeds.map(({ queue }) => queue);
}

/** The queues that receive messages from a queue with these settings. */
function receiversOf(queue: string, settings: QueueSettings): readonly string[] {
  const targets = fanOutTargets(settings);
  return usesDeadLetterQueue(queue, settings)
    ? [...targets, deadLetterQueueOf(queue, settings)]
    : targets;
}

/** Whether the settings name a queue or a topic for dead letters. */
function hasDestination(settings: QueueSettings): boolean {
  return settings.deadLetterQueue !== "" || routeTargetOf(settings) !== undefined;
}

/**
 * Routed dead letters are not links: their cycles are detected per message (`death_history.ts`).
 */
function usesDeadLetterQueue(queue: string, settings: QueueSettings): boolean {
  return !isDeadLetterQueue(queue, settings) && !settings.discardDeadLetters &&
    routeTargetOf(settings) === undefined;
}
