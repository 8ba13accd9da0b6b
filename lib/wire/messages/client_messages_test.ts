import { assertEquals, assertThrows } from "@std/assert";
import { array, assert, nat, property, tuple, uint8Array } from "fast-check";
import { encodeCbor } from "../format/cbor.ts";
import {
  type ClientRequest,
  decodePush,
  decodeReply,
  decodeRequest,
  encodeError,
  encodePush,
  encodeReply,
  encodeRequest,
  PushType,
  ReplyType,
  RequestAlias,
  RequestType,
  type ServerPush,
  type ServerReply,
} from "./client_messages.ts";
import { ErrorCode, errorName } from "../format/error_codes.ts";
import { MalformedFrameError } from "../format/errors.ts";
import { decodeFrame } from "../format/frame.ts";
import {
  attachLimits,
  errorMessageLengthMax,
  heldCountMax,
  prefetchMax,
} from "../format/limits.ts";
import { queueSettings } from "../../../format/settings.ts";

const settings = queueSettings({ partitions: 3, leaseMs: 30_000 });
const queue = {
  id: 4,
  name: "orders",
  settings,
  paused: true,
  revision: 7,
  partitions: [{ id: 9, number: 0, shard: 1 }],
  state: "ready",
} as const;

const user = {
  name: "ann",
  allow: ["consume=mail.*", "monitor"],
  tokens: [
    { hash: "5d".repeat(32), label: "laptop", createdAtMs: 2 ** 40, endsAtMs: 2 ** 41 },
    { hash: "ab".repeat(32), createdAtMs: 2 ** 40 },
  ],
} as const;

const batch = {
  offset: 7,
  state: "sealed",
  onFailure: "cancel",
  total: 6,
  pending: 1,
  succeeded: 2,
  failed: 0,
  canceled: 0,
  skipped: 3,
  createdAtMs: 4,
  expiresAtMs: 5,
} as const;

const redrive = {
  id: "a1",
  state: "running",
  total: 9,
  moved: 3,
  left: 1,
  startedAtMs: 2 ** 40,
} as const;

