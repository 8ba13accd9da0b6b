/**
 * Serves the requests about queues, which are in the catalog, on the leader of shard 0.
 *
 * @module
 */

import {
  type CommandOf,
  levelOfSettings,
  type QueueInfo,
  type QueueSettings,
  queueSettings,
  queueSettingsProblem,
} from "../../queue/mod.ts";
import { quarantinedQueueReply } from "../../queue/tables/quarantine.ts";
import { VERBS } from "../../../format/rules/permissions.ts";
import { topicNameOf, topicNotFoundMessage } from "../../../format/topic.ts";
import type { RequestOf } from "../../../lib/wire/mod.ts";
import type { queueRequests } from "../../../lib/wire/messages/queue_messages.ts";
import { queuePage } from "../inspection/queue_page.ts";
import type { Declarations } from "./declaration.ts";
import { compareQueueDeclaration, withFirstDefaults } from "./declared_values.ts";
import { proposeUnlessLoss, withLosses } from "./edit_losses.ts";
import type { PartitionKind } from "./partition_requests.ts";
import { placementOf, type ShardCall } from "./shard_call.ts";
import { inCatalog } from "./topic_requests.ts";
import {
  chosenSettings,
  recordUse,
  settingsProblem,
  type SettingsRequest,
} from "./unchanged_queue.ts";

export const queueDeclarations: Declarations<Exclude<keyof typeof queueRequests, PartitionKind>> = {
  createQueue: { permission: ["queue", "manage"], isAudited: true, serve: createQueue },
  createTemporaryQueue: {
    permission: ["queue", "manage"],
    isAudited: true,
    serve: createTemporaryQueue,
  },
  editQueue: { permission: ["queue", "manage"], isAudited: true, changes: named, serve: editQueue },
  checkSettings: { permission: ["login"], ...inCatalog, serve: checkSettings },
  moveQueue: { permission: ["queue", "manage"], isAudited: true, changes: named, serve: moveQueue },
  cancelMove: { permission: ["queue", "manage"], isAudited: true, serve: cancelMove },
  deleteQueue: {
    permission: ["queue", "manage"],
    isAudited: true,
    changes: named,
    serve: deleteQueue,
  },
  findQueue: { permission: ["queue", ...VERBS], serve: findQueue },
  listQueues: { permission: ["login"], serve: listQueues },
};

/** The `changes` of a request for one queue. */
export function named({ name }: { readonly name: string }): readonly string[] {
  return [name];
}

function createQueue(call: ShardCall, request: RequestOf<"createQueue">): void {
  const { autoCreate } = call.host;
  const { name, acceptExisting } = request;
  // An implicit creation on first use is recognized by `acceptExisting` without settings, or by the
  // lack of the `manage` permission.
  const isFirstUse = acceptExisting && Object.keys(request.settings).length === 0 ||
    !call.canManage(name);
  if (isFirstUse && !autoCreate) return readQueue(call, name);
  if (rejectInvalidSettings(call, request)) return;
  const { kind, portTags } = request;
  const { unedited: settings, stored } = compareQueueDeclaration(call, request);
  const command = { kind, name, acceptExisting, ...portTags && { portTags }, ...stored };
  proposeCreation(call, command, request, chosenSettings({ ...request, settings }));
}

function createTemporaryQueue(
  call: ShardCall,
  request: RequestOf<"createTemporaryQueue">,
): void {
  const { name, sessionId: owner, portTags } = request;
  if (rejectInvalidSettings(call, request)) return;
  proposeCreation(call, {
    kind: "createQueue",
    name,
    owner,
    acceptExisting: false,
    ...(portTags && { portTags }),
  }, request);
}

