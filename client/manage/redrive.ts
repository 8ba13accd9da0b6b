/**
 * Brings dead letters back to the queues that they were in.
 *
 * Each goes back by an ack that publishes it to its old queue: one step. So if this is interrupted, each dead
 * letter was moved once or not at all. A dead letter that cannot go back stays, and holds up no other.
 *
 * @module
 */

import {
  deathNoteOf,
  ErrorCode,
  isRetryable,
  prefetchMax,
  withoutDeathNote,
} from "../../wire/mod.ts";
import { inTime } from "../../runtime/waiting.ts";
import { Consumer } from "../consume/consumer.ts";
import type { ClientCore } from "../cluster/core.ts";
import type { DeadLetterPlace } from "./dead_letter_place.ts";
import { ifThere, placeOfDead } from "./dead_letters.ts";
import type { Delivery, MessageToQueue } from "../consume/delivery.ts";
import { FlowMQError, RequestTimeoutError } from "../common/errors.ts";
import { formatMessageId, parseMessageId } from "../common/message_id.ts";
import { checkOptionNames, type OptionNames } from "../common/option_names.ts";
import { positive } from "../common/options.ts";
import { queueReport } from "./queue_report.ts";
import { QueueRoom } from "./queue_room.ts";

/** Settings of `Queue.redriveDeadLetters()` and `Queue.redrive()`. */
export interface RedriveOptions {
  /** The most to bring back: by priority, then the oldest first. @default {as many as there are when it begins} */
  readonly limit?: number | undefined;
  /** Brings them all to this queue. @default {the queue that each was in} */
  readonly to?: string | undefined;
  /** Only these, by the id that each had in its old queue, or has in the dead-letter queue. @default {all} */
  readonly ids?: readonly string[] | undefined;
}

const redriveOptionNames: OptionNames<RedriveOptions> = ["limit", "to", "ids"];

/** A dead letter that could not be brought back. */
export interface LeftDeadLetter {
  /** Its id in the dead-letter queue, as in `mail.dead/0/17`; if it was not found, the id that you gave. */
  readonly id: string;
  /** Why it stays. */
  readonly error: Error;
}

/** What `Queue.redriveDeadLetters()` did. */
export interface RedriveReport {
  /** How many messages are on their way back. */
  readonly moved: number;
  /** The dead letters that stay. */
  readonly left: readonly LeftDeadLetter[];
}

/** So many dead letters are moved at the same time. */
const UNDER_WAY_MAX = 1_000;

/**
 * Brings dead letters of a queue back, or of all queues that have theirs in this one.
 *
 * @param stallMs Gives up after this long without progress. A large redrive may take longer in total.
 */
export async function redriveDeadLetters(
  core: ClientCore,
  queue: string,
  options: RedriveOptions,
  stallMs?: number,
): Promise<RedriveReport> {
  checkOptionNames("redrive", options, redriveOptionNames, redriveOptionNames);
  if (options.limit !== undefined && options.limit !== Infinity) positive("limit", options.limit);
  const redrive = new Redrive(core, options);
  const running = redrive.run(queue);
  if (stallMs === undefined) return await running;
  for (;;) {
    const before = redrive.progress;
    const report = await inTime(running, core.runtime.clock, stallMs, undefined);
    if (report !== undefined) return report;
    if (redrive.progress > before) continue;
    const what = `redrive the dead letters of queue ${JSON.stringify(queue)}`;
    const error = new RequestTimeoutError(what, stallMs, { maybeApplied: true });
    redrive.abort(error);
    throw error;
  }
}

/** One redrive, from the first dead letter to the last. */
class Redrive {
  readonly #core: ClientCore;
  readonly #to: string | undefined;
  /** The ids that were asked for and not found yet; `undefined` for all dead letters. */
  readonly #wanted: Set<string> | undefined;
  readonly #limit: number;
  readonly #rooms = new Map<string, QueueRoom>();
  readonly #left: LeftDeadLetter[] = [];
  readonly #moves = new Set<Promise<void>>();
  #moved = 0;
  #taken = 0;
  /** Set when the cluster fails, so that no other dead letter can be moved either. */
  #failure: { readonly reason: unknown } | undefined;
  #place!: DeadLetterPlace;
  #consumer: Consumer | undefined;
  /** How many messages the consumer may hold of each partition. */
  #allowed = 0;
  readonly #kept = new Map<number, number>();

  constructor(core: ClientCore, { limit = Infinity, to, ids }: RedriveOptions) {
    for (const id of ids ?? []) {
      if (parseMessageId(id) !== undefined) continue;
      throw new TypeError(
        `Cannot bring ${JSON.stringify(id)} back as that is no id: it takes QUEUE/PARTITION/OFFSET`,
      );
    }
    this.#core = core;
    this.#limit = limit;
    this.#to = to;
    this.#wanted = ids && new Set(ids);
  }

