/**
 * Describes a request and its reply for the audit log. Fields are copied from an allowlist, so a
 * new field never reaches the log by accident: no secret, message body or header is on it.
 *
 * @module
 */

import { statedQuotas } from "../../../format/queue_info.ts";
import type { ClientRequest, ServerReply } from "../../../lib/wire/mod.ts";
import type { AuditOutcome } from "../common/audit_entry.ts";
import type { LogFields } from "../common/logger.ts";

/**
 * Limits on logged values. Invalid requests are logged too, so their strings and lists can have any
 * length.
 */
const TEXT_LENGTH_MAX = 256;
const LIST_LENGTH_MAX = 32;

/** The length of a token ID, as `flowmq token ls` shows it. */
const TOKEN_ID_LENGTH = 12;

/** Request fields that are logged unchanged. */
const PLAIN_FIELDS: ReadonlySet<string> = new Set([
  "corrupt",
  "partitionId",
  "offset",
  "id",
  "paused",
  "shards",
  "to",
  "diedIn",
  "sinceMs",
  "create",
  "allow",
  "maxConnections",
  "maxChannels",
  "maxConsumers",
  "peerAddress",
  "isDrained",
  "lost",
  "queues",
  "isPartial",
  "restoration",
  "replace",
  "ifUnused",
  "force",
]);

const TRANSIENT: ReadonlySet<string> = new Set([
  "notLeader",
  "noLeader",
  "overloaded",
  "shuttingDown",
]);

const DENIALS: ReadonlySet<string> = new Set(["permissionDenied", "loginRequired", "loginFailed"]);

/**
 * The audit target of a request, such as `queue:NAME` or `user:NAME`. `queueOf` returns the queue
 * of a partition, if this node knows it.
 */
export function targetOf(
  request: ClientRequest,
  shard: number,
  queueOf: (partitionId: number) => string | undefined,
): string {
  switch (request.kind) {
    case "setUser":
    case "setUserWithKey":
    case "setUserWithLimits":
    case "setUserWithPassword":
    case "removeUser":
      return `user:${clipped(request.name)}`;
    case "setPolicy":
    case "setPolicyWithQuotas":
      return `policy:${clipped(request.policy.name)}`;
    case "deletePolicy":
      return `policy:${clipped(request.name)}`;
    case "closeConnection":
      return `connection:${clipped(request.id)}`;
    case "removeProducers":
      return request.user === undefined ? `shard:${shard}` : `user:${clipped(request.user)}`;
    case "captureState":
    case "liftQuarantine":
      return `shard:${shard}`;
    case "createTopic":
    case "deleteTopic":
      return `topic:${clipped(request.topic)}`;
    case "subscribe":
    case "unsubscribe":
      return `topic:${clipped(request.subscription.topic)}`;
  }
  if ("name" in request) return `queue:${clipped(request.name)}`;
  if ("node" in request) return `node:${request.node}`;
  if (!("partitionId" in request)) return "cluster";
  const queue = queueOf(request.partitionId);
  return queue === undefined ? `partition:${request.partitionId}` : `queue:${queue}`;
}

/** The arguments of a request that are safe to log. */
export function requestDetails(request: ClientRequest): LogFields {
  const details: LogFields = {};
  for (const name in request) {
    if (PLAIN_FIELDS.has(name)) details[name] = clipped(request[name as keyof ClientRequest]);
  }
  // Log only the names of settings, because tags and filters contain application data.
  const settings = "settings" in request ? Object.keys(request.settings) : [];
  if (settings.length > 0) details["settings"] = clipped(settings);
  if (request.kind === "createTopic") {
    const options = Object.keys(request.options);
    if (options.length > 0) details["settings"] = options;
    details["to"] = clipped(request.options.fallback);
  }
  if (request.kind === "setPolicy" || request.kind === "setPolicyWithQuotas") {
    const { pattern, local, defaults, limits, maxQueues } = request.policy;
    details["pattern"] = clipped(pattern);
    if (local) details["local"] = local;
    details["settings"] = clipped(Object.keys(defaults));
    const numbers = Object.entries({ ...limits, maxQueues, ...statedQuotas(request.policy) })
      .filter(([, one]) => typeof one === "number");
    details["limits"] = clipped(numbers.map(([name, limit]) => `${name}=${limit}`));
  }
  if ("subscription" in request) details["to"] = clipped(request.subscription.target);
  if ("users" in request) details["users"] = clipped(request.users.map(({ name }) => name));
  if (
    request.kind === "setUser" || request.kind === "setUserWithKey" ||
    request.kind === "setUserWithLimits"
  ) {
    details["addToken"] = tokenId(request.addToken?.hash);
    details["removeToken"] = tokenId(request.removeToken);
  }
  if (request.kind === "setUserWithPassword") details["addToken"] = "password";
  return details;
}

/**
 * The results of a reply that are safe to log. Error messages are not: they can quote the request.
 */
export function replyDetails(reply: ServerReply): LogFields {
  if (reply.kind === "error") return { error: reply.name };
  if (reply.kind === "cancellation") return { found: reply.outcome };
  if (reply.kind === "connectionClosed") {
    const { user, address, protocol } = reply.connection;
    return { closedUser: user, closedAddress: address, protocol };
  }
  if (reply.kind === "joinReply") return { joinedNode: reply.node };
  return reply.kind === "purged" || reply.kind === "replayed" ? { count: reply.count } : {};
}

export function outcomeOf(reply: ServerReply): AuditOutcome {
  if (reply.kind !== "error") return "success";
  if (reply.maybeApplied) return "unknown";
  return DENIALS.has(reply.name) ? "denied" : "failed";
}

/**
 * Whether a request changed nothing and needs no audit line: it got a transient error that the
 * client retries, or it tried to create a queue, topic, subscription or policy that exists.
 */
export function isNoAction(request: ClientRequest, reply: ServerReply): boolean {
  if (reply.kind === "queueReply") return request.kind === "createQueue" && !reply.created;
  if (reply.kind === "subscriptionReply" || reply.kind === "policyReply") return !reply.changed;
  if (reply.kind === "topicReply") return !reply.created && !reply.changed;
  return reply.kind === "error" && !reply.maybeApplied && TRANSIENT.has(reply.name);
}

/**
 * Shortens a token hash to its ID. A string that is not a hash is logged as `invalid`, because it
 * may be a token that was pasted by mistake.
 */
export function tokenId(hash: string | undefined): string | undefined {
  if (hash === undefined) return undefined;
  return /^[0-9a-f]+$/.test(hash) ? hash.slice(0, TOKEN_ID_LENGTH) : "invalid";
}

function clipped(value: unknown): unknown {
  if (typeof value === "string" && value.length > TEXT_LENGTH_MAX) {
    return `${value.slice(0, TEXT_LENGTH_MAX).toWellFormed()}…`;
  }
  if (!Array.isArray(value)) return value;
  const more = value.length - LIST_LENGTH_MAX;
  return [...value.slice(0, LIST_LENGTH_MAX).map(clipped), ...(more > 0 ? [`${more} more`] : [])];
}