function proposeCreation(
  call: ShardCall,
  command: Omit<CommandOf<"createQueue">, "shardCount" | "settings">,
  request: RequestOf<"createQueue" | "createTemporaryQueue">,
  chosen: readonly string[] = chosenSettings(request),
): void {
  const { name } = command;
  const { catalog } = call.shard.machine;
  // Clients would retry `queueDeleting` until the lift.
  if (awaitsLift(call, catalog?.find(name))) {
    return call.rejectWithReply(quarantinedQueueReply(name));
  }
  const topic = topicNameOf(name);
  if (topic !== undefined && catalog?.find(name) === undefined) {
    // A publisher that would have created the queue may retry once the topic exists.
    if (command.acceptExisting) return call.reject("queueNotFound", topicNotFoundMessage(topic));
    return call.reject(
      "queueNameInvalid",
      `Cannot create queue "${name}": the prefix is reserved. Create a topic, or choose another name`,
    );
  }
  // A shard without the catalog rejects the command.
  const settings = catalog?.withDefaults(name, request.settings) ?? queueSettings(request.settings);
  if (request.settings.maxResults && catalog !== undefined && catalog.find(name) === undefined) {
    const supplied = catalog.policies.completed(name, { ...settings, maxResults: 0 });
    if (rejectUnusedMaxResults(call, supplied, request.settings)) return;
  }
  const creation = { ...command, settings, ...(chosen.length > 0 && { chosen }) };
  const propose = (ended?: () => void): void =>
    call.propose({ ...creation, ...placementOf(call) }, ({ reply }) => {
      const created = reply.kind === "queue" && reply.created;
      whenReady(call, name, () => respondWithQueue(call, name, created));
    }, ended);
  // The queue that a new one names becomes a dead-letter queue, which drops expired messages.
  if (!catalog?.find(settings.deadLetterQueue) || catalog.find(name)) return propose();
  proposeUnlessLoss(call, {
    changes: catalog.changesOf(name, settings),
    acceptLoss: request.kind === "createQueue" && request.acceptLoss || request.portTags,
    remedy: "first set forDeadLetters on the dead-letter queue, with acceptLoss (--accept-loss)",
    propose,
    restart: () => proposeCreation(call, command, request, chosen),
  });
}

function editQueue(call: ShardCall, request: RequestOf<"editQueue">): void {
  if (rejectInvalidSettings(call, request)) return;
  // A new leader may not have applied all earlier edits.
  if (call.shard.hasBegunTerm) checkEdit(call, request);
  else call.read(() => checkEdit(call, request));
}

/** Proposes an edit unless it would delete data unasked. SQS applies its edits regardless. */
function checkEdit(call: ShardCall, request: RequestOf<"editQueue">): void {
  const { isDeclaration: _, isImport: _import, acceptLoss = request.portTags, ...given } = request;
  const { catalog } = call.shard.machine;
  const { unedited, stored } = compareQueueDeclaration(call, request);
  const settings = stored.declared ? withFirstDefaults(call, request.name, unedited) : unedited;
  const command = { ...given, settings, ...stored };
  const queue = catalog?.find(request.name);
  if (queue !== undefined && rejectUnusedMaxResults(call, queue.settings, settings)) return;
  if (queue === undefined) return proposeEdit(call, command);
  proposeUnlessLoss(call, {
    changes: catalog!.changesOf(queue.name, queue.settings, settings),
    acceptLoss,
    remedy: "pass acceptLoss (--accept-loss) to delete it",
    propose: (ended) => proposeEdit(call, command, ended),
    restart: () => checkEdit(call, request),
  });
}

function checkSettings(call: ShardCall, { queues }: RequestOf<"checkSettings">): void {
  const visible = queues.filter(({ name }) => call.canSee(name));
  for (const { settings } of visible) {
    const problem = queueSettingsProblem(settings);
    if (problem !== undefined) return call.reject("settingsInvalid", problem);
  }
  const changes = new Map(visible.map(({ name, settings }) => [name, settings]));
  call.read(() =>
    withLosses(call, changes, (losses) => call.respond({ kind: "lossList", losses }))
  );
}

/** Responds when all partitions have the new settings. */
function proposeEdit(call: ShardCall, command: CommandOf<"editQueue">, ended?: () => void): void {
  const { name } = command;
  call.propose({ ...command, ...placementOf(call) }, () => {
    const respond = call.ifStillLeading(() => respondWithQueue(call, name, false));
    call.shard.reconcilers.catalog!.whenUpToDate(name, respond);
  }, ended);
}

/**
 * Responds once the catalog records the move. The partitions then move one by one, while in use.
 */
function moveQueue(call: ShardCall, request: RequestOf<"moveQueue">): void {
  call.propose({ ...request, shardCount: call.host.shardCount() }, () => {
    respondWithQueue(call, request.name, false);
  });
}

/**
 * Responds once the catalog records the cancellation. Partitions that are already closed for their
 * cutover still finish moving.
 */