  async run(queue: string): Promise<RedriveReport> {
    this.#place = await placeOfDead(this.#core, queue);
    const { queue: deadQueue } = this.#place;
    const dead = await ifThere(queueReport(this.#core, deadQueue), undefined);
    if (dead !== undefined && dead.ready > 0 && !this.#isDone) {
      const prefetch = Math.min(this.#limit, UNDER_WAY_MAX);
      this.#allowed = Math.max(1, Math.floor(prefetch / dead.partitions.length));
      const consumer = new Consumer(this.#core, deadQueue, { drain: true, prefetch });
      this.#consumer = consumer;
      try {
        for (let seen = 0; seen < dead.ready && !this.#isDone; seen++) {
          const { value: delivery } = await consumer.next();
          if (delivery === undefined) break;
          await this.#take(delivery);
        }
      } finally {
        await Promise.all(this.#moves);
        await consumer.close();
      }
      if (this.#failure !== undefined) throw this.#failure.reason;
    }
    for (const id of this.#wanted ?? []) this.#left.push({ id, error: missingError(id) });
    return { moved: this.#moved, left: this.#left };
  }

  /** Grows with each dead letter that is examined or moved. */
  get progress(): number {
    return this.#taken + this.#moved;
  }

  abort(reason: Error): void {
    this.#failure ??= { reason };
    this.#consumer?.stop();
  }

  get #isDone(): boolean {
    return this.#failure !== undefined || this.#wanted?.size === 0 ||
      this.#moved + this.#moves.size >= this.#limit;
  }

  async #take(delivery: Delivery): Promise<void> {
    this.#taken++;
    if (!this.#isWanted(delivery)) return this.#keep(delivery);
    const target = this.#to ?? deathNoteOf(delivery.headers)?.queue;
    const error = target === undefined
      ? homelessError(delivery)
      : await this.#roomIn(target).take(delivery.body.length);
    if (error !== undefined) return this.#leave(delivery, error);
    const move = delivery.ack({ publish: [movedMessage(delivery, target!)] }).then(
      () => void this.#moved++,
      (error) => this.#leave(delivery, error),
    ).finally(() => this.#moves.delete(move));
    this.#moves.add(move);
  }

  #isWanted({ id, headers }: Delivery): boolean {
    if (!this.#place.has({ headers })) return false;
    if (this.#wanted === undefined) return true;
    const death = deathNoteOf(headers);
    // A dead letter may be named by both of its ids: delete both.
    const isById = this.#wanted.delete(id);
    return death !== undefined && this.#wanted.delete(formatMessageId(death)) || isById;
  }

  #roomIn(queue: string): QueueRoom {
    let room = this.#rooms.get(queue);
    if (room === undefined) {
      room = new QueueRoom(this.#core, queue, () => Promise.all(this.#moves));
      this.#rooms.set(queue, room);
    }
    return room;
  }

  #leave(delivery: Delivery, error: Error): void {
    if (isOfCluster(error)) return this.abort(error);
    this.#left.push({ id: delivery.id, error });
    this.#keep(delivery);
  }

  /**
   * Holds a dead letter that stays until the end: given back, it would come again. The consumer needs room
   * for others beside it.
   */
  #keep({ partition }: Delivery): void {
    const kept = (this.#kept.get(partition) ?? 0) + 1;
    this.#kept.set(partition, kept);
    if (kept >= prefetchMax) this.#consumer!.stop();
    if (kept * 2 < this.#allowed || this.#allowed >= prefetchMax) return;
    this.#allowed = Math.min(this.#allowed * 2, prefetchMax);
    this.#consumer!.allow(this.#allowed);
  }
}

/** Whether the cluster fails, so that no other dead letter could be moved either. */
function isOfCluster(error: unknown): boolean {
  return error instanceof FlowMQError &&
    (isRetryable(error.code) && error.code !== ErrorCode.queueFull ||
      error.code === ErrorCode.requestTimeout || error.code === ErrorCode.clientClosed);
}

function movedMessage(delivery: Delivery, queue: string): MessageToQueue {
  const { key, headers, body, options: { priority } } = delivery;
  const own = withoutDeathNote(headers);
  const ttlMs = deathNoteOf(headers)?.ttlMs;
  return {
    queue,
    body,
    create: false,
    ...(key === undefined ? {} : { key }),
    ...(Object.keys(own).length === 0 ? {} : { headers: own }),
    ...(priority === undefined ? {} : { priority }),
    ...(ttlMs === undefined ? {} : { ttlMs }),
  };
}

function homelessError({ id }: Delivery): TypeError {
  return new TypeError(
    `Cannot bring ${id} back as it does not say where it was: say where it is to go`,
  );
}

function missingError(id: string): FlowMQError {
  return new FlowMQError(
    `Cannot bring ${id} back as no such dead letter waits: it is gone, or a consumer has it`,
    { code: ErrorCode.messageNotFound },
  );
}
