/**
 * Describes which queues and tenants use memory or disk space, and how to free it.
 *
 * @module
 */

import { shellWord } from "./shell.ts";
import { formatBytes } from "./sizes.ts";

/** The memory or disk space of a queue, or of a part of it. See `QueueMemory`. */
interface Use extends Readonly<Partial<Record<typeof SUMMED[number], number>>> {
  readonly name: string;
  readonly bytes: number;
  readonly tenant?: {
    readonly policy: string;
    readonly pattern: string;
    readonly bytes: number;
    readonly data: string;
  };
}

/** The data that a plain purge does not free. */
const RETAINED = [
  ["dedupBytes", "deduplication keys"],
  ["resultBytes", "job results"],
  ["historyBytes", "history"],
  ["copyBytes", "waiting copies"],
  ["producerBytes", "producers"],
  ["scheduleBytes", "schedules"],
  ["leaseBytes", "leased messages"],
  ["consumerBytes", "consumers"],
  ["batchBytes", "job batches"],
  ["otherBytes", "other data"],
] as const;

const SUMMED = [...RETAINED.map(([field]) => field), "resultCount"] as const;

/** Adds up the parts of a queue, or the queues of a tenant, under the first name. */
export function sumOfUses(parts: readonly Use[]): Use {
  const sum: { -readonly [Field in keyof Use]: Use[Field] } = { name: parts[0]!.name, bytes: 0 };
  for (const part of parts) {
    sum.bytes += part.bytes;
    for (const field of SUMMED) if (part[field]) sum[field] = (sum[field] ?? 0) + part[field];
  }
  return sum;
}

/** The size of the queue's tenant, or of the queue if it has none. */
export function ownerBytes({ bytes, tenant }: Use): number {
  return tenant?.bytes ?? bytes;
}

/** Whether an owner has enough of a resource to be blamed for its shortage. */
export function isMajorOwner(bytes: number, totalBytes: number): boolean {
  return bytes >= totalBytes / 10;
}

/** What most of the bytes are used for. */
export function dataKindOf(use: Use): "messages" | typeof RETAINED[number][1] {
  const sizes = RETAINED.map(([field]) => use[field] ?? 0);
  if (sizes.reduce((sum, bytes) => sum + bytes) <= use.bytes / 2) return "messages";
  return RETAINED[sizes.indexOf(Math.max(...sizes))]![1];
}

/** How to free a queue's memory or disk space, if a plain purge would leave most of it. */
export function retentionAdvice(use: Use): string | undefined {
  const word = shellWord(use.name);
  const size = (bytes = 0): string => `${formatBytes(bytes)} in ${JSON.stringify(use.name)}`;
  const edit = `flowmq queue edit ${word}`;
  const remove = `delete the queue and its messages with: flowmq queue rm ${word}`;
  switch (dataKindOf(use)) {
    case "messages":
      return undefined;
    case "deduplication keys":
      return `Deduplication keys use ${size(use.dedupBytes)} until their windows end. ` +
        "To delete them and the queue's messages now, run: " +
        `${edit} --purge-deduplication && flowmq queue purge ${word}`;
    case "job results":
      return `Job results use ${size(use.resultBytes)}, and a purge keeps them. To delete older ` +
        "ones, lower --result-ttl, or run: " +
        `${edit} --accept-loss --max-results ${
          Math.max(1, Math.floor((use.resultCount ?? 0) / 10))
        }`;
    case "history":
      return `Acked messages in the history use ${size(use.historyBytes)}, and a purge keeps ` +
        `them. Shorten the history, or delete it with: ${edit} --history 0`;
    case "producers":
      return `Producers use ${size(use.producerBytes)}, and a purge keeps them. A client ` +
        "that exits without close() counts for 10 minutes after its session has timed out, so " +
        "reuse clients, or close them before they exit. If there are unused named producers, " +
        "remove them with: flowmq producer rm --user NAME";
    case "schedules":
      return `Schedules use ${size(use.scheduleBytes)}. Remove some with: ` +
        `flowmq queue schedule rm ${word} ID`;
    case "leased messages":
      return `Leased messages use ${size(use.leaseBytes)}, and a plain purge keeps them. Ack ` +
        `them, or delete all of the queue's messages with: flowmq queue purge ${word} --leased`;
    case "consumers":
      return `Consumers use ${size(use.consumerBytes)}. Close unused clients and consumers`;
    case "job batches":
      return `Job batches use ${size(use.batchBytes)}. Finished batches are dropped when ` +
        "memory is short, after 10 minutes if they have a key or were canceled. A lower " +
        "--result-ttl frees their member lists. Finish or cancel the others and consume their " +
        `completion jobs, or ${remove}`;
    case "other data":
      return `Data that a purge keeps, such as cooldowns, rate limits and cancellations, uses ${
        size(use.otherBytes)
      }. To free the cooldowns now, use flowmq queue cooldown ${word} --lift. ` +
        `Wait until the rest expires, or ${remove}`;
    case "waiting copies":
      return `Copies that wait for other queues keep ${size(use.copyBytes)}. Consume or purge ` +
        `their target queues. To list those, run: flowmq explain ${word}`;
  }
}

