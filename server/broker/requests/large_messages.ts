/**
 * Keeps messages above 8 MiB out of the log until all nodes can read the frames that carry them.
 *
 * @module
 */

import { FEATURES, hasFeature } from "../../queue/mod.ts";
import { type Frame, legacyLimits, type WireLimits } from "../../../lib/wire/mod.ts";
import { rejectTooLarge } from "../clients/responses.ts";
import type { ClientLink } from "../cluster/client_link.ts";
import type { Shard } from "../shard/shard.ts";
import { rejectUnsupported } from "./shard_call.ts";

/** The limits that apply at a shard's feature level. */
export function limitsAtLevel({ machine }: Shard, limits: WireLimits): WireLimits {
  const { messageBytesMax } = legacyLimits;
  const isCapped = limits.messageBytesMax > messageBytesMax &&
    !hasFeature(machine.level, "largeMessages");
  return isCapped ? { ...limits, messageBytesMax } : limits;
}

/**
 * Rejects a batch with an oversized message. The error is retryable if the level is about to allow
 * it.
 */
export function rejectOversized(
  link: ClientLink,
  frame: Frame,
  shard: Shard,
  position: number,
  limits: Pick<WireLimits, "messageBytesMax">,
): void {
  const mayFitSoon = limits.messageBytesMax === legacyLimits.messageBytesMax &&
    !hasFeature(shard.machine.level, "largeMessages") &&
    (!shard.hasBegunTerm || shard.clusterFacts.includes(FEATURES.largeMessages));
  if (mayFitSoon) rejectUnsupported(link, frame, shard, "largeMessages");
  else rejectTooLarge(link, frame, position, limits);
}

/**
 * Rejects a request that an older follower could not receive as a log entry. Returns whether it
 * did.
 */
export function rejectLargeFrame(link: ClientLink, frame: Frame, shard: Shard): boolean {
  const fits = frame.payload.length <= legacyLimits.frameBytesMax ||
    hasFeature(shard.machine.level, "largeMessages");
  if (!fits) rejectOversized(link, frame, shard, 0, legacyLimits);
  return !fits;
}
