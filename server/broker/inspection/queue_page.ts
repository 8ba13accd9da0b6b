/**
 * Lists queues in pages. Reply queues are omitted, because each belongs to one requesting client
 * and is deleted with it.
 *
 * @module
 */

import {
  indexByName,
  isReplyQueue,
  nonDefaultSettings,
  type QueueInfo,
  type QueueSettings,
} from "../../queue/mod.ts";
import { utf8Length } from "../../../lib/wire/mod.ts";

/** One page of queues, sorted by name. */
export interface QueuePage {
  readonly queues: readonly QueueInfo[];
  /** The last name in this page, if more queues follow. */
  readonly next?: string;
}

/** The page size, chosen so that encoding or decoding a page takes only a few milliseconds. */
const PAGE_BYTES = 256 << 10;

/**
 * Upper bounds on the encoded size of a queue's fixed fields, of each setting, and of each
 * partition.
 */
const QUEUE_BYTES = 100;
const SETTING_BYTES = 32;
const PARTITION_BYTES = 32;

/** Estimates the encoded size of settings. */
function bytesOf(settings: Partial<QueueSettings>): number {
  let bytes = 0;
  for (const value of Object.values(settings)) {
    // Tags and fan-out targets may be long.
    bytes += SETTING_BYTES + (typeof value === "object" ? utf8Length(JSON.stringify(value)) : 0);
  }
  return bytes;
}

/**
 * Lists the queues after a name, or from the start if it is empty.
 *
 * @param all Every queue, sorted by name.
 * @param canSee Whether a queue is visible to the client.
 * @param withTopics Whether to list the catalog entries of topics too.
 */
export function queuePage(
  all: readonly QueueInfo[],
  after: string,
  canSee: (name: string) => boolean,
  withTopics = false,
): QueuePage {
  const queues: QueueInfo[] = [];
  let bytes = 0;
  for (let at = indexByName(all, after); at < all.length; at++) {
    const queue = all[at]!;
    if (queue.name === after || isReplyQueue(queue.name) || !canSee(queue.name)) continue;
    if (queue.topic !== undefined && !withTopics) continue;
    // The client fills in the default settings itself, so they are omitted.
    const settings = nonDefaultSettings(queue.settings);
    bytes += QUEUE_BYTES + utf8Length(queue.name) + PARTITION_BYTES * queue.partitions.length +
      bytesOf(settings);
    if (bytes > PAGE_BYTES && queues.length > 0) return { queues, next: queues.at(-1)!.name };
    queues.push({ ...queue, settings: settings as QueueSettings });
  }
  return { queues };
}