const requests: ClientRequest[] = [
  { kind: "hello", protocol: 1, clientName: "test" },
  { kind: "hello", protocol: 1, clientName: "test", token: "fmq_secret" },
  { kind: "ping" },
  { kind: "metadata" },
  { kind: "nodeStatus" },
  { kind: "nodeStatus", nodeId: 3 },
  { kind: "whoAmI" },
  { kind: "stateHash", mark: 2 ** 52 },
  { kind: "markState", mark: 0 },
  { kind: "holdShard", mark: 2 ** 52 },
  { kind: "holdShard", mark: 1, ends: true },
  { kind: "captureState", mark: 1 },
  { kind: "captureState", mark: 1, queues: ["orders*"] },
  { kind: "readCapture", mark: 1, what: "entries" },
  { kind: "editCluster", shards: 8 },
  { kind: "finishUpgrade" },
  { kind: "joinCluster", peerAddress: "d:7500", incarnation: "d" },
  { kind: "removeNode", node: 3 },
  { kind: "drainNode", node: 3, isDrained: false },
  { kind: "listMembers" },
  {
    kind: "createBatch",
    partitionId: 9,
    token: "ab",
    onFailure: "cancel",
    expiresInMs: 1,
    body: new Uint8Array([1]),
    headers: { a: "b" },
    priority: 2,
  },
  { kind: "sealBatch", partitionId: 9, offset: 7, token: "ab", count: 1 },
  {
    kind: "createTopic",
    topic: "t",
    options: { fallback: "q", autoDelete: true, tags: { a: "1" }, changeTags: { b: null } },
    ifExists: "update",
    mustExist: true,
  },
  { kind: "findTopic", topic: "t" },
  { kind: "deleteTopic", topic: "t", ifUnused: true, force: true },
  { kind: "listTopics", after: "s" },
  {
    kind: "subscribe",
    subscription: {
      topic: "t",
      target: "q",
      pattern: "a.#",
      headers: { x: null },
      match: "any",
      name: "n",
    },
  },
  { kind: "unsubscribe", subscription: { topic: "t", target: "q", routingKey: "" } },
  { kind: "listSubscriptions", topic: "t", target: "q", after: "" },
  { kind: "route", topic: "t", messages: [{}, { routingKey: "k", headers: { x: "1" } }] },
  { kind: "cancelBatch", partitionId: 9, offset: 7 },
  { kind: "findBatch", partitionId: 9, offset: 7 },
  { kind: "listMemberPlaces", partitionId: 9, offset: 7 },
  {
    kind: "listBatchMembers",
    partitionId: 9,
    batch: "a/0/7",
    source: "1.2",
    fromOffset: 7,
    limit: 5,
  },
  { kind: "listBatches", partitionId: 9, fromOffset: 7, unfinished: true },
  { kind: "startRedrive", partitionId: 9, id: "a1" },
  {
    kind: "startRedrive",
    partitionId: 9,
    id: "a1",
    to: "attic",
    diedIn: "mail",
    ratePerSecond: 500,
  },
  {
    kind: "startSelectiveRedrive",
    partitionId: 9,
    id: "a1",
    deathReason: "expired",
    ids: ["mail/0/7"],
    limit: 5,
    awaited: true,
  },
  { kind: "cancelRedrive", partitionId: 9, id: "a1" },
  { kind: "listRedrives", partitionId: 9 },
  { kind: "restorePartition", arrival: new Uint8Array([1, 2]) },
  {
    kind: "stageQueue",
    name: "orders",
    settings: queueSettings(),
    paused: false,
    restoration: "r1",
    replace: true,
  },
  { kind: "commitRestoration", restoration: "r1", queues: 2, lastQueueId: 9 },
  { kind: "abortRestoration", restoration: "r1" },
  { kind: "renewRestoration", restoration: "r1" },
  { kind: "listRestorations" },
  { kind: "countInTransit", after: "a" },
  { kind: "recordBackup", isPartial: true },
  { kind: "restoreUsers", users: [{ name: "ann", allow: ["admin"], tokens: [] }] },
  { kind: "openSession", timeoutMs: 5, clientName: "test" },
  { kind: "attachSession", sessionId: 2 ** 50 },
  { kind: "closeSession", sessionId: 3 },
  { kind: "publish", command: new Uint8Array([1, 2, 3]) },
  { kind: "settle", command: new Uint8Array([4]) },
  { kind: "settleAndPublish", command: new Uint8Array([5, 6]) },
  {
    kind: "controlConsumer",
    sessionId: 3,
    consumerId: 4,
    partitionId: 5,
    prefetch: 0,
    drain: false,
    stopped: true,
    unseen: [2 ** 40, 2],
    pull: true,
  },
  {
    kind: "attachConsumer",
    sessionId: 3,
    consumerId: 4,
    partitionId: 5,
    prefetch: 6,
    drain: false,
    held: [[2 ** 40, 2], [8, 1]],
  },
  {
    kind: "attachConsumer",
    sessionId: 3,
    consumerId: 4,
    partitionId: 5,
    prefetch: 6,
    drain: true,
    leaseMs: 700,
    partitionCount: 1_024,
    held: [],
  },
  { kind: "detachConsumer", sessionId: 3, consumerId: 4, partitionId: 5 },
  { kind: "pingLeader" },
  { kind: "receive", partitionId: 5, countMax: 10, leaseMs: 60_000 },
  { kind: "receive", partitionId: 5, countMax: 1, leaseMs: 0, shared: true, keyRuns: true },
  { kind: "awaitMessages", waitId: 3, partitions: [5, 6], waitMs: 20_000 },
  { kind: "endWait", waitId: 3 },
  { kind: "createQueue", name: "orders", settings, acceptExisting: true },
  { kind: "deleteQueue", name: "orders" },
  { kind: "createTemporaryQueue", name: "orders", settings: { maxReady: -1 }, sessionId: 7 },
  { kind: "retirePartition", partitionId: 3, ifEmpty: true, ifUnused: false },
  { kind: "editQueue", name: "orders", settings: { leaseMs: 500 }, paused: false },
  { kind: "editQueue", name: "orders", settings: {} },
  { kind: "moveQueue", name: "orders", shards: [0, 3] },
  { kind: "cancelMove", name: "orders" },
  { kind: "purgePartition", partitionId: 5 },
  { kind: "emptyPartition", partitionId: 5 },
  { kind: "findQueue", name: "orders" },
  { kind: "listQueues", after: "" },
  { kind: "queueStats", partitionIds: [1, 2, 3] },
  { kind: "queueStats", partitionIds: [1], brief: true, oldest: true, changedAfter: 2 ** 40 },
  { kind: "queueStorage", partitionIds: [4, 5] },
  { kind: "checkSettings", queues: [] },
  {
    kind: "addSchedule",
    partitionId: 9,
    id: "daily",
    timing: { cron: "0 6 * * *", timeZone: "UTC" },
    message: { key: "k", headers: { a: "b" }, body: new Uint8Array([1, 2]) },
  },
  {
    kind: "addSchedule",
    partitionId: 9,
    id: "often",
    timing: { everyMs: 5_000 },
    message: { headers: {}, body: new Uint8Array(0) },
  },
  {
    kind: "ensureSchedule",
    partitionId: 9,
    id: "often",
    timing: { everyMs: 5_000 },
    message: {
      headers: {},
      body: new Uint8Array(0),
      delayMs: 5,
      unique: "u",
      uniqueUntil: "delivery",
    },
    replace: true,
  },
  { kind: "removeSchedule", partitionId: 9, id: "daily" },
  { kind: "pauseSchedule", partitionId: 9, id: "daily" },
  { kind: "resumeSchedule", partitionId: 9, id: "daily" },
  { kind: "listSchedules", partitionId: 9 },
  { kind: "exportSchedules", partitionIds: [9, 11], after: 4 },
  {
    kind: "peek",
    partitionId: 3,
    fromOffset: 2 ** 40,
    count: 100,
    state: "leased",
    key: "table-7",
    fromMs: 1_700_000_000_000,
    toMs: 1_700_000_000_001,
  },
  { kind: "findMessage", partitionId: 3, offset: 2 ** 40 },
  { kind: "removeMessage", partitionId: 3, offset: 2 ** 40 },
  { kind: "shortenWindows", partitionId: 3, keys: ["order-17"], forMs: 120_000 },
  { kind: "promoteMessage", partitionId: 3, offset: 2 ** 40 },
  {
    kind: "listJobs",
    partitionId: 3,
    state: "retrying",
    isNewestFirst: true,
    count: 9,
    last: 70,
    key: "a",
  },
  { kind: "findCustomJob", partitionId: 3, customId: "order-17", waitMs: 500 },
  { kind: "findJob", partitionId: 3, offset: 2 ** 40, home: 1, waitMs: 500 },
  {
    kind: "saveCheckpoint",
    partitionId: 3,
    sessionId: 4,
    consumerId: 1,
    offset: 7,
    deliveryCount: 2,
    sequence: 9,
    value: Uint8Array.of(0x31),
  },
  { kind: "setCooldown", partitionId: 3, key: "acme", forMs: 500, offset: 7 },
  { kind: "liftCooldowns", partitionId: 3, key: "acme" },
  { kind: "findJobInTransit", queue: "mail", customId: "order-17" },
  { kind: "searchTransit", targets: ["mail", "topic:orders"], customId: "order-17" },
  {
    kind: "reportProgress",
    partitionId: 3,
    consumerId: 0,
    offsets: [7],
    deliveryCounts: [2],
    values: ["50"],
  },
  { kind: "cancelJob", partitionId: 3, offset: 2 ** 40, token: 2 ** 48 },
  { kind: "messageHistory", partitionId: 3, offset: 2 ** 40 },
  { kind: "findDedupWindow", partitionId: 3, unique: "order-17" },
  { kind: "replay", partitionId: 3, sinceMs: 2 ** 40, untilIndex: 2 ** 41 },
  { kind: "inspect", partitionIds: [4, 5] },
  { kind: "trend" },
  { kind: "trend", partitions: [4, 5] },
  { kind: "incoming", queue: "mail.dead", fromId: 2 ** 40, count: 100 },
  { kind: "transit", source: "mail" },
  { kind: "purgeIncoming", queue: "mail" },
  { kind: "incoming", queue: "morgue", fromId: 0, count: 0, diedIn: "mail" },
  {
    kind: "setUser",
    name: "ann",
    create: true,
    allow: user.allow,
    addToken: user.tokens[0],
    removeToken: "5d",
  },
  { kind: "setUser", name: "ann", create: false },
  {
    kind: "setUserWithKey",
    name: "ann",
    create: false,
    addToken: { ...user.tokens[1], secret: "fmq_secret" },
  },
  {
    kind: "setUserWithPassword",
    name: "ann",
    create: false,
    addToken: { hash: "5d".repeat(32), createdAtMs: 0, passwordHash: "md5:c2FsdA==" },
  },
  { kind: "setUserWithLimits", name: "ann", create: false, maxConnections: 5, maxChannels: 0 },
  { kind: "removeUser", name: "ann" },
  {
    kind: "setPolicy",
    policy: {
      name: "shop",
      pattern: "shop.*",
      defaults: { leaseMs: 500 },
      limits: { maxMessages: 10 },
      maxQueues: 3,
    },
  },
  { kind: "listConnections", nodeId: 2, limit: 10, after: "2-0-a-1", user: "ann", search: "x" },
  { kind: "removeProducers", user: "ann" },
  { kind: "liftQuarantine", drop: 3 },
  { kind: "closeConnection", id: "2-0-a-1" },
  {
    kind: "setPolicyWithQuotas",
    policy: { name: "a", pattern: "a*", defaults: {}, limits: {}, maxQueues: 0, maxDiskBytes: 9 },
  },
  { kind: "deletePolicy", name: "shop" },
  { kind: "listPolicies", name: "shop", queue: "shop.orders" },
  { kind: "listUsers" },
];

