/**
 * Reads the messages of a queue without consuming them.
 *
 * @module
 */

import type {
  KeyBlockReport,
  LeaseReport,
  LiveState,
  PartitionInfo,
  PeekedPage,
  PeekedRecord,
  SeenState,
} from "../../lib/wire/mod.ts";
import type { ClientCore } from "../cluster/core.ts";
import { MessageMemory } from "../common/message_memory.ts";
import type { OptionNames } from "../common/option_names.ts";
import { epochMsOf, waitOf, waitOptionNames, type WaitOptions } from "../common/options.ts";
import { partitionOf } from "../cluster/partitions.ts";
import { ReceivedMessage } from "../consume/received_message.ts";
import { parseJson } from "../typed/parse_json.ts";

const FIRST_PAGE_BYTES = 1 << 20;

/** Filters for `Queue.peek()`. By default, all messages in the queue are returned. */
export interface PeekOptions extends WaitOptions {
  /** Only messages in this state. */
  readonly state?: LiveState | undefined;
  /** Only messages with this key. */
  readonly key?: string | undefined;
  /** Only messages in this partition. */
  readonly partition?: number | undefined;
  /** The offset to start at in each partition. @default {0} */
  readonly offset?: number | undefined;
  /** Only messages published at or after this time. A number is milliseconds since the epoch. */
  readonly from?: Date | number | undefined;
  /** Only messages published before this time. A number is milliseconds since the epoch. */
  readonly to?: Date | number | undefined;
  /** The number of messages to fetch per request, up to 1,000. @default {100} */
  readonly pageSize?: number | undefined;
}

/** The names of {@linkcode PeekOptions}. */
export const peekOptionNames: OptionNames<PeekOptions> = [
  "state",
  "key",
  "partition",
  "offset",
  "from",
  "to",
  "pageSize",
  ...waitOptionNames,
];

interface InternalPeekOptions extends PeekOptions {
  /** Receives the messages that no node can read. Without it, they fail the peek. */
  readonly onCorrupt?: (partition: number, offset: number) => void;
}

/** A message and its state at the time of the peek. */
export class PeekedMessage extends ReceivedMessage {
  /** The queue name. */
  readonly queue: string;
  /** The partition, from 0. */
  readonly partition: number;
  /** The offset in the partition. */
  readonly offset: number;
  /** The message state. It can be `acked` only for a message that was looked up by id. */
  readonly state: SeenState;
  /** The number of deliveries so far, including the current one. */
  readonly deliveryCount: number;
  /** The Raft term of the log entry that holds the message. */
  readonly term: number;
  /** The index of the log entry that holds the message. */
  readonly index: number;
  /** The publish time on the leader's clock, in milliseconds since the epoch. */
  readonly publishedAtMs: number;
  /** The lease holder and expiry, if the message is leased. */
  readonly lease: LeaseReport | undefined;
  /** When the current delivery began, if the message is leased. */
  readonly startedAtMs: number | undefined;
  /** The last value of `job.progress()`, if any. */
  readonly progress: unknown;
  /**
   * The progress as it is stored.
   *
   * @ignore
   */
  readonly progressJson: string | undefined;
  /** When a delayed message becomes ready, in milliseconds since the epoch. */
  readonly dueAtMs: number | undefined;
  /** When its TTL expires, in milliseconds since the epoch. */
  readonly expiresAtMs: number | undefined;
  /**
   * For a message with a deduplication key (`unique`): whether the key is still in effect, and for
   * how long.
   */
  readonly uniqueTime: PeekedRecord["uniqueTime"];
  /** Why a ready message is held back by key order or a rate limit, if it is. */
  readonly block: KeyBlockReport | undefined;

  /**
   * `Queue.peek()` creates peeked messages.
   *
   * @ignore
   */
  constructor(queue: string, partition: number, peeked: PeekedRecord) {
    super(new MessageMemory(peeked.record), 0, peeked.record.length);
    this.queue = queue;
    this.partition = partition;
    this.offset = peeked.offset;
    this.state = peeked.state;
    this.deliveryCount = peeked.deliveryCount;
    this.term = peeked.term;
    this.index = peeked.index;
    this.publishedAtMs = peeked.publishedAtMs;
    this.lease = peeked.lease;
    this.startedAtMs = peeked.startedAtMs;
    this.progress = peeked.progress === undefined ? undefined : parseJson(peeked.progress);
    this.progressJson = peeked.progress;
    this.dueAtMs = peeked.dueAtMs;
    this.expiresAtMs = peeked.expiresAtMs;
    this.block = peeked.block;
    this.uniqueTime = peeked.uniqueTime;
  }
}

/**
 * Reads the messages of a queue without consuming them, oldest first across all partitions.
 *
 * @param hold Tracks memory: called with the size of each page that is buffered, and with the
 *   negative size when it is freed. It may throw to enforce a limit. If given, `pageSize` is
 *   divided among the partitions.
 */
