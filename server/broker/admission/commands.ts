/**
 * Declares for every command whether it frees resources, or else what it
 * demands. A request changes the state only through these, and a missing row does not compile.
 *
 * @module
 */

import { CHECKPOINT_BYTES } from "../../queue/features/checkpoints.ts";
import { cooldownBytes } from "../../queue/features/cooldowns.ts";
import { SettleOperation } from "../../../format/commands.ts";
import { type QueueSettings, textSettingsBytes } from "../../../format/settings.ts";
import { normalSubscription, subscriptionKey, topicTarget } from "../../../format/topic.ts";
import { CONSUMER_BYTES } from "../../queue/messages/consumer.ts";
import { type Command, type CommandOf, ROW_BYTES, type ShardMachine } from "../../queue/mod.ts";
import { scheduleBytes } from "../../queue/tables/schedule_table.ts";
import type { Demand } from "../common/demand.ts";

const FREES = "It frees resources";
const IN_PLACE = "It changes what is already charged";
const CONTINUES = "It continues work that was admitted";
const ADMIN = "Only an admin or the cluster causes it, and its table is bounded";
const PACKED = "Its proposer admits it: without decoding it, or as part of a move or a restore";

/** On a nearly full disk, an exempt command draws from an allowance (`floor.ts`). */
type Exemption = typeof FREES | typeof IN_PLACE | typeof CONTINUES | typeof ADMIN | typeof PACKED;

/** Returns `undefined` for a command that adds nothing, such as a repeated declaration. */
type Demands<Of> = (command: Of, machine: ShardMachine) => Demand | undefined;

/** The demand of a command that only takes space in the log. */
const WRITE: Demand = { source: "write" };

const COMMANDS: { readonly [Kind in Command["kind"]]: Exemption | Demands<CommandOf<Kind>> } = {
  ...all(FREES, "settle", "removeMessage", "cancelJob", "purgePartition", "purgeIncoming"),
  ...all(FREES, "transferDone", "cancelRedrive", "cancelBatch", "closeSession", "detachConsumer"),
  ...all(FREES, "deletePartition", "retirePartition", "deleteQueue", "deleteTopic", "unsubscribe"),
  ...all(FREES, "removeSchedule", "abortRestoration", "cancelMove", "startRedrive"),
  ...all(FREES, "settleGroup", "moveDeadLetters", "failRedrive", "detachSession"),
  ...all(FREES, "removeProducers", "dropFinishedBatches", "dropJobRecords"),
  ...all(IN_PLACE, "attachSession", "tick", "pauseSchedule", "planSchedule", "throttlePartition"),
  ...all(() => WRITE, "promoteMessage", "sealBatch", "resumeSchedule", "reportProgress"),
  moveQueue: () => WRITE,
  ...all(FREES, "liftCooldowns", "unblockKeys"),
  // The memory of deliveries is limited by the sources `lease`, `record` and `delivery`.
  ...all(CONTINUES, "receive"),
  ...all(CONTINUES, "rerouteTransfers", "answerRequest", "divertDeadLetters", "reportBatch"),
  ...all(CONTINUES, "finishMembers", "batchAnnounced", "createPartition", "updatePartition"),
  ...all(CONTINUES, "partitionDone", "closePartition", "leavePartition", "partitionMoved"),
  ...all(CONTINUES, "reportUniqueKeys"),
  // Moves and restores check their own space. A closed partition serves nothing until it has moved.
  ...all(PACKED, "arriveMessages", "arriveResults", "arriveRecords", "arriveState"),
  ...all(PACKED, "arriveCheckpoint"),
  ...all(ADMIN, "endRestoration", "commitRestoration", "recordBackup", "setPolicy", "deletePolicy"),
  ...all(ADMIN, "setUser", "removeUser", "copyUsers", "restoreUsers", "raiseLevel", "addShards"),
  ...all(ADMIN, "foundShards", "shardsAdded", "addNode", "removeNode", "moveNode", "drainNode"),
  ...all(ADMIN, "followMembers", "beginMembers", "beginTerm", "setCalendar", "liftQuarantine"),
  ...all(PACKED, "publish", "settleAndPublish", "createBatch", "fireSchedule", "indexKeys"),
  // With the last id 0, it only reads the partition's mark.
  transfer: ({ lastId, partitionId, count, bytes, details }) =>
    lastId === 0 ? undefined : {
      source: "transfer",
      partitionId,
      count,
      bytes,
      hasOptions: !!details?.hasOptions,
      hasKeys: details !== undefined,
    },
  inheritTexts: ({ partitionId, texts: { texts: { length: count } } }) =>
    count === 0 ? undefined : { source: "inheritance", partitionId, count, hasOptions: true },
  shortenWindows: ({ partitionId }) => ({ source: "consumption", partitionId }),
  saveCheckpoint({ partitionId, offset, value: { length: bytes } }, machine) {
    const old = machine.checkpointsOf(partitionId)?.get(offset);
    if (!old) return { source: "checkpoint", partitionId, bytes, memoryBytes: CHECKPOINT_BYTES };
    return bytes > old.bytes ? { source: "recheckpoint", partitionId, bytes } : WRITE;
  },
  setCooldown: ({ partitionId, key }, machine) =>
    key === undefined || machine.partition(partitionId)?.cooldowns?.get(key) ? WRITE : {
      source: "consumption",
      partitionId,
      memoryBytes: cooldownBytes(key),
      table: () => machine.memory.rows.cooldowns(partitionId),
    },
  replay: ({ partitionId }) => ({ source: "consumption", partitionId }),
  openSession({ user = "", producer }, { memory }) {
    if (producer !== undefined && memory.sessions.named(producer)) return undefined;
    const source = producer === undefined ? "session" : "producer";
    const table = user === "" ? undefined : () => memory.rows.sessions(user);
    return { source, user, memoryBytes: ROW_BYTES.session, table };
  },
  attachConsumer: newConsumer,
  controlConsumer: newConsumer,
  createQueue: ({ name, settings }, machine) =>
    machine.catalog?.find(name) ? undefined : newRows(name, sizeOf(settings), machine),
  restoreQueue: restoredQueue,
  stageQueue: restoredQueue,
  // Lowering a setting is how an owner frees what a queue retains.
  editQueue({ name, settings }, machine) {
    const old = machine.catalog?.find(name)?.settings;
    const added = old ? sizeOf({ ...old, ...settings } as QueueSettings) - sizeOf(old) : 0;
    if (old && (settings.partitions ?? 0) > old.partitions) return newRows(name, added, machine);
    return added > 0 ? { source: "command", queue: name, memoryBytes: added } : undefined;
  },
  createTopic({ topic }, machine) {
    const queue = topicTarget(topic);
    return machine.catalog?.find(queue) ? undefined : newRows(queue, ROW_BYTES.queue, machine);
  },
  subscribe({ subscription }, { catalog, memory }) {
    const key = subscriptionKey(normalSubscription(subscription));
    if (catalog === undefined || catalog.topics.subscriptions.all.has(key)) return undefined;
    const { topic, target: queue } = subscription;
    const memoryBytes = ROW_BYTES.subscription + 2 * key.length;
    return { source: "command", queue, memoryBytes, table: () => memory.rows.subscriptions(topic) };
  },
  addSchedule({ partitionId, id, message }, { schedules, memory }) {
    const old = schedules.find(partitionId, id);
    const memoryBytes = scheduleBytes(message) - (old ? scheduleBytes(old.message) : 0);
    const table = old ? undefined : () => memory.rows.schedules(partitionId);
    return memoryBytes > 0 ? { source: "command", partitionId, memoryBytes, table } : WRITE;
  },
};

