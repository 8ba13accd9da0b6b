/**
 * Dispatches shard requests to their handlers on the leader.
 *
 * @module
 */

import {
  type CommandOf,
  FEATURE_LEVEL,
  FEATURES,
  hasFeature,
  levelOfSettings,
  type QueueSettings,
  queueSettings,
  queueSettingsProblem,
  type Reply,
} from "../../queue/mod.ts";
import {
  checkPublishCommand,
  checkSettleAndPublish,
  checkSettleCommand,
  type ClientRequest,
  commandPartitionId,
  encodePublished,
  encodeSettled,
  failsWhenFull,
  type Frame,
  hasBatchMembers,
  hasDebounce,
  hasDedupWindows,
  hasHighPriority,
  hashToken,
  hasResults,
  type InspectRequest,
  isReturn,
  publishBaseSequence,
  publishCount,
  publishDetails,
  publishedWith,
  publishesWithResults,
  publishPartitionCount,
  publishSessionId,
  type RequestOf,
  type WireLimits,
} from "../../wire/mod.ts";
import { BatchMemberLabels } from "../../wire/commands/message_labels.ts";
import {
  closeOnError,
  rejectCatalogMoved,
  rejectDiskFull,
  rejectNotLeader,
  rejectOutcome,
  rejectOverloaded,
  rejectRequest,
  rejectTooLarge,
  rejectTooMany,
  rejectWithReply,
  STATS_COUNT_MAX,
} from "../clients/responses.ts";
import { BulkyReads } from "./bulky_reads.ts";
import type { ClientLink } from "../cluster/client_link.ts";
import { SHARDS_MAX, WAITING_BYTES_MAX } from "../common/config.ts";
import { listIncoming } from "./incoming.ts";
import { serveInspection } from "./inspection_requests.ts";
import { drainNode, joinCluster, listMembers, removeNode } from "./member_requests.ts";
import { partitionStorage } from "./partition_storage.ts";
import type { Denial } from "../clients/permissions.ts";
import {
  addSchedule,
  listSchedules,
  proposeSchedule,
  resumeSchedule,
} from "./schedule_requests.ts";
import { isForQueue, recordUse, serveUnchangedQueue } from "./unchanged_queue.ts";
import { queuePage } from "./queue_page.ts";
import { serveQueueStats } from "./queue_stats.ts";
import { cancelRedrive, listRedrives, startRedrive } from "./redrive_requests.ts";
import {
  countInTransit,
  listRestorations,
  renewRestoration,
  restorePartition,
  restoreQueue,
} from "./restore_requests.ts";
import {
  attachConsumer,
  attachSession,
  closeSession,
  controlConsumer,
  openSession,
} from "./session_requests.ts";
import { awaitMessages, endWait, receive } from "./receive_requests.ts";
import type { Shard } from "../shard/shard.ts";
import { serveTrend } from "./trend.ts";
import { protectReservedTags, warnOfReservedTags } from "../clients/tag_edits.ts";
import {
  featureLevelMessage,
  rejectUnsupported,
  type ServingHost,
  ShardCall,
} from "./shard_call.ts";
import { cancelJob } from "./cancel_requests.ts";
import { findJob, reportProgress } from "./job_requests.ts";
import {
  changeBatch,
  createBatch,
  findBatch,
  listBatches,
  listBatchMembers,
  listMemberPlaces,
} from "./job_batch_requests.ts";
import {
  changeSubscription,
  createTopic,
  deleteTopic,
  findTopic,
  listSubscriptions,
  listTopics,
  rejectTopicAsQueue,
  route,
  serveUnchangedTopic,
} from "./topic_requests.ts";
import { topicTarget } from "../../queue/format/topic.ts";

/** Requests that any node answers itself. All others have a row in {@linkcode HANDLERS}. */
export const NODE_REQUESTS = [
  "hello",
  "ping",
  "whoAmI",
  "metadata",
  "nodeStatus",
  "stateHash",
  "captureState",
  "readCapture",
] as const;

