/**
 * Serves create and edit requests that would change nothing, for clients without the `manage`
 * permission.
 *
 * Applications declare their queues at startup (the client's `ensureQueue()`). A user who may use a
 * queue but not manage it gets the same responses as a manager, as long as nothing has to change.
 *
 * @module
 */

import { requestedSettings, reservedTagProblem } from "../../../format/rules/reserved_tags.ts";
import {
  isReplyQueue,
  queueSettings,
  queueSettingsProblem,
  settingsConflict,
} from "../../queue/mod.ts";
import type { ClientRequest, RequestOf } from "../../../lib/wire/mod.ts";
import type { Denial } from "../clients/permissions.ts";
import { compareQueueDeclaration } from "./declared_values.ts";
import type { ShardCall } from "./shard_call.ts";

/** A request that declares a queue's settings. */
export type QueueRequest = RequestOf<"createQueue" | "editQueue">;

/** A request that has queue settings. */
export type SettingsRequest = QueueRequest | RequestOf<"createTemporaryQueue">;

/** Returns the error message for the settings of a request, or `undefined` if they are valid. */
export function settingsProblem(call: ShardCall, request: SettingsRequest): string | undefined {
  const { name, settings, portTags } = request;
  const problem = queueSettingsProblem(settings);
  if (problem !== undefined || portTags) return problem;
  const current = call.shard.machine.catalog?.find(name)?.settings;
  const { messageBytesMax: bytes = 0, sqsAttributes = {} } = settings;
  const { messageBytesMax: limit } = call.host.limits;
  // A stored or exported size stays valid under a lower limit, and SQS accepts every valid size.
  const isExempt = bytes === current?.messageBytesMax ||
    "isImport" in request && request.isImport ||
    Object.keys(sqsAttributes).length > 0;
  if (bytes <= limit || isExempt) return reservedTagProblem("queue", settings, current);
  return `Setting messageBytesMax of ${bytes} for queue "${name}" exceeds the node's limit of ` +
    `${limit} bytes. Raise that limit first with: flowmq serve --message-bytes-max`;
}

export function isForQueue(request: ClientRequest): request is QueueRequest {
  return request.kind === "createQueue" ||
    request.kind === "editQueue" && request.paused === undefined;
}

/** The names of the settings that the client chose for a new queue. Policies supply only others. */
export function chosenSettings(
  { name, settings, implied = [] }: RequestOf<"createQueue" | "createTemporaryQueue">,
): string[] {
  // The settings of a reply queue are fixed by the client library, so a limit must lower them.
  if (isReplyQueue(name)) return [];
  return Object.entries(settings)
    .filter(([name, value]) => value !== undefined && !implied.includes(name))
    .map(([name]) => name === "changeTags" ? "tags" : name);
}

/**
 * Restarts the idle timer for a `findQueue` with `use`. Rejects the request and returns `false`
 * if the queue has just expired: the client must retry, and find it deleted.
 */
export function recordUse(call: ShardCall, name: string): boolean {
  const { link, shard: { authorizer, reconcilers: { unusedQueues } } } = call;
  // Monitoring does not keep a queue alive.
  const mayUse = USING_VERBS.some((verb) => authorizer.allows(link, verb, name));
  if (!mayUse || unusedQueues === undefined || unusedQueues.use(name)) return true;
  call.reject("queueDeleting", `Queue ${JSON.stringify(name)} is being deleted`);
  return false;
}

const USING_VERBS = ["publish", "consume", "manage"] as const;

/**
 * Responds to a client that may not manage the queue.
 *
 * @param call A `findQueue` call, which the client must be permitted to make.
 * @param denial The error to return if the request would change anything.
 */
export function serveUnchangedQueue(call: ShardCall, request: QueueRequest, denial: Denial): void {
  const { name } = request;
  const isCreation = request.kind === "createQueue";
  const deny = () => call.reject(denial.name, denial.message);
  const { catalog: reconciler } = call.shard.reconcilers;
  // Only shard 0 has the catalog.
  if (reconciler === undefined) return deny();
  const problem = settingsProblem(call, request);
  if (problem !== undefined) return call.reject("settingsInvalid", problem);
  const compare = (): void => {
    const { catalog, level } = call.shard.machine;
    const queue = catalog!.find(name);
    if (queue === undefined) {
      if (isCreation) return deny();
      return call.reject("queueNotFound", `Queue ${JSON.stringify(name)} not found`);
    }
    const { unedited: settings } = compareQueueDeclaration(call, request);
    const changes = { ...request, settings };
    const given = requestedSettings(level, changes, isCreation ? undefined : queue.settings);
    const difference = changes.kind === "editQueue"
      ? settingsConflict(queue, { ...queue.settings, ...given })
      : changes.acceptExisting
      ? undefined
      : catalog!.conflict(queue, queueSettings(given), chosenSettings(changes));
    if (difference === undefined) {
      call.respond({ kind: "queueReply", queue, created: false });
    } else if (isCreation) call.reject("queueExists", difference);
    else deny();
  };
  call.read(() => reconciler.whenUpToDate(name, call.ifStillLeading(compare)));
}