const schedule = {
  id: "daily",
  timing: { cron: "0 6 * * *", timeZone: "UTC" },
  key: "k",
  bodyBytes: 12,
  paused: true,
  nextMs: 1_800_000_000_000,
  lastMs: 0,
  fired: 3,
};

const away = {
  sessionId: 2 ** 45,
  consumerId: 4,
  clientName: "mailer",
  prefetch: 10,
  held: 0,
} as const;
const consumer = { ...away, address: "10.0.0.1:4000", receiving: true, held: 2, heldSinceMs: 7 };
const peeked = {
  offset: 2 ** 41,
  deliveryCount: 3,
  term: 4,
  index: 2 ** 42,
  publishedAtMs: 1_700_000_000_000,
  record: new Uint8Array([0, 65]),
};

const members = {
  uid: "c1",
  revision: 2,
  nodes: [
    { id: 1, peerAddress: "a:7500", isDrained: true },
    { id: 3, peerAddress: "d:7500", incarnation: "d", change: "joining", since: 2 },
  ],
  lastId: 3,
  followed: [2, 1],
} as const;

const replies: ServerReply[] = [
  { kind: "joinReply", node: 3, clusterId: "c", firstShards: 1, shardCount: 2, members },
  { kind: "memberListReply", members },
  {
    kind: "transitCounts",
    lanes: [{ source: "topic:a", queue: "b", partition: 1, count: 2 }],
    next: "c",
  },
  {
    kind: "restorationList",
    level: 3,
    restorations: [{ restoration: "r1", queues: ["orders"], idleMs: 20 }],
  },
  { kind: "arrivingReply", copiedTo: 2 ** 40, parts: 3, isThere: false },
  { kind: "stateHashReply", index: 2 ** 50, term: 3, hash: "0badcafe-1f" },
  { kind: "stateCaptured", level: 2, messages: 7, shards: 0, queues: 2, unsettled: "orders" },
  { kind: "capturePiece", bytes: Uint8Array.of(1, 2), isCut: false, entriesLeft: 9, isLast: true },
  {
    kind: "welcome",
    protocol: 1,
    version: "1.0.0",
    clusterId: "c",
    nodeId: 1,
    limits: { frameBytesMax: 1, messageBytesMax: 2, batchCountMax: 3 },
    shardCount: 4,
  },
  { kind: "pong" },
  {
    kind: "metadataReply",
    clusterId: "c",
    nodeId: 1,
    nodes: [{ id: 1, address: "a:1", connected: true }, { id: 2, address: null, connected: false }],
    shards: [{ id: 0, leader: 1, term: 7 }],
  },
  {
    kind: "nodeStatusReply",
    nodeId: 1,
    version: "1.0.0",
    address: "a:1",
    peerAddress: "a:2",
    uptimeMs: 1.5,
    memoryBytes: 2 ** 33,
    diskFreeBytes: null,
    isDiskLow: true,
    clockAheadMs: 0,
    isExposed: false,
    failedLogins: 0,
    limitedLogins: 0,
    takesPart: true,
    featureLevelMax: 6,
    peers: [],
    waitsFor: [2, 3],
    shards: [{
      id: 0,
      role: "leader",
      leader: 1,
      term: 2,
      commitIndex: 3,
      appliedIndex: 4,
      lastIndex: 5,
      durableIndex: 6,
      logBytes: 7,
      sessions: 8,
    }],
  },
  { kind: "sessionOpened", sessionId: 2 ** 45, term: 1, index: 2 },
  {
    kind: "sessionOpened",
    sessionId: 7,
    producers: [{ partitionId: 5, nextSequence: 2 ** 40 }],
    term: 1,
    index: 2,
  },
  { kind: "done", term: 1, index: 2 },
  {
    kind: "jobsListed",
    jobs: [{ id: "q/0/7", messageId: "q/0/9", state: "retrying", attempts: 2, error: "Timeout" }],
    after: 9,
  },
  {
    kind: "jobFound",
    state: "completed",
    offset: 7,
    attempts: 2,
    resultTtlMs: 9,
    result: Uint8Array.of(1, 65),
  },
  { kind: "consumerControlled", ready: 7, pulled: true },
  { kind: "cooldownSet", untilMs: 2 ** 40 },
  { kind: "cooldownsLifted", count: 2 },
  { kind: "jobInTransit", mayBeInTransit: true },
  { kind: "progressReported", statuses: Uint8Array.of(0, 1), term: 1, index: 2 },
  { kind: "cancellation", outcome: "finished", isUncertain: true },
  { kind: "purged", count: 2 ** 40, term: 1, index: 2 },
  {
    kind: "published",
    partitionId: 5,
    count: 32,
    firstOffset: 2 ** 41,
    term: 3,
    index: 2 ** 42,
    duplicate: true,
    publishedAtMs: 1_700_000_000_000,
  },
  {
    kind: "published",
    partitionId: 5,
    count: 32,
    firstOffset: 2 ** 41,
    term: 3,
    index: 2 ** 42,
    duplicate: false,
    publishedAtMs: 1_700_000_000_000,
    repeats: [
      { position: 0, offset: 2 ** 40, index: 2 ** 39, term: 2 },
      { position: 30, offset: 0, index: 0, term: 0, refusal: "uniqueConflict" },
      { position: 31, offset: 7, index: 8, term: 1, partition: 1_023 },
    ],
  },
  { kind: "settled", partitionId: 5, term: 6, index: 7, statuses: new Uint8Array([0, 1, 0]) },
  { kind: "received", endsAtMs: 1_700_000_000_000, deliveries: new Uint8Array([1, 2, 3]) },
  { kind: "messagesAwaited", partitions: [6, 5] },
  { kind: "queueReply", queue, created: true },
  { kind: "queueList", queues: [queue, { ...queue, state: "creating", partitions: [] }] },
  { kind: "whoAmIReply", allow: ["admin"], isOpen: true },
  { kind: "whoAmIReply", user: "ann", allow: ["consume=mail.*"], isOpen: false },
  {
    kind: "trendReply",
    minutes: [
      { atMs: 2 ** 40, ready: 1, leased: 2, delayed: 3, dead: 4, published: 5, acked: 6 },
    ],
  },
  {
    kind: "queueStatsReply",
    partitions: [{
      partitionId: 9,
      published: 1,
      acked: 2,
      purged: 2,
      dropped: 1,
      ready: 3,
      leased: 4,
      bytesPublished: 5,
      redelivered: 6,
      consumers: 7,
      nextOffset: 8,
      moving: { shard: 3, percent: 42, obstacle: "No answer from shard 3" },
      delayed: 9,
      dead: 10,
      expired: 11,
      repeated: 14,
    }],
  },
  {
    kind: "peekReply",
    nowMs: 1_700_000_000_009,
    messages: [
      { ...peeked, state: "ready" },
      { ...peeked, state: "leased", lease: { consumer, sinceMs: 3, endsAtMs: 4 } },
      { ...peeked, state: "delayed", dueAtMs: 2 ** 41 },
    ],
    nextOffset: 12,
  },
  {
    kind: "findMessageReply",
    nowMs: 5,
    state: "ready",
    nextOffset: 9,
    message: { ...peeked, state: "ready" },
  },
  {
    kind: "findMessageReply",
    nowMs: 5,
    state: "acked",
    nextOffset: 9,
    message: { ...peeked, state: "acked" },
  },
  {
    kind: "findMessageReply",
    nowMs: 5,
    state: "gone",
    nextOffset: 9,
    departure: {
      queue: "mail.dead",
      reason: "rejected",
      detail: "no such address",
      obstacle: "It is full",
    },
  },
  {
    kind: "incomingReply",
    total: 2,
    obstacle: "It is full",
    messages: [{ id: 2 ** 40, partition: 3, record: Uint8Array.of(0, 65) }],
    nextId: 2 ** 41,
  },
  {
    kind: "transitReply",
    queues: [{ queue: "a", count: 2, obstacle: "It is full", sources: ["b"] }],
  },
  { kind: "incomingReply", total: 0, messages: [] },
  { kind: "connectionList", connections: [], next: "2-1-0-0" },
  {
    kind: "connectionClosed",
    connection: {
      id: "2-0-a-1",
      nodeId: 2,
      protocol: "amqp",
      isTls: true,
      user: "ann",
      address: "10.0.0.7:51234",
      clientName: "billing",
      virtualHost: "/",
      connectedAtMs: 1_000,
    },
  },
  { kind: "policyReply", changed: false },
  {
    kind: "policyList",
    policies: [{
      name: "shop",
      pattern: "shop.*",
      defaults: {},
      limits: { maxMessages: 10 },
      maxQueues: 3,
      queues: 2,
      exceeding: 1,
      exceedingQueues: ["shop.a"],
    }],
  },
  { kind: "userReply", user },
  { kind: "userList", users: [user, { name: "bob", allow: [], tokens: [] }] },
  {
    kind: "userReply",
    user: { ...user, tokens: [{ ...user.tokens[1], accessKeyId: "FMQABABABABABABABABA" }] },
  },
  { kind: "dedupWindowReply", isOpen: true },
  {
    kind: "messageHistoryReply",
    nowMs: 5,
    state: "gone",
    nextOffset: 2 ** 40,
    historyMs: 60_000,
    sinceMs: 3,
    happenings: [
      { what: "published", atMs: 4, index: 8 },
      {
        what: "nacked",
        atMs: 5,
        index: 9,
        sessionId: 3,
        clientName: "mailer",
        consumerId: 1,
        deliveryCount: 2,
        detail: "no such address",
      },
    ],
  },
  { kind: "replayed", count: 3, term: 2, index: 9 },
  {
    kind: "inspectReply",
    nowMs: 5,
    index: 77,
    partitions: [{
      partitionId: 9,
      paused: true,
      oldestAtMs: 4,
      rates: { published: 1.5, delivered: 0.25, acked: 0, windowMs: 7_300.5 },
      consumerCount: 1_001,
      consumers: [consumer, { ...away, address: null, receiving: false, sessionEndsAtMs: 8 }],
      history: { sinceMs: 1, happenings: 2, bytes: 164, replayable: 3, replaying: 4 },
    }],
  },
  { kind: "lossList", losses: [{ queue: "mail", messages: 40, results: 1 }] },
  {
    kind: "queueStorageReply",
    nodeId: 2,
    partitions: [{
      partitionId: 9,
      records: 1,
      bytes: 2 ** 40,
      segments: 3,
      segmentBytes: 2 ** 41,
      oldestAtMs: 1_700_000_000_000,
      historyRecords: 1,
      historyBytes: 2 ** 39,
    }],
  },
  { kind: "batchReply", batch },
  {
    kind: "topicReply",
    topic: {
      name: "t",
      id: 1,
      revision: 2,
      fallback: "q",
      autoDelete: true,
      tags: { a: "1" },
      subscriptions: 3,
      published: 4,
      unmatched: 5,
      pendingCopies: 6,
    },
    created: false,
    changed: true,
  },
  { kind: "topicList", topics: [], next: "t" },
  { kind: "subscriptionReply", changed: true },
  { kind: "subscriptionList", subscriptions: [{ topic: "t", target: "q" }], next: "k" },
  {
    kind: "routeReply",
    topic: { id: 1, revision: 2, tags: {} },
    usesHeaders: true,
    queues: [{ name: "q", id: 3 }],
    routes: [{ queues: [0], unlisted: 1, canPublish: false }],
  },
  { kind: "memberPlaces", places: [{ source: "1.2", queue: "a", partition: 3 }] },
  {
    kind: "memberList",
    members: [{ state: "waiting", offset: 7, attempts: 0, resultTtlMs: 5 }],
    nextOffset: 8,
  },
  { kind: "batchList", batches: [batch], nextOffset: 8 },
  { kind: "redriveReply", redrive },
  {
    kind: "redriveList",
    redrives: [{
      ...redrive,
      state: "failed",
      to: "attic",
      diedIn: "mail",
      ratePerSecond: 500,
      endedAtMs: 8,
      reason: "gone",
    }],
  },
  { kind: "scheduleReply", schedule, created: true },
  {
    kind: "scheduleExport",
    schedules: [{
      partitionId: 9,
      id: "daily",
      timing: { everyMs: 1_000 },
      message: { headers: { a: "b" }, body: Uint8Array.of(1) },
    }],
    missing: 1,
    next: 5,
  },
  { kind: "scheduleList", schedules: [schedule, { ...schedule, timing: { everyMs: 1_000 } }] },
  {
    kind: "error",
    code: 10,
    name: "notLeader",
    message: "not here",
    maybeApplied: false,
    leader: 3,
  },
  {
    kind: "error",
    code: 99,
    name: "",
    message: "",
    maybeApplied: false,
    resource: "future" as "disk",
  },
  { kind: "error", code: 99, name: "internal", message: "oh", maybeApplied: true },
];

