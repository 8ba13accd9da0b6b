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
import { frameBytesMax, utf8Length } from "../../../lib/wire/mod.ts";

/** One page of queues, sorted by name. */
export interface QueuePage {
  readonly queues: readonly QueueInfo[];
  /** The last name in this page, if more queues follow. */
  readonly next?: string;
}

/** The page size, chosen so that encoding or decoding a page takes only a few milliseconds. */
const PAGE_BYTES = 256 << 10;

/** A client that does not paginate gets as much as fits into a frame. */
const LIST_BYTES = frameBytesMax - 1_024;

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
 * Lists the queues after a name, or from the start if it is empty or missing.
 *
 * @param all Every queue, sorted by name.
 * @param after Missing if the client does not support pagination.
 * @param canSee Whether a queue is visible to the client.
 * @param withTopics Whether to list the catalog entries of topics too.
 */
export function queuePage(
  all: readonly QueueInfo[],
  after: string | undefined,
  canSee: (name: string) => boolean,
  withTopics = false,
): QueuePage {
  const bytesMax = after === undefined ? LIST_BYTES : PAGE_BYTES;
  const queues: QueueInfo[] = [];
  let bytes = 0;
  for (let at = indexByName(all, after ?? ""); at < all.length; at++) {
    const queue = all[at]!;
    if (queue.name === after || isReplyQueue(queue.name) || !canSee(queue.name)) continue;
    if (queue.topic !== undefined && !withTopics) continue;
    // A client that paginates fills in the default settings itself, so they are omitted.
    const settings = after === undefined ? queue.settings : nonDefaultSettings(queue.settings);
    bytes += QUEUE_BYTES + utf8Length(queue.name) + PARTITION_BYTES * queue.partitions.length +
      bytesOf(settings);
    if (bytes > bytesMax && queues.length > 0) return { queues, next: queues.at(-1)!.name };
    queues.push({ ...queue, settings: settings as QueueSettings });
  }
  return { queues };
}