/** Even the log of an empty shard has some dead space. */
const DEAD_BYTES_MIN = 1 << 20;

/** Explains logs that are mostly charged to no queue; `undefined` for others. */
export function unchargedCause(unchargedBytes: number, logBytes: number): string | undefined {
  if (unchargedBytes <= logBytes / 2) return undefined;
  return `No queue keeps ${formatBytes(unchargedBytes)} of ${formatBytes(logBytes)} of log: it ` +
    "is dead space that awaits compaction, or messages in transit between queues. If this " +
    "lasts, check for a running backup, a lagging node or a blocked transfer, or enlarge the disks";
}

/** Appends the dead space to a message, if it is a cause of the shortage beside the queues. */
export function withDeadSpace(message: string, unchargedBytes: number, logBytes: number): string {
  if (unchargedBytes < DEAD_BYTES_MIN || !isMajorOwner(unchargedBytes, logBytes)) return message;
  return `${message}. ${formatBytes(unchargedBytes)} of ${formatBytes(logBytes)} of log is dead ` +
    "space that awaits compaction. If it stays, check for a running backup or a lagging node, " +
    "or free enough disk space for a copy of one log segment";
}

/** What a list of the largest queues is a part of. */
interface Whole {
  /** The bytes of all queues. */
  readonly totalBytes: number;
  /** Whether the list covers all shards, and hides no queue from the user. */
  readonly isComplete: boolean;
}

const OTHERS = "Most of it is in queues or shards that are not listed here. " +
  "An admin can see which with: flowmq cluster status";

/**
 * Appends the three largest owners to a message, and the advice that it lacks for the first. It
 * never advises deleting the data of an owner that is too small to have caused the shortage.
 */
export function withLargestQueues(
  message: string,
  parts: readonly Use[],
  { totalBytes, isComplete }: Whole,
): string {
  const owners = mergeOwners(parts).filter((one) =>
    isComplete || isMajorOwner(ownerBytes(one), totalBytes)
  );
  const [first] = owners;
  const sentences = [message];
  if (first !== undefined) {
    sentences.push(`Largest queues: ${owners.slice(0, 3).map(describeOwner).join(", ")}`);
  }
  const listedBytes = owners.reduce((sum, one) => sum + ownerBytes(one), 0);
  if (!isComplete && listedBytes < totalBytes / 2) sentences.push(OTHERS);
  if (first !== undefined && isMajorOwner(ownerBytes(first), totalBytes)) {
    const advice = retentionAdvice(first) ?? `Consume or purge ${JSON.stringify(first.name)}`;
    // The error may have the same advice with a newer size.
    if (!message.includes(advice.split(/\d/, 1)[0]!)) sentences.push(advice);
  } else if (first !== undefined) sentences.push("None of them uses a tenth of the total");
  return sentences.join(". ");
}

/** Shortens a refusal to its problem and its most specific advice. */
export function withoutSizes(refusal: string): string {
  const sizes = /: (?:it|queues|\d+) [^"]*? has for them\. (?:.*Largest queues: .*\)\. (?!None))?/;
  // Without a list of the largest queues, the reader must first find them.
  const unlisted = new RegExp(`Free [\\w ]+ in the largest queues.*(?=${OTHERS})`);
  return refusal.replace(sizes, ". ").replace(unlisted, "");
}

/** Combines the reports of several shards, largest owner first. */
function mergeOwners(parts: readonly Use[]): Use[] {
  const keyOf = ({ name, tenant }: Use): string => tenant ? `policy ${tenant.policy}` : `"${name}`;
  return Array.from(Map.groupBy(parts, keyOf).values(), (some): Use => {
    const largest = Array.from(Map.groupBy(some, ({ name }) => name).values(), sumOfUses)
      .reduce((a, b) => b.bytes > a.bytes ? b : a);
    const { tenant } = some.reduce((a, b) => ownerBytes(b) > ownerBytes(a) ? b : a);
    const bytes = some.reduce((sum, one) => sum + ownerBytes(one), 0);
    return tenant === undefined ? largest : { ...largest, tenant: { ...tenant, bytes } };
  }).sort((a, b) => ownerBytes(b) - ownerBytes(a));
}

function describeOwner({ name, bytes, tenant }: Use): string {
  const [quoted, size] = [JSON.stringify(name), formatBytes(bytes)];
  if (tenant === undefined) return `${quoted} (${size})`;
  return `${JSON.stringify(tenant.pattern)} of policy ${JSON.stringify(tenant.policy)} (${
    formatBytes(tenant.bytes)
  }, mostly ${tenant.data}; the largest is ${quoted} with ${size})`;
}

/** The reserves take most of a small disk, although it appears to be free. */
export const ENLARGE_DISKS = "enlarge the disks (on small disks, lower --disk-reserve-bytes)";
