/**
 * Resolves the policies of a virtual host as RabbitMQ does: a queue or exchange gets the one matching
 * policy with the highest priority, and likewise one operator policy.
 *
 * @module
 */

import type { RabbitPolicy, RabbitQueue } from "./export_file.ts";
import { type Findings, type JsonObject, quoted } from "./fields.ts";
import type { Namespace } from "./namespace.ts";

/** The keys of which the lowest value wins, among the argument and both kinds of policy. */
const LIMITS = ["expires", "message-ttl", "max-length", "max-length-bytes", "delivery-limit"];

/** The keys that have the effect of the queue argument `x-KEY`. */
const QUEUE_KEYS = [...LIMITS, "overflow", "dead-letter-exchange", "dead-letter-routing-key"];

/** Keys for replication and storage. Every FlowMQ queue is replicated and on disk. */
const UNNEEDED_KEY =
  /^(ha-.*|queue-(mode|version|(leader|master)-locator)|max-in-memory-.*|dead-letter-strategy|target-group-size)$/;

/** RabbitMQ skips a whole policy for a queue whose type does not support one of its keys. */
const UNSUPPORTED_KEYS = {
  classic:
    /^(delivery-limit|dead-letter-strategy|max-in-memory-.*|target-group-size|max-age|stream-max-segment-size-bytes|initial-cluster-size)$/,
  quorum:
    /^(ha-.*|max-priority|queue-mode|queue-master-locator|max-age|stream-max-segment-size-bytes|initial-cluster-size)$/,
} as const;

export type QueueType = keyof typeof UNSUPPORTED_KEYS;

export const QUEUE_TYPES = Object.keys(UNSUPPORTED_KEYS) as QueueType[];

/** The default of quorum queues since RabbitMQ 4.0. */
const DELIVERY_LIMIT = 20;

export function appliesTo(
  { applyTo, definition }: RabbitPolicy,
  type: QueueType | "exchange",
): boolean {
  if (type === "exchange") return applyTo === "all" || applyTo === "exchanges";
  return ["all", "queues", `${type}_queues`].includes(applyTo) &&
    !Object.keys(definition).some((key) => UNSUPPORTED_KEYS[type].test(key));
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
  readonly #majorVersion: number;
  /** The policies about whose matching a note was made, so that each gets one. */
  readonly #noted = new Set<RabbitPolicy>();

  constructor(
    policies: readonly RabbitPolicy[],
    namespace: Namespace,
    majorVersion: number | undefined,
    findings: Findings,
  ) {
    this.policies = policies.toSorted((a, b) => b.priority - a.priority);
    this.#namespace = namespace;
    this.#findings = findings;
    this.#majorVersion = majorVersion ?? 0;
    for (const policy of policies) this.#noteUnmapped(policy);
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
      if (this.#majorVersion >= 4) result["x-delivery-limit"] ??= DELIVERY_LIMIT;
    }
    if (result["x-dead-letter-exchange"] === undefined) delete result["x-dead-letter-routing-key"];
    return result;
  }

  /** The `alternate-exchange` that a policy gives an exchange. */
  alternateOf(exchange: string): string | undefined {
    const alternate = this.#find(exchange, "exchange", false)?.definition["alternate-exchange"];
    return typeof alternate === "string" ? alternate : undefined;
  }

  #find(name: string, type: QueueType | "exchange", isOperator: boolean): RabbitPolicy | undefined {
    let found: RabbitPolicy | undefined;
    for (const policy of this.policies) {
      if (found !== undefined && policy.priority < found.priority) break;
      if (policy.isOperator !== isOperator || !appliesTo(policy, type)) continue;
      const isMatch = policy.pattern.test(name);
      if (isMatch === undefined) {
        this.#noteOnce(
          policy,
          `has a pattern that cannot be evaluated: ${quoted(policy.pattern.source)}. Neither it ` +
            `nor a lower policy applies to ${quoted(name)} and similar names. Simplify the pattern`,
        );
        return found;
      }
      if (isMatch && found !== undefined) {
        this.#noteOnce(
          policy,
          `has the same priority as ${quoted(found.name)}, which is used for ${quoted(name)}. ` +
            "RabbitMQ may use either: give them different priorities",
        );
      }
      if (isMatch) found ??= policy;
    }
    return found;
  }

  #noteOnce(policy: RabbitPolicy, text: string): void {
    if (!this.#noted.has(policy)) {
      this.#findings.note(policy.path, `${this.subject(policy)} ${text}`);
    }
    this.#noted.add(policy);
  }

  #noteUnmapped(policy: RabbitPolicy): void {
    const { path, definition, applyTo } = policy;
    const note = (text: string): void =>
      this.#findings.note(path, `${this.subject(policy)} ${text}`);
    if (![...QUEUE_TYPES, "exchange" as const].some((type) => appliesTo(policy, type))) {
      return note(
        `is not imported: with "apply-to": ${quoted(applyTo)} and these keys, it covers no ` +
          "classic queue, quorum queue or exchange",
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
