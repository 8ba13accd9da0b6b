/**
 * Checks a user against the permission that a request declares (`server/broker/requests/`).
 * `server/queue/tables/access.ts` defines the verbs.
 *
 * Rules beyond the declarations:
 *
 * - A session belongs to the user who opened it, and is invisible to other users.
 * - An ack that publishes also needs `publish` on each target queue. So does a setting that routes
 *   messages to other queues.
 * - A redrive needs `publish` on its target queue. If each dead letter returns to its own queue,
 *   that is checked per message: `server/broker/reconcilers/redrive_reconciler.ts`.
 * - A queue that is used before it exists is created with default settings. That needs `publish` or
 *   `consume`.
 * - Reading the job of another publisher needs `consume`: `rejectHiddenJob()` in `job_requests.ts`.
 * - A user who may cancel a job may find its state with `toCancel`, to follow it through redrives.
 * - A user with the permission to join may add nodes. Shard 0 counts the joins.
 * - A user who can see a queue may declare it with its current settings: `unchanged_queue.ts`.
 * - A reply queue belongs to the user in its name, who cannot choose its settings. An ack may
 *   publish to any reply queue that it names, so every recipient of a request can reply. A
 *   user who may consume can also look it up with `forReply`, and publish messages that contain
 *   its name.
 * - The permissions of the topic NAME are those of `topic:NAME`. A subscription or fallback also
 *   needs `publish` or `manage` on its target. A user who manages either end may remove a
 *   subscription.
 *
 * A denial names a permission that, once granted, removes it. It does not reveal whether a named
 * queue exists. A partition of an invisible queue is
 * reported as not found.
 *
 * @module
 */

import { type Verb, VERBS } from "../../../format/rules/permissions.ts";
import {
  areReplyQueueSettings,
  isReplyQueue,
  type QueueSettings,
  queueSettingsProblem,
  type ShardMachine,
  sourceQueueOf,
} from "../../queue/mod.ts";
import { CommandLabels } from "../../../lib/wire/commands/message_labels.ts";
import { REPLY_QUEUE_HEADER } from "../../../lib/wire/commands/request_headers.ts";
import { topicTarget } from "../../../format/topic.ts";
import {
  checkPublishCommand,
  type ClientRequest,
  commandPartitionId,
  decodeSettleAndPublish,
  defaultLimits,
  type ErrorName,
  publishSessionId,
  type RequestOf,
} from "../../../lib/wire/mod.ts";
import { forwardPrefixOf, isLocalForward } from "../../../format/rules/dead_letter_route.ts";
import { denialText, type MissingPermission } from "./denial_text.ts";

/**
 * A publish or settle request. Its session and partition are encoded in the command that it
 * carries.
 */
type Packed = { readonly command: Uint8Array };

/** The scope of a permission. */
type Scope<Request> =
  /** Any authenticated user. Responses omit the queues that the user cannot see. */
  | "login"
  /** Requires the verb on at least one queue, or on the whole cluster. */
  | "cluster"
  /** Requires the verb on the queue that the request names. */
  | (Request extends { name: string } | { queue: string } ? "queue" : never)
  /** Requires the verb on the topic that the request or its subscription names. */
  | (Request extends { topic: string } | { subscription: object } ? "topic" : never)
  /** Requires the verb on the queue of each partition that the request names. */
  | (Request extends { partitionId: number } | { partitions: readonly number[] } | Packed
    ? "partition"
    : never);

/** A scope, and the verbs of which one is required. */
export type Permission<Request = ClientRequest> = readonly [
  about: Scope<Request>,
  ...verbs: Verb[],
];

/** The first publish or consumer creates its queue, so those permissions also allow creating it. */
const FIRST_USE: Permission<RequestOf<"createQueue">> = ["queue", "publish", "consume", "manage"];

const TO_CANCEL: Permission<RequestOf<"findJob">> = ["partition", "cancel", "manage"];

/** The error for a request that is not permitted. */
export interface Denial {
  readonly name: ErrorName;
  readonly message: string;
}

/** The authentication error. Its message includes the fix, because clients print it as is. */
export function loginDenial(tokenHash: string | undefined): Denial {
  return tokenHash === undefined
    ? {
      name: "loginRequired",
      message: "This cluster requires authentication: pass a token with --token-file or " +
        "FLOWMQ_TOKEN (in a program: the token option of connect())",
    }
    : {
      name: "loginFailed",
      message: "The token is invalid, expired or revoked: " +
        "pass a valid one with --token-file or FLOWMQ_TOKEN",
    };
}

