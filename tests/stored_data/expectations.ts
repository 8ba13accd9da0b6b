/**
 * Compares the current state with what a release has reported. Every intended difference is in
 * this file.
 *
 * @module
 */

import { assertEquals } from "@std/assert";
import type { Archive } from "./fixture.ts";
import type { Facts, QueueState, State } from "./state.ts";

/** These objects must be equal. Any other object may have fields that the release lacked. */
const EXACT_NAMES: ReadonlySet<string> = new Set([
  "tags",
  "headers",
  "options",
  "sqsAttributes",
  "amqpDeclaration",
  "defaults",
  "Attributes",
]);

/** A restore continues the timers that have these due times, from the time of the backup. */
const TIMER_NAMES: ReadonlySet<string> = new Set(["dueAtMs", "expiresAtMs", "untilMs"]);

/** The backup was taken less than this long before the release stopped. */
const BACKUP_AGE_MS_MAX = 60_000;

/**
 * Checks that a value has everything that a release has reported. In `expected`, `undefined`
 * matches any value, and a function is a predicate.
 */
export function assertRecorded(actual: unknown, expected: unknown): void {
  assertEquals([...differences(actual, expected, "")], []);
}

function* differences(actual: unknown, expected: unknown, path: string): Generator<string> {
  if (expected === undefined) return;
  if (isObject(actual) && isObject(expected)) {
    const isExact = Array.isArray(expected) || EXACT_NAMES.has(path.split("/").at(-1)!) ||
      path === "/queues";
    for (const name of Object.keys(isExact ? { ...actual, ...expected } : expected)) {
      if (name in expected) yield* differences(actual[name], expected[name], `${path}/${name}`);
      else yield `${path}/${name} is unexpected: ${JSON.stringify(actual[name])}`;
    }
  } else if (typeof expected === "function" ? !expected(actual) : actual !== expected) {
    yield `${path} is ${JSON.stringify(actual)}, and was ${JSON.stringify(expected) ?? expected}`;
  }
}

function isObject(value: unknown): value is Facts {
  return typeof value === "object" && value !== null;
}

/**
 * The default of each setting, as reported by the first release that had the setting. Older queues
 * must keep that value, whatever the current default is.
 */
export function firstDefaults(archives: readonly Archive[]): Facts {
  const reported = archives.map(({ fixture }) => fixture("stopped").state.queues["log.defaults"]!);
  return Object.assign({}, ...reported.reverse().map(({ settings }) => settings));
}

/** The state that a data directory must have. */
export function expectedState(state: State, defaults: Facts): State {
  return {
    ...state,
    queues: mapValues(state.queues, (queue) => ({
      ...queue,
      settings: without(withoutReservedTags({ ...defaults, ...queue.settings }), "orderedDebounce"),
      messages: queue.messages.map((message) => expectedMessage(message, queue)),
    })),
    // A revision only invalidates the caches of clients.
    ...(state.topics && {
      topics: state.topics.map((topic) => without(withoutReservedTags(topic), "revision")),
    }),
    // The usage is an estimate, and is not stored.
    ...(state.policies && { policies: state.policies.map((one) => without(one, "usage")) }),
  };
}

function expectedMessage(message: Facts, { settings }: QueueState): Facts {
  const ttlMs = Number((message["options"] as Facts)["ttlMs"] ?? settings["ttlMs"]);
  const publishedAtMs = Number(message["publishedAtMs"]);
  return {
    ...message,
    // Nodes below level 3 did not report when a message expires.
    expiresAtMs: message["expiresAtMs"] ?? (ttlMs === 0 ? null : publishedAtMs + ttlMs),
    ...(message["holder"] === "a receiver without a session" && { holder: "sessionless receiver" }),
  };
}

/** Levels 2 and 3 stored the settings of the SQS and AMQP ports as tags with reserved prefixes. */
function withoutReservedTags(settings: Facts): Facts {
  const result: Facts = { ...settings };
  const tags: Facts = result["tags"] = {};
  for (const [tag, value] of Object.entries(settings["tags"] as Facts)) {
    const [, prefix, name] = /^(sqs:|amqp\.)(.*)/.exec(tag) ?? [];
    const setting = prefix === "sqs:" ? "sqsAttributes" : "amqpDeclaration";
    if (name === undefined) tags[tag] = value;
    else result[setting] = { ...result[setting] as Facts, [name]: value };
  }
  return result;
}

