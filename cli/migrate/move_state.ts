/**
 * The state of one queue's move, and its transitions. `queue_move.ts` does the I/O.
 *
 * ```text
 * idle ◀──▶ consuming ◀──▶ confirming      each of them ──▶ stopped ──▶ counted
 * ```
 *
 * @module
 */

import { formatMany } from "../terminal/format.ts";
import type { Remainder } from "./census.ts";
import type { MovedQueue, QueueState } from "./dialect.ts";

/** Why a step made no progress. */
export interface Obstacle {
  readonly kind: "inUse" | "expiring" | "notReady" | "full" | "unconfirmed" | "unreachable";
  readonly text: string;
}

/** A batch in the target's connection, of which `acked` are confirmed and acked. */
export interface Batch {
  readonly count: number;
  /** The number of the link's earlier publishes. */
  readonly start: number;
  readonly before: QueueState;
  readonly acked: number;
}

/** `inDoubt` is how many of the oldest unacked messages were published without a confirm. */
type Phase =
  | { readonly kind: "idle"; readonly seemsEmpty: boolean }
  | { readonly kind: "consuming"; readonly inDoubt: number }
  | { readonly kind: "confirming"; readonly inDoubt: number; readonly batch: Batch }
  | { readonly kind: "stopped"; readonly returned: number }
  | { readonly kind: "counted"; readonly remainder: Remainder };

export interface MoveState {
  readonly queue: MovedQueue;
  readonly phase: Phase;
  /** The messages that the target confirmed, and that were then acked in the source. */
  readonly moved: number;
  readonly dropped: number;
  /** The moved messages that were published or delivered before, and may now be duplicates. */
  readonly repeated: number;
  /** The source's messages at the last inspection; `undefined` if that is unknown. */
  readonly left?: number | undefined;
  /** The value of `moved` at which the current backlog has moved. */
  readonly goal?: number | undefined;
  /** The source's state when the move first had it to itself. */
  readonly initial?: QueueState;
  readonly obstacle?: Obstacle | undefined;
  /** Why the move has stopped for good. */
  readonly problem?: string | undefined;
}

export type MoveEvent =
  | { readonly kind: "restarted" | "consumerStarted" | "consumerEnded" | "batchEnded" }
  | { readonly kind: "inspected"; readonly source: QueueState; readonly isInUse: boolean }
  | { readonly kind: "stepEnded"; readonly obstacle: Obstacle | undefined }
  | { readonly kind: "published"; readonly batch: Batch }
  | { readonly kind: "confirmed"; readonly redelivered: readonly boolean[] }
  | { readonly kind: "dropped"; readonly count: number }
  | { readonly kind: "stopped"; readonly problem: string | undefined; readonly returned: number }
  | { readonly kind: "counted"; readonly remainder: Remainder };

const IDLE: Phase = { kind: "idle", seemsEmpty: false };

export function initialState(queue: MovedQueue, left?: number): MoveState {
  return { queue, phase: IDLE, moved: 0, dropped: 0, repeated: 0, left };
}

/**
 * @throws {Error} If the event is impossible in the current phase, since a count would be wrong.
 */
export function next(state: MoveState, event: MoveEvent): MoveState {
  const { phase, moved } = state;
  switch (event.kind) {
    case "restarted":
      return { ...state, goal: undefined, phase: phase.kind === "idle" ? IDLE : phase };
    case "stepEnded":
      return { ...state, obstacle: event.obstacle };
    case "dropped":
      return { ...state, dropped: state.dropped + event.count };
    case "inspected": {
      if (phase.kind !== "idle") break;
      const { source, isInUse } = event;
      const left = source.ready + source.pending;
      if (isInUse) return { ...state, left, phase: IDLE };
      const goal = state.goal ?? (source.ready > 0 ? moved + source.ready : undefined);
      const idle = { ...phase, seemsEmpty: left === 0 };
      return { ...state, left, goal, initial: state.initial ?? source, phase: idle };
    }
    case "consumerStarted":
      if (phase.kind !== "idle") break;
      return { ...state, phase: { kind: "consuming", inDoubt: 0 } };
    case "consumerEnded":
      if (phase.kind !== "consuming") break;
      return { ...state, phase: IDLE };
    case "published":
      if (phase.kind !== "consuming") break;
      return { ...state, phase: { ...phase, kind: "confirming", batch: event.batch } };
    case "confirmed": {
      if (phase.kind !== "confirming") break;
      const { length } = event.redelivered;
      const repeats = event.redelivered.filter((isRepeat, at) => isRepeat || at < phase.inDoubt);
      const batch = { ...phase.batch, acked: phase.batch.acked + length };
      return {
        ...state,
        moved: moved + length,
        repeated: state.repeated + repeats.length,
        left: Math.max(0, (state.left ?? 0) - length),
        phase: { ...phase, batch, inDoubt: Math.max(0, phase.inDoubt - length) },
      };
    }
    case "batchEnded": {
      if (phase.kind !== "confirming") break;
      const inDoubt = Math.max(phase.inDoubt, phase.batch.count - phase.batch.acked);
      return { ...state, phase: { kind: "consuming", inDoubt } };
    }
    case "stopped":
      if (phase.kind === "counted") break;
      if (phase.kind === "stopped") return state;
      return {
        ...state,
        problem: event.problem,
        phase: { kind: "stopped", returned: event.returned },
      };
    case "counted":
      if (phase.kind !== "stopped") break;
      return counted({ ...state, phase: event }, event.remainder, phase.returned);
  }
  throw new Error(`a move cannot handle the event ${event.kind} while it is ${phase.kind}`);
}

function counted(state: MoveState, remainder: Remainder, returned: number): MoveState {
  if (remainder.kind === "unknown" || remainder.kind === "inUse") {
    return { ...state, left: undefined };
  }
  // A broker may still be requeueing.
  const left = Math.max(remainder.kind === "left" ? remainder.messages : 0, returned);
  const { ready = 0, keepsExpired, ttlMs = 0 } = state.initial ?? {};
  const missing = ready - state.moved - left - state.dropped;
  if (missing <= 0 || state.queue.isDelayQueue || keepsExpired && ttlMs > 0) {
    return { ...state, left };
  }
  const problem = state.problem ?? `${formatMany(missing, "message")} left the source in another ` +
      "way: by expiry, at the delivery limit, or through another client";
  return { ...state, left, problem, dropped: state.dropped + missing };
}

export function remainderOf({ phase }: MoveState): Remainder | undefined {
  return phase.kind === "counted" ? phase.remainder : undefined;
}

/** The condition for exit code 0. */
export function isComplete(state: MoveState): boolean {
  const { left, dropped, problem } = state;
  return remainderOf(state)?.kind === "empty" && left === 0 && dropped === 0 && !problem;
}
