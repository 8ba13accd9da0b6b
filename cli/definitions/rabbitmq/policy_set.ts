/**
 * Resolves the policies of a virtual host as RabbitMQ does: a queue or exchange gets the one
 * matching policy with the highest priority, and likewise one operator policy.
 *
 * @module
 */

import type { Consequence } from "../model.ts";
import type { RabbitPolicy, RabbitQueue } from "./export_file.ts";
import { type Findings, type JsonObject, quoted } from "./fields.ts";
import type { Namespace, ResourceKind } from "./namespace.ts";

/** The keys of which the lowest value wins, among the argument and both kinds of policy. */
const LIMITS = ["expires", "message-ttl", "max-length", "max-length-bytes", "delivery-limit"];

/** The keys that have the effect of the queue argument `x-KEY`. */
const QUEUE_KEYS = [...LIMITS, "overflow", "dead-letter-exchange", "dead-letter-routing-key"];

/** Keys for replication and storage. Every FlowMQ queue is replicated and on disk. */
const UNNEEDED_KEY =
  /^(ha-.*|queue-(mode|version|(leader|master)-locator)|max-in-memory-.*|dead-letter-strategy|target-group-size)$/;

export const QUEUE_TYPES = ["classic", "quorum"] as const;

export type QueueType = typeof QUEUE_TYPES[number];

/** RabbitMQ skips a whole policy for a queue whose type does not support one of its keys. */
type UnsupportedKeys = Readonly<Record<QueueType, RegExp>>;

const STREAMS = "max-age|stream-max-segment-size-bytes|initial-cluster-size";
const CLASSIC = `${STREAMS}|delivery-limit|dead-letter-strategy|max-in-memory-.*|target-group-size`;
const QUORUM =
  `${STREAMS}|ha-.*|max-priority|queue-mode|queue-master-locator|single-active-consumer`;

/**
 * Newest first. Some 3.8 and 3.9 releases check no keys for classic queues, so both rules count.
 */
const RULES = [
  { from: 400, below: Infinity, classic: CLASSIC, quorum: QUORUM },
  { from: 310, below: 400, classic: `${CLASSIC}|queue-leader-locator`, quorum: QUORUM },
  { from: 0, below: 310, classic: "", quorum: `${QUORUM}|message-ttl` },
  { from: 0, below: 310, classic: `${CLASSIC}|queue-leader-locator`, quorum: QUORUM },
];

/** The default of quorum queues since RabbitMQ 4.0. */
const DELIVERY_LIMIT = 20;

/** The quorum queues of RabbitMQ 4.3 have 32 strict priorities. */
const STRICT_PRIORITIES = "gives messages without a priority 0 instead of 4, and merges the " +
  "priorities 11-15 and 16-31. If you use priorities, set one on every message";

/**
 * The policies that a running RabbitMQ has chosen for a queue or exchange, by name. `null` means
 * none, and an absent field that it did not report it.
 */
export interface ChosenPolicies {
  readonly policy?: string | null;
  readonly operatorPolicy?: string | null;
}

/** Returns what RabbitMQ has chosen, if it was asked. */
export type PolicyChoices = (vhost: string, kind: ResourceKind, name: string) => ChosenPolicies;

const ASK_RABBITMQ = "Import from the management API, which reports the policy in effect";

function appliesTo(
  { applyTo, definition }: RabbitPolicy,
  type: QueueType | "exchange",
  unsupported: UnsupportedKeys,
): boolean {
  if (type === "exchange") return applyTo === "all" || applyTo === "exchanges";
  return ["all", "queues", `${type}_queues`].includes(applyTo) &&
    !Object.keys(definition).some((key) => unsupported[type].test(key));
}

/** The part of a policy that affects messages, for comparisons. */
function effectOf(policy: RabbitPolicy | undefined, type: QueueType | "exchange"): string {
  const keys = type === "exchange" ? ["alternate-exchange"] : QUEUE_KEYS;
  return JSON.stringify(keys.map((key) => policy?.definition[key]));
}

