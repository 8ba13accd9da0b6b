/**
 * Detects misspelled `FLOWMQ_…` variables, which would otherwise be silently ignored.
 *
 * @module
 */

import { editDistance } from "../../lib/text/edit_distance.ts";

const prefix = "FLOWMQ_";

/** Variables that Kubernetes and Docker inject into containers when a service is named `flowmq`. */
const injectedByContainers =
  /^FLOWMQ_(.+_)?(SERVICE_(HOST|PORT)(_.+)?|PORT(_\d+_(TCP|UDP|SCTP)(_(PROTO|PORT|ADDR))?)?|NAME|ENV_.+)$/;

/**
 * Finds variables whose names are close to a known one. Other names are not reported, because
 * scripts define their own variables, such as `FLOWMQ_HOME`.
 *
 * @example
 * ```ts
 * import { assertEquals } from "@std/assert";
 *
 * const names = ["PATH", "FLOWMQ_SERVR", "FLOWMQ_HOME", "FLOWMQ_SERVICE_PORT"];
 * assertEquals(misspelledVariables(names, ["FLOWMQ_SERVER"]), [["FLOWMQ_SERVR", "FLOWMQ_SERVER"]]);
 * ```
 */
export function misspelledVariables(
  names: readonly string[],
  known: readonly string[],
): [name: string, meant: string][] {
  return names.flatMap((name) => {
    const isOurs = name.startsWith(prefix) && !known.includes(name) &&
      !injectedByContainers.test(name);
    const suggestion = isOurs ? nearest(name, known) : undefined;
    return suggestion === undefined ? [] : [[name, suggestion]];
  });
}

/**
 * Returns the closest known name. Allows only one edit per five characters after the prefix,
 * because short names are often similar by chance. Four characters allow a missing or swapped
 * one, but `HOST` is no misspelling of `POST`.
 */
function nearest(name: string, known: readonly string[]): string | undefined {
  const distanceMax = Math.floor((name.length - prefix.length) / 5);
  const distances = known.map((one) => ({ one, distance: editDistance(name, one) }));
  const lettersOf = (text: string): string => [...text].sort().join("");
  const isSlip = (one: string): boolean =>
    name.length - prefix.length === 4 &&
    (one.length > name.length || lettersOf(one) === lettersOf(name));
  return distances.filter(({ one, distance }) => distance <= (isSlip(one) ? 1 : distanceMax))
    .sort((a, b) => a.distance - b.distance)[0]?.one;
}
