/**
 * Plans the creation and the edits of queues.
 *
 * @module
 */

import { isDeadLetterQueue } from "../../format/queue_name.ts";
import { isReplyQueue } from "../../format/reply_queue.ts";
import { type QueueSettings, queueSettings, queueSettingsProblem } from "../../format/settings.ts";
import { topicNameOf } from "../../format/topic.ts";
import type { Policies } from "../../server/queue/policies/policies.ts";
import {
  changesDestination,
  deadLetterTargetOf,
  forwardPrefixOf,
  routeTargetOf,
} from "../../format/rules/dead_letter_route.ts";
import { editEffects, type RoutedSettings, withLaterLosses } from "./edit_warnings.ts";
import type { QueueDefinition } from "./model.ts";
import type { Planner } from "./planner.ts";
import { changedSettings, declaredSettings, NO_POLICIES, shortestSettings } from "./settings.ts";
import { fieldChanges, type Step } from "./step.ts";

interface WantedQueue extends QueueDefinition {
  readonly wanted: QueueSettings;
}

export class QueueSteps {
  readonly #planner: Planner;
  readonly #queues = new Map<string, WantedQueue>();
  /** The queues that are another's `deadLetterQueue`, or will be. */
  readonly #targets = new Set<string | undefined>();
  /**
   * The queues before the plan, except temporary ones, which may vanish before they are counted.
   */
  readonly #initial = new Map<string, RoutedSettings>();

