/**
 * Creates, changes and deletes queues. `Client` documents each function.
 *
 * @module
 */

import type { GivenSettings } from "../format/settings.ts";
import { omitUndefined } from "../lib/runtime/omit_undefined.ts";
import { argumentTypeError, ErrorCode, type QueueInfo } from "../lib/wire/mod.ts";
import type { ClientCore } from "./cluster/core.ts";
import type { SettingsOptions } from "./cluster/queue_cache.ts";
import {
  deleteQueue as deleteUnconditionally,
  deleteQueueIf,
  type DeleteQueueOptions,
} from "./cluster/queue_deletion.ts";
import { createTemporaryQueue } from "./cluster/temporary_queues.ts";
import { hasCode, QueueNotFoundError } from "./common/errors.ts";
import { checkOptionNames } from "./common/option_names.ts";
import { checkOptions, waitOf, type WaitOptions } from "./common/options.ts";
import { awaitIncomingDropped } from "./manage/incoming.ts";
import type { QueueHost } from "./queue_host.ts";
import { checkBareTopicName } from "./topics/topic_requests.ts";

/** A subset of a queue's settings, and changes to its tags. */
export type SomeQueueSettings = {
  readonly [Name in keyof GivenSettings]?: GivenSettings[Name] | undefined;
};

/** Options for `createQueue()`: queue settings, timeout and abort signal. */
export interface CreateQueueOptions extends SomeQueueSettings, WaitOptions {
  /**
   * Deletes the queue when this client closes or its session expires. A failover does not delete
   * it. Backups do not restore it.
   *
   * @default {false}
   */
  readonly temporary?: boolean | undefined;
  /** If the queue exists, return it unchanged, whatever its settings. @default {false} */
  readonly acceptExisting?: boolean | undefined;
}

/** Options for `editQueue()`: the settings to change, timeout and abort signal. */
export interface EditQueueOptions extends SomeQueueSettings, WaitOptions {
  /** Applies the settings even if they delete stored messages or results. @default {false} */
  readonly acceptLoss?: boolean | undefined;
}

/** Options for `ensureQueue()`: those of `createQueue()` and `editQueue()`. */
export interface EnsureQueueOptions extends CreateQueueOptions, EditQueueOptions {}

/** Extracts the queue settings that the caller specified. */
function settingsOf(options: CreateQueueOptions): GivenSettings {
  const {
    signal: _signal,
    timeoutMs: _timeoutMs,
    temporary: _temporary,
    acceptExisting: _accepts,
    ...settings
  } = options;
  checkBareTopicName("deadLetterTopic", options.deadLetterTopic);
  for (const tags of [options.tags, options.changeTags]) {
    // Fail here, because nodes reject the whole frame if it contains the key `__proto__`.
    if (typeof tags !== "object" || !Object.hasOwn(tags, "__proto__")) continue;
    throw argumentTypeError("Cannot use __proto__ as a tag name: it is reserved");
  }
  return omitUndefined(settings);
}

export async function createQueue(
  core: ClientCore,
  name: string,
  options: CreateQueueOptions,
  declaration?: Pick<SettingsOptions, "isDeclaration" | "acceptLoss">,
): Promise<QueueInfo> {
  const { temporary, acceptExisting = false } = options;
  checkOptionNames<CreateQueueOptions>("create a queue", { temporary }, ["temporary"]);
  if (temporary) {
    return await createTemporaryQueue(core, name, settingsOf(options), waitOf(options));
  }
  const create = (accepts: boolean) =>
    core.queues.create(name, settingsOf(options), accepts, { ...waitOf(options), ...declaration });
  try {
    return await create(acceptExisting);
  } catch (error) {
    // Without settings, the request looks like a publisher's first use, which a node may disallow.
    if (!acceptExisting || !hasCode(error, ErrorCode.queueNotFound)) throw error;
    return await create(false);
  }
}

export async function ensureQueue(
  core: ClientCore,
  name: string,
  { acceptLoss, ...options }: EnsureQueueOptions,
): Promise<QueueInfo> {
  for (;;) {
    try {
      return await createQueue(core, name, options, { isDeclaration: true, acceptLoss });
    } catch (error) {
      if (!hasCode(error, ErrorCode.queueExists)) throw error;
    }
    try {
      const changes = await withoutShrinking(core, name, options);
      return await editQueue(core, name, { ...changes, acceptLoss }, true);
    } catch (error) {
      // If the queue was deleted between the create and the edit, loop to create it again.
      if (!(error instanceof QueueNotFoundError)) throw error;
    }
  }
}

/**
 * Omits `partitions` from the options if the queue already has more, because an edit cannot
 * remove partitions.
 */
async function withoutShrinking(
  core: ClientCore,
  name: string,
  options: CreateQueueOptions,
): Promise<CreateQueueOptions> {
  if (options.partitions === undefined) return options;
  const { settings } = await core.queues.refresh(name, waitOf(options));
  return options.partitions < settings.partitions ? { ...options, partitions: undefined } : options;
}

export async function editQueue(
  core: ClientCore,
  name: string,
  { acceptLoss, ...options }: EditQueueOptions,
  isDeclaration = false,
): Promise<QueueInfo> {
  const { temporary, acceptExisting } = options as CreateQueueOptions;
  if (!isDeclaration && (temporary ?? acceptExisting) !== undefined) {
    throw argumentTypeError(
      "Cannot change a queue with temporary or acceptExisting: pass them to createQueue()",
    );
  }
  const change = { settings: settingsOf(options), ...acceptLoss !== undefined && { acceptLoss } };
  return await core.queues.edit(name, change, { ...waitOf(options), isDeclaration });
}

export async function deleteQueue(
  host: QueueHost,
  name: string,
  options: DeleteQueueOptions,
): Promise<number | void> {
  const { core } = host;
  // A misspelled condition must not delete the queue unconditionally.
  const wait = checkOptions("delete a queue", options, ["ifEmpty", "ifUnused"]);
  const { ifEmpty, ifUnused } = options;
  let isKept = false;
  try {
    const count = ifEmpty === undefined && ifUnused === undefined
      ? await deleteUnconditionally(core, name, wait)
      : await deleteQueueIf(core, await core.queues.refresh(name, wait, "manage"), options);
    await awaitIncomingDropped(core, name, wait);
    return count;
  } catch (error) {
    // An earlier deletion may have been interrupted during this wait.
    if (error instanceof QueueNotFoundError) await awaitIncomingDropped(core, name, wait);
    isKept = hasCode(
      error,
      ErrorCode.queueNotEmpty,
      ErrorCode.queueInUse,
      ErrorCode.queueProtected,
    );
    throw error;
  } finally {
    if (!isKept) host.invalidate(name);
  }
}
