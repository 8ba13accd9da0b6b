/**
 * The names of messages in a simulation. A body begins with a name that no other message has. Headers add to
 * it what has happened to the message: its schedule, its death, its replay.
 *
 * @module
 */

import type { Death } from "../../../queue/format/transfer.ts";
import { DeadLetterHeader, REPLAYED_FROM_HEADER, ScheduleHeader } from "../../../wire/mod.ts";

/** What is known of a message that died. */
export type KnownDeath = Pick<
  Death,
  "queue" | "partition" | "offset" | "deliveryCount" | "reason"
>;

/** The name of a message by its text and headers. */
export function nameOfMessage(text: string, headers: { readonly [name: string]: string }): string {
  const end = text.indexOf(" ");
  const body = end < 0 ? text : text.slice(0, end);
  const dueAt = headers[ScheduleHeader.dueAt];
  const own = dueAt === undefined ? body : `${body}@${dueAt}`;
  const from = headers[REPLAYED_FROM_HEADER];
  const name = from === undefined ? own : nameOfReplay(own, from);
  const queue = headers[DeadLetterHeader.queue];
  if (queue === undefined) return name;
  return nameOfDead(name, {
    queue,
    partition: Number(headers[DeadLetterHeader.partition]),
    offset: Number(headers[DeadLetterHeader.offset]),
    deliveryCount: Number(headers[DeadLetterHeader.deliveries]),
    reason: headers[DeadLetterHeader.reason] as Death["reason"],
  });
}

/** The name of a dead letter, which was `name` when it was alive. */
export function nameOfDead(name: string, death: KnownDeath): string {
  return `${name}†${death.reason}×${death.deliveryCount}@${originOfDeath(death)}`;
}

/** The name that a dead letter gets when it is alive again. */
export function nameOfAlive(name: string): string {
  return name.split("†")[0]!;
}

/** A name for use in the body of a new message. Only headers may bring the signs of a death and of a replay. */
export function nameInBody(name: string): string {
  return name.replaceAll("†", "‡").replaceAll("~", "^");
}

/** Where a message was when it died. */
export function originOfDeath({ queue, partition, offset }: KnownDeath): string {
  return `${queue}/${partition}/${offset}`;
}

/** The name of a replayed message, which was acked as `name`. */
export function nameOfReplay(name: string, from: string): string {
  const [alive = "", ...death] = name.split("†");
  return [`${alive.split("~")[0]}~${from}`, ...death].join("†");
}
