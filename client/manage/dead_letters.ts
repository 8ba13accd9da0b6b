/**
 * Lists, scans and removes the dead letters of a queue. For redrive, see `redrive.ts`.
 *
 * @module
 */

import type { ClientCore } from "../cluster/core.ts";
import { ErrorCode, parseDeadLetterHeaders } from "../../lib/wire/mod.ts";
import { FlowMQError, hasCode, ifQueueExists, QueueNotFoundError } from "../common/errors.ts";
import { checkOptionNames } from "../common/option_names.ts";
import { limitOf, type WaitOptions } from "../common/options.ts";
import { decodeText } from "../consume/received_message.ts";
import { valueOf } from "../typed/type_mark.ts";
import {
  type DeadLetterLocation,
  inEachLocation,
  locateDeadLetters,
} from "../jobs/dead_letter_location.ts";
import {
  asPublished,
  briefly,
  type IncomingMessage,
  incomingMessages,
  type IncomingReport,
} from "./incoming.ts";
import {
  findMessage,
  messagePlace,
  type MessagePrecondition,
  removeMessage,
} from "./message_by_id.ts";
import { peekBackward, type PeekedMessage, type PeekOptions, peekQueue } from "./peek.ts";
import { checkNoSelection, purgeQueue } from "./purge_queue.ts";
import { queueActivity, queueReport } from "./queue_report.ts";
import type { LeftDeadLetter } from "./redrive_tally.ts";
import { ignoreCodes } from "./ignore_codes.ts";

/**
 * A message in a dead-letter queue. `death` is `undefined` if it was published there directly
 * instead of being dead-lettered.
 */
export interface DeadLetter extends IncomingMessage {
  /**
   * The id in the dead-letter queue, such as `mail.dead/0/17`. Accepted by `Client.message()` and
   * by a redrive's `ids`.
   */
  readonly id: string;
  /** Its offset in the dead-letter queue. */
  readonly offset: number;
  /** The value that was published. No schema is applied. */
  readonly value: unknown;
  /** The body as a string. Throws a `TypeError` if it is not UTF-8. */
  text(): string;
}

/**
 * Data is in own fields and methods are not, so that a dead letter can be spread, cloned and
 * published again.
 */
class ListedDeadLetter implements DeadLetter {
  readonly id: string;
  readonly offset: number;
  readonly death: DeadLetter["death"];
  readonly key: DeadLetter["key"];
  readonly headers: DeadLetter["headers"];
  readonly body: Uint8Array;
  declare readonly typeMark?: string;

  constructor(message: PeekedMessage) {
    const { death, key, headers, body, typeMark } = asPublished(message);
    this.id = message.id;
    this.offset = message.offset;
    this.death = death;
    this.key = key;
    this.headers = headers;
    this.body = body;
    if (typeMark !== undefined) this.typeMark = typeMark;
  }

  get value(): unknown {
    return valueOf(this);
  }

  text(): string {
    return decodeText(this, this.body);
  }
}

/** Options for `Queue.deadLetters()`. */
export interface DeadLettersOptions {
  /** The maximum number of dead letters to return, oldest first. @default {all} */
  readonly limit?: number | undefined;
}

/** The number of concurrent removals. */
const REMOVAL_CONCURRENCY = 100;

/** Lists the oldest dead letters. Empty if the dead-letter queue does not exist. */
export async function listDeadLetters(
  core: ClientCore,
  queue: string,
  options: DeadLettersOptions,
): Promise<DeadLetter[]> {
  checkOptionNames<DeadLettersOptions>("list dead letters", options, ["limit"]);
  const limit = limitOf("limit", options.limit);
  const deadLetters: DeadLetter[] = [];
  for await (const message of peekDeadLetters(core, await locateDeadLetters(core, queue), {})) {
    deadLetters.push(new ListedDeadLetter(message));
    if (deadLetters.length === limit) break;
  }
  return deadLetters;
}

/**
 * The position of a backward scan: for each unfinished partition, by its id, the offset below which
 * to continue.
 */
export type ScanCursor = ReadonlyMap<number, number>;

/** The page size of a scan, which is divided among the partitions of a dead-letter queue. */
const SCAN_PAGE = 500;

/**
 * Scans a queue's dead-letter queues, the newest message first, until `visit` returns `false`.
 *
 * @param visit Also called for other queues' messages in a shared dead-letter queue (`isOwn` is
 *   false), so that it can bound the work.
 * @param hold Tracks the memory of buffered pages; see `peekQueue()`.
 * @returns Where to continue; empty at the end.
 */
