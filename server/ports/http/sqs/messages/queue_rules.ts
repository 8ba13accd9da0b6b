/**
 * The validation and deduplication rules that a queue applies to SQS messages.
 *
 * @module
 */

import { httpLimits } from "../../common/limits.ts";
import { withPermission } from "../../../../../client/internal.ts";
import type { QueueInfo } from "../../../../../client/mod.ts";
import { sqsAttribute } from "../../../../../format/rules/reserved_tags.ts";
import type { HttpHost } from "../../common/host.ts";
import type { Call } from "../protocol/call.ts";
import { messageBytesMaxOf } from "../queues/attributes.ts";
import { deduplicationWarning, isDeduplicatedByGroup, isFifo, queueInfo } from "../queues/fifo.ts";

export { MESSAGE_BYTES_MAX as BYTES_MAX } from "../queues/attributes.ts";

export interface QueueRules {
  readonly isFifo: boolean;
  /** The size limit for the body plus the names, types and values of the attributes. */
  readonly bytesMax: number;
  /** Whether a message without a deduplication id is deduplicated by its body. */
  readonly isContentBased: boolean;
  /** Whether deduplication ids are scoped to the message group. */
  readonly isDeduplicatedByGroup: boolean;
}

/** Looks up the rules of the request's queue. */
export async function queueRules(
  { client, host, queue: { name } }: Call,
  need: "publish" | "consume",
): Promise<QueueRules> {
  const queue = await queueInfo(client, name, { timeoutMs: httpLimits.timeoutMsDefault })
    // Sends and receives share the lookup, so its own denial cannot name their permission.
    .catch((error) => Promise.reject(withPermission(error, "use", need, name)));
  warnOfDeduplication(host, queue);
  return {
    isFifo: isFifo(queue),
    bytesMax: messageBytesMaxOf(queue.settings),
    isContentBased: sqsAttribute(queue.settings, "ContentBasedDeduplication") === "true",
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