Deno.test("the frame types that deployed clients choose by content are read as the plain ones", () => {
  const kinds = [29, 107, 66, 67, 24].map((type) => decodeRequest(type, new Uint8Array())?.kind);
  assertEquals(kinds, ["publish", "publish", "publish", "settleAndPublish", "settle"]);
});

Deno.test("every request round-trips through encodeRequest() and decodeRequest()", () => {
  assertEquals(
    new Set<string>(requests.map(({ kind }) => kind)),
    new Set(Object.keys(RequestType)),
  );
  for (const request of requests) {
    const frame = decodeFrame(encodeRequest(request, 7, 0xffff_ffff));
    assertEquals(
      [frame.type, frame.shard, frame.correlationId],
      [RequestType[request.kind], 7, 0xffff_ffff],
    );
    assertEquals(decodeRequest(frame.type, frame.payload), request);
  }
});

Deno.test("decodeRequest() reads a peek without filters", () => {
  const peek = { kind: "peek", partitionId: 3, fromOffset: 0, count: 1 } as const;
  const frame = decodeFrame(encodeRequest(peek, 0, 1));
  assertEquals(decodeRequest(frame.type, frame.payload), peek);
  const strange = encodeCbor({ ...peek, state: "lost" });
  assertThrows(() => decodeRequest(RequestType.peek, strange), MalformedFrameError, "lost");
});

