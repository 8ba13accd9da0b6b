/**
 * The policies of the reference model: a list that is searched and counted at every use.
 *
 * @module
 */

import type { Policy, QueueInfo } from "../../../format/queue_info.ts";
import type { QueueSettings } from "../../../format/settings.ts";
import { type ModelReply, refused } from "./model_reply.ts";

/** The settings that the random steps limit. */
type Limited = "partitions" | "maxMessages" | "leaseMs";

export class PoliciesModel {
  #policies: Policy[] = [];
  readonly #names: () => string[];

  constructor(names: () => string[]) {
    this.#names = names;
  }

  set(policy: Policy): ModelReply {
    if ("memoryQuotaBytes" in policy && policy.pattern[0] === "*") {
      return refused("settingsInvalid");
    }
    const changed = !this.#policies.some((one) => JSON.stringify(one) === JSON.stringify(policy));
    this.delete(policy.name);
    this.#policies.push(policy);
    return { kind: "policy", changed };
  }

  delete(name: string): ModelReply {
    const changed = this.#policies.some((one) => one.name === name);
    this.#policies = this.#policies.filter((one) => one.name !== name);
    return { kind: "policy", changed };
  }

  completed(name: string, given: QueueSettings, chosen: readonly string[]): QueueSettings {
    const policies = this.#of(name);
    const valueOf = ([setting, value]: [string, unknown]): [string, unknown] => {
      if (chosen.includes(setting)) return [setting, value];
      const hasDefaults = !name.startsWith("flowmq.replies.") &&
        !(setting === "partitions" && given.autoDelete);
      const key = setting as Limited;
      const first = hasDefaults ? policies.find(({ defaults }) => key in defaults) : undefined;
      const wanted = first?.defaults[key] ?? value as number;
      const limitOn = (name: Limited): number =>
        Math.min(...policies.map(({ limits }) => limits[name] ?? Infinity));
      // The limit on all messages also lowers the one on ready messages.
      if (setting === "maxReady") return [setting, Math.min(wanted, limitOn("maxMessages"))];
      const limit = limitOn(key);
      return [setting, limit < (wanted || Infinity) ? limit : wanted];
    };
    const all = Object.fromEntries(Object.entries(given).map(valueOf)) as unknown as QueueSettings;
    const rejectsAtPolicy = all.overflow === "reject" &&
      (all.maxMessages !== given.maxMessages || all.maxReady !== given.maxReady);
    return rejectsAtPolicy && !chosen.includes("deadLetterOverflow")
      ? { ...all, deadLetterOverflow: false }
      : all;
  }

  /** The settings of an existing queue that a repeated creation does not compare. */
  supplied({ name, settings }: QueueInfo, chosen: readonly string[]): Partial<QueueSettings> {
    const isSupplied = (setting: string): boolean =>
      !chosen.includes(setting) &&
      this.#of(name).some(({ defaults, limits }) => setting in defaults || setting in limits);
    return Object.fromEntries(Object.entries(settings).filter(([setting]) => isSupplied(setting)));
  }

  isFull(name: string): boolean {
    return this.#of(name).some((policy) =>
      policy.maxQueues > 0 &&
      this.#names().filter((one) => covers(policy, one)).length >= policy.maxQueues
    );
  }

  forbids(name: string, settings: QueueSettings, before?: QueueSettings): boolean {
    return this.#of(name).flatMap(({ limits }) => Object.entries(limits)).some(([key, limit]) => {
      // A limit on all messages also applies to the limit on ready ones.
      const readyLimit = Math.max(limit, before?.maxReady ?? 0);
      if (key === "maxMessages" && settings.maxReady > readyLimit) return true;
      const value = settings[key as Limited] || Infinity;
      return value > limit &&
        (before === undefined || value > (before[key as Limited] || Infinity));
    });
  }

  /** Most specific first. */
  #of(name: string): Policy[] {
    const literals = ({ pattern }: Policy) => pattern.split("*").join("").length;
    return this.#policies.filter((policy) => covers(policy, name))
      .sort((a, b) => literals(b) - literals(a) || a.name.localeCompare(b.name));
  }
}

function covers({ pattern }: Policy, name: string): boolean {
  const source = pattern.replaceAll(".", "\\.").replaceAll("*", ".*");
  const alias = name.replace(/^topic:|^flowmq\.replies\.|\.dead$/, "");
  return [name, alias].some((one) => new RegExp(`^${source}$`).test(one));
}