  /** @param policies The policies that the cluster will have. */
  constructor(planner: Planner, policies: Policies) {
    this.#planner = planner;
    const { state: { entries }, definitions: { queues = [] } } = planner;
    for (const { name, settings, owner } of entries.values()) {
      if (owner === undefined) this.#initial.set(name, routed(name, settings, planner.catalog));
    }
    const declared = new Set(queues.map(({ name }) => name));
    const others = [...entries.values()].filter(({ name }) => !declared.has(name));
    for (const { settings } of [...queues, ...others]) this.#targets.add(settings.deadLetterQueue);
    for (const queue of queues.filter((one) => this.#isValid(one))) {
      const current = entries.get(queue.name)?.settings;
      const wanted = declaredSettings(queue, policies, current, this.#targets.has(queue.name));
      if (queue.settings.maxResults && wanted.resultTtlMs === 0) {
        const message = "maxResults has no effect without job records: also set resultTtlMs";
        planner.reject([...queue.path ?? [], "maxResults"], message);
      }
      const { deadLetterQueue: target } = queue.settings;
      if (target && !declared.has(target) && !entries.has(target) && !isDeadLetterQueue(target)) {
        const message = `Queue "${target}" is not declared, and will be created with defaults`;
        planner.notes.push({ path: [...queue.path ?? [], "deadLetterQueue"], message });
      }
      this.#queues.set(queue.name, { ...queue, wanted });
      if (planner.definitions.imported !== undefined) this.#checkImport(queue, current, wanted);
    }
  }

  #checkImport(
    queue: QueueDefinition,
    current: QueueSettings | undefined,
    wanted: QueueSettings,
  ): void {
    const { name, path = [] } = queue;
    const exact = declaredSettings(queue, NO_POLICIES, current, this.#targets.has(name));
    const limited = { ...wanted, receivers: wanted.discardDeadLetters ? undefined : [] };
    const { warnings } = editEffects(exact, { ...limited, partitions: exact.partitions });
    if (warnings.length === 0) return;
    const message = `A policy of the cluster changes queue "${name}", so that ` +
      `${warnings.join(", and ")}. See flowmq policy ls`;
    this.#planner.unmapped.push({ path, message, consequence: "loss" });
  }

  #isValid({ name, settings, path = [] }: QueueDefinition): boolean {
    const { problems, state: { entries } } = this.#planner;
    const count = problems.length;
    const entry = entries.get(name);
    if (entry?.owner !== undefined || isReplyQueue(name)) {
      this.#planner.reject(path, `"${name}" is the name of a temporary queue: choose another`);
    } else if (topicNameOf(name) !== undefined && (!entry || entry.topic)) {
      this.#planner.reject(path, `"${name}" is the name of a topic: declare it under topics`);
    }
    for (const [setting, value] of Object.entries(settings)) {
      const problem = queueSettingsProblem({ [setting]: value });
      if (problem !== undefined) this.#planner.reject([...path, setting], problem);
    }
    return problems.length === count;
  }

  /** Creates dead-letter queues before their sources, which would create them with defaults. */
  create(isDue: (queue: QueueDefinition) => boolean): void {
    const due = [...this.#queues.values()].filter(isDue);
    for (const isTarget of [true, false]) {
      const queues = due.filter(({ name }) => this.#targets.has(name) === isTarget);
      this.#planner.phase(queues, (queue) => this.#creation(queue));
    }
  }

  edit(): void {
    this.#planner.phase(this.#queues.values(), (queue) => this.#edit(queue));
  }

  /**
   * Compares every queue before and after the whole plan. A queue needs no step to lose messages: a
   * step may change its dead-letter queue or a policy, or make it another queue's dead-letter
   * queue.
   */
  findRisks(): void {
    const { catalog, lossCounters } = this.#planner;
    for (const [name, before] of this.#initial) {
      const final = queueIn(catalog, name);
      const countLoss = final && editEffects(before, routed(name, final, catalog)).countLoss;
      if (countLoss) lossCounters.set(name, countLoss);
    }
    const own = new Map(lossCounters);
    for (const [name, settings] of own.size > 0 ? this.#initial : []) {
      const later = [...deadLetterPath(name, catalog)].flatMap((one) => own.get(one) ?? []);
      if (later.length > 0) lossCounters.set(name, withLaterLosses(own.get(name), later, settings));
    }
  }

  #creation({ name, settings: given, wanted, path }: WantedQueue): Step | undefined {
    const { catalog } = this.#planner;
    if (catalog.find(name) !== undefined) return undefined;
    // In a chain or cycle of dead-letter queues, the link is added once its target exists.
    const { deadLetterQueue: target } = wanted;
    const isEarly = this.#queues.has(target) && catalog.find(target) === undefined;
    const initial = isEarly ? { ...wanted, deadLetterQueue: "" } : wanted;
    // A cluster below feature level 7 would replace an omitted setting with the baseline.
    const settings = shortestSettings(name, initial, catalog.policies, Object.keys(given));
    const fields = fieldChanges({}, settings);
    return {
      change: { action: "create", kind: "queue", name, fields, ...this.#warnings([], settings) },
      request: { kind: "createQueue", name, settings, acceptExisting: false },
      path,
    };
  }

  #edit({ name, settings: given, wanted, path }: WantedQueue): Step | undefined {
    const current = this.#planner.catalog.find(name)?.settings;
    if (current === undefined) return undefined;
    const changed = changedSettings(current, wanted);
    if (Object.keys(changed).length === 0) return undefined;
    const fields = fieldChanges({ ...current }, { ...current, ...changed });
    const resetsArguments = given.amqpDeclaration === undefined &&
      Object.keys(current.amqpDeclaration).length > 0 &&
      Object.keys(changed).some((setting) => !(setting in given));
    const reset =
      "settings from AMQP arguments are reset, although declarations with them still succeed";
    const effects = editEffects(current, routed(name, wanted, this.#planner.catalog));
    const all = [...effects.warnings, ...resetsArguments ? [reset] : []];
    if (wanted.maxPriority < current.maxPriority) all.push("new messages have fewer priorities");
    const warnings = this.#warnings(all, changed);
    // With a new destination, the cluster would otherwise choose `forDeadLetters` itself.
    const { forDeadLetters } = wanted;
    const settings = changesDestination(current, wanted) ? { ...changed, forDeadLetters } : changed;
    return {
      change: { action: "update", kind: "queue", name, fields, ...warnings },
      request: { kind: "editQueue", name, settings },
      path,
    };
  }

  /** Adds a warning if the settings turn an existing work queue into a dead-letter queue. */
  #warnings(
    others: readonly string[],
    { deadLetterQueue: name = "" }: Partial<QueueSettings>,
  ): { warnings?: string[] } {
    const target = this.#planner.state.entries.get(name)?.settings;
    const final = this.#queues.get(name)?.wanted ?? target;
    const isConverted = target && final && !isDeadLetterQueue(name, target) &&
      final.deadLetterQueue === "" && routeTargetOf(final) === undefined;
    const conversion = `"${name}" becomes a dead-letter queue, which drops rejected messages`;
    const warnings = [...others, ...isConverted ? [conversion] : []];
    return warnings.length === 0 ? {} : { warnings };
  }
}

function queueIn(catalog: Planner["catalog"], name = ""): QueueSettings | undefined {
  const entry = catalog.find(name);
  return entry?.topic || entry?.state === "deleting" ? undefined : entry?.settings;
}

/** The destination that a queue's settings name; `undefined` if it drops its dead letters. */
function nextHop(name: string, own: QueueSettings): string | undefined {
  const drops = own.discardDeadLetters || isDeadLetterQueue(name, own);
  return drops ? undefined : deadLetterTargetOf(name, own);
}

/** The other queues that a queue's dead letters can reach, through any topics and queues. */
function deadLetterPath(start: string, catalog: Planner["catalog"]): ReadonlySet<string> {
  const reached = new Set([start]);
  // The iterator also yields the names that are added meanwhile.
  for (const name of reached) {
    const own = queueIn(catalog, name);
    const hop = own && nextHop(name, own);
    if (own === undefined || hop === undefined) continue;
    const prefix = forwardPrefixOf(own.deadLetterForward);
    const target = prefix === undefined ? hop : prefix + own.deadLetterRoutingKey;
    for (const one of catalog.topics.targetsOf(target)) reached.add(one);
  }
  reached.delete(start);
  return reached;
}

/** Adds the queues that are certain to store a queue's dead letters. */
function routed(name: string, own: QueueSettings, catalog: Planner["catalog"]): RoutedSettings {
  const target = nextHop(name, own);
  if (target === undefined) return own;
  // The cluster creates a missing dead-letter queue, but not the target of a route.
  const created = !routeTargetOf(own) && catalog.policies.completed(target, queueSettings());
  const fallback = queueIn(catalog, catalog.find(target)?.topic?.fallback);
  // With a fallback, every message reaches a queue, but any subscriber may be the only one.
  const subscribers = catalog.topics.subscriptions.ofTopic(own.deadLetterTopic).values().filter(
    ({ routingKey, pattern = "#", headers }) =>
      fallback || routingKey === undefined && pattern === "#" && headers === undefined,
  ).map((one) => queueIn(catalog, one.target));
  const receivers = [queueIn(catalog, target) ?? created, fallback, ...subscribers];
  return receivers.some(Boolean) ? { ...own, receivers: receivers.filter((one) => !!one) } : own;
}