/** Requests whose payload goes into the log unchanged, as the command. */
type MessageKind = "publish" | "settle" | "settleAndPublish";

/** A request that the leader of a shard answers. */
export type ShardRequest = Exclude<ClientRequest, { kind: typeof NODE_REQUESTS[number] }>;

type CallKind = Exclude<ShardRequest["kind"], MessageKind>;

type Handler<Kind extends CallKind> = (
  call: ShardCall,
  request: Extract<ShardRequest, { kind: Kind }>,
) => void;

/** Requests whose responses may be large and slow to build. */
const BULKY_KINDS: ReadonlySet<CallKind> = new Set([
  "listQueues",
  "listTopics",
  "listSubscriptions",
  "listUsers",
  "queueStorage",
  "listSchedules",
  "listBatches",
  "listMemberPlaces",
  "listBatchMembers",
  "peek",
  "findMessage",
  "messageHistory",
  "inspect",
  "trend",
  "incoming",
]);

const HANDLERS: { readonly [Kind in CallKind]: Handler<Kind> } = {
  // Sessions and their consumers.

  openSession,
  attachSession,
  closeSession,
  attachConsumer,
  controlConsumer,
  /** If that deletes the queue (`autoDelete`), responds once its name no longer refers to it. */
  detachConsumer: (call, request) =>
    call.propose(request, (done) => {
      const { retirements } = call.shard.reconcilers;
      retirements.whenInCatalog(request.partitionId, () => call.respondDone(done));
    }),

  // Sessionless receives.

  receive,
  awaitMessages,
  endWait,

  // Queues, which are in the catalog.

  createQueue(call, request) {
    const { autoCreate } = call.host;
    const { name, acceptExisting } = request;
    // An implicit creation on first use is recognized by `acceptExisting` without settings, or by the
    // lack of the `manage` permission.
    const isFirstUse = acceptExisting && Object.keys(request.settings).length === 0 ||
      !call.canManage(name);
    if (isFirstUse && !autoCreate) return findQueue(call, name);
    if (rejectInvalidSettings(call, request.settings)) return;
    warnOfReservedTags(call, { kind: "queue", name, portTags: request.portTags }, request.settings);
    const settings = queueSettings(request.settings);
    const shardCount = call.host.shardCount();
    call.propose({ ...request, settings, shardCount }, ({ reply }) => {
      const created = reply.kind === "queue" && reply.created;
      whenReady(call, name, () => respondWithQueue(call, name, created));
    });
  },

  createTemporaryQueue(call, { name, settings: given, sessionId: owner, portTags }) {
    if (!hasFeature(call.shard.machine.level, "queueLifetimes")) {
      return rejectUnsupported(call.link, call.frame, call.shard, "queueLifetimes");
    }
    if (rejectInvalidSettings(call, given)) return;
    warnOfReservedTags(call, { kind: "queue", name, portTags }, given);
    const queue = {
      name,
      settings: queueSettings(given),
      owner,
      acceptExisting: false,
      ...(portTags && { portTags }),
    };
    const shardCount = call.host.shardCount();
    call.propose({ kind: "createQueue", ...queue, shardCount }, ({ reply }) => {
      const created = reply.kind === "queue" && reply.created;
      whenReady(call, name, () => respondWithQueue(call, name, created));
    });
  },

  /** Responds when all partitions have the new settings. */
  editQueue(call, request) {
    if (rejectInvalidSettings(call, request.settings)) return;
    const { name, portTags } = request;
    protectReservedTags(call, { kind: "queue", name, portTags }, request.settings, (settings) => {
      call.propose({ ...request, settings, shardCount: call.host.shardCount() }, () => {
        call.shard.reconcilers.catalog!.whenUpToDate(name, (isUpToDate) => {
          if (isUpToDate) respondWithQueue(call, name, false);
          else rejectCatalogMoved(call.link, call.frame);
        });
      });
    });
  },

  /**
   * Responds once the catalog records the move. The partitions then move one by one, while in use.
   */
  moveQueue: (call, request) =>
    call.propose({ ...request, shardCount: call.host.shardCount() }, () => {
      respondWithQueue(call, request.name, false);
    }),

  /**
   * Responds once the catalog records the cancellation. Partitions that are already closed for
   * their cutover still finish moving.
   */
  cancelMove: (call, request) =>
    call.propose(request, () => respondWithQueue(call, request.name, false)),

  deleteQueue: (call, request) =>
    call.propose(request, (done) => {
      whenReady(call, request.name, () => call.respondDone(done));
    }),

  retirePartition(call, request) {
    if (!hasFeature(call.shard.machine.level, "queueLifetimes")) {
      return rejectUnsupported(call.link, call.frame, call.shard, "queueLifetimes");
    }
    call.propose(request, ({ reply, term, index }) => {
      if (reply.kind !== "purged") return call.rejectWithReply(reply);
      const { retirements } = call.shard.reconcilers;
      retirements.whenInCatalog(request.partitionId, () => call.respond({ ...reply, term, index }));
    });
  },

  findQueue(call, { name, use }) {
    if (!use || recordUse(call, name)) findQueue(call, name);
  },

  listQueues: (call, { after, withTopics }) =>
    call.read(() => {
      const queues = call.shard.machine.catalog?.list() ?? [];
      const page = queuePage(queues, after, (name) => call.canSee(name), withTopics);
      call.respond({ kind: "queueList", ...page });
    }),

  // Topics, which are in the catalog too.

  createTopic,
  findTopic,
  deleteTopic,
  listTopics,
  subscribe: changeSubscription,
  unsubscribe: changeSubscription,
  listSubscriptions,
  route,

  // Partitions and their messages.

  queueStats: serveQueueStats,

  queueStorage(call, { partitionIds }) {
    const { link, frame, shard, host: { nodeId, clock } } = call;
    if (partitionIds.length > STATS_COUNT_MAX) {
      return rejectTooMany(link, frame, partitionIds.length);
    }
    call.readAsync(async () => {
      const partitions = await partitionStorage(shard, call.visible(partitionIds), clock, link);
      call.respond({ kind: "queueStorageReply", nodeId, partitions });
    });
  },

  purgePartition: purge,

  emptyPartition(call, { partitionId }) {
    if (!hasFeature(call.shard.machine.level, "leasedPurges")) {
      return rejectUnsupported(call.link, call.frame, call.shard, "leasedPurges");
    }
    purge(call, { kind: "purgePartition", partitionId, leased: true });
  },

  replay(call, request) {
    const sinceMs = Math.max(0, request.sinceMs - call.shard.machine.calendarAheadMs);
    call.propose({ ...request, sinceMs }, ({ reply, term, index }) => {
      if (reply.kind !== "replayed") return call.rejectWithReply(reply);
      call.respond({ ...reply, term, index });
    });
  },

  removeMessage: (call, request) => call.propose(request),

  promoteMessage(call, request) {
    if (!hasFeature(call.shard.machine.level, "promotions")) {
      return rejectUnsupported(call.link, call.frame, call.shard, "promotions");
    }
    call.propose(request);
  },

  cancelJob,

  peek: handleInspection,
  findMessage: handleInspection,
  messageHistory: handleInspection,
  findDedupWindow: handleInspection,

  inspect(call, request) {
    const { length } = request.partitionIds;
    if (length > STATS_COUNT_MAX) return rejectTooMany(call.link, call.frame, length);
    handleInspection(call, request);
  },

  trend(call, request) {
    const { length } = request.partitions ?? [];
    if (length > STATS_COUNT_MAX) return rejectTooMany(call.link, call.frame, length);
    serveTrend(call, request);
  },

  incoming: (call, request) =>
    call.readAsync(async () => {
      const page = await listIncoming(call.shard, request, call.host.clock);
      call.respond({ kind: "incomingReply", ...page });
    }),

  // Jobs.

  findJob,
  findCustomJob: findJob,
  reportProgress,

  // Schedules.

  addSchedule,
  ensureSchedule: addSchedule,
  removeSchedule: proposeSchedule,
  pauseSchedule: proposeSchedule,
  resumeSchedule,
  listSchedules,

  // Redrives.

  startRedrive,
  startSelectiveRedrive: startRedrive,
  cancelRedrive,
  listRedrives,

  // Job batches.

  createBatch,
  sealBatch: changeBatch,
  cancelBatch: changeBatch,
  findBatch,
  listBatches,
  listMemberPlaces,
  listBatchMembers,

  // Marks in the log at which replicas are compared.

  markState: (call, { mark }) => call.propose({ kind: "tick", mark }),

  // Backups: `broker/backup/shard_backups.ts`.

  holdShard(call, { mark, ends = false }) {
    const { id, backups, machine, term } = call.shard;
    const isDone = ends
      ? backups.release(mark, () => call.propose({ kind: "tick", mark }))
      : backups.hold(mark);
    if (!isDone) {
      return call.reject("invalidArgument", `Shard ${id} is not holding for this backup`);
    }
    if (!ends) call.respond({ kind: "done", term, index: machine.appliedIndex });
  },

  recordBackup: (call, request) => call.propose(request),

  // The cluster as a whole.

  editCluster(call, { shards }) {
    if (shards > SHARDS_MAX) {
      const message = `A cluster can have at most ${SHARDS_MAX} shards: current value is ${shards}`;
      return call.reject("invalidArgument", message);
    }
    call.propose({ kind: "addShards", from: call.host.shardCount(), to: shards }, (done) => {
      call.shard.reconcilers.addShards!.whenAdded(shards, (areAdded) => {
        if (areAdded) call.respondDone(done);
        else rejectCatalogMoved(call.link, call.frame);
      });
    });
  },

  /**
   * Commits the newest feature level in shard 0. Nodes that defer finalization stop deferring when
   * they see it there, and the other shards are then raised too.
   */
  finishUpgrade(call, { lost = [] }) {
    const blocker = call.shard.clusterFacts.upgradeBlockerIgnoring(lost);
    if (blocker !== undefined) return call.reject("overloaded", blocker);
    call.shard.proposeOwn({ kind: "raiseLevel", level: FEATURE_LEVEL }, (outcome) => {
      if (outcome.kind === "applied") call.respondDone(outcome);
      else rejectOutcome(call.link, call.frame, outcome);
    });
  },

  // Membership.

  joinCluster,
  removeNode,
  drainNode,
  listMembers,

  // Restores.

  restoreQueue,
  restorePartition,
  endRestoration: (call, request) =>
    call.propose({ ...request, shardCount: call.host.shardCount() }),
  stageQueue: restoreQueue,
  commitRestoration: (call, request) =>
    call.propose({ ...request, shardCount: call.host.shardCount() }),
  abortRestoration: (call, request) => call.propose(request),
  renewRestoration,
  countInTransit,
  listRestorations,
  restoreUsers: (call, request) =>
    call.propose(request, (done) => whenCopied(call, () => call.respondDone(done))),

  // Users.

  setUser,

  setUserWithKey(call, request) {
    const { hash, secret } = request.addToken;
    if (!hasFeature(call.shard.machine.level, "accessKeys")) {
      return call.reject("overloaded", featureLevelMessage(FEATURES.accessKeys, call.shard));
    }
    if (hashToken(secret) !== hash) {
      return call.reject("invalidArgument", "The access key's hash does not match its secret");
    }
    setUser(call, request);
  },

  removeUser: (call, request) =>
    call.propose(request, (done) => whenCopied(call, () => call.respondDone(done))),

  listUsers(call) {
    if (call.shard.clusterFacts.lacksAdmin) return rejectUntilAdmin(call);
    call.read(() => call.respond({ kind: "userList", users: call.shard.machine.access.list() }));
  },
};

