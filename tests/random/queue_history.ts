/**
 * What may have happened to one queue or topic during a run. Calls overlap and can time out, so
 * this is an upper bound: all settings that it may have had, and until when each operation may have
 * taken effect.
 *
 * @module
 */

import { type GivenSettings, type QueueSettings, queueSettings } from "../../format/settings.ts";

/** An operation that affects the messages that were published before it ended. */
export interface Effect {
  readonly kind: "consume" | "purge" | "delete" | "unsubscribe";
  /** `Infinity` while it runs, and after a timeout. */
  endMs: number;
}

export class QueueHistory {
  /** The complete settings at the start, and each change that was not certainly rejected. */
  readonly settings = new Set<GivenSettings>();
  readonly effects: Effect[] = [];
  /** The queues to which its messages may have been redriven, other than their source. */
  readonly redriveTargets = new Set<string>();
  /** Whether the setup has created it. Other queues are created on demand. */
  isDeclared = false;

  /** Every value that a setting may have had. */
  values<Name extends keyof QueueSettings>(name: Name): QueueSettings[Name][] {
    const all = this.mayBeMissing ? [...this.settings, queueSettings()] : [...this.settings];
    return all.flatMap((given) => given[name] === undefined ? [] : [given[name]]) as never;
  }

  /** Whether the cluster may delete it by itself. */
  get isEphemeral(): boolean {
    return [...this.settings].some((given) => given.autoDelete || given.removeUnusedMs);
  }

  get mayBeMissing(): boolean {
    return !this.isDeclared || this.isEphemeral || this.had("delete", 0);
  }

  /** Whether an operation may have taken effect at `sinceMs` or later. */
  had(kind: Effect["kind"], sinceMs: number): boolean {
    return this.effects.some((effect) => effect.kind === kind && effect.endMs >= sinceMs);
  }

  /** Whether it may have removed old messages to admit new ones. */
  get mayOverflow(): boolean {
    return this.values("overflow").includes("dropOldest") &&
      ([...this.values("maxMessages"), ...this.values("maxBytes")].some((max) => max > 0) ||
        [...this.values("maxReady"), ...this.values("maxReadyBytes")].some((max) => max >= 0));
  }
}