/** Returns why a user may not make a request; `undefined` if it is allowed. */
export function denialOf(
  user: string,
  request: ClientRequest,
  permission: Permission,
  machine: ShardMachine,
): Denial | undefined {
  const sessionId = sessionOf(request);
  if (sessionId !== undefined && !ownsSession(user, sessionId, machine)) {
    return { name: "sessionNotFound", message: `Session ${sessionId} not found` };
  }
  const missing = missingFor(user, request, permission, machine);
  if (missing === undefined) return undefined;
  if ("partitionId" in missing) {
    const message = `Partition ${missing.partitionId} not found in this shard`;
    return { name: "partitionNotFound", message };
  }
  const message = denialText(user, missing);
  return { name: "permissionDenied", message };
}

/** Returns the first permission that a user lacks for a request, or an invisible partition. */
function missingFor(
  user: string,
  request: ClientRequest,
  permission: Permission,
  machine: ShardMachine,
): MissingPermission | { readonly partitionId: number } | undefined {
  const { access } = machine;
  if (request.kind === "incoming" && request.count === 0) {
    // A request for the count alone reveals no messages, so it is allowed if the user can see
    // either the queue or the source of its dead letters.
    const isVisible = [request.queue, request.diedIn ?? sourceQueueOf(request.queue)]
      .some((queue) => access.sees(user, queue));
    return isVisible ? undefined : { verbs: VERBS, queue: request.queue };
  }
  if (request.kind === "listSubscriptions") {
    const { topic, target } = request;
    const hidden = [topic === undefined ? undefined : topicTarget(topic), target]
      .find((name) => name !== undefined && !access.sees(user, name));
    return hidden === undefined ? undefined : { verbs: VERBS, queue: hidden };
  }
  if (request.kind === "listPolicies" && request.queue !== undefined) {
    return access.sees(user, request.queue) ? undefined : { verbs: VERBS, queue: request.queue };
  }
  if (request.kind === "joinCluster" && access.joinsLeft(user) !== undefined) return undefined;
  const isToCancel = request.kind === "findJob" && request.toCancel === true;
  if (isReplyByName(request, machine) && access.allowsSome(user, "consume")) return undefined;
  const hasDefaultSettings = request.kind === "createQueue" &&
    Object.keys(request.settings).length === 0;
  const [about, ...verbs] = hasDefaultSettings ? FIRST_USE : isToCancel ? TO_CANCEL : permission;
  if (about === "login") return undefined;
  if (about === "cluster") {
    const [verb] = verbs as [Verb];
    return access.allowsSome(user, verb) ? undefined : { verbs };
  }
  if (about === "topic") return missingForTopic(user, request as TopicRequest, verbs, machine);
  const mayUse = (queue: string) => verbs.some((verb) => access.allows(user, verb, queue));
  if (about === "queue") {
    const queue = (request as { name?: string }).name ?? (request as { queue: string }).queue;
    const hasValidSettings = !isReplyQueue(queue) || hasReplySettings(request) ||
      access.allowsSome(user, "admin");
    if (!hasValidSettings) return { verbs: ["admin"], queue };
    if (!mayUse(queue)) {
      return request.kind === "findQueue" ? missingForLookup(request) : { verbs, queue };
    }
    const forbidden = "settings" in request
      ? targetQueuesOf(request.settings).find((name) => !access.allows(user, "publish", name))
      : undefined;
    if (forbidden !== undefined) return { verbs: ["publish"], queue: forbidden };
    return "settings" in request
      ? missingForDeadLetters(user, request.settings, machine)
      : undefined;
  }
  for (const partitionId of partitionsOf(request)) {
    const queue = machine.identity(partitionId)?.queueName;
    if (queue === undefined || !access.sees(user, queue)) return { partitionId };
    if (!mayUse(queue)) return { verbs, queue };
  }
  // An awaited redrive (one whose client waits for the result) skips this check. It instead reports
  // each dead letter that its user may not publish.
  if (
    request.kind === "startRedrive" || request.kind === "startSelectiveRedrive" && !request.awaited
  ) {
    // Infer the target if the request has none. Without permission on it, a redrive of one queue's
    // dead letters would start and then move none of them.
    const { queueName, settings } = machine.identity(request.partitionId)!;
    const home = settings.forDeadLetters ? undefined : sourceQueueOf(queueName);
    const to = request.to ?? request.diedIn ?? (home === queueName ? undefined : home);
    if (to !== undefined) {
      return access.allows(user, "publish", to) ? undefined : { verbs: ["publish"], queue: to };
    }
    const canMoveAny = !settings.forDeadLetters || access.allowsSome(user, "publish");
    return canMoveAny ? undefined : {
      verbs: ["publish"],
      action: `redrive the dead letters in ${JSON.stringify(queueName)}`,
      on: "a queue that they came from",
    };
  }
  if (request.kind !== "settleAndPublish") return undefined;
  const forbidden = decodeSettleAndPublish(request.command).targets
    .find(({ queue }) => !isReplyQueue(queue) && !access.allows(user, "publish", queue));
  return forbidden === undefined ? undefined : { verbs: ["publish"], queue: forbidden.queue };
}