Deno.test("every reply round-trips through encodeReply() and decodeReply()", () => {
  assertEquals(new Set<string>(replies.map(({ kind }) => kind)), new Set(Object.keys(ReplyType)));
  for (const reply of replies) {
    const frame = decodeFrame(encodeReply(reply, 7, 8));
    assertEquals([frame.type, frame.shard, frame.correlationId], [ReplyType[reply.kind], 7, 8]);
    assertEquals(decodeReply(frame.type, frame.payload), reply);
  }
});

Deno.test("decodeRequest() returns undefined for the types of a later version", () => {
  // 90, 91 and 95 are the internal requests of nodes.
  for (const type of [0, 90, 91, 95, 99, 128, 200, 255]) {
    assertEquals(decodeRequest(type, encodeCbor({})), undefined);
  }
});

Deno.test("decodeRequest() ignores fields of a later version", () => {
  assertEquals(decodeRequest(RequestType.findQueue, encodeCbor({ name: "orders", limit: 5 })), {
    kind: "findQueue",
    name: "orders",
  });
});

Deno.test("decodeRequest() names the field that is wrong", () => {
  const decode = (type: number, fields: unknown) => () => decodeRequest(type, encodeCbor(fields));
  const cases: [() => unknown, string][] = [
    [decode(RequestType.hello, { protocol: 1 }), "clientName"],
    [decode(RequestType.hello, { protocol: -1, clientName: "" }), "protocol"],
    [decode(RequestType.openSession, { timeoutMs: 1.5, clientName: "" }), "timeoutMs"],
    [decode(RequestType.attachSession, { sessionId: "4" }), "sessionId"],
    [
      decode(RequestType.createQueue, { name: "a", settings: [], acceptExisting: true }),
      "settings",
    ],
    [decode(RequestType.createQueue, { name: "a", settings, acceptExisting: 1 }), "acceptExisting"],
    [decode(RequestType.queueStats, { partitionIds: [1, null] }), "partitionIds"],
    [
      decode(RequestType.attachConsumer, {
        sessionId: 1,
        consumerId: 2,
        partitionId: 3,
        prefetch: 4,
        drain: true,
        held: [[1, 2, 3]],
      }),
      "held",
    ],
  ];
  for (const [run, field] of cases) assertThrows(run, MalformedFrameError, field);
});

