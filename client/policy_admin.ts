/**
 * Policies: default settings, limits and a maximum number of queues, by name pattern.
 *
 * @module
 */

import {
  type PolicyInfo,
  type PolicyLimits,
  QUOTA_NAMES,
  statedQuotas,
} from "../format/queue_info.ts";
import type { QueueSettings } from "../format/settings.ts";
import { omitUndefined } from "../lib/runtime/omit_undefined.ts";
import { setPolicyRequest } from "../lib/wire/messages/policy_messages.ts";
import { argumentTypeError, ErrorCode } from "../lib/wire/mod.ts";
import type { ClientCore } from "./cluster/core.ts";
import { FlowMQError } from "./common/errors.ts";
import { checkOptions, type WaitOptions } from "./common/options.ts";

/** The definition of a policy, for `policies.set()`. */
export interface PolicyDefinition {
  /** The queue names that it covers. `*` matches any characters, as in permissions. */
  readonly pattern: string;
  /** Confines the pattern to one AMQP virtual host: `*` does not match `/`. @default {false} */
  readonly local?: boolean | undefined;
  /** Settings for new queues that are created without them. @default {{}} */
  readonly defaults?: Partial<QueueSettings> | undefined;
  /** Upper bounds for numeric settings. "Unlimited" is above any bound. @default {{}} */
  readonly limits?: PolicyLimits | undefined;
  /** The maximum number of queues and topics that it covers. 0 means no limit. @default {0} */
  readonly maxQueues?: number | undefined;
  /** The memory that is reserved for its queues on each node. By default, an equal part of half. */
  readonly memoryQuotaBytes?: number | undefined;
  /** The most memory that its queues may use on each node. By default, what they can borrow. */
  readonly maxMemoryBytes?: number | undefined;
  /** The disk space that is reserved for its queues on each node. By default, none. */
  readonly diskQuotaBytes?: number | undefined;
  /** The most disk space that its queues may use on each node. By default, what they can borrow. */
  readonly maxDiskBytes?: number | undefined;
}

/** The result of `policies.set()`. */
export interface SetPolicyResult extends PolicyInfo {
  /** Whether the policy is new or differs from the one that it replaced. */
  readonly changed: boolean;
}

/** Options for `policies.list()`. */
export interface ListPoliciesOptions extends WaitOptions {
  /** Lists only the policies that cover this queue or `topic:NAME`. It need not exist. */
  readonly queue?: string | undefined;
}

/** Manages the policies of a cluster; see `Client.policies`. */
export class Policies {
  readonly #core: ClientCore;

  /**
   * Use `Client.policies` to get an instance.
   *
   * @ignore
   */
  constructor(core: ClientCore) {
    this.#core = core;
  }

  /**
   * Creates a policy, or replaces all of it. Idempotent. Existing queues keep their settings and
   * messages. Requires the `admin` permission.
   *
   * @param name 1 to 100 ASCII letters, digits, dots, dashes and underscores.
   * @param definition The pattern, defaults and limits.
   * @param options Timeout and abort signal.
   * @returns The policy, with the existing queues that exceed it.
   * @throws {FlowMQError} with code `settingsInvalid` when the name or a value is invalid.
   *
   * @example Usage
   * ```ts ignore
   * await client.policies.set("shop", {
   *   pattern: "shop.*",
   *   limits: { maxMessages: 1_000_000, partitions: 4 },
   *   maxQueues: 100,
   * });
   * ```
   */
  async set(
    name: string,
    definition: PolicyDefinition,
    options: WaitOptions = {},
  ): Promise<SetPolicyResult> {
    const policy = { name, ...checkedDefinition(definition) };
    const what = describe("set", name);
    const reply = await this.#core.shards.request(what, setPolicyRequest(policy), options);
    return { ...reply.policy!, changed: reply.changed };
  }

  /**
   * Returns a policy, with the queues that exceed it.
   *
   * @param name The policy.
   * @param options Timeout and abort signal.
   * @returns The policy and its counts.
   * @throws {FlowMQError} with code `policyNotFound` when it does not exist, or the user may not
   *   see it.
   */
  async info(name: string, options: WaitOptions = {}): Promise<PolicyInfo> {
    const request = { kind: "listPolicies", name } as const;
    const { policies } = await this.#core.shards.request(describe("get", name), request, options);
    if (policies[0] !== undefined) return policies[0];
    throw new FlowMQError(
      `Policy ${JSON.stringify(name)} not found. List the policies with: flowmq policy ls`,
      { code: ErrorCode.policyNotFound },
    );
  }

  /**
   * Lists the policies whose pattern is within the user's permissions, or those that cover a queue.
   *
   * @param options A queue, timeout and abort signal.
   * @returns The policies, sorted by name. For a queue, the most specific comes first.
   */
  async list(options: ListPoliciesOptions = {}): Promise<readonly PolicyInfo[]> {
    const wait = checkOptions("list policies", options, ["queue"]);
    const { queue } = options;
    const request = { kind: "listPolicies", ...(queue !== undefined && { queue }) } as const;
    return (await this.#core.shards.request("list policies", request, wait)).policies;
  }

  /**
   * Deletes a policy. Queues keep the settings that it gave them. Requires the `admin` permission.
   *
   * @param name The policy.
   * @param options Timeout and abort signal.
   * @returns Whether the policy existed.
   */
  async delete(name: string, options: WaitOptions = {}): Promise<boolean> {
    const request = { kind: "deletePolicy", name } as const;
    return (await this.#core.shards.request(describe("delete", name), request, options)).changed;
  }
}

/** Names an action for errors. A node closes the connection if the name is not a string. */
function describe(verb: string, name: string): string {
  if (typeof name !== "string") throw argumentTypeError("A policy name must be a string");
  return `${verb} policy ${JSON.stringify(name)}`;
}

/** What `info()` and `set()` add to a definition, so that their results can be set again. */
const REPORTED_FIELDS = [
  "name",
  "queues",
  "exceeding",
  "exceedingQueues",
  "usage",
  "blocked",
  "changed",
];

/** Rejects unknown fields, because a misspelled one would silently remove a limit. */
function checkedDefinition(definition: PolicyDefinition) {
  const { pattern, local = false, defaults = {}, limits = {}, maxQueues = 0, ...others } =
    definition ?? {};
  const known = [...QUOTA_NAMES, ...REPORTED_FIELDS];
  const unknown = Object.keys(others).find((field) => !known.includes(field));
  if (unknown !== undefined) {
    throw argumentTypeError(
      `A policy has no field "${unknown}". Its fields are pattern, local, defaults, limits, ` +
        `maxQueues, ${QUOTA_NAMES.join(", ")}`,
    );
  }
  if (typeof pattern !== "string") {
    throw argumentTypeError('A policy needs a pattern, such as "shop.*"');
  }
  if (typeof local !== "boolean") {
    throw argumentTypeError(`local must be true or false: current value is ${String(local)}`);
  }
  const numbers = { maxQueues, ...statedQuotas(others) };
  for (const [name, value] of Object.entries(numbers)) {
    if (Number.isSafeInteger(value) && value >= 0) continue;
    throw argumentTypeError(
      `${name} must be a non-negative integer: current value is ${String(value)}`,
    );
  }
  return {
    pattern,
    ...(local && { local }),
    defaults: omitUndefined(defaults),
    limits: omitUndefined(limits),
    ...numbers,
  };
}
