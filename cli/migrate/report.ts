/**
 * The output of `flowmq migrate`.
 *
 * @module
 */

import type { CommandOutput } from "../terminal/command_output.ts";
import { ExitCode } from "../terminal/exit_codes.ts";
import { formatCount, formatMany, formatTable, right } from "../terminal/format.ts";
import type { Broker } from "./broker.ts";
import type { CheckedQueue } from "./checks.ts";
import { isComplete, type MoveState, remainderOf } from "./move_state.ts";
import { type Brokers, consumersText } from "./queue_move.ts";

/** The queues that are named for one reason. `--json` has all. */
const NAMES_SHOWN_MAX = 5;

const STILL_RECEIVES = "it still receives messages, from publishers or as dead letters that " +
  "waited for capacity: switch any publishers, or add --follow";

export function isBlocker({ problem, risk }: CheckedQueue, acceptLoss: boolean): boolean {
  return problem !== undefined || risk !== undefined && !acceptLoss;
}

/** One line for each distinct reason, with its queues. */
function grouped<T extends Pick<CheckedQueue | MoveState, "queue">>(
  prefix: string,
  items: readonly T[],
  reasonOf: (item: T) => string | undefined,
): string[] {
  return [...Map.groupBy(items, reasonOf)].flatMap(([reason, group]) => {
    const names = group.slice(0, NAMES_SHOWN_MAX).map(({ queue }) => queue.label).join(", ");
    const more = group.length - NAMES_SHOWN_MAX;
    return reason
      ? `${prefix}${names}${more > 0 ? ` and ${formatCount(more)} more` : ""}: ${reason}`
      : [];
  });
}

export function noteLines(checked: readonly CheckedQueue[]): string[] {
  return [
    ...grouped("can lose messages: ", checked, ({ risk }) => risk),
    ...grouped("note: ", checked, ({ note }) => note),
  ];
}

function nameOf({ identity: { dialect, version } }: Broker): string {
  return `${dialect.product} ${version}`;
}

/** The result of a dry run, or of checks that failed. */
export function checkReport(
  checked: readonly CheckedQueue[],
  { source, target }: Brokers,
  { dryRun, acceptLoss }: { readonly dryRun: boolean; readonly acceptLoss: boolean },
): CommandOutput {
  const blockers = checked.filter((one) => isBlocker(one, acceptLoss));
  const actionOf = (one: CheckedQueue): string =>
    isBlocker(one, acceptLoss)
      ? "blocked"
      : !one.moves
      ? "skip"
      : one.queue.isDelayQueue
      ? "wait"
      : "move";
  const total = sum(checked.filter(({ moves }) => moves), ({ messages }) => messages);
  const rows = checked.map((one) => [one.queue.label, formatCount(one.messages), actionOf(one)]);
  const override = blockers.every(({ problem }) => !problem)
    ? ": fix that, or add --accept-loss"
    : "";
  return {
    json: checked.map((one) => {
      const { queue, messages, problem, risk, note } = one;
      return { queue: queue.label, messages, action: actionOf(one), problem, risk, note };
    }),
    text: !dryRun ? [] : [
      ...formatTable(["queue", ...right("messages"), "action"], rows),
      ...blockers.length > 0 ? [] : [
        `${formatMany(total, "message")} would move from ${nameOf(source)} to ${
          nameOf(target)
        } (dry run)`,
      ],
    ],
    textNotes: [
      ...grouped("cannot move: ", checked, ({ problem }) => problem),
      ...noteLines(checked),
      blockers.length === 0
        ? undefined
        : `flowmq: nothing was moved, because of ${
          formatMany(blockers.length, "queue")
        }${override}`,
    ],
    exitCode: blockers.length === 0 ? ExitCode.ok : ExitCode.refused,
  };
}

export function progressText(moves: readonly MoveState[], follows: boolean): string {
  const [stored, left] = [sum(moves, ({ moved }) => moved), sum(moves, ({ left = 0 }) => left)];
  return `${formatCount(stored)} moved, ${formatCount(left)} left` +
    (follows ? "; following until Ctrl-C" : "");
}

function reasonOf(move: MoveState, source: Broker, isInterrupted: boolean): string {
  const { problem, obstacle, dropped } = move;
  const remainder = remainderOf(move);
  if (remainder?.kind === "unknown") {
    return problem ? `${problem}; ${remainder.reason}` : remainder.reason;
  }
  if (problem !== undefined) return problem;
  if (remainder?.kind === "inUse") return consumersText(source, remainder.consumers);
  if (dropped > 0) return "messages were dropped";
  if (remainder?.kind === "left" && remainder.isHeldBack) {
    return "RabbitMQ holds its messages back: wait until it has retried them, or delivered them " +
      "to their dead-letter queue";
  }
  return obstacle?.text ?? (isInterrupted ? "interrupted" : STILL_RECEIVES);
}

export function moveReport(
  moves: readonly MoveState[],
  { source, target }: Brokers,
  isInterrupted: boolean,
): CommandOutput {
  const rows = moves.map(({ queue, moved, left, dropped }) => [
    queue.label,
    ...[moved, moved, left, dropped].map((count) => count === undefined ? "?" : formatCount(count)),
  ]);
  const unfinished = moves.filter((move) => !isComplete(move));
  const repeated = sum(moves, (move) => move.repeated);
  const total = `${formatMany(sum(moves, ({ moved }) => moved), "message")} moved from ` +
    `${nameOf(source)} to ${nameOf(target)}`;
  const reason = (move: MoveState): string => reasonOf(move, source, isInterrupted);
  const isUnknown = moves.some((move) => remainderOf(move)?.kind === "unknown");
  return {
    json: moves.map((move) => {
      const { queue, moved, left = null, dropped, repeated } = move;
      const problem = isComplete(move) ? undefined : reason(move);
      return { queue: queue.label, taken: moved, stored: moved, left, dropped, repeated, problem };
    }),
    text: [...formatTable(["queue", ...right("taken", "stored", "left", "dropped")], rows), total],
    textNotes: [
      repeated > 0
        ? `note: ${
          formatMany(repeated, "message")
        } had been delivered or sent before, so at most that many are duplicates`
        : undefined,
      ...grouped("unfinished: ", unfinished, reason),
      unfinished.length === 0
        ? undefined
        : `flowmq: ${
          formatMany(unfinished.length, "queue")
        } did not finish: repeat the command to continue`,
    ],
    exitCode: unfinished.length === 0
      ? ExitCode.ok
      : isInterrupted
      ? ExitCode.interrupted
      : isUnknown
      ? ExitCode.refused
      : ExitCode.failed,
  };
}

function sum<T>(items: readonly T[], valueOf: (item: T) => number): number {
  return items.reduce((total, item) => total + valueOf(item), 0);
}
