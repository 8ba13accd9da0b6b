/**
 * A sample request of every kind.
 *
 * @module
 */

import { type QueueSettings, queueSettings } from "../../queue/mod.ts";
import {
  type ClientRequest,
  encodeCommand,
  encodeSettleAndPublish,
  PublishArena,
  PublishBatch,
} from "../../../lib/wire/mod.ts";
import { encodePublishCommand } from "../../../lib/wire/commands/_publish_command.ts";

/** The partition of the queue orders. */
export const orders = 1;

const token = { hash: "ab".repeat(32), createdAtMs: 0, secret: "fmq_secret" };
const timing = { everyMs: 1_000 };
const message = { headers: {}, body: new Uint8Array() };

export function settleAndPublish(sessionId: number, queue: string): ClientRequest {
  const messages = new PublishBatch(new PublishArena());
  messages.add(new Uint8Array(1));
  const acked = { partitionId: orders, consumerId: 1, offsets: [0], deliveryCounts: [1] };
  const numbers = { sequence: 0, answeredBelow: 0, targets: [{ queue, partition: 0 }] };
  const command = encodeSettleAndPublish({ sessionId, ...acked, ...numbers }, messages);
  return { kind: "settleAndPublish", command };
}

/** One request of each kind about a queue, using the given session. */
export function requestsOf(
  sessionId: number,
  name = "orders",
  partitionId = orders,
  settings: Partial<QueueSettings> = { leaseMs: 1_000 },
): { readonly [K in ClientRequest["kind"]]: ClientRequest } {
  const consumer = { sessionId, consumerId: 1, partitionId };
  const publish = encodePublishCommand(
    { sessionId, partitionId, baseSequence: 0 },
    [{ body: new Uint8Array(1) }],
  );
  const settle = { kind: "settle", operation: 0, offsets: [0], deliveryCounts: [1] } as const;
  return {
    hello: { kind: "hello", protocol: 1, clientName: "test" },
    ping: { kind: "ping" },
    metadata: { kind: "metadata" },
    whoAmI: { kind: "whoAmI" },
    nodeStatus: { kind: "nodeStatus" },
    stateHash: { kind: "stateHash", mark: 1 },
    markState: { kind: "markState", mark: 1 },
    holdShard: { kind: "holdShard", mark: 1 },
    captureState: { kind: "captureState", mark: 1 },
    readCapture: { kind: "readCapture", mark: 1, what: "state" },
    editCluster: { kind: "editCluster", shards: 2 },
    finishUpgrade: { kind: "finishUpgrade" },
    joinCluster: { kind: "joinCluster", peerAddress: "d:7500", incarnation: "d" },
    removeNode: { kind: "removeNode", node: 3 },
    drainNode: { kind: "drainNode", node: 3, isDrained: true },
    listMembers: { kind: "listMembers" },
    restorePartition: { kind: "restorePartition", arrival: new Uint8Array() },
    stageQueue: {
      kind: "stageQueue",
      name,
      settings: queueSettings(),
      paused: false,
      restoration: "r1",
      replace: true,
    },
    commitRestoration: { kind: "commitRestoration", restoration: "r1", queues: 1, lastQueueId: 1 },
    abortRestoration: { kind: "abortRestoration", restoration: "r1" },
    renewRestoration: { kind: "renewRestoration", restoration: "r1" },
    listRestorations: { kind: "listRestorations" },
    countInTransit: { kind: "countInTransit" },
    recordBackup: { kind: "recordBackup", isPartial: false },
    restoreUsers: { kind: "restoreUsers", users: [] },
    openSession: { kind: "openSession", timeoutMs: 10_000, clientName: "test" },
    attachSession: { kind: "attachSession", sessionId },
    closeSession: { kind: "closeSession", sessionId },
    attachConsumer: { kind: "attachConsumer", ...consumer, prefetch: 1, drain: false, held: [] },
    controlConsumer: { kind: "controlConsumer", ...consumer, prefetch: 0, drain: false },
    detachConsumer: { kind: "detachConsumer", ...consumer },
    pingLeader: { kind: "pingLeader" },
    publish: { kind: "publish", command: publish },
    settle: { kind: "settle", command: encodeCommand({ ...settle, ...consumer }) },
    settleAndPublish: settleAndPublish(sessionId, "orders"),
    receive: { kind: "receive", partitionId, countMax: 1, leaseMs: 0 },
    awaitMessages: { kind: "awaitMessages", waitId: 1, partitions: [partitionId], waitMs: 1 },
    endWait: { kind: "endWait", waitId: 1 },
    createQueue: { kind: "createQueue", name, settings, acceptExisting: false },
    editQueue: { kind: "editQueue", name, settings },
    moveQueue: { kind: "moveQueue", name },
    cancelMove: { kind: "cancelMove", name },
    deleteQueue: { kind: "deleteQueue", name },
    createTemporaryQueue: { kind: "createTemporaryQueue", name, settings, sessionId },
    retirePartition: { kind: "retirePartition", partitionId, ifEmpty: true, ifUnused: false },
    findQueue: { kind: "findQueue", name },
    listQueues: { kind: "listQueues", after: "" },
    queueStats: { kind: "queueStats", partitionIds: [partitionId] },
    checkSettings: { kind: "checkSettings", queues: [] },
    queueStorage: { kind: "queueStorage", partitionIds: [partitionId] },
    inspect: { kind: "inspect", partitionIds: [partitionId] },
    trend: { kind: "trend" },
    purgePartition: { kind: "purgePartition", partitionId },
    emptyPartition: { kind: "emptyPartition", partitionId },
    removeMessage: { kind: "removeMessage", partitionId, offset: 0 },
    shortenWindows: { kind: "shortenWindows", partitionId, keys: ["a"], forMs: 1 },
    promoteMessage: { kind: "promoteMessage", partitionId, offset: 0 },
    listJobs: {
      kind: "listJobs",
      partitionId,
      state: "waiting",
      isNewestFirst: true,
      count: 1,
      last: 0,
    },
    findCustomJob: { kind: "findCustomJob", partitionId, customId: "a" },
    findJob: { kind: "findJob", partitionId, offset: 0 },
    saveCheckpoint: {
      kind: "saveCheckpoint",
      partitionId,
      consumerId: 0,
      offset: 0,
      deliveryCount: 1,
      sequence: 0,
      value: Uint8Array.of(0x31),
    },
    setCooldown: { kind: "setCooldown", partitionId, forMs: 0 },
    liftCooldowns: { kind: "liftCooldowns", partitionId },
    findJobInTransit: { kind: "findJobInTransit", queue: name, customId: "a" },
    searchTransit: { kind: "searchTransit", targets: [name], customId: "a" },
    reportProgress: {
      kind: "reportProgress",
      partitionId,
      consumerId: 0,
      offsets: [0],
      deliveryCounts: [1],
      values: ["1"],
    },
    cancelJob: { kind: "cancelJob", partitionId, offset: 0, token: 1 },
    replay: { kind: "replay", partitionId, sinceMs: 0, untilIndex: 1 },
    addSchedule: { kind: "addSchedule", partitionId, id: "daily", timing, message },
    ensureSchedule: {
      kind: "ensureSchedule",
      partitionId,
      id: "daily",
      timing,
      message,
      replace: true,
    },
    removeSchedule: { kind: "removeSchedule", partitionId, id: "daily" },
    pauseSchedule: { kind: "pauseSchedule", partitionId, id: "daily" },
    resumeSchedule: { kind: "resumeSchedule", partitionId, id: "daily" },
    listSchedules: { kind: "listSchedules", partitionId },
    exportSchedules: { kind: "exportSchedules", partitionIds: [partitionId] },
    createBatch: {
      kind: "createBatch",
      partitionId,
      token: "",
      onFailure: "cancel",
      expiresInMs: 1,
      body: message.body,
      headers: {},
      priority: 0,
    },
    sealBatch: { kind: "sealBatch", partitionId, offset: 0, token: "", count: 1 },
    setPolicy: {
      kind: "setPolicy",
      policy: { name: "all", pattern: "*", defaults: {}, limits: {}, maxQueues: 0 },
    },
    listConnections: { kind: "listConnections", nodeId: 1, limit: 1 },
    liftQuarantine: { kind: "liftQuarantine", drop: 3 },
    removeProducers: { kind: "removeProducers", user: "ann" },
    closeConnection: { kind: "closeConnection", id: "1-0-a-1" },
    setPolicyWithQuotas: {
      kind: "setPolicyWithQuotas",
      policy: { name: "a", pattern: "a*", defaults: {}, limits: {}, maxQueues: 0, maxDiskBytes: 9 },
    },
    deletePolicy: { kind: "deletePolicy", name: "all" },
    listPolicies: { kind: "listPolicies", queue: name },
    createTopic: { kind: "createTopic", topic: name, options: {}, ifExists: "reject" },
    findTopic: { kind: "findTopic", topic: name },
    deleteTopic: { kind: "deleteTopic", topic: name },
    listTopics: { kind: "listTopics" },
    subscribe: { kind: "subscribe", subscription: { topic: name, target: name } },
    unsubscribe: { kind: "unsubscribe", subscription: { topic: name, target: name } },
    listSubscriptions: { kind: "listSubscriptions", topic: name, target: name },
    route: { kind: "route", topic: name, messages: [] },
    cancelBatch: { kind: "cancelBatch", partitionId, offset: 0 },
    findBatch: { kind: "findBatch", partitionId, offset: 0 },
    listMemberPlaces: { kind: "listMemberPlaces", partitionId, offset: 0 },
    listBatchMembers: {
      kind: "listBatchMembers",
      partitionId,
      batch: "a/0/0",
      source: "1.1",
      fromOffset: 0,
      limit: 1,
    },
    listBatches: { kind: "listBatches", partitionId, fromOffset: 0, unfinished: false },
    startRedrive: { kind: "startRedrive", partitionId, id: "a1" },
    startSelectiveRedrive: { kind: "startSelectiveRedrive", partitionId, id: "a1", awaited: true },
    cancelRedrive: { kind: "cancelRedrive", partitionId, id: "a1" },
    listRedrives: { kind: "listRedrives", partitionId },
    peek: { kind: "peek", partitionId, fromOffset: 0, count: 1 },
    findMessage: { kind: "findMessage", partitionId, offset: 0 },
    messageHistory: { kind: "messageHistory", partitionId, offset: 0 },
    findDedupWindow: { kind: "findDedupWindow", partitionId, unique: "a" },
    transit: { kind: "transit" },
    purgeIncoming: { kind: "purgeIncoming", queue: name },
    incoming: { kind: "incoming", queue: name, fromId: 0, count: 1 },
    setUser: { kind: "setUser", name: "eve", create: true },
    setUserWithLimits: { kind: "setUserWithLimits", name: "eve", create: true, maxChannels: 1 },
    setUserWithPassword: {
      kind: "setUserWithPassword",
      name: "eve",
      create: true,
      addToken: { hash: token.hash, createdAtMs: 0, passwordHash: `sha256:${"A".repeat(48)}` },
    },
    setUserWithKey: { kind: "setUserWithKey", name: "eve", create: true, addToken: token },
    removeUser: { kind: "removeUser", name: "eve" },
    listUsers: { kind: "listUsers" },
  };
}