Deno.test("decodeRequest() and decodeReply() throw MalformedFrameError and nothing else on damaged bytes", async () => {
  const frames = [
    ...requests.map((request) => decodeFrame(encodeRequest(request, 0, 1))),
    ...replies.map((reply) => decodeFrame(encodeReply(reply, 0, 1))),
  ];
  const damage = array(tuple(nat({ max: 200 }), nat({ max: 255 })), { maxLength: 3 });
  const check = (type: number, payload: Uint8Array) => {
    for (const decode of [decodeRequest, decodeReply]) {
      try {
        decode(type, payload);
      } catch (error) {
        if (!(error instanceof MalformedFrameError)) throw error;
      }
    }
  };
  await assert(
    property(
      tuple(nat({ max: frames.length - 1 }), damage, nat({ max: 5 })),
      ([which, changes, cut]: [number, [number, number][], number]) => {
        const { type, payload } = frames[which]!;
        const bytes = payload.slice(0, Math.max(0, payload.length - cut));
        for (const [at, value] of changes) if (at < bytes.length) bytes[at] = value;
        check(type, bytes);
      },
    ),
    { numRuns: 2_000 },
  );
  await assert(
    property(tuple(nat({ max: 255 }), uint8Array()), ([type, bytes]: [number, Uint8Array]) => {
      check(type, bytes);
    }),
  );
});