/** Any permission allows a lookup, so the denial names the one that the next request needs. */
function missingForLookup(
  { name, needs = [], forReply }: RequestOf<"findQueue">,
): MissingPermission {
  if (forReply && isReplyQueue(name)) {
    const action = `reply to ${JSON.stringify(name)}`;
    return { verbs: ["consume"], action, on: "the queue of the request" };
  }
  const verbs = [...new Set(needs)].flatMap((need) => VERBS.filter((verb) => verb === need));
  return { verbs: verbs.length === 0 ? VERBS : verbs, queue: name };
}

/**
 * Whether a request looks up a reply queue or publishes to it, and contains its secret name. A
 * partition id alone proves nothing, because it is easy to guess.
 */
function isReplyByName(request: ClientRequest, machine: ShardMachine): boolean {
  if (request.kind === "findQueue") return request.forReply === true && isReplyQueue(request.name);
  if (request.kind !== "publish") return false;
  const queue = machine.identity(commandPartitionId(request.command))?.queueName;
  if (queue === undefined || !isReplyQueue(queue)) return false;
  // Authorization precedes validation.
  checkPublishCommand(request.command, defaultLimits);
  return new CommandLabels(request.command).headersOf(0)[REPLY_QUEUE_HEADER] === queue;
}

type TopicRequest = RequestOf<
  "createTopic" | "deleteTopic" | "findTopic" | "subscribe" | "unsubscribe" | "route"
>;

function missingForTopic(
  user: string,
  request: TopicRequest,
  verbs: readonly Verb[],
  { access }: ShardMachine,
): MissingPermission | undefined {
  const missingOn = (name: string, required: readonly Verb[]) =>
    required.some((verb) => access.allows(user, verb, name))
      ? undefined
      : { verbs: required, queue: name };
  const topic = topicTarget("subscription" in request ? request.subscription.topic : request.topic);
  const target = "subscription" in request
    ? request.subscription.target
    : request.kind === "createTopic" && request.options.fallback || undefined;
  const managesAnEnd = request.kind === "unsubscribe" &&
    [topic, target!].some((name) => access.allows(user, "manage", name));
  if (managesAnEnd) return undefined;
  return missingOn(topic, verbs) ??
    (target === undefined ? undefined : missingOn(target, ["publish", "manage"]));
}

/** Checks the permission to publish to every destination that dead letters may be routed to. */
function missingForDeadLetters(
  user: string,
  settings: Partial<QueueSettings>,
  { access }: ShardMachine,
): MissingPermission | undefined {
  // Invalid settings are rejected later.
  if (queueSettingsProblem(settings) !== undefined) return undefined;
  const { deadLetterTopic: topic, deadLetterForward: forward } = settings;
  if (topic && !access.allows(user, "publish", topicTarget(topic))) {
    return { verbs: ["publish"], queue: topicTarget(topic) };
  }
  if (!forward) return undefined;
  const prefix = forwardPrefixOf(forward);
  const isAllowed = prefix === undefined
    ? access.allows(user, "publish", forward)
    : access.allowsPrefix(user, "publish", prefix, isLocalForward(forward));
  return isAllowed
    ? undefined
    : { verbs: ["publish"], queue: prefix === undefined ? forward : `${prefix}*` };
}

/** The queues that these settings route messages to. */
function targetQueuesOf(settings: Partial<QueueSettings>): readonly string[] {
  // Invalid settings are rejected later.
  if (queueSettingsProblem(settings) !== undefined) return [];
  const { deadLetterQueue = "", feeds = [] } = settings;
  return [...(deadLetterQueue === "" ? [] : [deadLetterQueue]), ...feeds.map(({ queue }) => queue)];
}

/** Whether a request leaves a reply queue with the standard reply queue settings. */
function hasReplySettings(request: ClientRequest): boolean {
  return request.kind === "createQueue" || request.kind === "createTemporaryQueue"
    ? areReplyQueueSettings(request.settings)
    : request.kind !== "editQueue";
}

/** The partitions that a request is about. */
function partitionsOf(request: ClientRequest): readonly number[] {
  if ("command" in request) return [commandPartitionId(request.command)];
  if ("partitions" in request) return request.partitions;
  return [(request as { partitionId: number }).partitionId];
}

function sessionOf(request: ClientRequest): number | undefined {
  if ("command" in request) return publishSessionId(request.command);
  return "sessionId" in request ? request.sessionId : undefined;
}

/**
 * Whether a user may use a session. Sessions from before users were enabled belong to everyone. An
 * unknown ID above the applied index is denied: IDs are log indexes or come from another shard, so
 * it may yet be assigned to another user.
 */
function ownsSession(user: string, sessionId: number, machine: ShardMachine): boolean {
  const session = machine.session(sessionId);
  return session === undefined
    ? sessionId <= machine.appliedIndex
    : (session.user ?? user) === user;
}
