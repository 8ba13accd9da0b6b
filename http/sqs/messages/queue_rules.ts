/**
 * What a queue asks of its messages.
 *
 * @module
 */

import { httpLimits } from "../../common/limits.ts";
import type { QueueInfo } from "../../../client/mod.ts";
import type { HttpHost } from "../../common/host.ts";
import type { Call } from "../protocol/call.ts";
import { messageBytesMaxOf, tagOf } from "../queues/attributes.ts";
import { deduplicationWarning, isDeduplicatedByGroup, isFifo, queueInfo } from "../queues/fifo.ts";

export { MESSAGE_BYTES_MAX as BYTES_MAX } from "../queues/attributes.ts";

/** See the module comment. */
export interface QueueRules {
  readonly isFifo: boolean;
  /** How large a message can be: its body, and the names, types and values of its attributes. */
  readonly bytesMax: number;
  /** Whether the body decides over duplicates where a message has no deduplication id. */
  readonly isContentBased: boolean;
  /** Whether the deduplication ids of one group have nothing to do with those of others. */
  readonly isDeduplicatedByGroup: boolean;
}

/** Finds the rules of the queue that a request is about. */
export async function queueRules({ client, host, queue: { name } }: Call): Promise<QueueRules> {
  const queue = await queueInfo(client, name, { timeoutMs: httpLimits.timeoutMsDefault });
  const { tags } = queue.settings;
  warnOfDeduplication(host, queue);
  return {
    isFifo: isFifo(queue),
    bytesMax: messageBytesMaxOf(queue.settings),
    isContentBased: tags[tagOf("ContentBasedDeduplication")] === "true",
    isDeduplicatedByGroup: isDeduplicatedByGroup(queue.settings),
  };
}

/** The most queues that a port warns about. */
const WARNED_MAX = 1_000;

/** The ids of the queues that each port has warned about. */
const warned = new WeakMap<HttpHost, Set<number>>();

function warnOfDeduplication(host: HttpHost, queue: QueueInfo): void {
  if (warned.get(host)?.has(queue.id)) return;
  const warning = deduplicationWarning(queue);
  if (warning === undefined) return;
  const ids = warned.get(host) ?? new Set();
  if (ids.size >= WARNED_MAX) return;
  warned.set(host, ids.add(queue.id));
  host.log.warn(warning);
}