/** A command's demand; `undefined` if it is always admitted. */
export function demandOf(command: Command, machine: ShardMachine): Demand | undefined {
  const row = COMMANDS[command.kind] as Exemption | Demands<Command>;
  return typeof row === "string" ? undefined : row(command, machine);
}

/**
 * Commands that count as freeing space, because a purge, a deletion or a lowered limit depends on
 * them. `throttlePartition` limits the job records that a purge creates.
 */
const STEPS_OF_FREEING = new Set<Command["kind"]>(
  ["tick", "editQueue", "updatePartition", "partitionDone", "throttlePartition"],
);

const STEPS_OF_CONSUMING = new Set<Command["kind"]>(
  ["openSession", "attachSession", "attachConsumer", "controlConsumer", "receive"],
);

/** Classifies a command for the disk floor. Access control counts as freeing space. */
export function floorUseOf(command: Command): "frees" | "consumes" | "stores" | "other" {
  if (STEPS_OF_CONSUMING.has(command.kind)) return "consumes";
  if (command.kind === "settle" && command.operation !== SettleOperation.ack) return "other";
  const row = COMMANDS[command.kind];
  if (row === FREES || row === ADMIN || STEPS_OF_FREEING.has(command.kind)) return "frees";
  return row === PACKED ? "stores" : "other";
}

/** The demand of a command that another shard's leader sends. */
export function demandOfNode(command: Command, machine: ShardMachine): Demand | undefined {
  // The client's own session was admitted, in the shard that its partition has left.
  if (command.kind === "openSession") return undefined;
  const demand = demandOf(command, machine);
  // A dead-letter queue is created for messages that can be consumed only there.
  return demand && command.kind === "createQueue" ? { ...demand, source: "consumption" } : demand;
}

function all<Kind extends Command["kind"], Row extends Exemption | (() => Demand)>(
  row: Row,
  ...kinds: Kind[]
): Record<NoInfer<Kind>, Row> {
  return Object.fromEntries(kinds.map((kind) => [kind, row])) as Record<Kind, Row>;
}

function newConsumer(
  { sessionId, consumerId, partitionId }: CommandOf<"attachConsumer" | "controlConsumer">,
  { memory }: ShardMachine,
): Demand | undefined {
  const session = memory.sessions.get(sessionId);
  if (session === undefined || session.consumer(consumerId, partitionId)) return undefined;
  return { source: "session", user: session.user ?? "", memoryBytes: CONSUMER_BYTES };
}

function newRows(queue: string, memoryBytes: number, { catalog, memory }: ShardMachine): Demand {
  const table = catalog && (() => memory.rows.queues(queue));
  return { source: "command", queue, memoryBytes, table };
}

function restoredQueue(
  { name, settings }: { readonly name: string; readonly settings: QueueSettings },
): Demand {
  return { source: "command", queue: name, memoryBytes: sizeOf(settings) };
}

function sizeOf(settings: QueueSettings): number {
  return ROW_BYTES.queue + settings.partitions * ROW_BYTES.idlePartition +
    textSettingsBytes(settings);
}