export async function scanDeadLetters(
  core: ClientCore,
  queue: string,
  cursor: ScanCursor | undefined,
  visit: (message: PeekedMessage, isOwn: boolean, queueId: number) => boolean,
  wait: WaitOptions,
  hold?: (bytes: number) => void,
): Promise<ScanCursor> {
  const lanes =
    (await inEachLocation(await locateDeadLetters(core, queue, wait), async (location) => {
      const info = await ifQueueExists(
        core.queues.refresh(location.queue, wait, "consume"),
        undefined,
      );
      if (info === undefined) return [];
      const { id: queueId, partitions } = info;
      const options = { ...wait, pageSize: Math.ceil(SCAN_PAGE / partitions.length) };
      return await Promise.all(partitions.map(async (partition) => {
        const first = { queue: location.queue, partition: partition.number, offset: 0 };
        const end = cursor === undefined
          ? (await findMessage(core, first, wait)).nextOffset
          : cursor.get(partition.id) ?? 0;
        const messages = peekBackward(core, location.queue, partition, end, options, hold);
        return {
          place: location,
          queueId,
          id: partition.id,
          messages,
          head: (await messages.next()).value,
        };
      }));
    })).flat();
  for (let isWanted = true; isWanted;) {
    let newest: typeof lanes[number] | undefined;
    for (const lane of lanes) {
      if (!lane.head) continue;
      if (!newest?.head || lane.head.publishedAtMs >= newest.head.publishedAtMs) newest = lane;
    }
    if (!newest?.head) break;
    isWanted = visit(newest.head, newest.place.has(newest.head), newest.queueId);
    newest.head = (await newest.messages.next()).value;
  }
  return new Map(lanes.flatMap(({ id, head }) => head ? [[id, head.offset + 1]] : []));
}

/**
 * Deletes dead letters of a queue by their ids in the dead-letter queue. Each id is either counted
 * in `deleted` or listed in `left` with its error.
 *
 * @throws If the user lacks permission, or the cluster does not respond. Some dead letters may have
 *   been deleted.
 */
export async function deleteDeadLetters(
  core: ClientCore,
  queue: string,
  ids: readonly string[],
  wait: WaitOptions,
  precondition?: MessagePrecondition,
): Promise<{ deleted: number; left: LeftDeadLetter[] }> {
  const deadLetters = [...new Set(ids)].map((id) => ({ id, at: messagePlace(id) }));
  const current = await locateDeadLetters(core, queue, wait);
  const left: LeftDeadLetter[] = [];
  let deleted = 0;
  const remove = async ({ id, at }: typeof deadLetters[number]): Promise<void> => {
    const location = [current, current.former].find((one) => one?.queue === at.queue);
    try {
      let isOwn = location !== undefined;
      if (location?.only !== undefined) {
        const { message } = await findMessage(core, at, wait);
        isOwn = message !== undefined && location.has(message);
      }
      if (isOwn && await removeMessage(core, at, wait, precondition) !== "gone") {
        return void deleted++;
      }
      const problem = `queue ${JSON.stringify(queue)} has no such dead letter`;
      throw new FlowMQError(`Cannot delete ${id}: ${problem}`, { code: ErrorCode.messageNotFound });
    } catch (error) {
      const { messageLeased, messageNotFound, partitionNotFound, queueNotFound } = ErrorCode;
      if (hasCode(error, messageLeased, messageNotFound, partitionNotFound, queueNotFound)) {
        return void left.push({ id, error });
      }
      if (deleted === 0 || !(error instanceof FlowMQError)) throw error;
      const progress = `Failed after deleting at least ${deleted} dead letters`;
      throw new FlowMQError(`${progress}: ${error.message}`, {
        code: error.code,
        maybeApplied: true,
        cause: error,
      });
    }
  };
  for (let i = 0; i < deadLetters.length; i += REMOVAL_CONCURRENCY) {
    await Promise.all(deadLetters.slice(i, i + REMOVAL_CONCURRENCY).map(remove));
  }
  return { deleted, left };
}

/**
 * Deletes the dead letters of a queue, and returns their number.
 *
 * @param untilMs Messages that were dead-lettered later are kept, which makes a retry safe.
 */
export async function purgeDeadLetters(
  core: ClientCore,
  queue: string,
  options: WaitOptions,
  untilMs: number = Infinity,
): Promise<number> {
  checkNoSelection(options);
  const location = await locateDeadLetters(core, queue, options);
  // Purge the current dead-letter queue first, so that dead letters that arrive there while the
  // former one is purged are kept.
  const count = location.only === undefined && untilMs === Infinity
    ? await purgeWithParked(core, queue, location.queue, options)
    : await purgeLocation(core, location, options, untilMs);
  const counts = await inEachLocation(
    location,
    async (one) => one === location ? count : await purgeLocation(core, one, options, untilMs),
  );
  return counts.reduce((sum, count) => sum + count, 0);
}

/**
 * Purges an unshared dead-letter queue. Each purge frees the outbox for more of the dead letters
 * that are parked in the source, so it repeats while those decrease.
 */