function setUser(call: ShardCall, request: RequestOf<"setUser" | "setUserWithKey">): void {
  if (call.shard.clusterFacts.lacksAdmin) return rejectUntilAdmin(call);
  call.propose({ ...request, kind: "setUser" }, ({ reply }) => {
    if (reply.kind !== "user") return call.rejectWithReply(reply);
    whenCopied(call, () => call.respond({ kind: "userReply", user: reply.user }));
  });
}

function purge(call: ShardCall, command: CommandOf<"purgePartition">): void {
  call.propose(command, ({ reply, term, index }) => {
    if (reply.kind !== "purged") return call.rejectWithReply(reply);
    call.respond({ ...reply, term, index });
  });
}

/** Rejects settings that are invalid or need a higher feature level. Returns whether it did. */
function rejectInvalidSettings(call: ShardCall, settings: Partial<QueueSettings>): boolean {
  const problem = queueSettingsProblem(settings);
  if (problem !== undefined) {
    call.reject("settingsInvalid", problem);
    return true;
  }
  const level = levelOfSettings(settings);
  if (call.shard.machine.level >= level) return false;
  // A deferred upgrade lasts until an operator finalizes it, so retries would only time out.
  // Settings of earlier levels keep the retryable error that they were released with.
  const { hasBegunTerm, clusterFacts } = call.shard;
  const isDeferred = level >= FEATURES.jobRecords && hasBegunTerm && clusterFacts.isUpgradeHeld &&
    !clusterFacts.includes(level);
  const name = isDeferred ? "settingsInvalid" : "overloaded";
  call.reject(name, featureLevelMessage(level, call.shard));
  return true;
}

