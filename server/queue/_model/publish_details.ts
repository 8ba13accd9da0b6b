/**
 * The keys, headers and options of the messages that a step publishes.
 *
 * @module
 */

import type { MessageDetails, PublishDetails } from "../../../format/commands.ts";
import type { MessageLabels } from "../../../format/feeds.ts";

/** Builds the per-message fields of a command. */
export function publishDetails(
  details: readonly MessageDetails[] | undefined,
): { details?: PublishDetails; labels: MessageLabels; keys?: MessageLabels } {
  const labels = labelsOf(details ?? []);
  if (details === undefined) return { labels };
  const hasOptions = details.some(({ key: _, ...options }) => Object.keys(options).length > 0);
  return {
    details: { hasOptions, at: (position) => details[position] ?? {} },
    labels,
    keys: labels,
  };
}

/**
 * Builds the keys and headers for fan-out. Messages with a priority get a header, for the header
 * filters to match.
 */
export function labelsOf(details: readonly MessageDetails[]): MessageLabels {
  const keyOf = (position: number) => details[position]?.key;
  return {
    keyOf,
    headersOf: (position) => details[position]?.priority === undefined ? {} : { kind: "urgent" },
    partitionOf(position, partitions) {
      const key = keyOf(position);
      return key === undefined ? undefined : key.charCodeAt(0) % partitions;
    },
  };
}