function cancelMove(call: ShardCall, request: RequestOf<"cancelMove">): void {
  call.propose(request, () => respondWithQueue(call, request.name, false));
}

function deleteQueue(call: ShardCall, request: RequestOf<"deleteQueue">): void {
  call.propose(request, (done) => whenReady(call, request.name, () => call.respondDone(done)));
}

function findQueue(call: ShardCall, { name, use }: RequestOf<"findQueue">): void {
  if (!use || recordUse(call, name)) readQueue(call, name);
}

function listQueues(call: ShardCall, { after, withTopics }: RequestOf<"listQueues">): void {
  call.read(() => {
    const all = call.shard.machine.catalog?.list() ?? [];
    const { queues, ...page } = queuePage(all, after, (name) => call.canSee(name), withTopics);
    call.respond({ kind: "queueList", queues: queues.map((q) => asReported(call, q)), ...page });
  });
}

/** Whether the deletion of a queue has stopped at a quarantined partition. */
function awaitsLift({ host }: ShardCall, queue: QueueInfo | undefined): boolean {
  return queue?.state === "deleting" && host.outages?.isQuarantined(queue.partitions) === true;
}

/**
 * The end of a session cannot be refused, but a quarantined partition keeps its messages until the
 * lift. If that is all of a temporary queue, it is reported as existing, so that it can be
 * exported.
 */
function asReported(call: ShardCall, queue: QueueInfo): QueueInfo {
  const isKept = queue.owner && queue.partitions.length === 1 && awaitsLift(call, queue);
  return isKept ? { ...queue, state: "ready" } : queue;
}

/** Rejects settings that are invalid or need a higher feature level. Returns whether it did. */
function rejectInvalidSettings(call: ShardCall, request: SettingsRequest): boolean {
  const { settings } = request;
  const problem = settingsProblem(call, request);
  if (problem !== undefined) {
    call.reject("settingsInvalid", problem);
    return true;
  }
  return call.rejectAboveLevel(levelOfSettings(settings));
}

function readQueue(call: ShardCall, name: string): void {
  call.read(() => whenReady(call, name, () => respondWithQueue(call, name, false)));
}

/** Continues once the queue is neither being created nor being deleted. */
function whenReady(call: ShardCall, name: string, next: () => void): void {
  const { catalog } = call.shard.reconcilers;
  // Only shard 0 has the catalog.
  if (catalog === undefined) return next();
  const queue = call.shard.machine.catalog!.find(name);
  if (awaitsLift(call, queue)) {
    if (asReported(call, queue!).state === "ready") return next();
    return call.rejectWithReply(quarantinedQueueReply(name));
  }
  if (queue?.restoration !== undefined) {
    // A restore may take hours, so the client must retry.
    const message = `Queue ${JSON.stringify(name)} is being restored from a backup`;
    return call.reject("overloaded", message);
  }
  catalog.whenReady(name, call.ifStillLeading(next));
}

function respondWithQueue(call: ShardCall, name: string, created: boolean): void {
  const queue = call.shard.machine.catalog?.find(name);
  if (queue === undefined) {
    return call.reject("queueNotFound", `Queue ${JSON.stringify(name)} not found`);
  }
  const isOwnerDisconnected = queue.owner !== undefined &&
    call.shard.clients.bindings.link(queue.owner) === undefined;
  const partitions = queue.partitions.map((one) =>
    call.host.outages?.isQuarantined([one]) ? { ...one, isQuarantined: true } : one
  );
  call.respond({
    kind: "queueReply",
    queue: { ...asReported(call, queue), partitions },
    created,
    ...(isOwnerDisconnected && { isOwnerDisconnected }),
  });
}

/**
 * Rejects a new `maxResults` for a queue that keeps no records. A policy may give it an unused one.
 */
function rejectUnusedMaxResults(
  call: ShardCall,
  current: QueueSettings,
  { maxResults = 0, resultTtlMs = current.resultTtlMs }: Partial<
    Pick<QueueSettings, "maxResults" | "resultTtlMs">
  >,
): boolean {
  if (maxResults === 0 || maxResults === current.maxResults || resultTtlMs > 0) return false;
  call.reject(
    "settingsInvalid",
    `Setting maxResults of ${maxResults} has no effect, because the queue keeps no job records. ` +
      "Also set resultTtlMs (--result-ttl)",
  );
  return true;
}