/**
 * Rejects a user request until the configured first admin exists. Otherwise the client would see a
 * cluster without users, and be prompted to create the first one.
 */
function rejectUntilAdmin(call: ShardCall): void {
  const message =
    "The first admin is created once all nodes are up and running FlowMQ 0.2.0 or later";
  call.reject("overloaded", message);
}

/** Serves the requests about the shards that this node leads. */
export class ShardRequests {
  readonly #host: ServingHost;
  readonly #bulkyReads: BulkyReads;
  /** The size of the requests that are waiting for a user change to apply. */
  #waitingBytes = 0;

  constructor(host: ServingHost) {
    this.#host = host;
    this.#bulkyReads = new BulkyReads(host.clock);
  }

  /**
   * Authorizes and serves a request. Exactly one response goes to `link`, possibly asynchronously.
   */
  serve(link: ClientLink, frame: Frame, shard: Shard, request: ShardRequest): void {
    if (shard.access.isOpen) this.#serveNow(link, frame, shard, request);
    else this.#serveLater(link, frame, shard, request);
  }

  #serveNow(link: ClientLink, frame: Frame, shard: Shard, request: ShardRequest): void {
    if (shard.clients.moved.tryForward(link, frame, request)) return;
    const host = this.#host;
    const denial = shard.authorizer.denial(link, request);
    if (denial !== undefined) {
      if (request.kind === "publish") shard.counters.publishRejected(denial.name);
      if (
        request.kind === "createTopic" && shard.authorizer.canSee(link, topicTarget(request.topic))
      ) {
        const search = { kind: "findTopic", topic: request.topic } as const;
        return serveUnchangedTopic(
          new ShardCall(link, frame, shard, host, search),
          request,
          denial,
        );
      }
      if (!isForQueue(request) || !shard.authorizer.canSee(link, request.name)) {
        return deny(link, frame, shard, denial);
      }
      const search = { kind: "findQueue", name: request.name } as const;
      return serveUnchangedQueue(new ShardCall(link, frame, shard, host, search), request, denial);
    }
    switch (request.kind) {
      case "publish":
        return publish(link, frame, shard, host);
      case "settle":
        return settle(link, frame, shard);
      case "settleAndPublish":
        return settleAndPublish(link, frame, shard, host);
    }
    const serve = HANDLERS[request.kind] as Handler<CallKind>;
    if (!BULKY_KINDS.has(request.kind)) {
      const call = new ShardCall(link, frame, shard, host, request);
      return rejectTopicAsQueue(call, request) ? undefined : serve(call, request);
    }
    const isQueued = this.#bulkyReads.add(link, (tracked) => {
      serve(new ShardCall(tracked, frame, shard, host, request), request);
    });
    if (!isQueued) {
      rejectRequest(link, frame, "overloaded", "Too many pending read requests on this connection");
    }
  }

  /** Serves a request once pending user changes have been applied. */
  #serveLater(link: ClientLink, frame: Frame, shard: Shard, request: ShardRequest): void {
    const { length } = frame.bytes;
    // Limit the backlog: backpressure pauses direct clients meanwhile, but not relayed ones.
    if (this.#waitingBytes > WAITING_BYTES_MAX.proposals) return rejectOverloaded(link, frame);
    this.#waitingBytes += length;
    shard.access.whenOpen(() => {
      this.#waitingBytes -= length;
      if (link.closed) return;
      try {
        this.#serveNow(link, frame, shard, request);
      } catch (error) {
        // This runs in the shard's loop, where an exception would be fatal.
        closeOnError(link, error, this.#host.log);
      }
    });
  }
}