async function purgeWithParked(
  core: ClientCore,
  source: string,
  deadQueue: string,
  options: WaitOptions,
): Promise<number> {
  let purged = 0;
  for (let before = Infinity;;) {
    const parked = await countParked(core, source, deadQueue, options);
    purged += await ifQueueExists(purgeQueue(core, deadQueue, options), 0);
    if (parked === 0 || parked >= before) return purged;
    before = parked;
  }
}

/**
 * Returns 0 for a source that is deleted, hidden or unreachable, which must not prevent a purge.
 */
async function countParked(
  core: ClientCore,
  source: string,
  deadQueue: string,
  options: WaitOptions,
): Promise<number> {
  const { queueNotFound, permissionDenied, requestTimeout } = ErrorCode;
  const partitions = await queueActivity(core, source, briefly(core, options))
    .catch(ignoreCodes(queueNotFound, permissionDenied, requestTimeout)) ?? [];
  return partitions.reduce(
    (sum, { parked }) => sum + (parked?.queue === deadQueue ? parked.count : 0),
    0,
  );
}

/** The dead letters of a queue, by where they are. */
export interface DeadLetterCounts {
  /** Still in the source queue, waiting for outbox capacity. */
  readonly parked: number;
  readonly incoming: IncomingReport;
  /** In a dead-letter queue, and not leased. */
  readonly stored: number;
  readonly leased: number;
}

/**
 * Counts in the order in which dead letters move, so that none is missed. It reads the stored ones.
 */
export async function countDeadLetters(
  core: ClientCore,
  source: string,
  location: DeadLetterLocation,
): Promise<DeadLetterCounts> {
  const parked = await countParked(core, source, location.queue, {});
  const incoming = await incomingMessages(core, location.queue, {
    limit: 0,
    diedIn: location.only,
  });
  const counts = { stored: 0, leased: 0 };
  try {
    for await (const { state } of peekDeadLetters(core, location, {})) {
      counts[state === "leased" ? "leased" : "stored"]++;
    }
  } catch (error) {
    // A purge needs no permission to read them.
    if (!hasCode(error, ErrorCode.permissionDenied)) throw error;
  }
  return { parked, incoming, ...counts };
}

async function purgeLocation(
  core: ClientCore,
  location: DeadLetterLocation,
  options: WaitOptions,
  untilMs: number,
): Promise<number> {
  if (location.only === undefined && untilMs === Infinity) {
    return await ifQueueExists(purgeQueue(core, location.queue, options), 0);
  }
  // A filtered purge removes messages one by one, which is slow. Record where each partition ends
  // now, so that dead letters that arrive in the meantime are kept.
  const report = await ifQueueExists(
    queueReport(core, location.queue, options, "manage"),
    undefined,
  );
  const ends = new Map(
    report?.partitions.map(({ partition, published }) => [partition, published]),
  );
  let purged = 0;
  let removals: Promise<void>[] = [];
  for await (const message of peekLocation(core, location, options)) {
    // Like an unfiltered purge, skip leased messages.
    if (message.state === "leased" || message.offset >= (ends.get(message.partition) ?? 0)) {
      continue;
    }
    if ((parseDeadLetterHeaders(message.headers)?.atMs ?? message.publishedAtMs) > untilMs) {
      continue;
    }
    removals.push(
      removeMessage(core, message, options).then(
        (removal) => void (purged += removal === "gone" ? 0 : 1),
        ignoreCodes(ErrorCode.messageLeased),
      ),
    );
    if (removals.length < REMOVAL_CONCURRENCY) continue;
    await Promise.all(removals);
    removals = [];
  }
  await Promise.all(removals);
  return purged;
}

/**
 * Reads the dead letters of a queue, those in its former dead-letter queue first. For `hold`, see
 * `peekQueue()`.
 */
export async function* peekDeadLetters(
  core: ClientCore,
  location: DeadLetterLocation,
  options: PeekOptions,
  hold?: (bytes: number) => void,
): AsyncGenerator<PeekedMessage, void> {
  try {
    if (location.former !== undefined) yield* peekLocation(core, location.former, options, hold);
  } catch (error) {
    if (!hasCode(error, ErrorCode.permissionDenied)) throw error;
  }
  yield* peekLocation(core, location, options, hold);
}

async function* peekLocation(
  core: ClientCore,
  location: DeadLetterLocation,
  options: PeekOptions,
  hold?: (bytes: number) => void,
): AsyncGenerator<PeekedMessage, void> {
  try {
    for await (const message of peekQueue(core, location.queue, options, hold)) {
      if (location.has(message)) yield message;
    }
  } catch (error) {
    // A missing dead-letter queue counts as empty, because it is only created with the first dead
    // letter.
    if (!(error instanceof QueueNotFoundError)) throw error;
  }
}