/** The queue arguments that a policy and an operator policy amount to. */
export function argumentsOf(
  policy: RabbitPolicy | undefined,
  operator: RabbitPolicy | undefined,
): JsonObject {
  const argumentsIn = ({ definition }: RabbitPolicy): JsonObject =>
    Object.fromEntries(
      QUEUE_KEYS.filter((key) => key in definition).map((key) => [`x-${key}`, definition[key]]),
    );
  return merged(policy ? argumentsIn(policy) : {}, operator ? argumentsIn(operator) : {});
}

/** Takes the lower of two limits, and for other arguments the value of `preferred`. */
function merged(other: JsonObject, preferred: JsonObject): Record<string, unknown> {
  const result = { ...other, ...preferred };
  for (const name of LIMITS.map((key) => `x-${key}`)) {
    const [a, b] = [other[name], preferred[name]];
    if (typeof a !== "number" || typeof b !== "number") continue;
    // A negative delivery limit means none.
    result[name] = a < 0 || b < 0 ? Math.max(a, b) : Math.min(a, b);
  }
  return result;
}

export class PolicySet {
  /** Highest priority first. */
  readonly policies: readonly RabbitPolicy[];
  readonly #namespace: Namespace;
  readonly #findings: Findings;
  readonly #version: number | undefined;
  /** The rules that the exporting version may have had, the most likely first. */
  readonly #rules: readonly UnsupportedKeys[];
  readonly #choices: PolicyChoices;
  /** The policies about whose matching a note was made, so that each gets one. */
  readonly #noted = new Set<RabbitPolicy>();

  constructor(
    policies: readonly RabbitPolicy[],
    namespace: Namespace,
    version: number | undefined,
    choices: PolicyChoices,
    findings: Findings,
  ) {
    this.policies = policies.toSorted((a, b) => b.priority - a.priority);
    this.#namespace = namespace;
    this.#findings = findings;
    this.#version = version;
    this.#choices = choices;
    this.#rules = RULES
      .filter(({ from, below }) => version === undefined || from <= version && version < below)
      .map(({ classic, quorum }) => ({
        classic: new RegExp(`^(${classic})$`),
        quorum: new RegExp(`^(${quorum})$`),
      }));
    for (const policy of policies) this.#noteUnmapped(policy);
  }

