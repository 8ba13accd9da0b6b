/**
 * The kinds of queue settings: numbers, enums, names and others.
 *
 * @module
 */

import { type Feed, feedsProblem } from "./feeds.ts";
import { queueNameProblem } from "./queue_name.ts";
import { CHARACTERS_MAX, sortedTags, type Tags, tagsProblem } from "./tags.ts";
import { FEATURES } from "./feature_level.ts";
import { routingKeyProblem, topicNameOf, topicNameProblem } from "./topic.ts";

/** A setting's default and validation. */
export interface Setting<T> {
  readonly default: T;
  /** The feature level that a value requires; 0 if this method is absent. */
  levelOf?(value: T): number;
  /** The error message for an invalid value of the setting `name`; `undefined` for a valid one. */
  problem(value: unknown, name: string): string | undefined;
  /** Normalizes a value, for settings that have several equivalent forms. */
  normal?(value: T): T;
}

/** A number within bounds. */
export interface NumberSetting extends Setting<number> {
  readonly min: number;
  readonly max: number;
  /**
   * Whether it is a rate in deliveries per second. Rates may be fractional: 0.5 is one every two
   * seconds.
   */
  readonly isRate?: boolean;
}

/** An enum. */
export interface ChoiceSetting<T extends string> extends Setting<T> {
  readonly choices: readonly T[];
}

export function integerSetting(
  setting: Pick<NumberSetting, "default" | "min" | "max">,
): NumberSetting {
  const { min, max } = setting;
  return {
    ...setting,
    problem(value, name) {
      if (Number.isSafeInteger(value) && value as number >= min && value as number <= max) return;
      const unit = name.endsWith("Ms") ? " milliseconds" : "";
      return invalidSetting(name, `an integer from ${min} to ${max}${unit}`, value);
    },
  };
}

/** A rate limit: 0 for none, or at least one delivery per day. */
export function perSecond(max: number): NumberSetting {
  const minRate = 1 / 86_400;
  return {
    default: 0,
    min: 0,
    max,
    isRate: true,
    levelOf: (value) => Number.isInteger(value) ? 0 : FEATURES.fractionalRates,
    problem(value, name) {
      if (typeof value === "number" && (value === 0 || value >= minRate && value <= max)) return;
      return invalidSetting(name, `0, or from one per day to ${max} per second`, value);
    },
  };
}

/** The name of another queue; empty for none. */
export function queueName(): Setting<string> {
  return {
    default: "",
    problem(value, name) {
      const problem = value === "" ? undefined : queueNameProblem(value);
      return problem && `Setting ${name} is not a valid queue name: ${problem}`;
    },
  };
}

/**
 * Stands for the message's own routing key, in `deadLetterRoutingKey` and at the end of
 * `deadLetterForward`. The empty string cannot, because it is a valid routing key.
 */
export const OWN_ROUTING_KEY = "{routingKey}";

/** Like {@linkcode OWN_ROUTING_KEY} in `deadLetterForward`, but only for keys without a slash. */
export const LOCAL_ROUTING_KEY = "{localRoutingKey}";

export function deadLetterTopicSetting(): Setting<string> {
  return textSetting("", (value) => value === "" ? undefined : topicNameProblem(value));
}

export function deadLetterRoutingKeySetting(): Setting<string> {
  return textSetting(OWN_ROUTING_KEY, routingKeyProblem);
}

export function deadLetterForwardSetting(): Setting<string> {
  return {
    ...textSetting("", (value) => {
      if (topicNameOf(value) !== undefined) return "It names a topic. Use deadLetterTopic instead";
      return value === "" ? undefined : queueNameProblem(value);
    }),
    levelOf: (value) =>
      value.endsWith(LOCAL_ROUTING_KEY) ? FEATURES.localForwards : FEATURES.deadLetterRoutes,
  };
}

function textSetting(
  defaultValue: string,
  problemOf: (value: string) => string | undefined,
): Setting<string> {
  return {
    default: defaultValue,
    problem(value, name) {
      const problem = typeof value === "string" ? problemOf(value) : "It must be a string";
      return problem && `Setting ${name} is invalid: ${problem}`;
    },
  };
}

/** A list of fan-out targets. */
export function feedList(): Setting<readonly Feed[]> {
  return { default: [], problem: feedsProblem };
}

export function tagMap(): Setting<Tags> {
  return { default: {}, problem: tagsProblem, normal: sortedTags };
}

/** Strings by name, with the limits of tags. */
export function textMap(): Setting<Tags> {
  return {
    ...tagMap(),
    problem(value, name) {
      if (tagsProblem(value) === undefined) return undefined;
      return `Setting ${name} must be an object with string values, and its names and values ` +
        `must total at most ${CHARACTERS_MAX} characters`;
    },
  };
}

/** The name of a message header; empty for none. */
export function headerName(): Setting<string> {
  return {
    default: "",
    problem: (value, name) =>
      typeof value === "string" && value.length <= 255
        ? undefined
        : invalidSetting(name, "a header name of up to 255 characters", value),
  };
}

/** Off by default. */
export function booleanSetting(): Setting<boolean> {
  return {
    default: false,
    problem: (value, name) =>
      typeof value === "boolean" ? undefined : invalidSetting(name, "true or false", value),
  };
}

/** The first choice is the default. */
export function oneOf<const T extends string>(...choices: readonly [T, ...T[]]): ChoiceSetting<T> {
  return {
    default: choices[0],
    choices,
    problem: (value, name) =>
      choices.includes(value as T) ? undefined : invalidSetting(name, choices.join(" or "), value),
  };
}

function invalidSetting(name: string, expected: string, value: unknown): string {
  // `String()` throws for some objects that a client can send.
  const shown = typeof value === "string"
    ? JSON.stringify(value)
    : typeof value === "object" && value !== null
    ? "an object"
    : String(value);
  return `Setting ${name} must be ${expected}: current value is ${shown}`;
}
