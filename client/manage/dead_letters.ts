/**
 * Looks at the dead letters of a queue, and removes them. `redrive.ts` brings them back.
 *
 * @module
 */

import type { ClientCore } from "../cluster/core.ts";
import { ErrorCode } from "../../wire/mod.ts";
import { hasCode, QueueNotFoundError } from "../common/errors.ts";
import { checkOptionNames } from "../common/option_names.ts";
import { positive, type WaitOptions } from "../common/options.ts";
import { decodeText, valueOf } from "../consume/received_message.ts";
import { type DeadLetterPlace, deadLetterPlace, inEachPlace } from "./dead_letter_place.ts";
import { asPublished, type IncomingMessage } from "./incoming.ts";
import { removeMessage } from "./message_by_id.ts";
import { type PeekedMessage, type PeekOptions, peekQueue } from "./peek.ts";
import { purgeQueue } from "./purge_queue.ts";

/** A message in a dead-letter queue. `death` is `undefined` if it was published to that queue. */
export interface DeadLetter extends IncomingMessage {
  /** Its id in the dead-letter queue, as in `mail.dead/0/17`: for `Client.message()`, and for `ids` of a redrive. */
  readonly id: string;
  /** Its offset in the dead-letter queue. */
  readonly offset: number;
  /** The body parsed as JSON, or else as a string, or else as bytes. No schema is applied. */
  readonly value: unknown;
  /** The body as a string. Throws a `TypeError` if it is not UTF-8. */
  text(): string;
}

/** Data is in own fields and methods are not, so that a dead letter can be spread, cloned and published again. */
class ListedDeadLetter implements DeadLetter {
  readonly id: string;
  readonly offset: number;
  readonly death: DeadLetter["death"];
  readonly key: DeadLetter["key"];
  readonly headers: DeadLetter["headers"];
  readonly body: Uint8Array;

  constructor(message: PeekedMessage) {
    const { death, key, headers, body } = asPublished(message);
    this.id = message.id;
    this.offset = message.offset;
    this.death = death;
    this.key = key;
    this.headers = headers;
    this.body = body;
  }

  get value(): unknown {
    return valueOf(this);
  }

  text(): string {
    return decodeText(this, this.body);
  }
}

/** Settings of `Queue.deadLetters()`. */
export interface DeadLettersOptions {
  /** The most dead letters to show, the oldest first. @default {100} */
  readonly limit?: number | undefined;
}

/** So many dead letters are removed at the same time. */
const REMOVED_AT_ONCE = 100;

/** Finds out where the dead letters of a queue are. */
export function placeOfDead(
  core: ClientCore,
  queue: string,
  options: WaitOptions = {},
): Promise<DeadLetterPlace> {
  return deadLetterPlace(
    queue,
    async (name) => (await core.queues.refresh(name, options)).settings,
  );
}

/** Shows the oldest dead letters; none if there is no dead-letter queue. */
export async function listDeadLetters(
  core: ClientCore,
  queue: string,
  options: DeadLettersOptions,
): Promise<DeadLetter[]> {
  checkOptionNames<DeadLettersOptions>("look at dead letters", options, ["limit"]);
  const { limit = 100 } = options;
  positive("limit", limit);
  const letters: DeadLetter[] = [];
  for await (const message of peekDeadLetters(core, await placeOfDead(core, queue), {})) {
    letters.push(new ListedDeadLetter(message));
    if (letters.length === limit) break;
  }
  return letters;
}

/** Removes the dead letters of a queue, and gives their number. */
export async function purgeDeadLetters(
  core: ClientCore,
  queue: string,
  options: WaitOptions,
): Promise<number> {
  const place = await placeOfDead(core, queue, options);
  const counts = await inEachPlace(place, (one) => purgePlace(core, one, options));
  return counts.reduce((sum, count) => sum + count, 0);
}

async function purgePlace(
  core: ClientCore,
  place: DeadLetterPlace,
  options: WaitOptions,
): Promise<number> {
  if (place.only === undefined) return await ifThere(purgeQueue(core, place.queue, options), 0);
  let purged = 0;
  let removals: Promise<void>[] = [];
  for await (const message of peekPlace(core, place, options)) {
    // A purge leaves what consumers hold.
    if (message.state === "leased") continue;
    removals.push(
      removeMessage(core, message, options).then(
        (removal) => void (purged += removal === "gone" ? 0 : 1),
        (error) => {
          if (!hasCode(error, ErrorCode.messageLeased)) throw error;
        },
      ),
    );
    if (removals.length < REMOVED_AT_ONCE) continue;
    await Promise.all(removals);
    removals = [];
  }
  await Promise.all(removals);
  return purged;
}

/** Reads the dead letters of a queue, those in its former dead-letter queue first. For `hold`, see `peekQueue()`. */
export async function* peekDeadLetters(
  core: ClientCore,
  place: DeadLetterPlace,
  options: PeekOptions,
  hold?: (bytes: number) => void,
): AsyncGenerator<PeekedMessage, void> {
  try {
    if (place.former !== undefined) yield* peekPlace(core, place.former, options, hold);
  } catch (error) {
    if (!hasCode(error, ErrorCode.permissionDenied)) throw error;
  }
  yield* peekPlace(core, place, options, hold);
}

async function* peekPlace(
  core: ClientCore,
  place: DeadLetterPlace,
  options: PeekOptions,
  hold?: (bytes: number) => void,
): AsyncGenerator<PeekedMessage, void> {
  try {
    for await (const message of peekQueue(core, place.queue, options, hold)) {
      if (place.has(message)) yield message;
    }
  } catch (error) {
    // The dead-letter queue is created when the first message dies.
    if (!(error instanceof QueueNotFoundError)) throw error;
  }
}

/** Waits for an answer about a dead-letter queue; `none` if there is no such queue, as before the first death. */
export async function ifThere<T, N>(answer: Promise<T>, none: N): Promise<T | N> {
  try {
    return await answer;
  } catch (error) {
    if (!(error instanceof QueueNotFoundError)) throw error;
    return none;
  }
}
