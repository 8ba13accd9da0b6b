/**
 * Message names in a simulation. Each body starts with a unique name. Headers extend the name with
 * the message's history: its schedule, dead-lettering and replay.
 *
 * @module
 */

import type { DeadLetterRecord } from "../../../format/transfer.ts";
import { DeadLetterHeader, REPLAYED_FROM_HEADER, ScheduleHeader } from "../../../lib/wire/mod.ts";

/** What is known about a dead-lettered message. */
export type DeadLetterInfo = Pick<
  DeadLetterRecord,
  "queue" | "partition" | "offset" | "deliveryCount" | "reason"
>;

/** Derives a message's name from its body and headers. */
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
    reason: headers[DeadLetterHeader.reason] as DeadLetterRecord["reason"],
  });
}

/** The name of the dead letter of the message `name`. */
export function nameOfDead(name: string, death: DeadLetterInfo): string {
  return `${name}†${death.reason}×${death.deliveryCount}@${deadLetterOrigin(death)}`;
}

/** The name of a dead letter after a redrive. */
export function nameOfAlive(name: string): string {
  return name.split("†")[0]!;
}

/**
 * Escapes a name for the body of a new message. Only headers may add the dead-letter and replay
 * markers.
 */
export function nameInBody(name: string): string {
  return name.replaceAll("†", "‡").replaceAll("~", "^");
}

/** The location of a message when it was dead-lettered. */
export function deadLetterOrigin({ queue, partition, offset }: DeadLetterInfo): string {
  return `${queue}/${partition}/${offset}`;
}

/** The name of the replay of the acked message `name`, whose original location is `from`. */
export function nameOfReplay(name: string, from: string): string {
  const [alive = "", ...death] = name.split("†");
  return [`${alive.split("~")[0]}~${from}`, ...death].join("†");
}