/**
 * Denies a request after confirming leadership, because a new leader may have newer permissions.
 */
function deny(link: ClientLink, frame: Frame, shard: Shard, { name, message }: Denial): void {
  shard.read((current) => {
    if (current) rejectRequest(link, frame, name, message);
    else rejectNotLeader(link, frame, shard.leader);
  });
}

function publish(link: ClientLink, frame: Frame, shard: Shard, host: ServingHost): void {
  if (rejectWithoutCapacity(link, frame, shard, host)) return;
  const limits = limitsFor(shard, commandPartitionId(frame.payload), host.limits);
  const tooLarge = checkPublishCommand(frame.payload, limits);
  if (tooLarge >= 0) {
    shard.counters.publishRejected("messageTooLarge");
    return rejectTooLarge(link, frame, tooLarge, limits);
  }
  if (hasDebounce(frame.payload) && rejectDebounce(link, frame, shard)) return;
  if (hasDedupWindows(frame.payload) && !hasFeature(shard.machine.level, "deduplicationWindows")) {
    return rejectUnsupported(link, frame, shard, "deduplicationWindows");
  }
  if (hasBatchMembers(frame.payload) && !hasFeature(shard.machine.level, "jobBatches")) {
    return rejectUnsupported(link, frame, shard, "jobBatches");
  }
  if (failsWhenFull(frame.payload) && !hasFeature(shard.machine.level, "failWhenFull")) {
    return rejectUnsupported(link, frame, shard, "failWhenFull");
  }
  if (!hasFeature(shard.machine.level, "highPriorities") && hasHighPriority(frame.payload)) {
    return rejectUnsupported(link, frame, shard, "highPriorities");
  }
  const rejection = earlyRejection(frame.payload, shard);
  if (rejection !== undefined) return rejectPublish(link, frame, shard, rejection);
  const startMs = shard.coarseMs;
  shard.propose(frame.payload, (outcome) => {
    if (outcome.kind !== "applied") return rejectOutcome(link, frame, outcome);
    const { reply } = outcome;
    if (reply.kind !== "published") return rejectPublish(link, frame, shard, reply);
    shard.counters.publishLatency.observe(shard.coarseMs - startMs);
    const { firstOffset, count, term, index, duplicate, repeats } = reply;
    if (!duplicate && repeats?.at(-1)?.refusal === "queueFull") {
      shard.counters.publishRejected("queueFull");
    }
    const partitionId = commandPartitionId(frame.payload);
    const publishedAtMs = shard.dateOf(reply.publishedAtMs);
    // The fields are listed, because spreading `reply` would cost more than everything else here.
    const published = {
      partitionId,
      count,
      firstOffset,
      term,
      index,
      duplicate,
      publishedAtMs,
      repeats,
    };
    link.send(encodePublished(published, frame.shard, frame.correlationId));
  });
}

