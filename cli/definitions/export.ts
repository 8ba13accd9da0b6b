/**
 * Converts a cluster's state to the content of a definitions file. The result is sorted and has no
 * ids or times of the cluster, so clusters with equal definitions export the same bytes.
 *
 * @module
 */

import { Buffer, isUtf8 } from "node:buffer";
import {
  normalSubscription,
  ROUTING_KEY_HEADER,
  subscriptionKey,
  topicNameOf,
  topicSettings,
  topicTarget,
} from "../../format/topic.ts";
import {
  isPassword,
  limitsOf,
  passwordOf,
  type TokenRecord,
  type UserRecord,
} from "../../format/users.ts";
import { type QueueInfo, statedQuotas } from "../../format/queue_info.ts";
import { unambiguous } from "../../server/broker/time/ambiguous_timing.ts";
import type { Policies } from "../../server/queue/policies/policies.ts";
import { isDeletedExchange } from "../../server/queue/topics/topics.ts";
import { ExitCode } from "../terminal/exit_codes.ts";
import { CommandError } from "../terminal/failures.ts";
import {
  accessOf,
  type ClusterState,
  isJoinUser,
  type StoredSchedule,
  unreadableScheduleMessage,
} from "./cluster_state.ts";
import { FILE_SCHEMA } from "./file_schema.ts";
import { encode, type Mapping } from "./file_values.ts";
import { LOCK_QUEUE } from "./lock.ts";
import {
  declaredSettings,
  NO_POLICIES,
  policyTable,
  shortestSettings,
  targetsOf,
} from "./settings.ts";

/** The sections of a file. Policies and users are included only for an admin. */
export function exportDefinitions(state: ClusterState): Readonly<Record<string, Mapping[]>> {
  // Applied later, an auto-delete queue or topic would wait for a consumer that has left.
  const kept = new Map(
    [...state.entries].filter(([, entry]) =>
      entry.owner === undefined && !entry.settings.autoDelete && !isDeletedExchange(entry)
    ),
  );
  const subscriptionsOf = Map.groupBy(state.subscriptions, ({ topic }) => topicTarget(topic));
  const lasting = [...kept.values()]
    .filter(({ name, topic }) =>
      !topic?.autoDelete ||
      (subscriptionsOf.get(name)?.some(({ target }) => kept.has(target)) ?? true)
    );
  const entries = sorted(
    [...lasting, ...deletedDeadLetterQueues(state, lasting)],
    (one) => one.name,
  );
  const names = new Set(entries.map(({ name }) => name));
  const counted = [...state.entries.values()].filter(({ name }) =>
    names.has(name) || name === LOCK_QUEUE
  );
  const policies = policyTable(state.policies, counted);
  const exemptionsOf = (entry: QueueInfo) => ({
    ...(exceedsPolicy(entry, policies) && { exceedsPolicy: true }),
    ...(Object.keys(entry.settings.amqpDeclaration).length === 0 &&
      targetsOf(entry).some(([, target]) => !names.has(target)) && { allowMissingTargets: true }),
  });
  const content = {
    queues: entries.filter(({ topic }) => topic === undefined).map((queue) => {
      const { name, settings } = queue;
      const exemptions = exemptionsOf(queue);
      const supplying = exemptions.exceedsPolicy ? NO_POLICIES : policies;
      return { name, ...shortestSettings(name, settings, supplying), ...exemptions };
    }),
    topics: entries.filter(({ topic }) => topic !== undefined).map((entry) => {
      const { name, topic, settings: { tags, amqpDeclaration } } = entry;
      const maps = withoutEmpty({ tags, amqpDeclaration });
      return { name: topicNameOf(name), ...topicSettings(topic!), ...maps, ...exemptionsOf(entry) };
    }),
    subscriptions: sorted(state.subscriptions, subscriptionKey).map(normalSubscription)
      .filter(({ topic, target }) => names.has(topicTarget(topic)) && names.has(target)),
    schedules: sorted(state.schedules, ({ queue, id }) => `${queue}\0${id}`)
      .filter(({ queue }) => names.has(queue)).map(exportSchedule),
    ...(state.isAdmin && {
      // A quota of 0 differs from the default quota.
      policies: policies.list().map((one) => ({
        ...withoutEmpty({ ...one }),
        ...statedQuotas(one),
      })),
      users: state.users.filter((user) => !isJoinUser(user)).map(exportUser),
    }),
  };
  return encode(FILE_SCHEMA, content) as Record<string, Mapping[]>;
}

/** Applying the file would create these, as the next dead letter does, so the file has them. */
function deletedDeadLetterQueues(state: ClusterState, entries: readonly QueueInfo[]): QueueInfo[] {
  const policies = policyTable(state.policies);
  const { sees } = accessOf(state.operator);
  const sources = new Map(entries.map((source) => [source.settings.deadLetterQueue, source]));
  return [...sources].filter(([name]) => name !== "" && sees(name) && !state.entries.has(name))
    .map(([name, source]) => {
      const queue = { name, settings: { forDeadLetters: true } };
      return { ...source, name, settings: declaredSettings(queue, policies, undefined, true) };
    });
}

/** Whether the policies would reject the entry, or one of its peers, in an empty cluster. */
function exceedsPolicy({ name, topic }: QueueInfo, policies: Policies): boolean {
  return policies.pendingBytesRejection(name, topic?.maxPendingBytes) !== undefined ||
    policies.of(name).some((policy) =>
      policies.exceeding(policy.name).has(name) ||
      policy.maxQueues > 0 && policies.info(policy.name)!.queues > policy.maxQueues
    );
}

function exportSchedule(schedule: StoredSchedule): Mapping {
  const { queue, id, timing, message } = schedule;
  if (message === undefined) {
    throw new CommandError(
      `cannot export: ${unreadableScheduleMessage(schedule)}`,
      ExitCode.refused,
    );
  }
  const { headers: { [ROUTING_KEY_HEADER]: routingKey, ...headers }, body, ...options } = message;
  const bytes = Buffer.from(body);
  const content = isUtf8(bytes)
    ? { body: bytes.toString() }
    : { bodyBase64: bytes.toString("base64") };
  return {
    queue,
    id,
    ...unambiguous(timing),
    ...options,
    routingKey,
    ...withoutEmpty({ ...content, headers }),
  };
}

function exportUser({ name, allow, tokens, ...rest }: UserRecord): Mapping {
  return {
    name,
    allow,
    ...limitsOf(rest),
    tokens: sorted(tokens.filter((one) => !isPassword(one)), ({ hash }) => hash).map(exportToken),
    passwordHash: passwordOf({ tokens })?.passwordHash,
  };
}

function exportToken({ hash, label, endsAtMs, accessKeyId }: TokenRecord): Mapping {
  return {
    hash,
    label,
    expiresAt: endsAtMs === undefined ? undefined : new Date(endsAtMs).toISOString(),
    // The cluster never reveals the secret of an SQS key, and needs it to create the key again.
    ...(accessKeyId !== undefined && { sqs: true, secret: { env: `SQS_SECRET_${accessKeyId}` } }),
  };
}

function withoutEmpty(fields: Mapping): Mapping {
  return Object.fromEntries(
    Object.entries(fields).filter(([, value]) =>
      typeof value === "object" ? Object.keys(value!).length > 0 : value
    ),
  );
}

function sorted<T>(items: Iterable<T>, keyOf: (item: T) => string): T[] {
  return Array.from(items, (item) => ({ item, key: keyOf(item) }))
    .sort((a, b) => a.key < b.key ? -1 : 1).map(({ item }) => item);
}
