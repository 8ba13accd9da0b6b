/**
 * Membership rules that nodes and the command line share. They are separate from `member_plan.ts`
 * so that CLI commands start without loading Raft.
 *
 * @module
 */

/** A joining node that is unreachable for this long is removed. */
export const JOIN_TIMEOUT_MS = 5 * 60_000;

/**
 * Picks the voters from nodes sorted by ID. With an even count above two, one node is a non-voter:
 * the last absent one, or else the last.
 */
export function pickVoters<T>(
  nodes: readonly T[],
  isAbsent: (node: T) => boolean = () => false,
): readonly T[] {
  if (nodes.length <= 2 || nodes.length % 2 === 1) return nodes;
  // An index of -1 removes the last node.
  return nodes.toSpliced(nodes.findLastIndex(isAbsent), 1);
}