/** Rejects a publish of debounced messages if its queue cannot debounce. Returns whether it did. */
function rejectDebounce(link: ClientLink, frame: Frame, shard: Shard): boolean {
  if (!hasFeature(shard.machine.level, "debounce")) {
    rejectUnsupported(link, frame, shard, "debounce");
    return true;
  }
  // Fan-out copies leave at once and cannot be replaced.
  const identity = shard.machine.identity(commandPartitionId(frame.payload));
  if (identity === undefined) return false;
  if (identity.settings.feeds.length === 0 && !shard.machine.catalog?.topics.owns(identity)) {
    return false;
  }
  const message = `Cannot debounce in queue "${identity.queueName}", because it fans out: ` +
    "publish the debounced message to each target queue instead";
  rejectRequest(link, frame, "debounceUnsupported", message);
  return true;
}

function rejectPublish(link: ClientLink, frame: Frame, shard: Shard, reply: Reply): void {
  if (reply.kind === "refused") shard.counters.publishRejected(reply.reason);
  rejectWithReply(link, frame, reply);
}

/** The message size limits of a partition. The queue's limit may be lower than the node's. */
function limitsFor({ machine }: Shard, partitionId: number, limits: WireLimits): WireLimits {
  const { messageBytesMax = 0 } = machine.identity(partitionId)?.settings ?? {};
  const isSmaller = messageBytesMax > 0 && messageBytesMax < limits.messageBytesMax;
  return isSmaller ? { ...limits, messageBytesMax } : limits;
}

