/**
 * The kinds of settings that a queue can have: numbers, words, names, and more.
 *
 * @module
 */

import { type Feed, feedsProblem } from "./feeds.ts";
import { queueNameProblem } from "./queue_name.ts";
import { sortedTags, type Tags, tagsProblem } from "./tags.ts";
import { FEATURES } from "./feature_level.ts";

/** The default of a setting, and the values that it may have. */
export interface Setting<T> {
  readonly default: T;
  /** The feature level from which on a queue may have a value; 0 if this is missing. */
  levelOf?(value: T): number;
  /** Says what is wrong with a value, `undefined` where nothing is. */
  problem(value: unknown): string | undefined;
  /** Gives values that say the same one form, if they can have several. */
  normal?(value: T): T;
}

/** A number within bounds. */
export interface NumberSetting extends Setting<number> {
  readonly min: number;
  readonly max: number;
  /** Whether it counts deliveries in a second. Then it may have a fraction: 0.5 is one in two seconds. */
  readonly isRate?: boolean;
}

/** One of a few words. */
export interface ChoiceSetting<T extends string> extends Setting<T> {
  readonly choices: readonly T[];
}

export function wholeNumber(
  { rule, ...setting }: {
    readonly default: number;
    readonly min: number;
    readonly max: number;
    readonly rule: (range: string) => string;
  },
): NumberSetting {
  const { min, max } = setting;
  return {
    ...setting,
    problem(value) {
      if (Number.isSafeInteger(value) && value as number >= min && value as number <= max) return;
      return wrong(rule(`${min} to ${max}`), value);
    },
  };
}

/** Deliveries in a second: 0, or from one a day on. */
export function perSecond(
  { rule, max }: { readonly max: number; readonly rule: (range: string) => string },
): NumberSetting {
  const least = 1 / 86_400;
  return {
    default: 0,
    min: 0,
    max,
    isRate: true,
    levelOf: (value) => Number.isInteger(value) ? 0 : FEATURES.fractionalRates,
    problem(value) {
      if (typeof value === "number" && (value === 0 || value >= least && value <= max)) return;
      return wrong(rule(`0 to ${max}, and not less than one a day`), value);
    },
  };
}

/** The name of another queue; empty for none. */
export function queueName({ what }: { readonly what: string }): Setting<string> {
  return {
    default: "",
    problem: (value) => value === "" ? undefined : problemOf(what, queueNameProblem(value)),
  };
}

/** Other queues that get copies. */
export function feedList(): Setting<readonly Feed[]> {
  return { default: [], problem: feedsProblem };
}

/** Names with texts. */
export function tagMap(): Setting<Tags> {
  return { default: {}, problem: tagsProblem, normal: sortedTags };
}

export function onOrOff(
  { rule, ...setting }: {
    readonly default: boolean;
    readonly rule: (range: string) => string;
  },
): Setting<boolean> {
  return {
    ...setting,
    problem: (value) =>
      typeof value === "boolean" ? undefined : wrong(rule("true or false"), value),
  };
}

export function oneOf<const T extends string>(
  choices: readonly T[],
  { rule, ...setting }: {
    readonly default: NoInfer<T>;
    readonly rule: (range: string) => string;
  },
): ChoiceSetting<T> {
  return {
    ...setting,
    choices,
    problem: (value) =>
      choices.some((one) => one === value) ? undefined : wrong(rule(choices.join(" or ")), value),
  };
}

function problemOf(what: string, problem: string | undefined): string | undefined {
  return problem === undefined ? undefined : `${what}: ${problem}`;
}

function wrong(rule: string, value: unknown): string {
  // Of what comes from a client, not every object can be made a text.
  const shown = typeof value === "string"
    ? JSON.stringify(value)
    : typeof value === "object" && value !== null
    ? "an object"
    : String(value);
  return `${rule}: current value is ${shown}`;
}