  /** Whether a policy covers a type, given that its pattern matches. */
  appliesTo(policy: RabbitPolicy, type: QueueType | "exchange"): boolean {
    return appliesTo(policy, type, this.#rules[0]!);
  }

  subject({ name, isOperator }: RabbitPolicy): string {
    return this.#namespace.subject(isOperator ? "Operator policy" : "Policy", name);
  }

  /** The arguments with which a queue would behave the same without policies. */
  effectiveArguments(queue: RabbitQueue, type: QueueType): JsonObject {
    const supplied = argumentsOf(
      this.#find(queue.name, type, false),
      this.#find(queue.name, type, true),
    );
    const result = merged(supplied, queue.arguments);
    if (type === "quorum") {
      // Here the policy wins, and `reject-publish-dlx` is not supported.
      const overflow = supplied["x-overflow"] ?? result["x-overflow"];
      if (overflow !== undefined) {
        result["x-overflow"] = overflow === "reject-publish-dlx" ? "drop-head" : overflow;
      }
      if ((this.#version ?? 0) >= 400) result["x-delivery-limit"] ??= DELIVERY_LIMIT;
      // RabbitMQ 3 delivers them in order, whatever their priority.
      else if (this.#version !== undefined) result["x-max-priority"] = 0;
      if ((this.#version ?? 0) >= 403) {
        result["x-max-priority"] = 31;
        const message = `${this.#namespace.subject("Queue", queue.name)} ${STRICT_PRIORITIES}`;
        this.#findings.note("difference", queue.path, message);
      }
    } else delete result["x-delivery-limit"];
    if (result["x-dead-letter-exchange"] === undefined) delete result["x-dead-letter-routing-key"];
    return result;
  }

  /**
   * Whether a quorum queue keeps undelivered dead letters or, from RabbitMQ 4.3, delayed retries.
   */
  mayHoldBack({ name, arguments: own }: RabbitQueue): boolean {
    const policy = this.#find(name, "quorum", false)?.definition ?? {};
    const valuesOf = (key: string): unknown[] => [own[`x-${key}`], policy[key]];
    return valuesOf("dead-letter-strategy").includes("at-least-once") ||
      valuesOf("delayed-retry-type").some((one) => one !== undefined && one !== "disabled");
  }

  /** The `alternate-exchange` that a policy gives an exchange. */
  alternateOf(exchange: string): string | undefined {
    const alternate = this.#find(exchange, "exchange", false)?.definition["alternate-exchange"];
    return typeof alternate === "string" ? alternate : undefined;
  }

  /**
   * Takes RabbitMQ's own choice if it is known. Otherwise every policy that it could have chosen is
   * a candidate, and a candidate with another effect than the first is a possible loss.
   */
  #find(name: string, type: QueueType | "exchange", isOperator: boolean): RabbitPolicy | undefined {
    const own = this.policies.filter((one) => one.isOperator === isOperator);
    const kind = type === "exchange" ? type : "queue";
    const choices = this.#choices(this.#namespace.name, kind, name);
    const chosen = isOperator ? choices.operatorPolicy : choices.policy;
    const reported = own.find((one) => one.name === chosen);
    if (chosen === null || reported !== undefined) return reported;

    const [likely, ...others] = this.#rules.map((rules) => {
      const possible = own.filter((one) =>
        appliesTo(one, type, rules) && one.pattern.test(name) !== false
      );
      const used = possible.find(({ pattern }) => pattern.test(name));
      return { used, rivals: possible.filter((one) => !used || one.priority >= used.priority) };
    });
    const { used, rivals } = likely!;
    const noteDoubt = (other: RabbitPolicy | undefined, doubt: string): void => {
      const policy = other ?? used!;
      if (effectOf(other, type) === effectOf(used, type) || this.#noted.has(policy)) return;
      this.#noted.add(policy);
      const result = used === undefined ? "no policy" : `the policy ${quoted(used.name)}`;
      const message = `${this.subject(policy)} ${doubt}. The ${kind} ${
        quoted(name)
      } gets ${result}`;
      this.#findings.note("loss", policy.path, `${message}. ${ASK_RABBITMQ}`);
    };
    for (const rival of rivals) {
      noteDoubt(
        rival,
        rival.pattern.test(name)
          ? "has the same priority as another, and RabbitMQ may use either"
          : `has a pattern that cannot be evaluated: ${quoted(rival.pattern.source)}`,
      );
    }
    for (const other of others) noteDoubt(other.used, "applies only in some versions of RabbitMQ");
    return used;
  }

  #noteUnmapped(policy: RabbitPolicy): void {
    const { path, definition, applyTo } = policy;
    const note = (text: string, consequence: Consequence = "omission"): void =>
      this.#findings.note(consequence, path, `${this.subject(policy)} ${text}`);
    if (![...QUEUE_TYPES, "exchange" as const].some((type) => this.appliesTo(policy, type))) {
      return note(
        `is not imported: with "apply-to": ${quoted(applyTo)} and these keys, it covers no ` +
          "classic queue, quorum queue or exchange",
        "difference",
      );
    }
    for (const key of Object.keys(definition)) {
      if (QUEUE_KEYS.includes(key) || UNNEEDED_KEY.test(key)) continue;
      if (key === "alternate-exchange") {
        note(
          "gives its alternate exchange only to the imported exchanges. Declare later ones with it",
        );
      } else if (key === "consumer-timeout") {
        note(
          'has "consumer-timeout", but deliveries have no ack timeout. Add one to the consumers',
        );
      } else note(`has ${quoted(key)}, which has no equivalent. Check whether you depend on it`);
    }
  }
}