function settle(link: ClientLink, frame: Frame, shard: Shard): void {
  if (shard.full) return rejectOverloaded(link, frame);
  checkSettleCommand(frame.payload);
  if (hasResults(frame.payload) && rejectResults(link, frame, shard)) return;
  if (!hasFeature(shard.machine.level, "sessionlessLeases")) {
    // Older versions support neither sessionless leases nor releasing a message without a failed
    // attempt.
    if (publishSessionId(frame.payload) === 0) {
      return rejectRequest(
        link,
        frame,
        "overloaded",
        featureLevelMessage(FEATURES.sessionlessLeases, shard),
      );
    }
    if (isReturn(frame.payload)) return rejectUnsupported(link, frame, shard, "sessionlessLeases");
  }
  proposeSettle(link, frame, shard);
}

function settleAndPublish(link: ClientLink, frame: Frame, shard: Shard, host: ServingHost): void {
  if (rejectWithoutCapacity(link, frame, shard, host)) return;
  const tooLarge = checkSettleAndPublish(frame.payload, host.limits);
  if (tooLarge >= 0) return rejectTooLarge(link, frame, tooLarge, host.limits);
  if (
    !hasFeature(shard.machine.level, "jobBatches") && hasBatchMembers(publishedWith(frame.payload))
  ) {
    return rejectUnsupported(link, frame, shard, "jobBatches");
  }
  if (
    !hasFeature(shard.machine.level, "sessionlessAckPublish") &&
    publishSessionId(frame.payload) === 0
  ) {
    return rejectUnsupported(link, frame, shard, "sessionlessAckPublish");
  }
  if (
    !hasFeature(shard.machine.level, "highPriorities") &&
    hasHighPriority(publishedWith(frame.payload))
  ) {
    return rejectUnsupported(link, frame, shard, "highPriorities");
  }
  if (publishesWithResults(frame.payload) && rejectResults(link, frame, shard)) return;
  proposeSettle(link, frame, shard);
}

/** Rejects acks with results while older nodes could not read them. Returns whether it did. */
function rejectResults(link: ClientLink, frame: Frame, shard: Shard): boolean {
  if (hasFeature(shard.machine.level, "jobRecords")) return false;
  rejectUnsupported(link, frame, shard, "jobRecords");
  return true;
}