Deno.test("every push round-trips through encodePush() and decodePush()", () => {
  const pushes: ServerPush[] = [
    { kind: "drained", term: 9, consumerId: 3, partitionId: 4 },
    { kind: "sessionEnded", sessionId: 2 ** 44, reason: "timedOut" },
    { kind: "consumerEnded", consumerId: 3, partitionId: 4, reason: "queueDeleted" },
    { kind: "queueGrown", consumerId: 3, partitionId: 4, partitionCount: 16 },
    {
      kind: "jobNotice",
      consumerId: 3,
      partitionId: 4,
      settings: { maxDeliveries: 3, resultBytesMax: 9 },
      releases: [[7, 1]],
    },
    { kind: "deliveryCorrupt", consumerId: 3, partitionId: 4, offset: 5 },
    { kind: "jobCanceled", consumerId: 3, partitionId: 4, offset: 2 ** 40 },
  ];
  for (const push of pushes) {
    const frame = decodeFrame(encodePush(push, 2));
    assertEquals([frame.type, frame.shard, frame.correlationId], [PushType[push.kind], 2, 0]);
    assertEquals(decodePush(frame.type, frame.payload), push);
  }
  assertEquals(decodePush(254, encodeCbor({})), undefined);
});

Deno.test("frame type numbers are unique", () => {
  const types = [
    {
      ...RequestType,
      ...Object.fromEntries(Object.entries(RequestAlias).map(([name, { type }]) => [name, type])),
    },
    ReplyType,
    PushType,
  ]
    .flatMap((table) => Object.values<number>(table));
  assertEquals(new Set(types).size, types.length);
});