export async function* peekQueue(
  core: ClientCore,
  name: string,
  options: InternalPeekOptions,
  hold?: (bytes: number) => void,
): AsyncGenerator<PeekedMessage, void> {
  const { partitions } = await core.queues.refreshQueueOnly(name, waitOf(options), "consume");
  const wanted = options.partition;
  const chosen = wanted === undefined ? partitions : [partitionOf({ name, partitions }, wanted)];
  const { pageSize = 100 } = options;
  const count = hold === undefined ? pageSize : Math.ceil(pageSize / chosen.length);
  // Reserve memory before reading, so that a caller over its limit is rejected without a read.
  hold?.(FIRST_PAGE_BYTES);
  const heads = await Promise.all(chosen.map(async (partition) => {
    const messages = peekPartition(core, name, partition, { ...options, pageSize: count }, hold);
    return { messages, next: await messages.next() };
  }));
  hold?.(-FIRST_PAGE_BYTES);
  for (;;) {
    let first: typeof heads[number] | undefined;
    for (const head of heads) {
      if (head.next.done) continue;
      const isOlder = first === undefined ||
        head.next.value.publishedAtMs < (first.next.value as PeekedMessage).publishedAtMs;
      if (isOlder) first = head;
    }
    if (first === undefined) return;
    yield first.next.value as PeekedMessage;
    first.next = await first.messages.next();
  }
}

/** Charges each page until the next arrives, because a suspended generator still refers to it. */
function pageKeeper(hold: ((bytes: number) => void) | undefined): (page?: PeekedPage) => void {
  let reservedBytes = 0;
  return (page) => {
    const bytes = page?.messages.reduce((sum, { record }) => sum + record.length, 0) ?? 0;
    hold?.(bytes - reservedBytes);
    reservedBytes = bytes;
  };
}

async function* peekPartition(
  core: ClientCore,
  name: string,
  { id, number, shard }: PartitionInfo,
  options: InternalPeekOptions & { readonly pageSize: number },
  hold: ((bytes: number) => void) | undefined,
): AsyncGenerator<PeekedMessage, void> {
  const { state, key, from, to, pageSize, onCorrupt } = options;
  const what = `peek at queue ${JSON.stringify(name)}`;
  const query = {
    kind: "peek",
    partitionId: id,
    count: pageSize,
    ...(state === undefined ? {} : { state }),
    ...(key === undefined ? {} : { key }),
    ...(from === undefined ? {} : { fromMs: epochMsOf("from", from) }),
    ...(to === undefined ? {} : { toMs: epochMsOf("to", to) }),
    ...(onCorrupt && { skipsCorrupt: true }),
  } as const;
  const keep = pageKeeper(hold);
  let next: number | undefined = options.offset ?? 0;
  while (next !== undefined) {
    const request = { ...query, fromOffset: next };
    const page: PeekedPage = await core.shards.request(what, request, waitOf(options), shard);
    keep(page);
    for (const offset of page.corrupt ?? []) onCorrupt?.(number, offset);
    for (const message of page.messages) yield new PeekedMessage(name, number, message);
    next = page.nextOffset;
  }
  keep();
}

/**
 * {@linkcode peekBackward} widens its window of offsets only while the last page was smaller than
 * this.
 */
const WINDOW_BYTES_SOFT = 256 * 1024;

/**
 * Reads the messages of a partition below the offset `end`, newest first. Nodes only read forward,
 * so this reads windows of offsets, which widen over gaps and narrow until they fit into one page.
 *
 * @param hold Tracks the memory of buffered pages; see `peekQueue()`.
 */
export async function* peekBackward(
  core: ClientCore,
  name: string,
  { id: partitionId, number, shard }: PartitionInfo,
  end: number,
  options: WaitOptions & { readonly pageSize: number },
  hold?: (bytes: number) => void,
): AsyncGenerator<PeekedMessage, void> {
  const what = `peek at queue ${JSON.stringify(name)}`;
  const { pageSize } = options;
  const keep = pageKeeper(hold);
  for (let width = pageSize; end > 0;) {
    const fromOffset = Math.max(0, end - width);
    const count = Math.min(pageSize, end - fromOffset);
    const request = { kind: "peek", partitionId, fromOffset, count } as const;
    const page: PeekedPage = await core.shards.request(what, request, waitOf(options), shard);
    keep(page);
    if ((page.nextOffset ?? end) < end) {
      width = Math.ceil((end - fromOffset) / 2);
      continue;
    }
    const messages = page.messages.filter(({ offset }) => offset < end).reverse();
    const bytes = messages.reduce((sum, { record }) => sum + record.length, 0);
    for (const message of messages) yield new PeekedMessage(name, number, message);
    end = fromOffset;
    if (messages.length <= pageSize / 2 && bytes < WINDOW_BYTES_SOFT) {
      width = Math.min(2 * width, end);
    }
  }
  keep();
}