/** Rejects a publish if the shard is overloaded or disks are full. Returns whether it did. */
function rejectWithoutCapacity(
  link: ClientLink,
  frame: Frame,
  shard: Shard,
  { diskCapacity: room }: ServingHost,
): boolean {
  if (shard.full) {
    shard.counters.publishRejected("overloaded");
    rejectOverloaded(link, frame);
    return true;
  }
  const lacking = room.blockingNodes(shard.configuration);
  if (lacking.length === 0) return false;
  shard.counters.publishRejected("diskFull");
  rejectDiskFull(link, frame, lacking);
  return true;
}

/**
 * A rejection that the state machine can give without going through the log. Skipped until the term
 * has begun, because the state may be stale.
 */
function earlyRejection(command: Uint8Array, { hasBegunTerm, machine }: Shard): Reply | undefined {
  if (!hasBegunTerm) return undefined;
  return machine.earlyRejection({
    sessionId: publishSessionId(command),
    partitionId: commandPartitionId(command),
    baseSequence: publishBaseSequence(command),
    count: publishCount(command),
    partitionCount: publishPartitionCount(command),
    details: publishDetails(command),
    failsWhenFull: failsWhenFull(command),
    ...hasBatchMembers(command) && { batchMembers: new BatchMemberLabels(command) },
  });
}

/** Proposes the validated settle command in a frame. */
function proposeSettle(link: ClientLink, frame: Frame, shard: Shard): void {
  shard.propose(frame.payload, (outcome) => {
    if (outcome.kind !== "applied") return rejectOutcome(link, frame, outcome);
    const { reply, term, index } = outcome;
    if (reply.kind !== "settled") return rejectWithReply(link, frame, reply);
    const partitionId = commandPartitionId(frame.payload);
    const settled = { partitionId, term, index, statuses: reply.statuses };
    link.send(encodeSettled(settled, frame.shard, frame.correlationId));
  });
}

function findQueue(call: ShardCall, name: string): void {
  call.read(() => whenReady(call, name, () => respondWithQueue(call, name, false)));
}

/** Continues once the queue is neither being created nor being deleted. */
function whenReady(call: ShardCall, name: string, next: () => void): void {
  const { catalog } = call.shard.reconcilers;
  // Only shard 0 has the catalog.
  if (catalog === undefined) return next();
  if (call.shard.machine.catalog!.find(name)?.restoration !== undefined) {
    // A restore may take hours, so the client must retry.
    const message = `Queue ${JSON.stringify(name)} is being restored from a backup`;
    return call.reject("overloaded", message);
  }
  catalog.whenReady(name, (isReady) => {
    if (isReady) next();
    else rejectCatalogMoved(call.link, call.frame);
  });
}

/** Continues once every shard has the current users. */
function whenCopied(call: ShardCall, next: () => void): void {
  // User changes are accepted only in shard 0, so this reconciler exists.
  call.shard.reconcilers.userCopies!.whenCopied((isCopied) => {
    if (isCopied) next();
    else rejectCatalogMoved(call.link, call.frame);
  });
}

function respondWithQueue(call: ShardCall, name: string, created: boolean): void {
  const queue = call.shard.machine.catalog?.find(name);
  if (queue === undefined) {
    return call.reject("queueNotFound", `Queue ${JSON.stringify(name)} not found`);
  }
  const isOwnerDisconnected = queue.owner !== undefined &&
    call.shard.clients.bindings.link(queue.owner) === undefined;
  call.respond({
    kind: "queueReply",
    queue,
    created,
    ...(isOwnerDisconnected && { isOwnerDisconnected }),
  });
}

/** Serves a peek or inspect request, limited to the partitions that are visible to the client. */
function handleInspection(call: ShardCall, request: InspectRequest): void {
  call.readAsync(async () => {
    const visible = request.kind === "inspect"
      ? { ...request, partitionIds: call.visible(request.partitionIds) }
      : request;
    const reply = await serveInspection(call.shard, visible, call.host.clock, call.link);
    if (reply !== undefined) return call.respond(reply);
    call.reject("partitionNotFound", "Partition not found");
  });
}