Deno.test("encodeError() includes the name of the code", () => {
  const error = { code: ErrorCode.queueNotFound, message: "no such queue", maybeApplied: false };
  const frame = decodeFrame(encodeError(error, 0, 5));
  assertEquals(decodeReply(frame.type, frame.payload), {
    kind: "error",
    name: "queueNotFound",
    ...error,
  });
});

Deno.test("encodeError() truncates a long message", () => {
  const message = `No queue ${"\u{1f407}".repeat(errorMessageLengthMax)}`;
  const error = { code: ErrorCode.queueNotFound, message, maybeApplied: false };
  const { type, payload } = decodeFrame(encodeError(error, 0, 5));
  // Truncation splits a surrogate pair, whose first half becomes the replacement character.
  const cut = `${message.slice(0, errorMessageLengthMax - 1)}\ufffd`;
  assertEquals(decodeReply(type, payload), {
    kind: "error",
    name: "queueNotFound",
    ...error,
    message: cut,
  });
});

Deno.test("every error code is unique and has a name", () => {
  const codes = Object.entries(ErrorCode);
  assertEquals(new Set(codes.map(([, code]) => code)).size, codes.length);
  for (const [name, code] of codes) assertEquals(errorName(code), name);
  assertEquals(errorName(1_000), undefined);
});

Deno.test("an attach with the maximum number of held deliveries is within its limits", () => {
  const payloadBytes = (count: number): number => {
    const held = new Array(count).fill([Number.MAX_SAFE_INTEGER, 2 ** 31]);
    const ids = { sessionId: 2 ** 52, consumerId: 2 ** 31, partitionId: 2 ** 31 };
    const request = {
      kind: "attachConsumer",
      ...ids,
      prefetch: prefetchMax,
      drain: false,
    } as const;
    return encodeRequest({ ...request, held }, 0, 1).length;
  };
  const pairBytes = (payloadBytes(2_000) - payloadBytes(1_000)) / 1_000;
  assertEquals(payloadBytes(1_000) + pairBytes * heldCountMax < attachLimits.bytesMax, true);
  assertEquals(3 * heldCountMax < attachLimits.itemsMax, true);
});

Deno.test("an attach can list more deliveries than the item limit of other requests", () => {
  const held = new Array(30_000).fill([7, 1]);
  const ids = { sessionId: 3, consumerId: 4, partitionId: 5 };
  const request = { kind: "attachConsumer", ...ids, prefetch: 6, drain: false, held } as const;
  const attach = decodeFrame(encodeRequest(request, 0, 1));
  assertEquals(decodeRequest(attach.type, attach.payload), request);
  assertThrows(
    () => decodeRequest(RequestType.queueStats, attach.payload),
    MalformedFrameError,
    "Request exceeds the limit",
  );
});