/** The results that `probe()` must have. The log position of the ack is new. */
export function expectedProbes(probes: Facts): Facts {
  const acks = probes["leaseAck"] as Facts[] | undefined;
  return { ...probes, leaseAck: acks?.map((ack) => without(ack, "term", "index")) };
}

/** Changes an expected state into that of a backup which is restored `laterMs` later. */
export function restoredState(state: State, laterMs: number): State {
  const queues = mapValues(state.queues, (queue, name): QueueState => {
    // A restore delivers the copy that was in transit, although its target is full.
    const arrived = name.endsWith(".full") ? [{ body: "in transit", key: "k" }] : [];
    const { ready, leased } = queue.counts as { ready: number; leased: number };
    const messages = queue.messages.map((message) => ({
      ...without(message, "term", "index"),
      ...(message["state"] === "leased" && { state: "ready", holder: null }),
    }));
    return {
      ...queue,
      counts: {
        ...arrived.length === 0 ? queue.counts : {},
        ready: ready + leased + arrived.length,
        leased: 0,
      },
      messages: [...messages, ...arrived],
    };
  });
  const topics = state.topics?.map((topic) => without(topic, "id"));
  return withTimersMoved({ ...state, queues, ...(topics && { topics }) }, laterMs) as State;
}

/** The state of a new cluster with the same definitions. Passwords get a new salt. */
export function reappliedState(state: State): State {
  const users = (state.users as { tokens: Facts[] }[]).map((user) => ({
    ...user,
    tokens: user.tokens.map((token) =>
      without(token, "createdAtMs", ..."passwordHash" in token ? ["hash", "passwordHash"] : [])
    ),
  }));
  return { ...state, users };
}

/** The state after a file that an operator wrote is applied: its queues get the new defaults. */
export function withNewDefaults(state: State): State {
  const retries = { maxDeliveries: 45, backoffMaxMs: 1_800_000 };
  const all = { ...retries, order: "key", resultTtlMs: 86_400_000, maxResults: 100_000 };
  const defaults: Record<string, Facts> = {
    "defaults": all,
    "tenant.events": all,
    // The file states its records, and a policy its deliveries.
    "shop.reports": { order: "key", backoffMaxMs: retries.backoffMaxMs },
  };
  const queues = Object.entries(state.queues).map((
    [name, queue],
  ) => [name, { ...queue, settings: { ...queue.settings, ...defaults[name] } }]);
  return { ...state, queues: Object.fromEntries(queues) };
}

/** The results of `probePorts()`. SQS reports neither encryption nor a policy that denies. */
export function expectedPorts(ports: Facts): Facts {
  const isAbsent = (value: unknown): boolean => value === undefined;
  return mapValues(ports, (result) => {
    if (!isObject(result) || !isObject(result["Attributes"])) return result;
    const Attributes = mapValues(result["Attributes"], (value, name) => {
      if (name === "SqsManagedSseEnabled") return "false";
      return name === "KmsMasterKeyId" || `${value}`.includes("denyAll") ? isAbsent : value;
    });
    return { ...result, Attributes };
  });
}

/** The results of `probePorts()` after a restore. An SQS message ID names the new partition. */
export function restoredPorts(ports: Facts): Facts {
  const sqsMessages = (ports["sqsMessages"] as Facts[]).map((one) => without(one, "MessageId"));
  return { ...ports, sqsMessages };
}

/** Replaces each due time by a predicate that accepts a time about `laterMs` later. */
export function withTimersMoved(value: unknown, laterMs: number): unknown {
  if (Array.isArray(value)) return value.map((one) => withTimersMoved(one, laterMs));
  if (!isObject(value)) return value;
  // A message that was published for a time of day keeps that time.
  if (isObject(value["options"]) && "atMs" in value["options"]) return value;
  return mapValues(value, (field, name) => {
    if (!TIMER_NAMES.has(name) || typeof field !== "number") return withTimersMoved(field, laterMs);
    return (ms: number): boolean => Math.abs(ms - field - laterMs) < BACKUP_AGE_MS_MAX;
  });
}

/** Returns a copy in which the named fields match any value. */
export function without(value: unknown, ...names: readonly string[]): Facts {
  return mapValues(value as Facts, (field, name) => names.includes(name) ? undefined : field);
}

export function mapValues<T, U>(
  record: Readonly<Record<string, T>>,
  map: (value: T, name: string) => U,
): Record<string, U> {
  return Object.fromEntries(Object.entries(record).map(([name, one]) => [name, map(one, name)]));
}
