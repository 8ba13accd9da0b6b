/**
 * Collects the steps of a plan, and the problems that their rehearsal finds.
 *
 * @module
 */

import type { ClusterState } from "./cluster_state.ts";
import type { Loss } from "../../format/rules/edit_effects.ts";
import type { QueueSettings } from "../../format/settings.ts";
import type { Definitions, Finding, Path, Unmapped } from "./model.ts";
import { Rehearsal } from "./rehearsal.ts";
import type { Step } from "./step.ts";

export interface Plan {
  /**
   * The steps of a phase are sent in order without waiting. A phase ends before the next begins.
   */
  readonly phases: readonly (readonly Step[])[];
  /** A plan with problems must not be executed. */
  readonly problems: readonly Finding[];
  /** Warnings, and what pruning leaves alone. */
  readonly notes: readonly Finding[];
  /** Where the cluster's policies make an imported queue drop what RabbitMQ would keep. */
  readonly unmapped: readonly Unmapped[];
  /** By name, the final settings of the queues that the plan creates or changes. */
  readonly changedQueues: ReadonlyMap<string, QueueSettings>;
  /** The data that the plan can delete. `withLosses()` fetches it from the cluster. */
  readonly losses?: readonly Loss[];
}

export class Planner implements Plan {
  readonly state: ClusterState;
  /** An import is first narrowed to fit the cluster. */
  definitions: Definitions;
  readonly phases: Step[][] = [];
  readonly problems: Finding[] = [];
  readonly notes: Finding[] = [];
  readonly unmapped: Unmapped[] = [];
  readonly changedQueues = new Map<string, QueueSettings>();
  /** The catalog names whose steps have no topological order, and are left to `orderCycles()`. */
  readonly cycles = new Set<string>();
  readonly #rehearsal: Rehearsal;

  constructor(state: ClusterState, definitions: Definitions) {
    this.state = state;
    this.definitions = definitions;
    this.#rehearsal = new Rehearsal(state);
  }

  /** The catalog after the phases so far. */
  get catalog(): Rehearsal["catalog"] {
    return this.#rehearsal.catalog;
  }

  /** Adds a problem. Returns `undefined`, which stands for "no step". */
  reject(path: Path | undefined, message: string): undefined {
    this.problems.push({ ...(path && { path }), message });
  }

  /**
   * Adds a phase. A rejected step is tried again after the others, because it may depend on them: a
   * queue stops being a dead-letter queue only after its source has changed.
   *
   * @param stepOf The step for an item, given the catalog so far; `undefined` if none is needed.
   * @param isOptional Whether a rejected step is omitted instead of failing the plan.
   */
  phase<T>(
    items: Iterable<T>,
    stepOf: (item: T) => Step | undefined,
    { isOptional = false } = {},
  ): void {
    for (let remaining = [...items];;) {
      const steps: Step[] = [];
      const rejected: { item: T; step: Step; message: string }[] = [];
      for (const item of remaining) {
        const step = stepOf(item);
        if (step === undefined) continue;
        const message = this.#rehearsal.perform(step);
        if (message === undefined) steps.push(step);
        else rejected.push({ item, step, message });
      }
      if (steps.length === 0) {
        if (isOptional) return;
        for (const { step, message } of rejected) this.reject(pathOf(step, message), message);
        return;
      }
      this.phases.push(steps);
      remaining = rejected.map(({ item }) => item);
    }
  }
}

/** The place of the field that an error mentions first, or else of the whole item. */
function pathOf({ path, change: { fields = [] } }: Step, message: string): Path | undefined {
  for (const word of message.replaceAll(/".*?"/g, "").match(/\w+/g) ?? []) {
    const found = fields.find(({ field }) => field.split(".").at(-1) === word);
    if (path !== undefined && found !== undefined) return [...path, ...found.field.split(".")];
  }
  return path;
}
