/**
 * The headers by which a message joins a job batch, and by which a job names its batch.
 *
 * @module
 */

import {
  batchIdOfTicket,
  formatMembership,
  JobBatchHeader,
  type Membership,
  parseMembership,
} from "../../format/job_batch.ts";
import { showValue } from "../../lib/runtime/realms.ts";
import {
  argumentRangeError,
  argumentTypeError,
  checkHeaders,
  COMMAND_BOUNDS,
  encodeHeaders,
  type MessageHeaders,
} from "../../lib/wire/mod.ts";

/**
 * The membership of a message that is published with a ticket. Throws a `TypeError` for a bad one.
 */
export function membershipOf(ticket: string | undefined): Membership | undefined {
  if (ticket === undefined) return undefined;
  // The members of a batch usually arrive together.
  if (ticket === lastMembership?.ticket) return lastMembership;
  const membership = typeof ticket === "string" ? parseMembership(`0:${ticket}`) : undefined;
  if (membership !== undefined) return lastMembership = membership;
  const shown = typeof ticket === "string" ? JSON.stringify(ticket) : showValue(ticket);
  throw argumentTypeError(
    `Invalid batch ticket ${shown}: expected TOKEN:QUEUE/PARTITION/OFFSET, ` +
      "as returned when the batch was created",
  );
}

let lastMembership: Membership | undefined;

/**
 * The membership of the messages that a job adds to its batch; `undefined` if it is not a member.
 */
export function childMembership(parent: MessageHeaders): Membership | undefined {
  const own = parseMembership(parent[JobBatchHeader.member]);
  if (own === undefined) return undefined;
  const generation = own.generation + 1;
  if (generation < COMMAND_BOUNDS.batchGenerationsMax) return { ...own, generation };
  throw argumentRangeError(
    `Cannot add to batch ${batchIdOfTicket(own.ticket)}: it has reached its limit of ` +
      `${COMMAND_BOUNDS.batchGenerationsMax} generations of members. Continue in a new batch`,
  );
}

export function withMembership(headers: MessageHeaders, membership: Membership): MessageHeaders {
  return { ...checkHeaders(headers), [JobBatchHeader.member]: formatMembership(membership) };
}

const encodedMemberships = new WeakMap<Membership, Uint8Array>();

/** The encoded headers of a member that has no others. */
export function encodeMembership(membership: Membership): Uint8Array {
  let encoded = encodedMemberships.get(membership);
  if (encoded === undefined) {
    encodedMemberships.set(membership, encoded = encodeHeaders(withMembership({}, membership)));
  }
  return encoded;
}
