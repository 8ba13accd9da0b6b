/**
 * Plans the creation and the edits of queues.
 *
 * @module
 */

import { deadLetterQueueOf, isDeadLetterQueue } from "../../format/queue_name.ts";
import { isReplyQueue } from "../../format/reply_queue.ts";
import { type QueueSettings, queueSettings, queueSettingsProblem } from "../../format/settings.ts";
import { topicNameOf } from "../../format/topic.ts";
import type { Policies } from "../../server/queue/policies/policies.ts";
import { changesDestination } from "../../format/rules/dead_letter_route.ts";
import { editEffects } from "../../format/rules/edit_effects.ts";
import { routed } from "../../server/queue/catalog/edit_risks.ts";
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

  /** @param policies The policies that the cluster will have. */
  constructor(planner: Planner, policies: Policies) {
    this.#planner = planner;
    const { state: { entries }, definitions: { queues = [] } } = planner;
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

  /** Lists the final settings of the queues that the whole plan creates or changes. */
  listChanges(): void {
    const { catalog, changedQueues, state: { entries } } = this.#planner;
    for (const { name, settings, topic, state } of catalog.list()) {
      const before = entries.get(name)?.settings;
      const isSame = before && Object.keys(changedSettings(before, settings)).length === 0;
      if (isSame || topic || state === "deleting") continue;
      changedQueues.set(name, settings);
      // A new policy may apply to a dead-letter queue that does not exist yet.
      const target = deadLetterQueueOf(name, settings);
      if (before && catalog.find(target) === undefined) {
        changedQueues.set(target, catalog.policies.completed(target, queueSettings()));
      }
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
      change: { action: "create", kind: "queue", name, fields },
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
    const warnings = [...effects.warnings, ...resetsArguments ? [reset] : []];
    if (wanted.maxPriority < current.maxPriority) {
      warnings.push("new messages have fewer priorities");
    }
    // With a new destination, the cluster would otherwise choose `forDeadLetters` itself.
    const { forDeadLetters } = wanted;
    const settings = changesDestination(current, wanted) ? { ...changed, forDeadLetters } : changed;
    return {
      change: {
        action: "update",
        kind: "queue",
        name,
        fields,
        ...warnings.length > 0 && { warnings },
      },
      request: { kind: "editQueue", name, settings },
      path,
    };
  }
}
